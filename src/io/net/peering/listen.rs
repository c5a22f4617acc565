//! Binds the ports for other members at startup, so that they can start listening when they are needed.
//!
//! As in ZooKeeper, only a leader listens on its quorum port, so a learner that connects to any other member
//! is refused immediately. The port is still bound at startup, so that a port conflict is detected early.

use std::fmt;
use std::io;
use std::net::SocketAddr;

use super::error::PortError;
use super::names::KnownHost;
use crate::config::quorum::{ConfiguredMember, MemberAddress};
use crate::config::settings::IpStack;
use crate::limits::DEFAULT_LISTEN_BACKLOG;
use crate::net::sockets::{Listening, Sockets};
use crate::os::listeners;

/// An address on which this member listens for other members.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerAddress {
    /// A host from this member's server line, or `None` for all addresses (`quorumListenOnAllIPs`).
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
pub(crate) struct Reserved {
    sockets: Sockets,
    at: PeerAddress,
}

impl PeerAddress {
    /// Returns the addresses to listen on for the server line `own`: one for each of its hosts, or the
    /// wildcard address if `everywhere` is set. `port` selects the election or the quorum port.
    pub(crate) fn of(
        own: &ConfiguredMember,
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

    /// Binds every local address of the host, without listening yet. Blocks during the name lookup.
    ///
    /// # Errors
    ///
    /// Fails if the host is not local or the port is in use.
    pub(crate) fn reserve(&self) -> Result<Reserved, PortError> {
        let host = self.host.as_deref().map(KnownHost::named);
        host.iter().for_each(|host| host.refresh_blocking());
        self.reserve_known()
    }

    /// Like [`PeerAddress::reserve`], but uses the host's last known addresses and never blocks.
    pub(crate) fn reserve_known(&self) -> Result<Reserved, PortError> {
        let bound = match &self.host {
            Some(host) => KnownHost::named(host)
                .last_known(self.port)
                .and_then(|addresses| Sockets::bind_local(&addresses, self.stack)),
            None => Sockets::bind(None, self.port, self.stack),
        };
        let sockets = bound.map_err(|e| {
            let remedy = match e.kind() {
                io::ErrorKind::AddrInUse => listeners::port_in_use_remedy(self.port, "the server line"),
                io::ErrorKind::AddrNotAvailable => {
                    "make sure that the host in this server's server line is an address of this \
                     machine, or set quorumListenOnAllIPs=true"
                        .to_owned()
                }
                _ => "check the server line for this server".to_owned(),
            };
            PortError::Bind { address: self.to_string(), cause: e, remedy }
        })?;
        Ok(Reserved { sockets, at: self.clone() })
    }
}

/// Binds each address in `listen` with `reserve`. Returns the sockets that were bound, and an error for each
/// address that failed.
pub(crate) fn reserve_all(
    listen: &[PeerAddress],
    reserve: fn(&PeerAddress) -> Result<Reserved, PortError>,
) -> (Vec<Reserved>, Vec<PortError>) {
    let mut bound: Vec<Reserved> = Vec::new();
    let mut failures = Vec::new();
    for at in listen {
        match reserve(at) {
            Ok(mut reserved) => {
                // Two host names can resolve to the same IP address, but only one socket can listen on it.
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
    /// Returns the address as it was configured.
    pub(crate) fn at(&self) -> &PeerAddress {
        &self.at
    }

    /// Returns the addresses that are bound.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.sockets.addresses()
    }

    /// Starts listening.
    ///
    /// # Errors
    ///
    /// Fails if another process has started listening on the address since it was bound.
    pub(crate) fn listen(self) -> io::Result<Listening> {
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
        let refused = at.reserve().unwrap_err().to_string();
        assert!(refused.contains("another process is listening on this port"), "{refused}");
        drop(listener);
        let elsewhere = PeerAddress { host: Some("192.0.2.1".to_owned()), port: free, stack: IpStack::Dual };
        assert!(elsewhere.reserve().unwrap_err().to_string().contains("quorumListenOnAllIPs"));
    }
}
