//! Keeps a current revocation list in use if changed files have no working replacement for it.
//!
//! Without a current list, every certificate of its CA is refused, including those of the members. A download
//! that yields an old or a damaged list would thus stop the next election. The previous list is used together
//! with the new ones, so that keeping it never hides a revocation.

use crate::tls::material::Material;
use crate::tls::name::rfc2253;
use crate::tls::revocation::{ListFields, RevocationList};

/// Adds to `new` the lists of `old` that are still needed at `now`, and returns the name of such a list's CA.
pub(super) fn keep_needed_lists(old: &Material, new: &mut Material, now: i64) -> Option<String> {
    let dropped: Vec<_> = old.crls.iter().filter(|list| !new.crls.contains(list)).collect();
    dropped.first()?;
    let lists: Vec<_> = new.crls.iter().filter_map(|der| RevocationList::new(der).ok()).collect();
    let mut needed = Vec::new();
    let mut name = None;
    for der in dropped {
        let Some(fields) = ListFields::read(der).ok().filter(|fields| now < fields.expiry()) else {
            continue;
        };
        if RevocationList::new(der).is_ok_and(|list| lacks_replacement(new, &lists, &list, now)) {
            needed.push(der.clone());
            name = Some(rfc2253(fields.issuer).unwrap_or_else(|_| "an unnamed CA".to_owned()));
        }
    }
    new.crls.extend(needed);
    name
}

fn lacks_replacement(
    material: &Material,
    lists: &[RevocationList],
    dropped: &RevocationList,
    now: i64,
) -> bool {
    let algorithms = &material.engine.provider.signature_verification_algorithms;
    let signers: Vec<_> =
        material.known_certificates().filter(|known| dropped.is_signed_by(known, algorithms)).collect();
    let of_ca: Vec<_> = lists.iter().filter(|list| list.issuer() == dropped.issuer()).collect();
    // Only clients may have the certificate of an intermediate CA. Such a CA is retired by removing its list.
    if signers.is_empty() {
        return !of_ca.is_empty() && of_ca.iter().all(|list| !list.is_current(now));
    }
    !of_ca
        .iter()
        .any(|list| list.is_current(now) && signers.iter().any(|ca| list.is_signed_by(ca, algorithms)))
}
