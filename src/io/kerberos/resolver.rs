//! DNS lookups that the standard library lacks: the reverse lookup, and a limit on the time of any lookup.
//!
//! The Java client derives the server's principal from a reverse lookup of its address. `oxkeeper doctor`
//! does the same lookup to predict which principal that client will request. Members use it for
//! `kerberos.canonicalizeHostNames`.
#![allow(unsafe_code)]

use std::ffi::CStr;
use std::net::SocketAddr;
use std::sync::mpsc;
use std::time::Duration;
use std::{io, ptr, thread};

use rustix::net::SocketAddrAny;

/// Runs a blocking lookup, and waits at most `limit` for its result.
///
/// The system resolver has no timeout parameter, so the lookup runs on a thread that can be abandoned.
pub fn within<T: Send + 'static>(
    limit: Duration,
    lookup: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    let (sender, receiver) = mpsc::channel();
    // Sending fails if the caller has already timed out, which is harmless.
    thread::Builder::new().name("resolver".to_owned()).spawn(move || drop(sender.send(lookup())))?;
    receiver.recv_timeout(limit).map_err(|_| {
        let why = format!("the DNS lookup did not complete within {} s", limit.as_secs());
        io::Error::new(io::ErrorKind::TimedOut, why)
    })
}

/// Returns the host name of an address, or `None` if it has none. Blocks until the resolver answers.
pub fn reverse_lookup(address: SocketAddr) -> Option<String> {
    let address = SocketAddrAny::from(address);
    let mut host = [0_u8; libc::NI_MAXHOST as usize];
    // SAFETY: The arguments meet the requirements of `getnameinfo`, which keeps no pointer after it returns:
    //
    // * `address` holds a complete `sockaddr_in` or `sockaddr_in6` of `addr_len` bytes.
    // * `host` is a writable buffer of `NI_MAXHOST` bytes, and the function writes no more than that.
    // * A null service buffer with length 0 is allowed, and means that no service name is requested.
    let code = unsafe {
        libc::getnameinfo(
            address.as_ptr().cast(),
            address.addr_len(),
            host.as_mut_ptr().cast(),
            libc::NI_MAXHOST,
            ptr::null_mut(),
            0,
            libc::NI_NAMEREQD,
        )
    };
    let name = CStr::from_bytes_until_nul(&host).ok().filter(|_| code == 0)?;
    name.to_str().ok().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loopback_address_has_a_name() {
        // The name varies between machines, so check only that it is not numeric.
        let name = reverse_lookup("127.0.0.1:0".parse().unwrap()).expect("a line in /etc/hosts");
        assert!(!name.is_empty() && name.parse::<std::net::IpAddr>().is_err(), "{name}");
    }

    #[test]
    fn a_lookup_that_hangs_is_abandoned() {
        let (_unused, never) = mpsc::channel::<()>();
        let error = within(Duration::ZERO, move || never.recv()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert_eq!(within(Duration::from_secs(60), || 7).unwrap(), 7);
    }
}
