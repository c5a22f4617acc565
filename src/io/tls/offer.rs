//! Records what clients present in their handshakes, so that new settings can be compared with it.

use std::collections::HashSet;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::crypto::aws_lc_rs::ALL_CIPHER_SUITES;
use rustls::server::Acceptor;
use rustls::{CipherSuite, CommonState, ServerConfig};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

use crate::auth::{TlsOffer, TlsPeer};

/// Performs the server's side of a handshake. Sets `offer` if the handshake succeeds, or if either side rejects it.
///
/// A client that goes away says nothing about the settings, because it may merely have run out of patience.
pub(super) async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
    config: Arc<ServerConfig>,
    stream: S,
    offer: &mut Option<TlsOffer>,
) -> io::Result<TlsStream<S>> {
    let start = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
    let offered = offer_of(start.client_hello().cipher_suites());
    let result = start.into_stream(config).await;
    let is_rejection = |error: &io::Error| error.get_ref().is_some_and(|cause| cause.is::<rustls::Error>());
    *offer = result.as_ref().err().is_none_or(is_rejection).then_some(offered);
    result
}

fn offer_of(offered: &[CipherSuite]) -> TlsOffer {
    // Some clients add reserved values at random (RFC 8701).
    let is_random = |number: &u16| number & 0x0f0f == 0x0a0a;
    let mut hash = Sha256::new();
    for number in offered.iter().map(|suite| u16::from(*suite)).filter(|number| !is_random(number)) {
        hash.update(number.to_be_bytes());
    }
    let hash: [u8; 32] = hash.finalize().into();
    let known = ALL_CIPHER_SUITES.iter().map(|known| known.suite()).filter(|suite| offered.contains(suite));
    TlsOffer {
        fingerprint: u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]),
        suites: known.map(u16::from).collect(),
    }
}

/// Lets all connections that have presented the same share one copy of it.
#[derive(Default)]
pub(crate) struct SharedPeers(Mutex<HashSet<Arc<TlsPeer>>>);

impl SharedPeers {
    pub(crate) fn share(&self, peer: TlsPeer) -> Arc<TlsPeer> {
        let mut peers = self.0.lock();
        if let Some(known) = peers.get(&peer) {
            return Arc::clone(known);
        }
        if peers.len() == peers.capacity() {
            peers.retain(|peer| Arc::strong_count(peer) > 1);
            // Leave enough room that the next scan is as many handshakes away as it costs.
            let in_use = peers.len();
            peers.reserve(in_use);
        }
        let peer = Arc::new(peer);
        peers.insert(Arc::clone(&peer));
        peer
    }
}

/// Describes the client of a completed handshake.
pub(crate) fn peer_of(offer: TlsOffer, connection: &CommonState) -> TlsPeer {
    let chain = connection.peer_certificates().unwrap_or_default();
    TlsPeer {
        offer,
        version: connection.protocol_version().map(u16::from),
        chain: chain.iter().map(|der| der.to_vec()).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offer(numbers: &[u16]) -> TlsOffer {
        offer_of(&numbers.iter().copied().map(CipherSuite::from).collect::<Vec<_>>())
    }

    #[test]
    fn an_offer_is_told_apart_by_all_its_suites_except_the_random_ones() {
        assert_eq!(offer(&[0x1a1a, 0x1301, 0x0005]), offer(&[0xdada, 0x1301, 0x0005]));
        assert_ne!(offer(&[0x1301, 0x0005]).fingerprint, offer(&[0x1301]).fingerprint);
        assert_eq!(offer(&[0x1301, 0x0005]).suites, [0x1301]);
    }

    #[test]
    fn peers_are_shared_while_they_are_in_use() {
        let peers = SharedPeers::default();
        let peer = |n: u16| peers.share(TlsPeer { offer: offer(&[n]), version: None, chain: Vec::new() });
        let first = peer(0);
        (1..2000).for_each(|n| drop(peer(n)));
        assert!(Arc::ptr_eq(&first, &peer(0)));
        assert!(peers.0.lock().len() < 100);
    }
}
