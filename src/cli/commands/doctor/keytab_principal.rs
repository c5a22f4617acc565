//! A principal that `doctor` tests: its keys, and what it is needed for.

use std::path::{Path, PathBuf};

use super::context::DoctorContext;
use super::report::Finding;
use crate::auth::reason::Reason;
use crate::config::jaas::JaasSection;
use crate::kerberos::TicketKey;
use crate::kerberos::keytab::{Keytab, KeytabEntry, enctype_name};

/// What a principal is known to be needed for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    Service,
    Client,
    /// A client whose name the other members check.
    Member,
}

impl Usage {
    pub(super) fn of_section(section: &JaasSection, here: &DoctorContext) -> Usage {
        let sasl = &here.server.settings.quorum.sasl;
        let servers = [&here.server.settings.auth.sasl_serverconfig, &sasl.server_login_context];
        if servers.contains(&&section.name) || section.name.ends_with("Server") {
            Usage::Service
        } else if section.name == sasl.learner_login_context {
            Usage::Member
        } else {
            Usage::Client
        }
    }
}

/// A principal with its keys from one keytab.
pub(super) struct KeytabPrincipal {
    /// Includes the realm.
    pub name: String,
    pub file: PathBuf,
    pub keys: Vec<KeytabEntry>,
    pub usages: Vec<Usage>,
}

impl KeytabPrincipal {
    pub(super) fn new(name: &str, keytab: &Keytab, file: &Path) -> KeytabPrincipal {
        let keys = keytab.entries.iter().filter(|entry| entry.principal() == name).cloned().collect();
        KeytabPrincipal { name: name.to_owned(), file: file.to_owned(), keys, usages: Vec::new() }
    }

    /// Returns the name that clients request tickets for, if the principal has a host.
    pub(super) fn requested_name(&self) -> Option<String> {
        let (local, realm) = self.name.rsplit_once('@')?;
        let (service, host) = local.split_once('/')?;
        Some(format!("{service}/{}@{realm}", host.to_lowercase()))
    }

    pub(super) fn describe_keys(&self) -> String {
        let describe = |key: &KeytabEntry| format!("kvno {} {}", key.kvno, enctype_name(key.enctype));
        self.keys.iter().map(describe).collect::<Vec<_>>().join(", ")
    }

    pub(super) fn export_remedy(&self) -> String {
        format!(
            "export the keytab again (MIT: kadmin.local -q 'ktadd -norandkey -k {} {}'; Active Directory: ktpass or \
             ktutil with the current password; FusionInsight and MRS: download the user's credentials again)",
            self.file.display(),
            self.name
        )
    }

    /// Describes a ticket that none of the keys decrypts.
    pub(super) fn undecryptable(&self, key: TicketKey) -> Finding {
        let version = key.kvno.map_or_else(|| "no kvno".to_owned(), |kvno| format!("kvno {kvno}"));
        let what = format!(
            "{}: the KDC encrypts its tickets with {version} {}, but the keytab has {}",
            self.name,
            enctype_name(key.enctype),
            self.describe_keys()
        );
        let same_type: Vec<_> = self.keys.iter().filter(|entry| entry.enctype == key.enctype).collect();
        if same_type.is_empty() {
            return Finding::error(Reason::KrbNoKey, what).with_remedy(format!(
                "in Active Directory, set the account's msDS-SupportedEncryptionTypes to 24, which selects AES; \
                 otherwise {}",
                self.export_remedy()
            ));
        }
        let has_version = same_type.iter().any(|entry| key.kvno.is_none_or(|kvno| kvno == entry.kvno));
        let reason = if has_version { Reason::KrbWrongKey } else { Reason::KrbNoKey };
        Finding::error(reason, what).with_remedy(self.export_remedy())
    }
}
