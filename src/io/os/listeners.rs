//! Finds the listening and the connected sockets, and diagnoses why a port is already in use. Either another process is listening on it, or the kernel has
//! assigned it to an outgoing connection.
//!
//! The diagnosis uses the kernel's TCP socket tables in `/proc`. If they cannot be read, it assumes the more
//! common case of a listener.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::{IpAddr, SocketAddr};

/// Returns advice for the operator when `port` is already in use. `change` names the setting that specifies
/// the port.
pub(crate) fn port_in_use_remedy(port: u16, change: &str) -> String {
    let tables = socket_tables();
    if tables.is_empty() || tables.iter().flat_map(|table| listeners_in(table)).any(|(_, used)| used == port)
    {
        return format!("another process is listening on this port; stop it, or change {change}");
    }
    format!(
        "no process is listening on this port, but an outgoing connection is using it; change {change} \
         to use a port outside net.ipv4.ip_local_port_range, or add the port to \
         net.ipv4.ip_local_reserved_ports"
    )
}

/// Returns the port of each listening socket in this network namespace, by the socket's inode.
pub fn by_inode() -> BTreeMap<u64, u16> {
    socket_tables().iter().flat_map(|table| listeners_in(table)).collect()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TcpConnection {
    pub local: SocketAddr,
    pub remote: SocketAddr,
}

/// Returns the established connections in this network namespace.
pub fn established() -> BTreeSet<TcpConnection> {
    const ESTABLISHED: &str = "01";
    let parse = |line: &str| {
        let mut columns = line.split_whitespace().skip(1);
        let local = parse_address(columns.next()?)?;
        let remote = parse_address(columns.next()?)?;
        (columns.next()? == ESTABLISHED).then_some(TcpConnection { local, remote })
    };
    socket_tables().iter().flat_map(|table| table.lines().filter_map(parse)).collect()
}

/// The kernel prints an address as words of 32 bits, each in the machine's byte order.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (words, port) = text.split_once(':')?;
    let word = |at: usize| u32::from_str_radix(words.get(at..at + 8)?, 16).ok().map(u32::to_ne_bytes);
    let bytes = (0..words.len()).step_by(8).map(word).collect::<Option<Vec<_>>>()?.concat();
    let address = <[u8; 4]>::try_from(&bytes[..])
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from));
    Some(SocketAddr::new(address.ok()?.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

fn socket_tables() -> Vec<String> {
    // systemd's ProcSubset=pid hides /proc/net, but not the same files below /proc/self.
    ["/proc/self/net/tcp", "/proc/self/net/tcp6"]
        .iter()
        .filter_map(|table| fs::read_to_string(table).ok())
        .collect()
}

/// Returns the inode and the port of each listening socket in a table from `/proc`. The local address is in the
/// second column, the state in the fourth and the inode in the tenth.
fn listeners_in(table: &str) -> impl Iterator<Item = (u64, u16)> {
    const LISTEN: &str = "0A";
    table.lines().filter_map(|line| {
        let mut columns = line.split_whitespace();
        let (_, port) = columns.nth(1)?.rsplit_once(':')?;
        columns.nth(1).filter(|state| *state == LISTEN)?;
        Some((columns.nth(5)?.parse().ok()?, u16::from_str_radix(port, 16).ok()?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn a_listener_is_distinguished_from_an_outgoing_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let opened = TcpStream::connect(("127.0.0.1", port)).unwrap();
        assert!(
            port_in_use_remedy(port, "clientPort")
                .contains("another process is listening on this port; stop it, or change clientPort")
        );
        let outgoing = opened.local_addr().unwrap().port();
        assert!(
            port_in_use_remedy(outgoing, "clientPort").starts_with("no process is listening on this port")
        );
    }
}
