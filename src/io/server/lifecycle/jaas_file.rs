//! Reports a JAAS file with which the next start would fail.
//!
//! As in ZooKeeper, the file takes effect only at a start, so a mistake can otherwise go unnoticed for months.

use std::path::PathBuf;

use crate::config::Settings;
use crate::config::jaas::decode_jaas;
use crate::config::jaas::{JaasSection, parse_jaas};
use crate::config::properties::BadProperties;
use crate::control::problem::{Problem, ProblemKind};
use crate::kerberos::keytab::{self, KeytabError};
use crate::limits::CONFIG_MAX_BYTES;
use crate::os::secrecy::can_be_reread;
use crate::tls::TlsError;
use crate::tls::store::read_bounded;

/// Stands for the value of a system property, which only the configuration loader knows.
const UNKNOWN: &str = "<property>";

#[derive(Clone)]
pub(super) struct JaasFile {
    path: PathBuf,
    /// The sections that the server uses, as they were at its start.
    sections: Vec<JaasSection>,
}

impl JaasFile {
    pub(super) fn of(settings: &Settings) -> Option<JaasFile> {
        let sasl = &settings.quorum.sasl;
        let names = [
            Some(&settings.auth.sasl_serverconfig),
            sasl.enable.then_some(&sasl.server_login_context),
            (sasl.enable && sasl.learner_require).then_some(&sasl.learner_login_context),
        ];
        let jaas = settings.jaas.as_ref()?;
        let sections = names.into_iter().filter_map(|name| jaas.section(name?)).cloned().collect();
        Some(JaasFile {
            path: settings.auth.login_config.clone().filter(|path| can_be_reread(path))?,
            sections,
        })
    }

    pub(super) fn problem(&self) -> Option<Problem> {
        let cause = format!("{}: {}", self.path.display(), self.check().err()?);
        Some(Problem::caused_by(ProblemKind::StartupFileUnusable, cause))
    }

    fn check(&self) -> Result<(), JaasDefect> {
        let bytes = read_bounded(&self.path, CONFIG_MAX_BYTES).map_err(JaasDefect::Unreadable)?;
        let text = decode_jaas(&bytes).map_err(JaasDefect::Encoding)?;
        let jaas =
            parse_jaas(&text, &|_| Some(UNKNOWN.to_owned())).map_err(|bad| JaasDefect::Syntax(bad.line))?;
        for before in &self.sections {
            let section = jaas.section(&before.name);
            check_keytab(before, section.ok_or_else(|| JaasDefect::NoSection(before.name.clone()))?)?;
        }
        Ok(())
    }
}

#[derive(Debug, thiserror::Error)]
enum JaasDefect {
    #[error("{}", .0.problem)]
    Unreadable(TlsError),
    #[error("{}", .0.explain().0)]
    Encoding(BadProperties),
    #[error("line {0} is invalid")]
    Syntax(usize),
    #[error("the section {0} is missing")]
    NoSection(String),
    #[error("section {section}: keytab {}: {why}", keytab.display())]
    Keytab { section: String, keytab: PathBuf, why: KeytabError },
    #[error("section {section}: the keytab {} has no key for {service}", keytab.display())]
    NoKey { section: String, keytab: PathBuf, service: String },
}

/// Fails if the section has changed to a key that does not exist. The keytab in use is watched by itself.
fn check_keytab(before: &JaasSection, now: &JaasSection) -> Result<(), JaasDefect> {
    let key = |section: &JaasSection| section.kerberos().and_then(|login| login.keytab.zip(login.principal));
    let Some((keytab, principal)) = key(now).filter(|new| Some(new) != key(before).as_ref()) else {
        return Ok(());
    };
    if keytab.to_string_lossy().contains(UNKNOWN) {
        return Ok(());
    }
    let section = before.name.clone();
    let keys = match keytab::read(&keytab) {
        Ok(keys) => keys,
        Err(why) => return Err(JaasDefect::Keytab { section, keytab, why }),
    };
    // The server accepts tickets for any host of its service.
    let service = principal.split(['/', '@']).next().filter(|name| *name != "*" && !name.contains(UNKNOWN));
    match service {
        Some(name) if !keys.entries.iter().any(|entry| entry.primary().eq_ignore_ascii_case(name)) => {
            Err(JaasDefect::NoKey { section, keytab, service: name.to_owned() })
        }
        _ => Ok(()),
    }
}
