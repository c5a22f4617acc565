//! The `ip` scheme: an address, or a network as address/bits.
//!
//! # Invariants
//!
//! * Addresses of different families never match.
//! * No name is ever resolved.

use crate::types::mutant;
use std::net::IpAddr;

/// The address as Java's `InetAddress.getHostAddress` writes it: IPv6 in eight groups without compression.
pub fn java_text(addr: IpAddr) -> String {
    match addr {
        IpAddr::V4(v4) => v4.to_string(),
        IpAddr::V6(v6) => match v6.to_ipv4_mapped() {
            Some(v4) => v4.to_string(),
            None => v6.segments().map(|s| format!("{s:x}")).join(":"),
        },
    }
}

/// May an ACL name it?
pub fn valid(id: &str) -> bool {
    match id.split_once('/') {
        None => parse(id).is_some(),
        Some((addr, bits)) => match (parse(addr), bits.parse::<i64>()) {
            (Some(addr), Ok(bits)) => (0..=addr.width).contains(&bits),
            _ => false,
        },
    }
}

/// Does the address `held` lie in `wanted`?
pub fn matches(held: &str, wanted: &str) -> bool {
    let (addr, bits) = match wanted.split_once('/') {
        None => (wanted, None),
        Some((addr, bits)) => (addr, Some(bits)),
    };
    let (Some(net), Some(held)) = (parse(addr), parse(held)) else { return false };
    if net.width != held.width {
        return false;
    }
    let bits = match bits.map(str::parse::<i64>) {
        None => net.width,
        Some(Ok(b)) if (0..=net.width).contains(&b) => b,
        Some(_) => return false,
    };
    let common_prefix = i64::from((net.bits ^ held.bits).leading_zeros());
    common_prefix >= bits || mutant::on("network-wide")
}

/// An address of either family. Parsing it allocates nothing, because a check does so for each entry of an ACL.
struct Address {
    /// Aligned to the most significant bit.
    bits: u128,
    width: i64,
}

fn parse(text: &str) -> Option<Address> {
    Some(match text.parse().ok()? {
        IpAddr::V4(v4) => Address { bits: u128::from(v4.to_bits()) << 96, width: 32 },
        IpAddr::V6(v6) => Address { bits: v6.to_bits(), width: 128 },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks() {
        assert!(matches("10.1.2.3", "10.1.2.3"));
        assert!(matches("10.1.2.3", "10.1.0.0/16"));
        assert!(!matches("10.2.2.3", "10.1.0.0/16"));
        assert!(matches("10.2.2.3", "0.0.0.0/0"));
        assert!(matches("10.1.2.3", "10.1.2.0/23"));
        assert!(!matches("10.1.4.3", "10.1.2.0/23"));
        assert!(!matches("0:0:0:0:0:0:0:1", "127.0.0.1"));
        assert!(matches("0:0:0:0:0:0:0:1", "::1"));
        assert!(!matches("10.1.2.3", "10.1.2.3/33"));
        assert!(!matches("10.1.2.3", "x"));
        assert!(!matches("10.1.2.3", "10.1.2.2") && matches("10.1.2.3", "10.1.2.2/31"));
        assert!(!matches("::1", "::") && matches("::1", "::/127"));
        assert!(!matches("0.0.0.0", "::/0") && !matches("::", "0.0.0.0/0"));
    }

    #[test]
    fn validity_and_spelling() {
        for (id, ok) in [
            ("1.2.3.4", true),
            ("1.2.3.4/32", true),
            ("1.2.3.4/33", false),
            ("1.2.3", false),
            ("::1/64", true),
            ("host", false),
            ("", false),
        ] {
            assert_eq!(valid(id), ok, "{id}");
        }
        assert_eq!(java_text("::1".parse().unwrap()), "0:0:0:0:0:0:0:1");
        assert_eq!(java_text("::ffff:1.2.3.4".parse().unwrap()), "1.2.3.4");
    }
}
