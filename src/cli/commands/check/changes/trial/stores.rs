//! Describes a server's stores and keytab without their keys, so that a later version can be compared with them.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::commands::check::changes::credentials::keytab_in_use;
use crate::config::Settings;
use crate::config::settings::TlsSide;
use crate::kerberos::keytab;
use crate::tls::renewal::preview::{PortPreview, PresentedChain};

pub(super) type FileDigest = [u8; 32];

pub(super) fn digest_of(path: &Path) -> Option<FileDigest> {
    fs::read(path).ok().map(|bytes| Sha256::digest(bytes).into())
}

/// The files of one group of TLS settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Stores {
    pub key_store: Option<FileDigest>,
    pub trust_store: Option<FileDigest>,
    pub lists: Vec<FileDigest>,
    pub chain: PresentedChain,
}

impl Stores {
    fn of(side: &TlsSide) -> Stores {
        let incoming = side.server_trust_store.location.as_deref();
        Stores {
            key_store: side.key_store.location.as_deref().and_then(digest_of),
            trust_store: incoming.or(side.trust_store.location.as_deref()).and_then(digest_of),
            lists: side.crl_path.iter().filter_map(|file| digest_of(file)).collect(),
            chain: PortPreview::load(side).map(|port| port.presented()).unwrap_or_default(),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Credentials {
    pub client: Stores,
    pub quorum: Stores,
    /// The principal, the version and the type of each key in the server's keytab.
    pub keys: BTreeSet<(String, u32, i32)>,
    pub krb5_conf: Option<FileDigest>,
}

impl Credentials {
    pub(super) fn of(settings: &Settings) -> Credentials {
        let keytab = keytab_in_use(settings).and_then(|file| keytab::read(&file).ok()).unwrap_or_default();
        Credentials {
            client: Stores::of(&settings.tls.client),
            quorum: Stores::of(&settings.tls.quorum),
            keys: keytab.entries.iter().map(|key| (key.principal(), key.kvno, key.enctype)).collect(),
            krb5_conf: settings.auth.krb5_conf.as_deref().and_then(digest_of),
        }
    }
}
