//! Lets a command that root runs change the data directories with the permissions of their owner.
//!
//! The service can replace any entry of its directories with a link, so root must not write there with its own
//! privileges. As the owner, a command can change only files that the service may write, and the files that
//! it creates belong to the service.
//!
//! The identity changes for the calling thread, and for the threads that it starts afterwards.

use std::fs::{File, Metadata};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, fchown, fstat, openat, statat};
use rustix::path::Arg;
use rustix::process::{Gid, Uid, getegid, geteuid, getgid, getgroups, getuid};
use rustix::thread::{
    CapabilitySet, capabilities, set_capabilities, set_thread_groups, set_thread_res_gid, set_thread_res_uid,
};

use crate::storage::{Dirs, StorageError, names};

/// The entries of a data directory that commands change.
const SERVER_ENTRIES: [&str; 5] =
    [names::VERSION_DIR, names::RESTORING, names::OXKEEPER_DIR, "myid", names::INITIALIZE];

/// Restores root's identity when it is dropped.
#[must_use]
pub(crate) struct OwnerGuard {
    gid: Gid,
    groups: Vec<Gid>,
}

impl Drop for OwnerGuard {
    fn drop(&mut self) {
        // A failure is safe, because it leaves the thread with fewer privileges.
        let _ = set_thread_res_uid(None, Uid::ROOT, None);
        let _ = set_thread_res_gid(None, self.gid, None);
        let _ = set_thread_groups(&self.groups);
    }
}

/// Takes the identity of the owner of `dirs` until the guard is dropped. Does nothing unless the caller is
/// root and the owner is not, or after [`stay_root`].
///
/// Files that root has left among the server's own, such as a snapshot from another backup tool, are first
/// given to the owner.
pub(crate) fn act_as_owner(dirs: &Dirs) -> Result<Option<OwnerGuard>, StorageError> {
    let directories = [dirs.data(), dirs.data_log()];
    let Some(owner) = directories.into_iter().find_map(unprivileged_owner).filter(|_| must_switch()) else {
        return Ok(None);
    };
    for directory in directories {
        // If a file that the command needs stays inaccessible, the command reports that.
        let _ = give_entries_to_owner(directory);
    }
    switch_to(&owner, directories).map(Some).map_err(|e| {
        let directory = dirs.data().display();
        StorageError::directory(
            format!("cannot switch to the owner of {directory}: {e}"),
            "run the command as the user that runs the server",
        )
    })
}

/// The units of a site that runs the server as root may write to anyone's files, but cannot change their user.
fn must_switch() -> bool {
    let relevant = CapabilitySet::DAC_OVERRIDE | CapabilitySet::SETUID;
    let acts_as_server =
        capabilities(None).is_ok_and(|sets| sets.effective & relevant == CapabilitySet::DAC_OVERRIDE);
    geteuid().is_root() && !acts_as_server
}

/// Gives up the right to change the user, as the unit of a server that runs as root does. The owner of such a
/// server's directory is often an account from a tarball, which has no claim to the data.
pub(crate) fn stay_root() {
    if let Ok(mut sets) = capabilities(None) {
        sets.effective.remove(CapabilitySet::SETUID);
        // After a failure, the command acts as the owner, who has fewer privileges.
        let _ = set_capabilities(None, sets);
    }
}

/// Runs `access` as the user who started the command, even while an [`OwnerGuard`] exists. This is for paths
/// outside the data directories that the operator has named, such as a backup.
pub(crate) fn as_invoking_user<T>(access: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let owner = geteuid();
    if owner == getuid() {
        return access();
    }
    let group = getegid();
    let sets = capabilities(None)?;
    set_thread_res_uid(None, getuid(), None)?;
    let result = set_thread_res_gid(None, getgid(), None).map_err(io::Error::from).and_then(|()| access());
    set_thread_res_gid(None, group, None)?;
    set_thread_res_uid(None, owner, None)?;
    // Changing the user has cleared the effective capabilities.
    set_capabilities(None, sets)?;
    result
}

