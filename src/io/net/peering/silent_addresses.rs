//! Remembers which addresses of a member are *silent*: they accepted a connection but then sent nothing.
//!
//! When a member has several addresses, a dial uses the one that connects first. A proxy without a backend
//! still completes the TCP handshake, so it could win that race every time. A silent address is therefore
//! tried last in later dials. It is never excluded, because the cause may have been the member itself and not
//! the address.
//!
//! A connection counts as silent from the moment it is established until the member responds. If the member
//! never responds, the address therefore stays marked as silent however the connection ends, even if its task
//! is canceled.

use std::net::SocketAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tracing::info;

use crate::limits::SILENT_ADDRESS_DELAY_MS;

/// Maximum number of unresponsive addresses remembered for one port of a member. The oldest is forgotten
/// first. The limit is needed because a name may keep resolving to new addresses.
const SILENT_ADDRESSES: usize = 16;

/// The silent addresses of one port of one member.
#[derive(Debug, Default)]
pub(crate) struct AddressHistory {
    state: Mutex<PeerHistoryState>,
}

#[derive(Debug, Default)]
struct PeerHistoryState {
    /// The addresses whose last connection delivered nothing, oldest first.
    silent: Vec<SocketAddr>,
    /// The address of the latest connection, until the member responds.
    awaited: Option<SocketAddr>,
}

impl AddressHistory {
    /// Records a new connection. If the member has other addresses, this one counts as silent until
    /// [`AddressHistory::answered`] is called.
    pub(crate) fn connected(&self, address: SocketAddr, has_alternative: bool) {
        self.forget(address);
        if has_alternative {
            self.await_answer(address);
        }
    }

    fn await_answer(&self, address: SocketAddr) {
        let mut state = self.state.lock();
        if state.silent.len() >= SILENT_ADDRESSES {
            state.silent.remove(0);
        }
        state.silent.push(address);
        let previous = state.awaited.replace(address);
        drop(state);
        if let Some(previous) = previous.filter(|previous| *previous != address) {
            info!("a member did not respond on the connection to {previous}; trying its address {address}");
        }
    }

    /// Records that the member has responded to the latest connection.
    pub(crate) fn answered(&self) {
        let mut state = self.state.lock();
        if let Some(address) = state.awaited.take() {
            state.silent.retain(|silent| *silent != address);
        }
    }

    /// Stops treating an address as silent.
    pub(crate) fn forget(&self, address: SocketAddr) {
        self.state.lock().silent.retain(|silent| *silent != address);
    }

    /// Returns how long to delay an address in a dial with the time limit `limit`, or `None` if the address
    /// is not silent.
    ///
    /// The address that was silent most recently gets the longest delay, so the addresses take turns if all
    /// of them are silent.
    pub(crate) fn delay(&self, address: SocketAddr, limit: Duration) -> Option<Duration> {
        let state = self.state.lock();
        let rank = state.silent.iter().position(|silent| *silent == address)? + 1;
        let longest = Duration::from_millis(SILENT_ADDRESS_DELAY_MS).min(limit / 2);
        Some(longest * u32::try_from(rank).ok()? / u32::try_from(state.silent.len()).ok()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silent_addresses_take_turns_until_one_answers() {
        let [first, second] = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let history = AddressHistory::default();
        let delays = |limit| {
            [first, second].map(|at| history.delay(at, Duration::from_millis(limit)).map(|d| d.as_millis()))
        };
        history.await_answer(first);
        assert_eq!(delays(5000), [Some(500), None]);
        history.await_answer(second);
        assert_eq!(delays(5000), [Some(250), Some(500)]);
        assert_eq!(delays(200), [Some(50), Some(100)], "every address is tried within the limit");
        history.answered();
        history.answered();
        assert_eq!(delays(5000), [Some(500), None]);
    }
}
