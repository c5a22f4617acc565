//! The GSSAPI credentials that the server accepts tickets with, and their replay cache.

use std::ffi::CStr;
use std::fs::OpenOptions;
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use libgssapi::credential::Cred;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use rustix::fs::{Access, access};

use super::acceptor_config::GssapiConfig;
use super::auth_error::AuthError;
use super::errors::KerberosError;
use super::ffi::{self, CredentialUsage};
use super::keytab::Keytab;
use super::krb5_conf::{DEFAULT_CLOCK_SKEW, Krb5Conf};
use super::krb5_ffi::memory_keytab::MemoryKeytab;
use super::replay::{Freshness, ReplayCache};
use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::os::clock;

/// The names of the keytab and the replay cache, as key-value pairs for `gss_acquire_cred_from`.
type CredentialStore = Vec<(&'static CStr, String)>;

/// The component that detects replayed authenticators. There is deliberately no variant that disables
/// detection.
enum ReplayProtection {
    /// The Kerberos library uses its default replay cache, because no path is configured.
    Library,
    /// The library's cache is disabled, and `refuse_replay` checks Oxkeeper's own cache instead.
    Oxkeeper(Box<Mutex<ReplayCache>>),
}

pub(super) struct AcceptorCredentials {
    store: CredentialStore,
    /// The keys behind the credentials. They are replaced in place, because acquiring a credential may need DNS.
    keys: RwLock<MemoryKeytab>,
    /// A credential for the keys of `service/<host>`, for any host. It is unset until the keytab has such a
    /// principal.
    hosts: OnceLock<Cred>,
    /// A credential for every key in the keytab.
    all: Cred,
    replays: ReplayProtection,
}

impl AcceptorCredentials {
    pub(crate) fn acquire(
        config: &GssapiConfig,
        service: &str,
        keytab: &Arc<Keytab>,
    ) -> Result<AcceptorCredentials, KerberosError> {
        let unusable = |error: &dyn std::fmt::Display| {
            let what =
                format!("the Kerberos library cannot use the keytab {}: {error}", config.keytab.display());
            KerberosError::config(what, "check krb5.conf and the keytab with `oxkeeper doctor keytab`")
                .with_file(&config.keytab)
        };
        let keys = MemoryKeytab::new(keytab).map_err(|error| unusable(&error))?;
        let mut store = vec![(c"keytab", keys.name().to_owned())];
        let replays = match &config.replay_cache {
            None => ReplayProtection::Library,
            Some(path) => {
                store.push((c"rcache", "none:".to_owned()));
                ReplayProtection::Oxkeeper(Box::new(Mutex::new(load_replay_cache(path)?)))
            }
        };
        let all =
            ffi::acquire_credential(CredentialUsage::Accept, &store).map_err(|error| unusable(&error))?;
        let credentials =
            AcceptorCredentials { store, keys: RwLock::new(keys), hosts: OnceLock::new(), all, replays };
        // The library may look up this host's name in DNS here. Do it now, so that the first client does not
        // wait.
        credentials.host_based(service, keytab);
        Ok(credentials)
    }

    /// Gives the library the keys of `keytab`. The guard must be held while a ticket is being accepted.
    pub(super) fn use_keys(&self, keytab: &Arc<Keytab>) -> RwLockReadGuard<'_, MemoryKeytab> {
        let is_current = Arc::ptr_eq(self.keys.read().keys(), keytab);
        if !is_current {
            // This fails only if the library cannot be initialized, which accepting the ticket then reports.
            let _ = self.keys.write().replace(keytab);
        }
        self.keys.read()
    }

    /// Returns the credential for accepting a ticket that was issued for the principal `ticket` (without
    /// realm).
    ///
    /// With the credential for all keys, the library reports the first keytab principal whose key decrypts
    /// the ticket as the ticket's target. If keys are shared, that may be Active Directory's `HOST$` instead
    /// of the service. The credential for `service/<host>` is therefore preferred. The one for all keys is
    /// needed for a principal without a host, which GSSAPI cannot select in any other way.
    pub(crate) fn for_ticket(&self, service: &str, ticket: &str, keytab: &Keytab) -> Cred {
        let without_host = keytab.entries.iter().any(|e| e.name == service);
        if ticket == service && without_host {
            return self.all.clone();
        }
        self.host_based(service, keytab).unwrap_or(&self.all).clone()
    }

    /// Returns the credential for `service/<host>`. It is acquired by the first call that finds such a
    /// principal in the keytab.
    fn host_based(&self, service: &str, keytab: &Keytab) -> Option<&Cred> {
        if let Some(hosts) = self.hosts.get() {
            return Some(hosts);
        }
        keytab.of_service(service).find(|entry| entry.name != service)?;
        let hosts = ffi::acquire_credential(CredentialUsage::AcceptAs(service), &self.store).ok()?;
        Some(self.hosts.get_or_init(|| hosts))
    }

    pub(super) fn has_full_replay_cache(&self) -> bool {
        let ReplayProtection::Oxkeeper(cache) = &self.replays else { return false };
        cache.lock().is_full(clock::wall_ms() / 1000)
    }

    /// Records an authenticator and fails if it has been seen before. Does nothing if the library detects
    /// replays itself.
    ///
    /// This must be called with the encrypted authenticator of every token that the library has accepted.
    pub(crate) fn refuse_replay(&self, authenticator: &[u8], client: Option<&str>) -> Result<(), AuthError> {
        let ReplayProtection::Oxkeeper(cache) = &self.replays else { return Ok(()) };
        let of_client = |refusal: AuthRefusal| match client {
            Some(client) => refusal.with_peer_name(client),
            None => refusal,
        };
        let mut cache = cache.lock();
        match cache.record(authenticator, clock::wall_ms() / 1000) {
            Ok(Freshness::Fresh) => Ok(()),
            Ok(Freshness::Replayed) => {
                Err(AuthError::Refused(of_client(AuthRefusal::new(Reason::KrbReplay, "Request is a replay"))))
            }
            Err(error) => {
                let detail = format!("the replay cache cannot be used: {}: {error}", cache.path().display());
                Err(AuthError::Broken(of_client(AuthRefusal::new(Reason::KrbOther, detail))))
            }
        }
    }
}

/// Loads the replay cache and checks that it can be written, so that wrong permissions are reported at startup.
fn load_replay_cache(path: &Path) -> Result<ReplayCache, KerberosError> {
    let clock_skew = Krb5Conf::of_process().clock_skew().max(DEFAULT_CLOCK_SKEW);
    let cache = ReplayCache::load(path, clock_skew).map_err(|error| unwritable_cache_error(path, &error))?;
    // The server creates a missing directory later in its first start, and must also start on a full disk.
    let tolerated = [ErrorKind::StorageFull, ErrorKind::QuotaExceeded];
    if !path.parent().is_some_and(Path::exists) {
        return Ok(cache);
    }
    // A file that root has restored is replaced with a copy before the first write.
    let is_replaceable = cache.path().is_file() && access(path.with_file_name("."), Access::WRITE_OK).is_ok();
    match OpenOptions::new().create(true).append(true).mode(0o600).open(cache.path()) {
        Err(error) if error.kind() == ErrorKind::PermissionDenied && is_replaceable => Ok(cache),
        Err(error) if !tolerated.contains(&error.kind()) => Err(unwritable_cache_error(cache.path(), &error)),
        _ => Ok(cache),
    }
}

fn unwritable_cache_error(cache: &Path, error: &io::Error) -> KerberosError {
    let what = format!("the replay cache {} cannot be written: {error}", cache.display());
    KerberosError::config(what, "make its directory writable for the server's user")
}
