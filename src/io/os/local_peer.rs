//! Finds the account at the other end of a TCP connection within this host.
//!
//! The kernel's `sock_diag` interface (Linux 3.3 and later) finds one socket by its addresses in constant time,
//! whereas `/proc/net/tcp` lists every socket of the host. It needs no privileges, only `AF_NETLINK`.
//!
//! # Invariants
//!
//! * An account is reported only for a socket that a process has open. The kernel shows uid 0 for one that has been
//!   closed or is in `TIME_WAIT`.
//! * That socket belongs to this very connection, and not to a later one with the same addresses.
//! * Every failure means that the peer is not trusted.

use std::fs;
use std::io;
use std::net::{IpAddr, SocketAddr};

use rustix::io::Errno;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};
use tokio::net::TcpStream;

// From linux/netlink.h, linux/sock_diag.h and linux/inet_diag.h.
const NLMSG_ERROR: u16 = 2;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
const INET_DIAG_NOCOOKIE: [u8; 8] = [0xff; 8];
/// The size of `nlmsghdr` and `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 16 + 56;

// Offsets in a reply: of its type in `nlmsghdr`, and of the fields in the `nlmsgerr` or `inet_diag_msg` after that.
const TYPE_AT: usize = 4;
const ERROR_AT: usize = 16;
const STATE_AT: usize = 16 + 1;
const UID_AT: usize = 16 + 64;
const INODE_AT: usize = 16 + 68;

/// `ESTABLISHED`, and `FIN_WAIT1`, `FIN_WAIT2` and `CLOSE_WAIT` for a connection on which one side has finished
/// sending. The kernel answers with a listening socket if it finds no connection.
const CONNECTED_STATES: [u8; 4] = [1, 4, 5, 8];

/// The default of `kernel.overflowuid`.
const OVERFLOW_UID: u32 = 65534;

/// Why the other end of a connection is not known to be root or the server's own account.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UntrustedPeer {
    #[error("this connection belongs to uid {0}")]
    OtherAccount(u32),
    #[error("the server's user namespace hides the account of this connection")]
    Unmapped,
    /// Without the module, the kernel answers as it does for a socket that is gone.
    #[error(
        "this connection was not found; it is closed or forwarded, or the kernel module tcp_diag is missing"
    )]
    NotFound,
    #[error(
        "the account of this connection cannot be determined: {0}; the server needs AF_NETLINK sockets for that"
    )]
    Lookup(#[from] io::Error),
}

/// An accepted connection over loopback.
#[derive(Debug, Clone, Copy)]
pub struct LocalPeer {
    own: SocketAddr,
    peer: SocketAddr,
    /// The inode of the server's socket.
    inode: u64,
}

/// A connected socket that a process has open.
struct OpenSocket {
    uid: u32,
    inode: u32,
}

impl LocalPeer {
    /// Returns `None` unless `stream` is connected over loopback. This does not block.
    pub(crate) fn of(stream: &TcpStream) -> Option<LocalPeer> {
        // The kernel files a connection between mapped addresses under IPv4, whatever family its sockets have.
        let canonical = |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
        let own = canonical(stream.local_addr().ok()?);
        let peer = canonical(stream.peer_addr().ok()?);
        if !own.ip().is_loopback() && !peer.ip().is_loopback() {
            return None;
        }
        Some(LocalPeer { own, peer, inode: rustix::fs::fstat(stream).ok()?.st_ino })
    }

    /// Checks that the peer runs as root or under this process's account. Both can read the data files anyway.
    ///
    /// This may block, because the kernel loads a module for the first lookup.
    pub(crate) fn check_trusted(&self) -> Result<(), UntrustedPeer> {
        let uid = self.uid()?;
        if uid != 0 && uid != rustix::process::geteuid().as_raw() {
            return Err(UntrustedPeer::OtherAccount(uid));
        }
        if stands_for_unmapped_users(uid) { Err(UntrustedPeer::Unmapped) } else { Ok(()) }
    }

