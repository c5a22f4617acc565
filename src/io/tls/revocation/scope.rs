//! Determines which certificates a revocation list speaks for (RFC 5280, sections 5.2.5 and 6.3.3).
//!
//! A CA may split its revocations over several lists: by distribution point, by the kind of certificate, or by
//! the reason. It may also leave them to another issuer, whose list is then called *indirect*.

use crate::tls::certificate::Certificate;
use crate::tls::name::rfc2253;
use crate::types::der::{Der, Element, Malformed, SEQUENCE, SET};

const CRL_DISTRIBUTION_POINTS: &[u8] = &[0x55, 0x1d, 31];
/// The tag of a `directoryName` among general names.
const DIRECTORY_NAME: u8 = 0xa4;

/// A CA's name in a form that ignores case and string types, as Java's comparison does.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::tls) struct IssuerName(Vec<u8>);

impl IssuerName {
    pub(in crate::tls) fn new(contents: &[u8]) -> IssuerName {
        IssuerName(rfc2253(contents).map_or_else(|_| contents.to_vec(), |text| text.to_lowercase().into()))
    }
}

/// A set of reasons for a revocation, as the first two bytes of `ReasonFlags`.
pub(super) type Reasons = u16;
/// The eight reasons from `keyCompromise` to `aACompromise`. The first bit is unused.
pub(super) const ALL_REASONS: Reasons = 0x7f80;

/// A general name, as its tag and its contents.
type Location = (u8, Vec<u8>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Subjects {
    All,
    Users,
    Authorities,
    AttributeHolders,
}

#[derive(Debug)]
pub(super) struct Scope {
    /// The names of the list's distribution point. Empty if the list is not limited to one.
    locations: Vec<Location>,
    subjects: Subjects,
    reasons: Reasons,
    is_indirect: bool,
}

impl Scope {
    pub(super) const ALL: Scope =
        Scope { locations: Vec::new(), subjects: Subjects::All, reasons: ALL_REASONS, is_indirect: false };

    /// Parses the `issuingDistributionPoint` of a list from `issuer`.
    pub(super) fn read(encoded: &[u8], issuer: &[u8]) -> Result<Scope, Malformed> {
        let point = Der(encoded).expect(SEQUENCE)?;
        let mut scope = Scope { locations: locations(point, issuer), ..Scope::ALL };
        let mut fields = point.children();
        while !fields.is_empty() {
            let field = fields.element()?;
            match (field.tag, field.value) {
                (0xa0, _) if !scope.locations.is_empty() => {}
                (0x81 | 0x82 | 0x84 | 0x85, [0]) => {}
                (0x81, _) => scope.subjects = Subjects::Users,
                (0x82, _) => scope.subjects = Subjects::Authorities,
                (0x83, [_unused_bits, bits @ ..]) => {
                    let bytes = std::array::from_fn(|at| bits.get(at).copied().unwrap_or(0));
                    scope.reasons = Reasons::from_be_bytes(bytes) & ALL_REASONS;
                }
                (0x84, _) => scope.is_indirect = true,
                (0x85, _) => scope.subjects = Subjects::AttributeHolders,
                _ => return Err(Malformed),
            }
        }
        Ok(scope)
    }

    pub(super) fn is_indirect(&self) -> bool {
        self.is_indirect
    }

    pub(super) fn reasons(&self) -> Reasons {
        self.reasons
    }

    /// Returns whether a list of `list_issuer` with this scope speaks for `certificate`, whose issuer is `issuer`.
    /// Unless that issuer has signed the list, the certificate must delegate to the list's issuer.
    pub(super) fn includes(
        &self,
        list_issuer: &IssuerName,
        certificate: &Certificate<'_>,
        issuer: &IssuerName,
        is_signed_by_issuer: bool,
    ) -> bool {
        let kind = if certificate.is_ca() { Subjects::Authorities } else { Subjects::Users };
        if ![Subjects::All, kind].contains(&self.subjects) {
            return false;
        }
        let is_direct = is_signed_by_issuer && list_issuer == issuer;
        if is_direct
            && (self.locations.is_empty() || certificate.extension(CRL_DISTRIBUTION_POINTS).is_none())
        {
            return true;
        }
        certificate.extension_items(CRL_DISTRIBUTION_POINTS).any(|point| {
            let delegates = point.children().elements().find(|field| field.tag == 0xa2);
            let delegate = delegates
                .and_then(|names| directory_names(names).find(|name| IssuerName::new(name) == *list_issuer));
            let mut own = locations(point, delegate.unwrap_or(certificate.issuer));
            // A point without a name of its own goes by that of the list's issuer.
            if own.is_empty() {
                own.extend(delegate.map(|name| (DIRECTORY_NAME, name.to_vec())));
            }
            (is_direct || (self.is_indirect && delegate.is_some()))
                && (self.locations.is_empty() || own.iter().any(|name| self.locations.contains(name)))
        })
    }
}

/// Returns the names of a distribution point. A relative name is appended to `issuer`.
fn locations(point: Element<'_>, issuer: &[u8]) -> Vec<Location> {
    let Some(name) = point.children().optional(0xa0).and_then(|name| name.children().element().ok()) else {
        return Vec::new();
    };
    let full = |name: Element<'_>| (name.tag, directory_name(name).unwrap_or(name.value).to_vec());
    match name.tag {
        0xa0 => name.children().elements().map(full).collect(),
        0xa1 => vec![(DIRECTORY_NAME, [issuer, &[SET], &name.whole[1..]].concat())],
        _ => Vec::new(),
    }
}

/// Returns the contents of each directory name in a list of general names.
pub(super) fn directory_names(names: Element<'_>) -> impl Iterator<Item = &[u8]> {
    names.children().elements().filter_map(directory_name)
}

fn directory_name(name: Element<'_>) -> Option<&[u8]> {
    name.children().optional(SEQUENCE).filter(|_| name.tag == DIRECTORY_NAME).map(|name| name.value)
}
