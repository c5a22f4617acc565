//! Limits the failed attempts at the KDC, which may lock an account that all members share.
//!
//! * A process with a ticket-granting ticket can request a service ticket, and see whether a key decrypts it. That
//!   costs no attempt, so it presents no wrong key for as long as it holds such a ticket.
//! * Without one, it presents each key once, and [`rejections`] decides when it may do so again.
//!
//! # Invariants
//!
//! * Every key that a server presents goes through [`login`].
//! * `REJECTIONS` is not locked while the KDC is contacted, because a reload needs it.

mod rejections;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

use super::keytab::Keytab;
use super::krb5_conf::Krb5Conf;
use super::krb5_ffi::{self, KrbError, MemoryCache, Tgt};
use super::{TicketKey, kdc};
use crate::config::Settings;
use crate::os::clock;
use rejections::{Account, KeyId, Rejections};

static REJECTIONS: Mutex<Rejections> = Mutex::new(Rejections::new(Account::Shared));

/// By principal. The lock is held throughout [`login`], so that two threads do not both try a wrong key. It is
/// taken before `REJECTIONS`.
static GRANTING: Mutex<BTreeMap<String, GrantingTicket>> = Mutex::new(BTreeMap::new());

struct GrantingTicket {
    /// A copy, because GSSAPI may add a service ticket to the original, which would then pass for a new one.
    cache: MemoryCache,
    /// Whether the key that obtained this ticket has also decrypted a ticket for its principal. With Active
    /// Directory, the service may be another account than the client of the same name.
    is_own_service: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    Same,
    Different,
    Unknown,
}

pub(super) fn configure(settings: &Settings) {
    *REJECTIONS.lock() = Rejections::new(Account::of_member(settings));
}

pub(super) fn end_waits() {
    REJECTIONS.lock().end_waits(clock::mono());
}

/// Compares `keys` with those of the KDC without presenting them, if this process holds any ticket-granting ticket.
pub(super) fn test(principal: &str, keys: &Keytab) -> Comparison {
    let tickets = GRANTING.lock();
    let granting = match tickets.get(principal) {
        Some(own) => own.is_own_service.then_some(own),
        None => tickets.values().next(),
    };
    granting
        .and_then(|granting| compare(&granting.cache, principal, keys).ok())
        .unwrap_or(Comparison::Unknown)
}

/// Keeps comparisons possible while a process with an outdated key lives on renewals.
pub(super) fn record_renewal(principal: &str, renewed: &MemoryCache) {
    if let Some(granting) = GRANTING.lock().get_mut(principal)
        && let Ok(copy) = krb5_ffi::copy_tgt(Some(renewed.name()))
    {
        granting.cache = copy;
    }
}

/// Obtains a ticket-granting ticket for `principal`, which must include its realm. Blocks on the KDC.
///
/// # Errors
///
/// Fails with a wrong key, also if the key is known to be wrong and has not been presented.
pub(super) fn login(principal: &str, keys: &Arc<Keytab>) -> Result<(MemoryCache, Tgt), KrbError> {
    let mut tickets = GRANTING.lock();
    let granting = tickets.get(principal).filter(|granting| granting.is_own_service);
    let has_matched = match granting.map(|granting| compare(&granting.cache, principal, keys)).transpose()? {
        Some(Comparison::Different) => return Err(mismatch()),
        Some(Comparison::Same) => true,
        Some(Comparison::Unknown) | None => false,
    };
    let key = key_id(principal, keys);
    if let Some(wait) = REJECTIONS.lock().wait(key, has_matched, clock::mono()) {
        return Err(KrbError::wrong_key(format!(
            "the KDC has rejected this key before; to avoid locking the account, it is not tried for another {} min \
             (a reload or a restart ends the wait)",
            wait.as_secs().div_ceil(60)
        )));
    }
    let (cache, tgt) = krb5_ffi::login_with_keys(principal, keys).inspect_err(|error| {
        if error.is_wrong_key() && is_counted(principal, error) {
            REJECTIONS.lock().record(key, has_matched, clock::mono());
        }
    })?;
    REJECTIONS.lock().forget(key);
    if let Ok(copy) = krb5_ffi::copy_tgt(Some(cache.name())) {
        let is_own_service = has_matched || compare(&copy, principal, keys) == Ok(Comparison::Same);
        tickets.insert(principal.to_owned(), GrantingTicket { cache: copy, is_own_service });
    }
    Ok((cache, tgt))
}

/// Returns the error that stands for [`Comparison::Different`].
pub(super) fn mismatch() -> KrbError {
    KrbError::wrong_key("the KDC issues tickets for another key".to_owned())
}

/// Compares `keys` with those of the KDC. Fails only if the KDC is unreachable.
fn compare(granting: &MemoryCache, principal: &str, keys: &Keytab) -> Result<Comparison, KrbError> {
    let own = || keys.newest_keys(principal);
    match TicketKey::request(granting, principal, own()) {
        Ok(key) if key.is_held => Ok(Comparison::Same),
        Ok(key) if own().any(|entry| entry.enctype == key.enctype) => Ok(Comparison::Different),
        Err(error) if error.is_kdc_unreachable() => Err(error),
        Ok(_) | Err(_) => Ok(Comparison::Unknown),
    }
}

/// Returns whether the KDC may have noticed the wrong key. Without pre-authentication it does not: it sends a
/// reply, which the client then fails to decrypt.
fn is_counted(principal: &str, error: &KrbError) -> bool {
    !(error.is_undecryptable() && kdc::skips_preauthentication(&Krb5Conf::of_process(), principal))
}

/// The result does not change if the same keys are exported again, or if other keys are added to the file.
pub(super) fn key_id(principal: &str, keys: &Keytab) -> KeyId {
    let mut own: Vec<&[u8]> = keys.newest_keys(principal).map(|entry| entry.key.as_slice()).collect();
    own.sort_unstable();
    own.dedup();
    own.iter().fold(Sha256::new_with_prefix(principal), Sha256::chain_update).finalize().into()
}
