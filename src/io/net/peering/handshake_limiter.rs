//! Limits the number of incoming peer connections that have not completed their handshake.
//!
//! There is a total limit and a lower one for each IP address, so that stalled connections from one address
//! cannot block other members.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::limits::{PEER_HANDSHAKES, PEER_HANDSHAKES_PER_ADDRESS};

/// Counts the handshakes in progress on one port, by IP address.
#[derive(Debug, Default)]
pub(crate) struct HandshakeLimiter {
    in_progress: Mutex<BTreeMap<IpAddr, usize>>,
}

/// Counts one handshake against a [`HandshakeLimiter`] until it is dropped.
#[derive(Debug)]
pub(crate) struct HandshakePermit {
    handshake_limiter: Arc<HandshakeLimiter>,
    from: IpAddr,
}

/// The limit that a new handshake would exceed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum HandshakeLimitReached {
    #[error("too many handshakes are in progress")]
    Total,
    #[error("too many handshakes from this address are in progress")]
    PerAddress,
}

impl HandshakeLimiter {
    /// Acquires a permit for a handshake with the address `from`.
    ///
    /// # Errors
    ///
    /// Fails if a limit is reached.
    pub(crate) fn try_acquire(
        self: &Arc<Self>,
        from: IpAddr,
    ) -> Result<HandshakePermit, HandshakeLimitReached> {
        let mut standing = self.in_progress.lock();
        if standing.values().sum::<usize>() >= PEER_HANDSHAKES {
            return Err(HandshakeLimitReached::Total);
        }
        let own = standing.entry(from).or_default();
        if *own >= PEER_HANDSHAKES_PER_ADDRESS {
            return Err(HandshakeLimitReached::PerAddress);
        }
        *own += 1;
        Ok(HandshakePermit { handshake_limiter: Arc::clone(self), from })
    }
}

impl Drop for HandshakePermit {
    fn drop(&mut self) {
        let mut standing = self.handshake_limiter.in_progress.lock();
        if let Some(own) = standing.get_mut(&self.from) {
            *own -= 1;
            if *own == 0 {
                standing.remove(&self.from);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(n: usize) -> IpAddr {
        IpAddr::from([10, 0, 0, u8::try_from(n).unwrap()])
    }

    #[test]
    fn one_address_does_not_keep_the_others_out() {
        let handshake_limiter = Arc::new(HandshakeLimiter::default());
        let own: Vec<HandshakePermit> =
            (0..PEER_HANDSHAKES_PER_ADDRESS).map(|_| handshake_limiter.try_acquire(at(1)).unwrap()).collect();
        assert!(handshake_limiter.try_acquire(at(1)).is_err());
        let mut others = Vec::new();
        for n in 2.. {
            match handshake_limiter.try_acquire(at(n)) {
                Ok(permit) => others.push(permit),
                Err(_) => break,
            }
        }
        assert_eq!(own.len() + others.len(), PEER_HANDSHAKES);
        drop(own);
        assert!(handshake_limiter.try_acquire(at(1)).is_ok());
        drop(others);
        assert!(handshake_limiter.in_progress.lock().is_empty());
    }
}
