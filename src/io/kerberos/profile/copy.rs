//! Gives libkrb5 a copy of krb5.conf as it was when the server started. Java also reads the file only once.
//!
//! The library reads its configuration again for almost every operation, so a mistake in the site's file would
//! stop all authentication at once, including that of the next election.

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use super::private_file::PrivateFile;
use super::{GENERATED, configure_library, select};
use crate::config::settings::AuthSettings;
use crate::kerberos::errors::KerberosError;
use crate::kerberos::ffi::{count_threads, use_krb5_conf};
use crate::kerberos::krb5_conf::Krb5Conf;
use crate::kerberos::krb5_ffi::profile::Profile;
use crate::kerberos::store;

/// Set in a server.
static AT_START: OnceLock<StartupProfile> = OnceLock::new();

struct StartupProfile {
    /// The site's files.
    sources: Vec<PathBuf>,
    contents: Krb5Conf,
    /// After an error, libkrb5 reads the site's files itself.
    copies: io::Result<Vec<PrivateFile>>,
}

impl StartupProfile {
    /// Returns `None` unless the process is a server that uses Kerberos.
    fn in_use() -> Option<&'static StartupProfile> {
        AT_START.get().filter(|_| store::has_keytab())
    }

    fn name(&self) -> String {
        self.sources.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(":")
    }
}

/// How krb5.conf differs from the one that the server has started with.
pub(crate) enum Krb5ConfChange {
    NeedsRestart {
        file: String,
    },
    /// The file has a mistake that it did not have then.
    Damaged {
        cause: String,
    },
}

/// Like [`configure_library`], and makes the process independent of later changes to krb5.conf.
pub(in crate::kerberos) fn configure_library_of_server(auth: &AuthSettings) -> Result<(), KerberosError> {
    auth.krb5_conf.as_deref().map_or(Ok(()), use_krb5_conf)?;
    let mut sources = Krb5Conf::process_paths();
    // libkrb5 ignores the files after an empty name.
    sources.truncate(sources.iter().take_while(|path| !path.as_os_str().is_empty()).count());
    configure_library(auth)?;
    AT_START.get_or_init(|| {
        let contents = Krb5Conf::read(&sources);
        StartupProfile { copies: install_copies(&sources, &contents, auth), sources, contents }
    });
    Ok(())
}

fn install_copies(sources: &[PathBuf], site: &Krb5Conf, auth: &AuthSettings) -> io::Result<Vec<PrivateFile>> {
    let properties = PrivateFile::new(Krb5Conf::default().with_properties(auth).to_profile().as_bytes())?;
    properties.check_access_from_threads()?;
    let mut copies = vec![properties];
    if GENERATED.get().is_some_and(|generated| generated.defect.is_some()) {
        copies.push(PrivateFile::new(site.to_profile().as_bytes())?);
    } else {
        for source in sources {
            copies.push(PrivateFile::new(&with_includes(source)?)?);
        }
    }
    // The library makes two system calls per file for each context, and seven contexts for each authentication.
    if auth.krb5_realm.is_none() && copies.len() > 1 {
        copies.remove(0);
    }
    // The kernel may still list the thread that has tested the access to the copies.
    for _ in (0..1000).take_while(|_| count_threads().is_ok_and(|threads| threads > 1)) {
        std::thread::sleep(Duration::from_millis(1));
    }
    select(&copies.iter().map(PrivateFile::path).collect::<Vec<_>>())?;
    Ok(copies)
}

fn with_includes(source: &PathBuf) -> io::Result<Vec<u8>> {
    Profile::read(std::slice::from_ref(source)).and_then(|profile| profile.to_bytes()).or_else(|error| {
        match io::Error::from_raw_os_error(error.code).kind() {
            // libkrb5 skips such a file. A missing include has a code of its own.
            ErrorKind::NotFound | ErrorKind::PermissionDenied => Ok(Vec::new()),
            _ => Err(io::Error::other(error.text)),
        }
    })
}

/// Returns `None` unless the process is a server that uses Kerberos.
pub(super) fn contents_at_start_and_now() -> Option<[Krb5Conf; 2]> {
    StartupProfile::in_use().map(|start| [start.contents.clone(), Krb5Conf::read(&start.sources)])
}

/// Reads the site's files again, without applying them.
pub(crate) fn krb5_conf_change() -> Option<Krb5ConfChange> {
    let start = StartupProfile::in_use()?;
    let now = Krb5Conf::read(&start.sources);
    let is_lost = now.files.is_empty() && !start.contents.files.is_empty();
    if is_lost || now.problems.len() > start.contents.problems.len() {
        let first: Vec<_> = now.problems.into_iter().take(3).collect();
        return Some(Krb5ConfChange::Damaged { cause: first.join("; ") });
    }
    if now.default_realm().is_none() && start.contents.default_realm().is_some() {
        return Some(Krb5ConfChange::Damaged {
            cause: format!("{} has lost its default_realm", start.name()),
        });
    }
    (now != start.contents && start.copies.is_ok())
        .then(|| Krb5ConfChange::NeedsRestart { file: start.name() })
}

/// Returns a warning if a server that uses Kerberos has no copy of krb5.conf.
pub(crate) fn missing_copy_warning() -> Option<String> {
    let start = StartupProfile::in_use()?;
    let error = start.copies.as_ref().err()?;
    Some(format!(
        "the server keeps no copy of {} ({error}); a mistake in that file will stop Kerberos authentication at once, \
         so test each change on one member first",
        start.name()
    ))
}
