//! Lists the files and directories that a server needs, and finds the command that gives it access to one.

use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use rustix::process::{getgid, getuid};

use crate::config::Settings;
use crate::kerberos::keytab_of;
use crate::server::lifecycle::private_tmp::resolve;
use crate::storage::names;
use crate::tls::material;
use crate::types::text::shell_quote;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// A part of the configuration, without which no server starts.
    Configuration,
    /// Keys, certificates or krb5.conf. Whether a server starts without them is decided by loading them.
    Credentials,
    Directory,
    /// A file or a socket that the server creates, in a directory that it does not create.
    Output,
}

pub(crate) fn needed(settings: &Settings) -> Vec<(PathBuf, Need)> {
    let storage = &settings.storage;
    let configuration = [&settings.auth.login_config, &settings.quorum.dynamic_config_file];
    let myid = settings.quorum.is_distributed().then(|| storage.data_dir.join("myid"));
    let configuration = configuration.into_iter().flatten().cloned().chain(myid);
    let credentials =
        keytabs(settings).into_iter().chain(tls_files(settings)).chain(settings.auth.krb5_conf.clone());
    let audit = settings.audit.file.clone().filter(|_| settings.audit.enable);
    let mut all: Vec<_> = configuration.map(|path| (path, Need::Configuration)).collect();
    all.extend(credentials.map(|path| (path, Need::Credentials)));
    all.extend([&storage.data_dir, &storage.data_log_dir].map(|path| (path.clone(), Need::Directory)));
    all.extend(
        audit.into_iter().chain(settings.safety.rescue_socket.clone()).map(|path| (path, Need::Output)),
    );
    all
}

fn keytabs(settings: &Settings) -> Vec<PathBuf> {
    let of_section = |name: &str| keytab_of(&settings.jaas.as_ref()?.section(name)?.kerberos()?);
    let sasl = &settings.quorum.sasl;
    let admin = &settings.admin;
    let all = [
        of_section(&settings.auth.sasl_serverconfig).or_else(|| settings.auth.kerberos_keytab.clone()),
        of_section(&sasl.server_login_context).filter(|_| sasl.enable),
        of_section(&sasl.learner_login_context).filter(|_| sasl.learner_require),
        admin.auth.kerberos_keytab.clone().filter(|_| admin.enable_server && admin.auth.kerberos),
    ];
    all.into_iter().flatten().collect()
}

fn tls_files(settings: &Settings) -> Vec<PathBuf> {
    let Settings { client, quorum, admin, metrics, tls, .. } = settings;
    let has_https = admin.enable_server && (admin.port_unification || admin.force_https);
    let sides = [
        (&tls.client, client.secure_client_port.is_some() || client.port_unification),
        (&tls.quorum, quorum.ssl_quorum || quorum.port_unification || has_https),
        (&metrics.tls, metrics.prometheus && metrics.https_port.is_some()),
    ];
    sides.into_iter().filter(|(_, is_used)| *is_used).flat_map(|(side, _)| material::files(side)).collect()
}

/// Why the current user cannot use a path.
pub(super) enum Obstacle {
    Missing,
    Denied { action: String, command: String },
}

pub(super) fn obstacle(path: &Path, need: Need) -> Option<Obstacle> {
    let is_closed = |dir: &&Path| dir.is_dir() && access(*dir, Access::EXEC_OK).is_err();
    let target = path.read_link().map(|target| path.with_file_name(target)).unwrap_or_default();
    if let Some(closed) = path.ancestors().skip(1).chain(target.ancestors().skip(1)).find(is_closed) {
        let action = format!("enter {}", closed.display());
        return Some(Obstacle::Denied { action, command: grant(closed, 'x') });
    }
    match need {
        Need::Configuration | Need::Credentials => match File::open(path).err()?.kind() {
            ErrorKind::PermissionDenied => {
                Some(Obstacle::Denied { action: "read this file".to_owned(), command: grant(path, 'r') })
            }
            _ => Some(Obstacle::Missing),
        },
        Need::Directory => {
            let dirs = names::Dirs::new(path, path);
            let inside = [dirs.snap(), dirs.oxkeeper(), dirs.lock()];
            unwritable(path).or_else(|| inside.iter().find_map(|path| unwritable(path)))
        }
        Need::Output if path.exists() => unwritable(path),
        Need::Output => match path.with_file_name(".") {
            directory if directory.exists() => unwritable(&directory),
            _ => Some(Obstacle::Missing),
        },
    }
}

fn unwritable(path: &Path) -> Option<Obstacle> {
    // The command must show what it changes, because the service can put a link in its own directories.
    let path = &resolve(path);
    let existing = path.ancestors().find(|path| path.exists())?;
    access(existing, Access::WRITE_OK).err()?;
    let uid = getuid().as_raw();
    let quoted = shell_quote(path.display());
    // A directory such as /var/log or a mount point may be shared, so its owner must not change.
    let is_own = path.is_file() || path.ends_with(names::VERSION_DIR) || path.ends_with(names::OXKEEPER_DIR);
    let is_empty = path.read_dir().is_ok_and(|mut entries| entries.next().is_none());
    let command = if existing != path {
        format!("install -d -m 0700 -o {uid} -g {} {quoted}", getgid().as_raw())
    } else if is_own || is_empty {
        format!("chown -R {uid} {quoted} && chmod -R u+rwX {quoted}")
    } else {
        format!("setfacl -m u:{uid}:rwx {quoted}")
    };
    Some(Obstacle::Denied { action: format!("write to {}", existing.display()), command })
}

/// Returns a command that gives the current user a permission, and takes none from other users.
fn grant(path: &Path, permission: char) -> String {
    let uid = getuid().as_raw();
    let gid = getgid().as_raw();
    let quoted = shell_quote(path.display());
    match path.metadata() {
        Ok(file) if file.uid() == uid => format!("chmod u+{permission} {quoted}"),
        Ok(file) if file.gid() == gid => format!("chmod g+{permission} {quoted}"),
        Ok(file) if file.gid() == 0 => format!("chgrp {gid} {quoted} && chmod g+{permission} {quoted}"),
        _ => format!("setfacl -m u:{uid}:{permission} {quoted}"),
    }
}
