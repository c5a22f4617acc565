//! Gives libkrb5 the Kerberos configuration that a JVM would have with the same settings.
//!
//! Java takes the realm and its KDCs from two system properties if they are set, and it reads files that
//! libkrb5 rejects or partly skips. In these cases, libkrb5 is given a generated file, which it calls a
//! *profile*. A server always gives it copies, so that a later mistake in the file does no harm ([`copy`]).

pub(super) mod changed_kdcs;
pub(super) mod copy;
mod private_file;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use super::errors::KerberosError;
use super::ffi::use_krb5_conf;
use super::krb5_conf::Krb5Conf;
use super::krb5_ffi;
use crate::config::settings::AuthSettings;
use private_file::PrivateFile;

/// A file that is not a krb5.conf at all has a problem in every line.
const MAX_LISTED_PROBLEMS: usize = 10;

/// Set if this process needs a generated profile.
static GENERATED: OnceLock<GeneratedProfile> = OnceLock::new();

struct GeneratedProfile {
    file: io::Result<PrivateFile>,
    /// Why libkrb5 cannot use the site's own file, if that is the case.
    defect: Option<String>,
}

/// Applies `java.security.krb5.conf`, `java.security.krb5.realm` and `java.security.krb5.kdc` to the process.
/// The first call must precede the start of any thread.
///
/// # Errors
///
/// The same as for [`use_krb5_conf`].
pub fn configure_library(auth: &AuthSettings) -> Result<(), KerberosError> {
    if GENERATED.get().is_some() {
        return Ok(());
    }
    auth.krb5_conf.as_deref().map_or(Ok(()), use_krb5_conf)?;
    let site = Krb5Conf::of_process();
    let defect = find_defect(&site);
    let file = match (&defect, &auth.krb5_realm) {
        (Some(_), _) => install(&site.with_properties(auth), Vec::new()),
        // The site's files remain in use for everything else, so that changes to them take effect.
        (None, Some(_)) => install(&Krb5Conf::default().with_properties(auth), Krb5Conf::process_paths()),
        (None, None) => return Ok(()),
    };
    GENERATED.get_or_init(|| GeneratedProfile { file, defect });
    Ok(())
}

/// Returns a warning, including the remedy, if [`configure_library`] has found a problem.
pub fn library_warning() -> Option<String> {
    let GeneratedProfile { file, defect } = GENERATED.get()?;
    Some(match (defect, file) {
        (None, Ok(_)) => return None,
        (None, Err(error)) => format!(
            "java.security.krb5.realm cannot be passed to the Kerberos library: {error}; set default_realm and \
             the KDCs in krb5.conf"
        ),
        (Some(defect), Ok(_)) => {
            format!("{defect}; Oxkeeper uses a corrected copy, but kinit does not: correct the file")
        }
        (Some(defect), Err(error)) => {
            format!("{defect}; a corrected copy cannot be used ({error}): correct the file")
        }
    })
}

fn find_defect(site: &Krb5Conf) -> Option<String> {
    let file = site.files.first()?.display();
    let mut details: Vec<_> = site.problems.iter().take(MAX_LISTED_PROBLEMS).cloned().collect();
    if !site.is_endless {
        match krb5_ffi::check_profile() {
            Ok(()) if !site.has_skipped_section => return None,
            Ok(()) => {}
            Err(error) => details.push(error.text),
        }
    }
    Some(format!("libkrb5 cannot use {file} as it is ({})", details.join("; ")))
}

/// Makes libkrb5 read `conf`, followed by the files `paths`.
fn install(conf: &Krb5Conf, mut paths: Vec<PathBuf>) -> io::Result<PrivateFile> {
    let file = PrivateFile::new(conf.to_profile().as_bytes())?;
    paths.insert(0, file.path());
    select(&paths)?;
    Ok(file)
}

/// Selects the files `paths`, unless libkrb5 rejects them.
fn select(paths: &[PathBuf]) -> io::Result<()> {
    let set = |paths: &[PathBuf]| {
        let list = std::env::join_paths(paths).map_err(io::Error::other)?;
        use_krb5_conf(Path::new(&list)).map_err(io::Error::other)
    };
    let previous = Krb5Conf::process_paths();
    set(paths)?;
    let Err(error) = krb5_ffi::check_profile() else { return Ok(()) };
    set(&previous)?;
    Err(io::Error::other(error.text))
}
