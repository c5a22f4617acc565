//! Determines when a certificate chain or a revocation list stops working.
//!
//! Certificates are linked by name only, so nothing here is a reason to trust a peer.

use rustls::pki_types::CertificateRevocationListDer;

use super::certificate::{Certificate, parse_all};
use super::name::rfc2253;
use super::revocation::ListFields;

/// The earliest warning about a revocation list, in seconds before it expires.
const LIST_WARNING_SECONDS: i64 = 7 * 86_400;

/// Returns the certificate that expires first on the longest-lived path from the start of `chain` to a root in
/// `trusted`. Without such a path, only the direct issuer counts, because the certificates above it may be
/// cross-certificates that no peer needs.
pub fn first_to_expire<'a>(chain: &'a [impl AsRef<[u8]>], trusted: &[Vec<u8>]) -> Option<Certificate<'a>> {
    let (own, issuers) = chain.split_first()?;
    let mut first = Certificate::read(own.as_ref()).ok()?;
    if trusted.iter().any(|der| der.as_slice() == own.as_ref()) {
        return Some(first);
    }
    let roots: Vec<_> = parse_all(trusted).filter(Certificate::is_self_issued).collect();
    let mut unused: Vec<_> = parse_all(issuers).filter(|issuer| !issuer.is_self_issued()).collect();
    unused.sort_by_key(|issuer| issuer.not_after);
    let mut reached = vec![first.issuer];
    let mut with_direct_issuer = None;
    while !roots.iter().any(|root| reached.contains(&root.subject)) {
        let Some(latest) = unused.iter().rposition(|issuer| reached.contains(&issuer.subject)) else {
            return with_direct_issuer.or(Some(first));
        };
        let issuer = unused.remove(latest);
        reached.push(issuer.issuer);
        if issuer.not_after < first.not_after {
            first = issuer;
        }
        with_direct_issuer.get_or_insert_with(|| first.clone());
    }
    Some(first)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListFreshness {
    Current,
    Expiring,
    Expired,
}

/// The state of the latest revocation list for one CA, key and scope.
pub struct ListStatus {
    pub freshness: ListFreshness,
    pub(super) issuer: Vec<u8>,
    key_id: Option<Vec<u8>>,
    scope: Option<Vec<u8>>,
    seconds_left: i64,
}

impl ListStatus {
    pub const REMEDY: &str = "put the CA's current list in crlPath, or remove the list if the CA is retired";

    /// Leaves out the lists that a later one supersedes. `now` is in seconds since the Unix epoch.
    pub fn of_all(lists: &[CertificateRevocationListDer<'_>], now: i64) -> Vec<ListStatus> {
        let mut all: Vec<_> = lists.iter().filter_map(|der| ListStatus::of(der, now)).collect();
        all.sort_by(|a, b| {
            (&a.issuer, &a.key_id, &a.scope, -a.seconds_left).cmp(&(
                &b.issuer,
                &b.key_id,
                &b.scope,
                -b.seconds_left,
            ))
        });
        all.dedup_by(|a, b| a.issuer == b.issuer && a.key_id == b.key_id && a.scope == b.scope);
        all
    }

    fn of(der: &[u8], now: i64) -> Option<ListStatus> {
        let list = ListFields::read(der).ok()?;
        // Some CAs publish the next list only when a tenth of the lifetime is left.
        let notice = LIST_WARNING_SECONDS.min((list.next_update - list.this_update) / 12);
        let seconds_left = list.expiry() - now;
        let freshness = match seconds_left {
            ..=0 => ListFreshness::Expired,
            _ if list.next_update - now < notice => ListFreshness::Expiring,
            _ => ListFreshness::Current,
        };
        let scope = list.encoded_scope.map(<[u8]>::to_vec);
        let key_id = list.key_id.map(<[u8]>::to_vec);
        Some(ListStatus { freshness, issuer: list.issuer.to_vec(), key_id, scope, seconds_left })
    }
}

impl std::fmt::Display for ListStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let issuer = rfc2253(&self.issuer).unwrap_or_else(|_| "an unnamed CA".to_owned());
        write!(f, "the revocation list of {issuer} ")?;
        match self.seconds_left {
            ..=0 => write!(f, "has expired, so the certificates that it covers are refused"),
            left => write!(f, "expires within {} h", left / 3600 + 1),
        }
    }
}