    fn uid(&self) -> Result<u32, UntrustedPeer> {
        let theirs = find_socket(self.peer, self.own)?;
        // After a reset, another account could have connected from the same port while the request was waiting.
        // That is impossible as long as our socket has these addresses, so it is looked up second.
        let ours = find_socket(self.own, self.peer)?;
        if u64::from(ours.inode) == self.inode { Ok(theirs.uid) } else { Err(UntrustedPeer::NotFound) }
    }
}

/// Returns whether the kernel may show `uid` in place of accounts that this process's user namespace lacks. That
/// matters for a server that runs as `nobody`.
fn stands_for_unmapped_users(uid: u32) -> bool {
    let overflow =
        fs::read_to_string("/proc/sys/kernel/overflowuid").ok().and_then(|text| text.trim().parse().ok());
    uid == overflow.unwrap_or(OVERFLOW_UID)
        && match fs::read_to_string("/proc/self/uid_map") {
            Ok(map) => !map.split_whitespace().eq(["0", "0", "4294967295"]),
            // A kernel without user namespaces has no such file.
            Err(error) => error.kind() != io::ErrorKind::NotFound || fs::metadata("/proc/self").is_err(),
        }
}

/// Finds the socket that is bound to `from` and connected to `to`.
fn find_socket(from: SocketAddr, to: SocketAddr) -> Result<OpenSocket, UntrustedPeer> {
    let mut buffer = [0; 1024];
    let length = exchange(&request(from, to), &mut buffer)?;
    parse_reply(&buffer[..length])
}

fn exchange(request: &[u8], reply: &mut [u8]) -> io::Result<usize> {
    let protocol = Some(netlink::SOCK_DIAG);
    let socket =
        rustix::net::socket_with(AddressFamily::NETLINK, SocketType::DGRAM, SocketFlags::CLOEXEC, protocol)?;
    // The kernel queues its reply before `send` returns. Unprivileged processes cannot send to this socket.
    rustix::net::send(&socket, request, SendFlags::empty())?;
    Ok(rustix::net::recv(&socket, reply, RecvFlags::DONTWAIT)?.0)
}

fn request(from: SocketAddr, to: SocketAddr) -> Vec<u8> {
    let family = if from.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let address = |socket: SocketAddr| match socket.ip() {
        IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(ip) => ip.octets(),
    };
    let fields: [&[u8]; 12] = [
        &REQUEST_BYTES.to_ne_bytes(),
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &[0; 8], // sequence number and sender
        &[family.as_raw() as u8, IPPROTO_TCP, 0, 0],
        &u32::MAX.to_ne_bytes(), // all states
        &from.port().to_be_bytes(),
        &to.port().to_be_bytes(),
        &address(from),
        &address(to),
        &[0; 4], // interface
        &INET_DIAG_NOCOOKIE,
    ];
    fields.concat()
}

fn parse_reply(reply: &[u8]) -> Result<OpenSocket, UntrustedPeer> {
    match u16::from_ne_bytes(field(reply, TYPE_AT)?) {
        SOCK_DIAG_BY_FAMILY => {}
        NLMSG_ERROR => {
            let errno = i32::from_ne_bytes(field(reply, ERROR_AT)?).saturating_neg();
            let is_missing = errno == Errno::NOENT.raw_os_error();
            return Err(if is_missing {
                UntrustedPeer::NotFound
            } else {
                io::Error::from_raw_os_error(errno).into()
            });
        }
        _ => return Err(io::Error::from(io::ErrorKind::InvalidData).into()),
    }
    let [state] = field(reply, STATE_AT)?;
    let uid = u32::from_ne_bytes(field(reply, UID_AT)?);
    let inode = u32::from_ne_bytes(field(reply, INODE_AT)?);
    // A closed socket stays in a connected state for a while, but has no inode.
    let is_open = inode != 0 && CONNECTED_STATES.contains(&state);
    if is_open { Ok(OpenSocket { uid, inode }) } else { Err(UntrustedPeer::NotFound) }
}

