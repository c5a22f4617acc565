//! Why a port is taken: somebody listens there, or a connection that this machine opened has it.
//!
//! # Invariants
//!
//! * Only the kernel's tables of TCP sockets are read. If they cannot be read, the usual case is assumed: a listener.

use std::fs;

/// What to do about a port in use; `change` names the setting that has it.
pub fn cure(port: u16, change: &str) -> String {
    // systemd's ProcSubset=pid hides /proc/net, but not the same files below /proc/self.
    let tables: Vec<String> = ["/proc/self/net/tcp", "/proc/self/net/tcp6"]
        .iter()
        .filter_map(|table| fs::read_to_string(table).ok())
        .collect();
    if tables.is_empty() || tables.iter().any(|table| has_listener(table, port)) {
        return format!("another process listens there: end it, or change {change}");
    }
    format!(
        "nobody listens there, a connection that this machine opened has the port: change {change} to one outside of \
         net.ipv4.ip_local_port_range, or add it to net.ipv4.ip_local_reserved_ports"
    )
}

/// Does a table of sockets have a listener on the port? Local address and state are the second and fourth column.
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
    fn a_listener_is_told_from_a_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let opened = TcpStream::connect(("127.0.0.1", port)).unwrap();
        assert!(
            cure(port, "clientPort").contains("another process listens there: end it, or change clientPort")
        );
        let outgoing = opened.local_addr().unwrap().port();
        assert!(cure(outgoing, "clientPort").starts_with("nobody listens there"));
    }
}
