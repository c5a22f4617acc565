//! The `ip` scheme. An ID in an ACL is either a single IP address or a network in the form `address/bits`.
//!
//! An IPv4 address never matches an IPv6 network, or vice versa. Host names are not valid IDs and are never
//! resolved.

use crate::types::mutant;
use std::net::IpAddr;

/// Formats an address like Java's `InetAddress.getHostAddress`. An IPv6 address is written as eight groups
/// without `::` compression, and an IPv4-mapped address is written as IPv4.
pub(crate) fn java_text(addr: IpAddr) -> String {
    match addr {
        IpAddr::V4(v4) => v4.to_string(),
        IpAddr::V6(v6) => match v6.to_ipv4_mapped() {
            Some(v4) => v4.to_string(),
            None => v6.segments().map(|s| format!("{s:x}")).join(":"),
        },
    }
}

/// Returns whether `id` is a valid address or network.
pub(crate) fn valid(id: &str) -> bool {
    match id.split_once('/') {
        None => parse(id).is_some(),
        Some((addr, bits)) => match (parse(addr), bits.parse::<i64>()) {
            (Some(addr), Ok(bits)) => (0..=addr.width).contains(&bits),
            _ => false,
        },
    }
}

/// Returns whether `address` is `network`, or is part of it if that has a prefix length.
pub fn is_in_network(address: std::net::IpAddr, network: &str) -> bool {
    matches(&address.to_string(), network)
}

/// Returns whether the client's address `held` matches the address or network `wanted`.
pub(crate) fn matches(held: &str, wanted: &str) -> bool {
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

/// An IPv4 or IPv6 address. Parsing one does not allocate, which matters because a permission check parses
/// every `ip` entry of an ACL.
struct IpBits {
    /// The address, left-aligned so that prefixes of both families can be compared in the same way.
    bits: u128,
    /// The number of bits in the address: 32 or 128.
    width: i64,
}

fn parse(text: &str) -> Option<IpBits> {
    Some(match text.parse().ok()? {
        IpAddr::V4(v4) => IpBits { bits: u128::from(v4.to_bits()) << 96, width: 32 },
        IpAddr::V6(v6) => IpBits { bits: v6.to_bits(), width: 128 },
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
