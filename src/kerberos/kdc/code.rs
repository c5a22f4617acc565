//! Error codes of a KDC (RFC 4120, section 7.5.9).

pub(crate) const CLIENT_UNKNOWN: i64 = 6;
pub(crate) const SERVICE_UNKNOWN: i64 = 7;
pub(crate) const ENCTYPE_UNSUPPORTED: i64 = 14;
pub(crate) const CLIENT_REVOKED: i64 = 18;
pub(crate) const KEY_EXPIRED: i64 = 23;
pub(crate) const PREAUTH_FAILED: i64 = 24;
pub(crate) const CLOCK_SKEW: i64 = 37;
pub(crate) const WRONG_REALM: i64 = 68;
