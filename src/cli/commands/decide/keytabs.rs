//! Compares an installed keytab with its replacement. Other services may have keys in the same file.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use zeroize::Zeroizing;

use super::answer::{DecideError, read_file};
use super::settings::readable_settings;
use crate::config::{ConfigFileReader, LoadRequest, load};
use crate::host::configuration::OnDisk;
use crate::kerberos::keytab::{self, Keytab, KeytabEntry};

const SERVER_SECTIONS: [&str; 3] = ["Server", "QuorumServer", "QuorumLearner"];

#[derive(Debug, Clone, Args)]
pub(super) struct KeytabsArgs {
    /// The installed keytab; a file that is missing or is no keytab has no keys
    old: PathBuf,
    new: PathBuf,
    /// The principal that the answer's has_principal and has_newer_key are about
    #[arg(long, default_value = "")]
    principal: String,
    /// The member's folder in the setup directory, whose settings name the server's own principals
    #[arg(long, value_name = "DIR", requires = "path")]
    folder: Option<PathBuf>,
    /// Where the keytab is installed
    #[arg(long)]
    path: Option<PathBuf>,
    /// The first component of the server's principal
    #[arg(long, default_value = "")]
    service: String,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Replacement {
    /// Whether the new file has all installed keys, and adds none that is older than those.
    only_adds: bool,
    /// Like `only_adds`, and all added keys are the server's. That of another service may have been removed on purpose.
    only_adds_own: bool,
    /// Whether the new file has all installed keys, and adds only older ones, which a rotation has removed.
    undoes_rotation: bool,
    /// Whether the new file has keys, all of which are installed already.
    is_contained: bool,
    /// Lists the keys that only the new file has.
    added: String,
    /// Lists the keys of other services that only the installed file has.
    lost: String,
    has_principal: bool,
    /// Whether the new file only adds keys, or has a later version for the principal.
    has_newer_key: bool,
}

pub(super) fn compare(args: &KeytabsArgs) -> Result<Replacement, DecideError> {
    let mut own = OwnPrincipals { service: args.service.clone(), ..OwnPrincipals::default() };
    if let Some((folder, path)) = args.folder.as_ref().zip(args.path.as_ref()) {
        own.add_configured(folder, path);
    }
    Ok(Replacement::new(&read_keys(&args.old)?, &read_keys(&args.new)?, &own, &args.principal))
}

/// Like libkrb5, this reads a damaged keytab up to the damage.
fn read_keys(path: &Path) -> Result<Keytab, DecideError> {
    let bytes = Zeroizing::new(read_file(path)?.unwrap_or_default());
    if !bytes.starts_with(&[5, 2]) {
        return Ok(Keytab::default());
    }
    let parsed = keytab::parse(&bytes).or_else(|bad| keytab::parse(&bytes[..bad.at]).map_err(|_| bad));
    let mut keytab = parsed.map_err(|bad| DecideError::Keytab(path.to_owned(), bad))?;
    // A key stays the same when it is exported again.
    keytab.entries.iter_mut().for_each(|entry| entry.written = 0);
    Ok(keytab)
}

impl Replacement {
    fn new(old: &Keytab, new: &Keytab, own: &OwnPrincipals, principal: &str) -> Replacement {
        let added = missing_keys(new, old);
        let removed = missing_keys(old, new);
        let keeps_all = !old.entries.is_empty() && removed.is_empty();
        let is_outdated = |key: &&KeytabEntry| Some(key.kvno) < newest_version(old, &key.principal());
        let only_adds = keeps_all && !added.iter().any(is_outdated);
        Replacement {
            only_adds,
            only_adds_own: only_adds && added.iter().all(|key| own.contains(key)),
            undoes_rotation: keeps_all && added.iter().all(is_outdated),
            is_contained: !new.entries.is_empty() && added.is_empty(),
            lost: list(removed.into_iter().filter(|key| !own.contains(key))),
            added: list(added.into_iter()),
            has_principal: new.entries.iter().any(|key| key.principal().eq_ignore_ascii_case(principal)),
            has_newer_key: only_adds || newest_version(new, principal) > newest_version(old, principal),
        }
    }
}

fn missing_keys<'a>(from: &'a Keytab, other: &Keytab) -> Vec<&'a KeytabEntry> {
    from.entries.iter().filter(|key| !other.entries.contains(key)).collect()
}

fn newest_version(keytab: &Keytab, principal: &str) -> Option<u32> {
    keytab.entries.iter().filter(|key| key.principal() == principal).map(|key| key.kvno).max()
}

fn list<'a>(keys: impl Iterator<Item = &'a KeytabEntry>) -> String {
    let versions: BTreeSet<(String, u32)> = keys.map(|key| (key.principal(), key.kvno)).collect();
    versions
        .iter()
        .map(|(name, version)| format!("{name} (version {version})"))
        .collect::<Vec<_>>()
        .join(", ")
}

/// The principals that the server uses from one keytab. In case of doubt, a principal belongs to another service.
#[derive(Default)]
struct OwnPrincipals {
    service: String,
    /// The principals of the server's JAAS sections, with or without a realm.
    names: Vec<String>,
    serves_console: bool,
}

