//! Checks certificate policies. They affect the validity of a path only if one of its certificates requires
//! an explicit policy (RFC 5280, section 6.1).
//!
//! OpenSSL's own check needs a list of acceptable policies, which its Rust binding cannot set. The check here
//! errs towards refusing: it does not follow policy mappings, and `inhibitAnyPolicy` affects the whole path.

use super::certificate::Certificate;
use crate::types::der::OID;

const CERTIFICATE_POLICIES: &[u8] = &[0x55, 0x1d, 32];
const ANY_POLICY: &[u8] = &[0x55, 0x1d, 32, 0];
const POLICY_MAPPINGS: &[u8] = &[0x55, 0x1d, 33];
const POLICY_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 36];
const INHIBIT_ANY_POLICY: &[u8] = &[0x55, 0x1d, 54];
/// The tag of the `requireExplicitPolicy` field in `policyConstraints`.
const REQUIRE_EXPLICIT_POLICY: u8 = 0x80;

/// Returns whether `path` requires no policy, or has one that all of its certificates share. The path starts
/// with the peer's certificate, and excludes the trust anchor.
pub(super) fn are_satisfied(path: &[Certificate<'_>]) -> bool {
    if !path.iter().enumerate().any(|(below, certificate)| requires_policy(certificate, below)) {
        return true;
    }
    let allows_any = path.iter().all(|certificate| certificate.extension(INHIBIT_ANY_POLICY).is_none());
    let has = |certificate: &Certificate<'_>, policy: &[u8]| {
        policies(certificate, CERTIFICATE_POLICIES)
            .any(|own| if own == ANY_POLICY { allows_any } else { own == policy })
            && policies(certificate, POLICY_MAPPINGS).all(|mapped| mapped != policy)
    };
    let mut candidates = path.iter().flat_map(|certificate| policies(certificate, CERTIFICATE_POLICIES));
    candidates.any(|policy| path.iter().all(|certificate| has(certificate, policy)))
}

/// Returns whether the certificate requires a policy when `below` certificates follow it in the path.
fn requires_policy(certificate: &Certificate<'_>, below: usize) -> bool {
    certificate.extension_items(POLICY_CONSTRAINTS).any(|field| {
        field.tag == REQUIRE_EXPLICIT_POLICY
            && !matches!(field.value, [skipped] if usize::from(*skipped) > below)
    })
}

/// Returns the policy that each item of the extension starts with.
fn policies<'a>(certificate: &Certificate<'a>, extension: &[u8]) -> impl Iterator<Item = &'a [u8]> + use<'a> {
    certificate.extension_items(extension).filter_map(|item| Some(item.children().optional(OID)?.value))
}