fn field<const N: usize>(reply: &[u8], at: usize) -> io::Result<[u8; N]> {
    let bytes = reply.get(at..).and_then(<[u8]>::first_chunk);
    bytes.copied().ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}

#[cfg(test)]
mod tests {
    use std::net::Shutdown;
    use std::time::Duration;

    use socket2::{Domain, Socket, Type};
    use tokio::net::TcpListener;

    use super::*;

    /// Connects from the address `from` to the listener's port on the same host. Returns both ends.
    async fn connect(listener: &TcpListener, from: SocketAddr) -> (Socket, TcpStream) {
        let client = Socket::new(Domain::for_address(from), Type::STREAM, None).unwrap();
        client.set_reuse_address(true).unwrap();
        client.bind(&from.into()).unwrap();
        client.connect(&SocketAddr::new(from.ip(), listener.local_addr().unwrap().port()).into()).unwrap();
        (client, listener.accept().await.unwrap().0)
    }

    #[tokio::test]
    async fn the_account_is_found_in_every_address_family_until_the_peer_closes() {
        let has_ipv6 = std::net::TcpListener::bind("[::1]:0").is_ok();
        let all = [
            ("127.0.0.1:0", "127.0.0.1:0"),
            ("[::1]:0", "[::1]:0"),
            ("127.0.0.1:0", "[::ffff:127.0.0.1]:0"),
            ("[::ffff:127.0.0.1]:0", "127.0.0.1:0"),
        ];
        for (server, from) in all.into_iter().take(if has_ipv6 { all.len() } else { 1 }) {
            let listener = TcpListener::bind(server).await.unwrap();
            let (client, stream) = connect(&listener, from.parse().unwrap()).await;
            let peer = LocalPeer::of(&stream).unwrap();
            assert_eq!(peer.uid().unwrap(), rustix::process::geteuid().as_raw(), "{server} {from}");
            client.shutdown(Shutdown::Write).unwrap();
            peer.check_trusted().unwrap();
            drop(client);
            // A process that another test is starting may briefly hold a copy of the socket.
            let is_refused = || matches!(peer.check_trusted(), Err(UntrustedPeer::NotFound));
            assert!(becomes_true(is_refused), "closed: {server} {from}");
            drop(stream);
            assert!(is_refused(), "TIME_WAIT: {server} {from}");
        }
    }

    #[tokio::test]
    async fn a_later_socket_on_the_same_port_is_not_the_peer() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (client, stream) = connect(&listener, "127.0.0.1:0".parse().unwrap()).await;
        let first = LocalPeer::of(&stream).unwrap();
        client.set_linger(Some(Duration::ZERO)).unwrap();
        drop(client);
        assert!(becomes_true(|| stream.peer_addr().is_err()));
        let (_client, stream) = connect(&listener, first.peer).await;
        LocalPeer::of(&stream).unwrap().check_trusted().unwrap();
        assert!(matches!(first.check_trusted(), Err(UntrustedPeer::NotFound)));
        let unconnected = SocketAddr::new(first.own.ip(), 1);
        assert!(matches!(find_socket(first.own, unconnected), Err(UntrustedPeer::NotFound)), "a listener");
    }

    fn becomes_true(condition: impl Fn() -> bool) -> bool {
        (0..1000).any(|_| {
            std::thread::sleep(Duration::from_millis(5));
            condition()
        })
    }

    #[test]
    fn a_truncated_reply_names_no_account() {
        let mut reply = [1; INODE_AT + 4];
        reply[TYPE_AT..TYPE_AT + 2].copy_from_slice(&SOCK_DIAG_BY_FAMILY.to_ne_bytes());
        assert!(parse_reply(&reply).is_ok());
        assert!((0..reply.len()).all(|length| parse_reply(&reply[..length]).is_err()));
    }
}
