//! Reverse DNS lookup through `getnameinfo`.
//!
//! The Java client derives the server's principal from a reverse lookup of its address. `oxkeeper doctor`
//! does the same lookup to predict which principal that client will request. Members use it for
//! `kerberos.canonicalizeHostNames`.
//!
//! The constants and the `sockaddr` layouts in this file are those of Linux (`netinet/in.h` and `netdb.h`).
#![allow(unsafe_code)]

use std::ffi::{CStr, c_char, c_int, c_void};
use std::net::SocketAddr;
use std::ptr;

/// `AF_INET` and `AF_INET6`.
const INET: u16 = 2;
const INET6: u16 = 10;
/// `NI_NAMEREQD`: fail if the address has no name, instead of returning it in numeric form.
const NAME_REQUIRED: c_int = 8;
/// `NI_MAXHOST`.
const MAX_HOST_LEN: usize = 1025;

unsafe extern "C" {
    fn getnameinfo(
        address: *const c_void,
        length: u32,
        host: *mut c_char,
        host_length: u32,
        service: *mut c_char,
        service_length: u32,
        flags: c_int,
    ) -> c_int;
}

/// A buffer for a `sockaddr_in` (16 bytes) or a `sockaddr_in6` (28 bytes), sufficiently aligned for both.
#[repr(C, align(8))]
struct SockaddrBuffer([u8; 28]);

/// Returns the host name of an address, or `None` if the lookup fails. Blocks until the resolver answers.
pub(crate) fn reverse_lookup(address: SocketAddr) -> Option<String> {
    let raw = sockaddr_bytes(address);
    let mut aligned = SockaddrBuffer([0; 28]);
    aligned.0.get_mut(..raw.len())?.copy_from_slice(&raw);
    let mut host = [0_u8; MAX_HOST_LEN];
    let length = u32::try_from(raw.len()).ok()?;
    let capacity = u32::try_from(host.len()).ok()?;
    // SAFETY: The arguments meet the requirements of `getnameinfo`, which keeps no pointer after it returns:
    //
    // * The first `length` bytes of `aligned` are a complete `sockaddr_in` or `sockaddr_in6`. The checked
    //   copy above proves that they fit, and the buffer's alignment of 8 exceeds the 4 that both types need.
    // * `host` is a writable buffer of `capacity` bytes, and the function writes no more than that.
    // * A null service buffer with length 0 is allowed, and means that no service name is requested.
    let code = unsafe {
        getnameinfo(
            (&raw const aligned).cast(),
            length,
            host.as_mut_ptr().cast(),
            capacity,
            ptr::null_mut(),
            0,
            NAME_REQUIRED,
        )
    };
    let name = CStr::from_bytes_until_nul(&host).ok().filter(|_| code == 0)?;
    name.to_str().ok().map(str::to_owned)
}

/// Encodes an address as a `sockaddr_in` or `sockaddr_in6`.
fn sockaddr_bytes(address: SocketAddr) -> Vec<u8> {
    let port = address.port().to_be_bytes();
    match address {
        SocketAddr::V4(v4) => [&INET.to_ne_bytes()[..], &port, &v4.ip().octets(), &[0; 8]].concat(),
        SocketAddr::V6(v6) => [
            &INET6.to_ne_bytes()[..],
            &port,
            &v6.flowinfo().to_ne_bytes(),
            &v6.ip().octets(),
            &v6.scope_id().to_ne_bytes(),
        ]
        .concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_laid_out_as_c_has_them() {
        let v4 = sockaddr_bytes("127.0.0.1:258".parse().unwrap());
        assert_eq!(v4.get(2..8), Some(&[1, 2, 127, 0, 0, 1][..]));
        assert_eq!((v4.len(), sockaddr_bytes("[::1]:1".parse().unwrap()).len()), (16, 28));
        // The name of the loopback address varies between machines, so check only that it is not numeric.
        if let Some(name) = reverse_lookup("127.0.0.1:0".parse().unwrap()) {
            assert!(!name.is_empty() && name.parse::<std::net::IpAddr>().is_err(), "{name}");
        }
    }
}
