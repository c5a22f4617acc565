//! Ends the connections whose peer's certificate is revoked.
//!
//! # Invariants
//!
//! * Only an entry in a revocation list ends a connection. An expired or missing list does not.
//! * A connection is checked and registered under one lock, so a handshake cannot miss a concurrent reload.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, CommonState};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

use super::certificate::Certificate;
use super::refusal;
use super::trust::{Trust, is_revoked};
use crate::auth::sasl::AuthRefusal;

struct Peer {
    chain: Vec<CertificateDer<'static>>,
    revoke: oneshot::Sender<()>,
}

#[derive(Default)]
struct PeerTable {
    /// The trust stores and revocation lists of all ports of the server.
    trusts: Vec<Arc<Trust>>,
    peers: Vec<Peer>,
}

/// The open connections of a port on which the peer has presented a certificate.
#[derive(Default)]
pub(crate) struct CertifiedPeers(Mutex<PeerTable>);

impl CertifiedPeers {
    /// Registers a connection after its handshake, or refuses it if the certificate is revoked.
    pub(super) fn admit<S>(&self, stream: &mut Revocable<S>, tls: &CommonState) -> Result<(), AuthRefusal> {
        let Some(chain @ [_, ..]) = tls.peer_certificates() else { return Ok(()) };
        let mut table = self.0.lock();
        if is_revoked(&table.trusts, chain) {
            return Err(refusal::from_tls_error(&CertificateError::Revoked.into()));
        }
        let peers = &mut table.peers;
        if peers.len() == peers.capacity() {
            peers.retain(|peer| !peer.revoke.is_closed());
            // Leave enough room that the next scan is as many handshakes away as it costs.
            peers.reserve(peers.len());
        }
        let (revoke, revoked) = oneshot::channel();
        peers.push(Peer { chain: chain.to_vec(), revoke });
        stream.status = RevocationStatus::Watched(revoked);
        Ok(())
    }

    /// Applies the revocation lists of `trusts`. Returns the subject for each connection that this ends.
    pub(crate) fn enforce(&self, trusts: &[Arc<Trust>]) -> Vec<String> {
        let mut table = self.0.lock();
        if table.trusts.iter().map(Arc::as_ptr).eq(trusts.iter().map(Arc::as_ptr)) {
            return Vec::new();
        }
        table.trusts = trusts.to_vec();
        let mut subjects = Vec::new();
        for peer in std::mem::take(&mut table.peers) {
            if !is_revoked(trusts, &peer.chain) {
                table.peers.push(peer);
            } else if peer.revoke.send(()).is_ok() {
                subjects.extend(Certificate::read(&peer.chain[0]).map(|own| own.display_name()));
            }
        }
        subjects
    }
}

#[derive(Debug)]
enum RevocationStatus {
    Unwatched,
    Watched(oneshot::Receiver<()>),
    Revoked,
}

/// The transport of a TLS connection. Reads and writes fail once the peer's certificate is revoked.
#[derive(Debug)]
pub struct Revocable<S> {
    inner: S,
    status: RevocationStatus,
}

impl<S: Unpin> Revocable<S> {
    /// Wraps a stream before its handshake.
    pub fn new(inner: S) -> Revocable<S> {
        Revocable { inner, status: RevocationStatus::Unwatched }
    }

    fn unless_revoked(&mut self) -> io::Result<Pin<&mut S>> {
        if let RevocationStatus::Watched(revoked) = &mut self.status {
            match revoked.try_recv() {
                Ok(()) => self.status = RevocationStatus::Revoked,
                Err(oneshot::error::TryRecvError::Closed) => self.status = RevocationStatus::Unwatched,
                Err(oneshot::error::TryRecvError::Empty) => {}
            }
        }
        match self.status {
            RevocationStatus::Revoked => Err(io::Error::other("the peer's certificate has been revoked")),
            _ => Ok(Pin::new(&mut self.inner)),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Revocable<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        // The channel wakes only one task. That must be the reader, which waits even on an idle connection.
        if let RevocationStatus::Watched(revoked) = &mut this.status
            && let Poll::Ready(signal) = Pin::new(revoked).poll(cx)
        {
            this.status =
                if signal.is_ok() { RevocationStatus::Revoked } else { RevocationStatus::Unwatched };
        }
        this.unless_revoked()?.poll_read(cx, into)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Revocable<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, from: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().unless_revoked()?.poll_write(cx, from)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        from: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().unless_revoked()?.poll_write_vectored(cx, from)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().inner).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().inner).poll_shutdown(cx)
    }
}
