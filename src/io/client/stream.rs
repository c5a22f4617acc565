//! The traits through which TLS and SASL plug into the client, and the connector for plain TCP.
//!
//! The session logic depends only on these traits, and not on a TLS or Kerberos library.

use super::connect_string::HostPort;
use std::future::Future;
use std::io;
use std::pin::Pin;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// A boxed future, as returned by the methods of the traits in this module.
pub(crate) type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A bidirectional byte stream, such as a TCP or TLS connection.
pub trait ByteStream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> ByteStream for T {}

/// Opens connections to servers. It is implemented by [`Tcp`] and by the TLS connector.
pub trait Connector: Send + Sync {
    /// Connects to `server`. The caller must apply a timeout.
    fn connect<'a>(&'a self, server: &'a HostPort) -> BoxFuture<'a, io::Result<Box<dyn ByteStream>>>;
}

/// The connector for plain TCP.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tcp;

impl Connector for Tcp {
    fn connect<'a>(&'a self, server: &'a HostPort) -> BoxFuture<'a, io::Result<Box<dyn ByteStream>>> {
        Box::pin(async move {
            let stream = TcpStream::connect((server.host.as_str(), server.port)).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as Box<dyn ByteStream>)
        })
    }
}

/// The client's next action in a SASL exchange.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SaslStep {
    /// Send this token and wait for the server's reply.
    Send(Vec<u8>),
    /// Authentication has succeeded, and there is nothing more to send.
    Done,
}

/// The client's side of one SASL exchange with one server.
pub trait SaslSession: Send {
    /// Processes the server's `challenge`, which is `None` in the first step, and returns the next action. An
    /// error ends the session with `AuthFailed`.
    fn step<'a>(&'a mut self, challenge: Option<&'a [u8]>) -> BoxFuture<'a, Result<SaslStep, String>>;
}

/// A SASL mechanism, such as Kerberos or DIGEST-MD5, that starts an exchange for each new connection.
pub trait SaslClient: Send + Sync {
    /// Starts an exchange with `server`. Kerberos needs the server's host name, because it is part of the
    /// service principal.
    fn begin(&self, server: &HostPort) -> Result<Box<dyn SaslSession>, String>;

    /// Describes a likely mistake in the file of the password, to be reported if a server rejects it.
    fn password_mistake(&self) -> Option<&'static str>;
}