impl OwnPrincipals {
    fn add_configured(&mut self, folder: &Path, keytab: &Path) {
        let Ok(folder) = std::path::absolute(folder) else { return };
        let mut request = LoadRequest::file(folder.join("zoo.cfg"));
        request
            .properties
            .push(format!("java.security.auth.login.config={}", folder.join("jaas.conf").display()));
        let Ok(settings) = readable_settings(load(&request, &MemberFolder(&folder))) else { return };
        let sasl = &settings.quorum.sasl;
        let configured =
            [&settings.auth.sasl_serverconfig, &sasl.server_login_context, &sasl.learner_login_context];
        let names = SERVER_SECTIONS.into_iter().chain(configured.map(String::as_str));
        let sections = names.filter_map(|name| settings.jaas.as_ref()?.section(name));
        let modules = sections.flat_map(|section| &section.modules);
        self.names = modules.filter_map(|module| module.kerberos()?.principal).collect();
        let of_console = settings.admin.auth.kerberos_keytab.as_deref();
        self.serves_console = of_console.is_some_and(|file| file == keytab || OnDisk.is_same(file, keytab));
    }

    fn contains(&self, key: &KeytabEntry) -> bool {
        match key.primary() {
            service if service == self.service => true,
            "HTTP" => self.serves_console,
            _ => self.names.iter().any(|name| *name == key.name || *name == key.principal()),
        }
    }
}

/// Reads the files of a member's folder, in which `java.env` has another name.
struct MemberFolder<'a>(&'a Path);

impl ConfigFileReader for MemberFolder<'_> {
    fn read(&self, path: &Path, limit: usize) -> Result<Option<Vec<u8>>, String> {
        let is_flags = path == self.0.join("java.env");
        OnDisk.read(&if is_flags { self.0.join("site-java.env") } else { path.to_owned() }, limit)
    }

    fn is_directory(&self, path: &Path) -> bool {
        OnDisk.is_directory(path)
    }

    fn has_entries(&self, path: &Path) -> bool {
        OnDisk.has_entries(path)
    }

    fn is_same(&self, one: &Path, other: &Path) -> bool {
        OnDisk.is_same(one, other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each key is a service, a version and the key's only byte. Each file has its own time of export.
    fn keytab_bytes(keys: &[(&str, u8, u8)], written: u8) -> Vec<u8> {
        let mut bytes = vec![5, 2];
        for (service, version, key) in keys {
            let name =
                [&[0, 1, 0, 1, b'R', 0, u8::try_from(service.len()).unwrap()], service.as_bytes()].concat();
            let entry = [name, vec![0, 0, 0, 1, 0, 0, 0, written, *version, 0, 18, 0, 1, *key]].concat();
            bytes.extend(u32::try_from(entry.len()).unwrap().to_be_bytes().into_iter().chain(entry));
        }
        bytes
    }

    fn replace(old: &[u8], new: &[(&str, u8, u8)]) -> Replacement {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, bytes: &[u8]| {
            std::fs::write(folder.path().join(name), bytes).unwrap();
            folder.path().join(name)
        };
        write("zoo.cfg", b"dataDir=/d\n");
        write("site-java.env", b"JVMFLAGS=-Dzookeeper.sasl.serverconfig=Front\n");
        let module = "com.sun.security.auth.module.Krb5LoginModule required";
        let jaas = format!("Front {{ {module} principal=front; }}; Kafka {{ {module} principal=kafka; }};");
        write("jaas.conf", jaas.as_bytes());
        compare(&KeytabsArgs {
            old: write("old", old),
            new: write("new", &keytab_bytes(new, 2)),
            principal: "zk@R".to_owned(),
            folder: Some(folder.path().to_owned()),
            path: Some("/shared.keytab".into()),
            service: "zk".to_owned(),
        })
        .unwrap()
    }

    #[test]
    fn only_keys_of_other_services_are_lost() {
        let old = keytab_bytes(
            &[("zk", 2, 0), ("front", 2, 0), ("kafka", 2, 0), ("HTTP", 2, 0), ("hdfs", 2, 0)],
            1,
        );
        let rotated = replace(&old, &[("zk", 3, 0), ("hdfs", 2, 0), ("kafka", 2, 9)]);
        assert_eq!(rotated.lost, "HTTP@R (version 2), kafka@R (version 2)");
        assert!(rotated.has_newer_key && rotated.has_principal && !rotated.only_adds);
        assert_eq!(replace(&old[..old.len() - 1], &[]).lost, rotated.lost);
    }

    #[test]
    fn an_older_key_is_no_addition() {
        let facts = |old: &[u8], new: &[(&str, u8, u8)]| {
            let found = replace(old, new);
            [
                found.only_adds,
                found.only_adds_own,
                found.undoes_rotation,
                found.is_contained,
                found.has_newer_key,
            ]
        };
        let old = keytab_bytes(&[("zk", 2, 0)], 1);
        assert_eq!(facts(&old, &[("zk", 2, 0), ("zk", 3, 0)]), [true, true, false, false, true]);
        assert_eq!(facts(&old, &[("zk", 2, 0), ("kafka", 1, 0)]), [true, false, false, false, true]);
        assert_eq!(facts(&old, &[("zk", 1, 0), ("zk", 2, 0)]), [false, false, true, false, false]);
        assert_eq!(facts(&old, &[("zk", 2, 0)]), [true, true, true, true, true]);
        assert_eq!(facts(&old, &[("zk", 2, 9)]), [false; 5]);
        assert_eq!(facts(b"no keytab", &[]), [false; 5]);
    }
}
