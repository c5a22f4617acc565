//! Finds the account of the service, and lets root act as that account, so that the kernel itself decides what
//! the service may access.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;

use rustix::process::{Gid, Uid, getgid, getgroups};
use rustix::thread::{
    CapabilitiesSecureBits, CapabilitySet, CapabilitySets, capabilities, capabilities_secure_bits,
    set_capabilities, set_capabilities_secure_bits, set_thread_groups, set_thread_res_gid,
    set_thread_res_uid,
};

use crate::common::owner::groups_of;
use crate::host::systemd::unit::Unit;
use crate::storage::names;

/// The capabilities that let root ignore the permissions of files.
const FILE_CAPABILITIES: [(&str, CapabilitySet); 2] = [
    ("CAP_DAC_OVERRIDE", CapabilitySet::DAC_OVERRIDE),
    ("CAP_DAC_READ_SEARCH", CapabilitySet::DAC_READ_SEARCH),
];

#[derive(Debug)]
pub(super) struct Account {
    pub name: String,
    pub uid: Uid,
    gid: Gid,
    groups: Vec<Gid>,
    /// The capabilities that the unit takes from root.
    withheld: CapabilitySet,
}

impl Account {
    /// Returns `None` if the unit's user does not exist.
    pub(super) fn of_unit(unit: &Unit) -> Option<Account> {
        let uid = numeric_id("passwd", unit.value("User").unwrap_or("0"))?;
        let group = |name: &str| numeric_id("group", name).map(Gid::from_raw);
        let mut account = Account::new(uid, uid);
        if let Some(gid) = unit.value("Group").and_then(group) {
            // systemd replaces the user's primary group, and keeps the others.
            account.groups.retain(|other| *other != account.gid);
            account.gid = gid;
        }
        account.groups.extend(unit.list("SupplementaryGroups").iter().filter_map(|name| group(name)));
        for (name, capability) in FILE_CAPABILITIES {
            account.withheld.set(capability, uid == 0 && !unit.has_capability(name));
        }
        Some(account)
    }

    /// Returns the user who has run a server on `data_dir`, or else the owner of that directory.
    pub(super) fn of_data(data_dir: &Path) -> Option<Account> {
        let dirs = names::Dirs::new(data_dir, data_dir);
        let owner =
            [dirs.lock(), dirs.snap(), data_dir.join(".")].iter().find_map(|path| path.metadata().ok())?;
        let mut account = Account::new(owner.uid(), owner.gid());
        // A `chown` without a group leaves root's group behind, which the service does not have.
        account.groups.extend((owner.gid() != 0).then(|| Gid::from_raw(owner.gid())));
        Some(account)
    }

    /// `default_gid` is used if the user has no entry in the user database.
    fn new(uid: u32, default_gid: u32) -> Account {
        let groups = groups_of(uid);
        Account {
            name: user_name(uid),
            uid: Uid::from_raw(uid),
            gid: groups.first().copied().unwrap_or(Gid::from_raw(default_gid)),
            groups,
            withheld: CapabilitySet::empty(),
        }
    }

    pub(super) fn home(&self) -> Option<String> {
        lookup("passwd", &self.name, 5)
    }

    /// Gives the calling thread, which must be root's, this identity until the guard is dropped. The real ids
    /// change as well, because `access` uses them.
    pub(super) fn assume(&self) -> io::Result<AccountGuard> {
        let mut guard = AccountGuard { gid: getgid(), groups: getgroups()?, capabilities: None };
        set_thread_groups(&self.groups)?;
        set_thread_res_gid(self.gid, self.gid, None)?;
        set_thread_res_uid(self.uid, self.uid, None)?;
        if !self.withheld.is_empty() {
            let sets = capabilities(None)?;
            let bits = capabilities_secure_bits()?;
            guard.capabilities = Some((sets, bits));
            // Without this bit, `access` gives root all permitted capabilities, which cannot be dropped temporarily.
            set_capabilities_secure_bits(bits | CapabilitiesSecureBits::NO_SETUID_FIXUP)?;
            set_capabilities(None, CapabilitySets { effective: sets.effective - self.withheld, ..sets })?;
        }
        Ok(guard)
    }
}

/// Restores root's identity when it is dropped.
#[must_use]
pub(super) struct AccountGuard {
    capabilities: Option<(CapabilitySets, CapabilitiesSecureBits)>,
    gid: Gid,
    groups: Vec<Gid>,
}

impl Drop for AccountGuard {
    fn drop(&mut self) {
        // A failure is safe, because it leaves the thread with fewer privileges.
        if let Some((sets, bits)) = self.capabilities {
            let _ = set_capabilities(None, sets);
            let _ = set_capabilities_secure_bits(bits);
        }
        let _ = set_thread_res_uid(Uid::ROOT, Uid::ROOT, None);
        let _ = set_thread_res_gid(self.gid, self.gid, None);
        let _ = set_thread_groups(&self.groups);
    }
}

/// Returns the name of a user, or else the number.
pub(crate) fn user_name(uid: u32) -> String {
    lookup("passwd", &uid.to_string(), 0).unwrap_or_else(|| uid.to_string())
}

fn numeric_id(database: &str, name: &str) -> Option<u32> {
    name.parse().ok().or_else(|| lookup(database, name, 2)?.parse().ok()).filter(|id| *id != u32::MAX)
}

/// Unlike the files in `/etc`, `getent` also knows the accounts of a directory service.
fn lookup(database: &str, key: &str, field: usize) -> Option<String> {
    let output = Command::new("/usr/bin/getent").args(["--", database, key]).output().ok()?;
    let entry = String::from_utf8(output.stdout).ok().filter(|_| output.status.success())?;
    entry.split(':').nth(field).map(str::to_owned)
}
