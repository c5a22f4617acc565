//! Listening sockets for a host that may have several addresses.
//!
//! If a host name has several addresses, a ZooKeeper member connects to just one of them, and a client may
//! pick any. The server cannot know which address will be used, so it listens on all of the name's addresses
//! that belong to this machine.

use std::future::poll_fn;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _};
use std::os::fd::OwnedFd;
use std::task::{Context, Poll};

use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, ipproto, sockopt};
use tokio::net::{TcpListener, TcpStream};

use crate::config::settings::IpStack;

/// Resolves a host to its addresses, without duplicates and with IPv4 before IPv6 as in Java. This blocks
/// during the name lookup.
///
/// # Errors
///
/// Fails if the name cannot be resolved.
pub fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let mut addresses = Vec::new();
    for address in (host, port).to_socket_addrs()? {
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    addresses.sort_by_key(SocketAddr::is_ipv6);
    Ok(addresses)
}

/// Sockets that are bound to one port. They refuse connections until [`Sockets::listen`].
#[derive(Debug)]
pub struct Sockets {
    bound: Vec<(SocketAddr, OwnedFd)>,
}

impl Sockets {
    /// Binds every local address of `host`, or the wildcard address if there is no host.
    ///
    /// # Errors
    ///
    /// Fails if the host has no local address, or if one of its local addresses cannot be bound.
    pub fn bind(host: Option<&str>, port: u16, stack: IpStack) -> io::Result<Sockets> {
        if let Some(host) = host {
            return Sockets::bind_local(&resolve(host, port)?, stack);
        }
        let ipv4 = || Sockets::bind_local(&[(Ipv4Addr::UNSPECIFIED, port).into()], stack);
        if stack == IpStack::PreferIpv4 {
            return ipv4();
        }
        // The IPv6 wildcard accepts IPv4 connections as well. A sandbox that forbids IPv6 may return any
        // error, so fall back to IPv4 unless the port is in use.
        match Sockets::bind_local(&[(Ipv6Addr::UNSPECIFIED, port).into()], stack) {
            Err(e) if e.kind() != io::ErrorKind::AddrInUse => ipv4(),
            outcome => outcome,
        }
    }

    /// Binds those of `addresses` that belong to this machine. The addresses must be ordered as [`resolve`]
    /// returns them.
    pub(crate) fn bind_local(addresses: &[SocketAddr], stack: IpStack) -> io::Result<Sockets> {
        let mut bound: Vec<(SocketAddr, OwnedFd)> = Vec::new();
        let mut not_local = None;
        for mut address in addresses.iter().copied() {
            if let Some((first, _)) = bound.first() {
                if stack == IpStack::PreferIpv4 && first.is_ipv4() && address.is_ipv6() {
                    break;
                }
                // If port 0 was requested, the remaining addresses must use the port that the kernel chose
                // for the first.
                address.set_port(first.port());
            }
            match bind_one(address) {
                Ok(socket) => bound.push(socket),
                // These errors mean that the address is not usable on this machine, so skip it.
                Err(e @ (Errno::ADDRNOTAVAIL | Errno::AFNOSUPPORT | Errno::INVAL)) => {
                    not_local.get_or_insert(io::Error::from(e));
                }
                Err(e) if addresses.len() == 1 => return Err(e.into()),
                // Fail instead of skipping the address, because connections to it could reach another
                // process.
                Err(e) => {
                    return Err(io::Error::new(e.kind(), format!("{} at {address}", io::Error::from(e))));
                }
            }
        }
        if bound.is_empty() {
            return Err(not_local.unwrap_or_else(|| io::Error::other("the host has no address")));
        }
        Ok(Sockets { bound })
    }

    /// Returns the bound addresses.
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.bound.iter().map(|(address, _)| *address)
    }

    /// Closes the sockets for addresses that `other` has bound too: only one socket can listen on an address.
    pub(crate) fn release_shared_with(&mut self, other: &Sockets) {
        self.bound.retain(|(address, _)| other.addresses().all(|taken| taken != *address));
    }

    /// Sets `TCP_NODELAY`. Accepted connections inherit it, and so need no system call of their own.
    pub(crate) fn set_nodelay(&self) {
        for (_, socket) in &self.bound {
            // Connections also work without this option.
            let _ = sockopt::set_tcp_nodelay(socket, true);
        }
    }

    /// Starts listening. The kernel queues incoming connections until they are accepted.
    ///
    /// # Errors
    ///
    /// Fails if another process has started listening on one of the addresses since they were bound.
    pub(crate) fn listen(self, backlog: i32) -> io::Result<Listening> {
        let mut listeners = Vec::new();
        for (_, socket) in self.bound {
            rustix::net::listen(&socket, backlog)?;
            listeners.push(std::net::TcpListener::from(socket));
        }
        Ok(Listening { listeners })
    }
}

