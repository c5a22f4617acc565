//! The GSSAPI credentials that tickets are accepted with, and the replay cache that goes with them.

use std::ffi::CStr;
use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::OnceLock;

use libgssapi::credential::Cred;
use libgssapi::error::Error as GssError;
use parking_lot::Mutex;
use tracing::debug;

use super::acceptor::GssapiConfig;
use super::auth_error::AuthError;
use super::errors::KerberosError;
use super::ffi::{self, Role};
use super::keytab::Keytab;
use super::krb5_conf::{DEFAULT_CLOCK_SKEW, Krb5Conf};
use super::replay::{Freshness, ReplayCache};
use crate::auth::reason::Reason;
use crate::auth::sasl::Refusal;
use crate::os::clock;

/// The names of the keytab and the replay cache, as `gss_acquire_cred_from` takes them.
type Store = Vec<(&'static CStr, String)>;

/// Who detects that an authenticator is presented twice. No variant leaves replays undetected.
enum ReplayProtection {
    Library,
    Oxkeeper(Mutex<ReplayCache>),
}

pub(super) struct Credentials {
    store: Store,
    /// The keys of `service/<host>` for any host. Unset while the keytab has no such principal.
    hosts: OnceLock<Cred>,
    /// Every key in the keytab.
    all: Cred,
    replays: ReplayProtection,
}

impl Credentials {
    pub fn acquire(
        config: &GssapiConfig,
        service: &str,
        keytab: &Keytab,
    ) -> Result<Credentials, KerberosError> {
        let store = vec![(c"keytab", format!("FILE:{}", config.keytab.display()))];
        let acquired = match &config.replay_cache {
            None => Credentials::from_store(store, ReplayProtection::Library),
            Some(cache) => Credentials::with_replay_cache(store, cache)?,
        };
        let credentials = acquired.map_err(|error| {
            let what =
                format!("the Kerberos library cannot use the keytab {}: {error}", config.keytab.display());
            KerberosError::config(what, "check krb5.conf and the keytab: `oxkeeper doctor keytab`")
        })?;
        // The library may look up this host's name in DNS here. Do it now, so that the first client does not wait.
        credentials.of_hosts(service, Some(keytab));
        Ok(credentials)
    }

    /// The outer error concerns the replay cache, and the inner one the keytab.
    fn with_replay_cache(store: Store, cache: &Path) -> Result<Result<Credentials, GssError>, KerberosError> {
        let with_cache = |name: String| [store.as_slice(), &[(c"rcache", name)]].concat();
        check_writable(cache)?;
        let file2 = with_cache(format!("file2:{}", cache.display()));
        let error = match Credentials::from_store(file2, ReplayProtection::Library) {
            Ok(credentials) => return Ok(Ok(credentials)),
            Err(error) => error,
        };
        // MIT Kerberos has no call that reports its version, so any failure is taken for an unknown cache type. A
        // fault of the keytab makes the second attempt fail as well.
        debug!(%error, "the Kerberos library refuses the replay cache type file2: using Oxkeeper's replay cache");
        let clock_skew = Krb5Conf::of_process().clock_skew().max(DEFAULT_CLOCK_SKEW);
        let own = ReplayCache::load(cache, clock_skew).map_err(|error| unusable(cache, &error))?;
        check_writable(own.path())?;
        Ok(Credentials::from_store(
            with_cache("none:".to_owned()),
            ReplayProtection::Oxkeeper(Mutex::new(own)),
        ))
    }

    fn from_store(store: Store, replays: ReplayProtection) -> Result<Credentials, GssError> {
        let all = ffi::credential(Role::Accept, &store)?;
        Ok(Credentials { store, hosts: OnceLock::new(), all, replays })
    }

    /// The credential for a ticket that names the principal `ticket`.
    ///
    /// Given every key, the library reports the first principal in the keytab whose key fits as the ticket's target,
    /// and that may be Active Directory's `HOST$`. That credential is therefore used only for a principal without a
    /// host, which GSSAPI cannot select in any other way.
    pub fn of(&self, service: &str, ticket: &str, keytab: Option<&Keytab>) -> Cred {
        let without_host = keytab.is_some_and(|keytab| keytab.entries.iter().any(|e| e.name == service));
        if ticket == service && without_host {
            return self.all.clone();
        }
        self.of_hosts(service, keytab).unwrap_or(&self.all).clone()
    }

    /// The credential for `service/<host>`, acquired as soon as the keytab has such a principal.
    fn of_hosts(&self, service: &str, keytab: Option<&Keytab>) -> Option<&Cred> {
        if let Some(hosts) = self.hosts.get() {
            return Some(hosts);
        }
        keytab?.of_service(service).find(|entry| entry.name != service)?;
        let hosts = ffi::credential(Role::AcceptAs(service), &self.store).ok()?;
        Some(self.hosts.get_or_init(|| hosts))
    }

    /// Must be called with the encrypted authenticator of every token that the library has accepted.
    pub fn refuse_replay(&self, authenticator: &[u8], client: Option<&str>) -> Result<(), AuthError> {
        let ReplayProtection::Oxkeeper(cache) = &self.replays else { return Ok(()) };
        let of_client = |refusal: Refusal| match client {
            Some(client) => refusal.of(client),
            None => refusal,
        };
        let mut cache = cache.lock();
        match cache.record(authenticator, clock::wall_ms() / 1000) {
            Ok(Freshness::Fresh) => Ok(()),
            Ok(Freshness::Replayed) => {
                Err(AuthError::Refused(of_client(Refusal::new(Reason::KrbReplay, "Request is a replay"))))
            }
            Err(error) => {
                let detail = format!("the replay cache cannot be used: {}: {error}", cache.path().display());
                Err(AuthError::Broken(of_client(Refusal::new(Reason::KrbOther, detail))))
            }
        }
    }
}

/// No client can authenticate without the replay cache, so a fault is reported at start-up. A directory that is
/// missing is not one: the first start creates it before it serves a client.
fn check_writable(cache: &Path) -> Result<(), KerberosError> {
    if cache.parent().is_some_and(|directory| !directory.exists()) {
        return Ok(());
    }
    let file = OpenOptions::new().create(true).append(true).mode(0o600).open(cache);
    file.map(drop).map_err(|error| unusable(cache, &error))
}

fn unusable(cache: &Path, error: &io::Error) -> KerberosError {
    let what = format!("the replay cache {} cannot be written: {error}", cache.display());
    KerberosError::config(what, "make its directory writable for the server's user")
}
