//! Diagnoses why a port is already in use. Either another process is listening on it, or the kernel has
//! assigned it to an outgoing connection.
//!
//! The diagnosis uses the kernel's TCP socket tables in `/proc`. If they cannot be read, it assumes the more
//! common case of a listener.

use std::fs;

/// Returns advice for the operator when `port` is already in use. `change` names the setting that specifies
/// the port.
pub(crate) fn port_in_use_remedy(port: u16, change: &str) -> String {
    // systemd's ProcSubset=pid hides /proc/net, but not the same files below /proc/self.
    let tables: Vec<String> = ["/proc/self/net/tcp", "/proc/self/net/tcp6"]
        .iter()
        .filter_map(|table| fs::read_to_string(table).ok())
        .collect();
    if tables.is_empty() || tables.iter().any(|table| has_listener(table, port)) {
        return format!("another process is listening on this port; stop it, or change {change}");
    }
    format!(
        "no process is listening on this port, but an outgoing connection is using it; change {change} \
         to use a port outside net.ipv4.ip_local_port_range, or add the port to \
         net.ipv4.ip_local_reserved_ports"
    )
}

/// Returns whether a socket table from `/proc` has a listening socket on `port`. The local address is in the
/// second column, and the state is in the fourth.
fn has_listener(table: &str, port: u16) -> bool {
    const LISTEN: &str = "0A";
    let local = format!(":{port:04X}");
    table.lines().any(|line| {
        let mut columns = line.split_whitespace().skip(1);
        columns.next().is_some_and(|address| address.ends_with(&local)) && columns.nth(1) == Some(LISTEN)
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