/// Returns the metadata that names the user, other than root, who controls `directory`. That is its owner,
/// the owner of its nearest ancestor if it is missing, or the owner of a link that leads to it. If the service
/// writes to root's directory through its group, it is the owner of the database inside.
fn unprivileged_owner(directory: &Path) -> Option<Metadata> {
    // Collecting the components removes a trailing slash, which would hide a link.
    let directory: PathBuf = std::path::absolute(directory).ok()?.components().collect();
    let nearest = directory.ancestors().find_map(|path| path.metadata().ok());
    let links =
        directory.ancestors().filter_map(|path| path.symlink_metadata().ok()).filter(Metadata::is_symlink);
    let database = directory.join(names::VERSION_DIR).symlink_metadata();
    nearest.into_iter().chain(links).chain(database).find(|entry| entry.uid() != 0)
}

fn switch_to(owner: &Metadata, directories: [&Path; 2]) -> io::Result<OwnerGuard> {
    let guard = OwnerGuard { gid: getegid(), groups: getgroups()? };
    let groups = groups_of(owner.uid());
    let of_directory = Gid::from_raw(owner.gid());
    let gid = groups.first().copied().filter(|_| !groups.contains(&of_directory)).unwrap_or(of_directory);
    set_thread_groups(&groups)?;
    set_thread_res_gid(None, gid, None)?;
    set_thread_res_uid(None, Uid::from_raw(owner.uid()), None)?;
    // On its host, a container's volume is below a directory that only root may enter. This capability lets
    // the command reach it, and grants no permission to write.
    let is_hidden = |path: &Path| path.metadata().is_err_and(|e| e.kind() == io::ErrorKind::PermissionDenied);
    if directories.into_iter().any(is_hidden) {
        let mut sets = capabilities(None)?;
        sets.effective = sets.permitted & CapabilitySet::DAC_READ_SEARCH;
        set_capabilities(None, sets)?;
    }
    Ok(guard)
}

/// Returns the groups of a user with the primary one first, or none if the user has no account. They may be
/// needed to reach the directories. Unlike `/etc/group`, `id` also knows the accounts of a directory service.
pub(crate) fn groups_of(uid: u32) -> Vec<Gid> {
    let Ok(output) = Command::new("/usr/bin/id").args(["-G", &uid.to_string()]).output() else {
        return Vec::new();
    };
    let text = String::from_utf8_lossy(&output.stdout);
    text.split_whitespace().filter_map(|gid| gid.parse().ok()).map(Gid::from_raw).collect()
}

/// Gives the [`SERVER_ENTRIES`] and their contents to the owner of `directory`. Everything is opened relative
/// to its parent's descriptor, so that a concurrent rename cannot redirect a change.
fn give_entries_to_owner(directory: &Path) -> io::Result<()> {
    let directory = File::open(directory)?;
    let owner = directory.metadata()?;
    if owner.uid() == 0 {
        return Ok(());
    }
    for entry in SERVER_ENTRIES.into_iter().filter_map(|name| give_entry(&directory, name, &owner).ok()) {
        let children = Dir::read_from(&entry).into_iter().flatten().map_while(Result::ok);
        for child in children.filter(|child| ![c".", c".."].contains(&child.file_name())) {
            let _ = give_entry(&entry, child.file_name(), &owner);
        }
    }
    Ok(())
}

/// Opens an entry unless it is a symbolic link, and changes its owner unless it also has a name elsewhere.
fn give_entry(parent: impl AsFd, name: impl Arg + Copy, owner: &Metadata) -> io::Result<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let entry = openat(&parent, name, flags, Mode::empty())?;
    let opened = fstat(&entry)?;
    // Count the links through the name. The descriptor's count is also 1 if this name has just been removed.
    let named = statat(&parent, name, AtFlags::SYMLINK_NOFOLLOW)?;
    let kind = FileType::from_raw_mode(named.st_mode);
    let has_one_name = kind == FileType::Directory || (kind == FileType::RegularFile && named.st_nlink == 1);
    let is_same = (named.st_dev, named.st_ino) == (opened.st_dev, opened.st_ino);
    if has_one_name && is_same && opened.st_uid != owner.uid() {
        fchown(&entry, Some(Uid::from_raw(owner.uid())), Some(Gid::from_raw(owner.gid())))?;
    }
    Ok(entry)
}
