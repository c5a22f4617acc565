//! The ports for other members: bound at the start, and listening while they are needed.
//!
//! As in ZooKeeper, only a leader listens on its quorum port, so a learner that connects to another member is refused at
//! once. The port is bound all the same, so that a port in use is discovered at the start.

use std::fmt;
use std::io;

use crate::config::quorum::{Member, MemberAddress};
use crate::config::settings::IpStack;
use crate::limits::DEFAULT_LISTEN_BACKLOG;
use crate::net::sockets::{Listening, Sockets};
use crate::os::listeners;

/// Where a member listens for other members.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerAddress {
    /// A host of its own server line, or `None` for all addresses (`quorumListenOnAllIPs`).
    pub host: Option<String>,
    pub port: u16,
    pub stack: IpStack,
}

impl fmt::Display for PeerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host.as_deref().unwrap_or("*"), self.port)
    }
}

/// The bound sockets of a [`PeerAddress`]. They refuse connections until [`Reserved::listen`].
#[derive(Debug)]
pub struct Reserved {
    sockets: Sockets,
    at: PeerAddress,
}

impl PeerAddress {
    /// Where a member listens according to its own server line: on each of its hosts, or `everywhere`.
    pub fn of(
        own: &Member,
        everywhere: bool,
        stack: IpStack,
        port: impl Fn(&MemberAddress) -> u16,
    ) -> Vec<PeerAddress> {
        let mut all: Vec<PeerAddress> = Vec::new();
        for address in &own.addresses {
            let host = (!everywhere).then(|| address.host.clone());
            let at = PeerAddress { host, port: port(address), stack };
            if !all.contains(&at) {
                all.push(at);
            }
        }
        all
    }

    /// Binds every local address of the host.
    ///
    /// # Errors
    ///
    /// A message with the address, the cause and the remedy.
    pub fn reserve(&self) -> Result<Reserved, String> {
        let sockets = Sockets::bind(self.host.as_deref(), self.port, self.stack).map_err(|e| {
            let remedy = match e.kind() {
                io::ErrorKind::AddrInUse => listeners::cure(self.port, "the server line"),
                io::ErrorKind::AddrNotAvailable => {
                    "the host of this server's own server line must be an address of this machine, or set \
                     quorumListenOnAllIPs=true"
                        .to_owned()
                }
                _ => "check this server's own server line".to_owned(),
            };
            format!("config: cannot listen on {self}: {e}: {remedy}")
        })?;
        Ok(Reserved { sockets, at: self.clone() })
    }
}

/// Binds all hosts of a server line. Returns those that are bound, and a message for each of the others.
pub fn reserve_all(listen: &[PeerAddress]) -> (Vec<Reserved>, Vec<String>) {
    let mut bound: Vec<Reserved> = Vec::new();
    let mut failures = Vec::new();
    for at in listen {
        match at.reserve() {
            Ok(mut reserved) => {
                for earlier in &bound {
                    reserved.sockets.release_shared_with(&earlier.sockets);
                }
                bound.push(reserved);
            }
            Err(why) => failures.push(why),
        }
    }
    (bound, failures)
}

impl Reserved {
    /// The address as it was configured.
    pub fn at(&self) -> &PeerAddress {
        &self.at
    }

    /// Starts to listen.
    ///
    /// # Errors
    ///
    /// Another process has started to listen there meanwhile.
    pub fn listen(self) -> io::Result<Listening> {
        self.sockets.listen(DEFAULT_LISTEN_BACKLOG)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpStream;

    #[test]
    fn a_reserved_port_refuses_until_it_listens() {
        let free = crate::net::ports::free();
        let at = PeerAddress { host: Some("127.0.0.1".to_owned()), port: free, stack: IpStack::Dual };
        let reserved = at.reserve().unwrap();
        assert_eq!(reserved.at(), &at);
        assert!(TcpStream::connect(("127.0.0.1", free)).is_err());
        let listener = reserved.listen().unwrap();
        assert!(TcpStream::connect(("127.0.0.1", free)).is_ok());
        let refused = at.reserve().unwrap_err();
        assert!(refused.contains("another process listens there"), "{refused}");
        drop(listener);
        let elsewhere = PeerAddress { host: Some("192.0.2.1".to_owned()), port: free, stack: IpStack::Dual };
        assert!(elsewhere.reserve().unwrap_err().contains("quorumListenOnAllIPs"));
    }
}