fn bind_one(address: SocketAddr) -> Result<(SocketAddr, OwnedFd), Errno> {
    let family = match address {
        SocketAddr::V4(_) => AddressFamily::INET,
        SocketAddr::V6(_) => AddressFamily::INET6,
    };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = rustix::net::socket_with(family, SocketType::STREAM, flags, Some(ipproto::TCP))?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    if address.is_ipv6() && address.ip().is_unspecified() {
        sockopt::set_ipv6_v6only(&socket, false)?;
    }
    rustix::net::bind(&socket, &address)?;
    let bound = SocketAddr::try_from(rustix::net::getsockname(&socket)?)?;
    Ok((bound, socket))
}

/// Listening sockets that are not yet registered with a tokio runtime.
#[derive(Debug)]
pub(crate) struct Listening {
    listeners: Vec<std::net::TcpListener>,
}

impl Listening {
    /// Returns the first address. All addresses have the same port.
    ///
    /// # Errors
    ///
    /// Fails if there is no socket, or if the operating system cannot report its address.
    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listeners.first().ok_or(io::ErrorKind::NotFound)?.local_addr()
    }

    /// Registers the sockets with the current tokio runtime.
    ///
    /// # Errors
    ///
    /// Fails if the runtime cannot register one of the sockets.
    pub(crate) fn register(self) -> io::Result<Listener> {
        let listeners = self.listeners.into_iter().map(TcpListener::from_std).collect::<io::Result<_>>()?;
        Ok(Listener { listeners })
    }
}

/// Accepts connections on all addresses of one port.
#[derive(Debug)]
pub(crate) struct Listener {
    listeners: Vec<TcpListener>,
}

impl Listener {
    /// Waits for a connection on any address. This is cancel safe.
    ///
    /// # Errors
    ///
    /// As for [`TcpListener::accept`].
    pub(crate) async fn accept(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        poll_fn(|context| self.poll_accept(context)).await
    }

    pub(super) fn poll_accept(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        for (index, listener) in self.listeners.iter().enumerate() {
            if let Poll::Ready(accepted) = listener.poll_accept(context) {
                // Poll this address last next time, so that a busy address cannot starve the others.
                self.listeners.rotate_left(index + 1);
                return Poll::Ready(accepted);
            }
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(hosts: &[&str], port: u16) -> Vec<SocketAddr> {
        hosts.iter().map(|host| SocketAddr::new(host.parse().unwrap(), port)).collect()
    }

    #[tokio::test]
    async fn every_local_address_accepts() {
        let sockets =
            Sockets::bind_local(&addresses(&["192.0.2.1", "127.0.0.1", "127.0.0.2"], 0), IpStack::Dual);
        let listening = sockets.unwrap().listen(5).unwrap();
        let port = listening.local_addr().unwrap().port();
        let mut listener = listening.register().unwrap();
        for address in addresses(&["127.0.0.2", "127.0.0.1", "127.0.0.2"], port) {
            let _client = TcpStream::connect(address).await.unwrap();
            assert_eq!(listener.accept().await.unwrap().0.local_addr().unwrap(), address);
        }
    }

    #[test]
    fn one_address_in_use_is_an_error_that_names_it() {
        let port = crate::net::ports::free();
        let _taken = std::net::TcpListener::bind(("127.0.0.2", port)).unwrap();
        let error =
            Sockets::bind_local(&addresses(&["127.0.0.1", "127.0.0.2"], port), IpStack::Dual).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
        assert!(error.to_string().ends_with(&format!("at 127.0.0.2:{port}")), "{error}");
    }

    #[test]
    fn ipv4_is_preferred_on_request() {
        let named = Sockets::bind_local(&addresses(&["127.0.0.1", "::1"], 0), IpStack::PreferIpv4).unwrap();
        let wildcard = Sockets::bind(None, 0, IpStack::PreferIpv4).unwrap();
        assert!(named.addresses().chain(wildcard.addresses()).all(|address| address.is_ipv4()));
    }

    #[test]
    fn two_names_may_share_an_address() {
        let port = crate::net::ports::free();
        let first = Sockets::bind_local(&addresses(&["127.0.0.1"], port), IpStack::Dual).unwrap();
        let mut second =
            Sockets::bind_local(&addresses(&["127.0.0.1", "127.0.0.2"], port), IpStack::Dual).unwrap();
        second.release_shared_with(&first);
        let _first = first.listen(5).unwrap();
        assert_eq!(second.listen(5).unwrap().local_addr().unwrap().ip().to_string(), "127.0.0.2");
    }

    #[tokio::test]
    async fn the_wildcard_accepts_ipv4() {
        let listening = Sockets::bind(None, 0, IpStack::Dual).unwrap().listen(5).unwrap();
        let port = listening.local_addr().unwrap().port();
        let client = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        let (_, from) = listening.register().unwrap().accept().await.unwrap();
        assert_eq!(from.ip().to_canonical(), client.local_addr().unwrap().ip());
    }
}
