//! Error codes of a KDC (RFC 4120, section 7.5.9).

pub const CLIENT_UNKNOWN: i64 = 6;
pub const SERVICE_UNKNOWN: i64 = 7;
pub const ENCTYPE_UNSUPPORTED: i64 = 14;
pub const CLIENT_REVOKED: i64 = 18;
pub const KEY_EXPIRED: i64 = 23;
pub const PREAUTH_FAILED: i64 = 24;
pub const CLOCK_SKEW: i64 = 37;
pub const WRONG_REALM: i64 = 68;
