//! Keep-alive packets, which a link sends on its own while the core loop is busy with a long step.
//!
//! They are sent only to a peer that has shown that it understands them. They stop [`KEEP_ALIVE_TICKS`] ticks
//! after the core loop's last packet, so that the peer still detects a core loop that hangs permanently.

use crate::peer::{Packet, PacketKind, Ping, Pong};

/// Number of timer periods, four seconds in total, for which a link sends keep-alives on behalf of a silent
/// core. It then stops, so that the peer notices a core that is stuck.
const KEEP_ALIVE_TICKS: u32 = 32;

/// Returns whether `packet` shows that its sender understands keep-alives. `learns` is true if this member is
/// the learner on the link, so that the packet came from its leader or from the follower that serves it.
pub(crate) fn is_understood(packet: &Packet, learns: bool) -> bool {
    packet.kind == PacketKind::Ping
        && if learns { Ping::from_packet(packet).is_some() } else { Pong::from_zxid(packet.zxid).is_native }
}

/// Counts the ticks of the link's timer since the core loop last sent a packet.
#[derive(Default)]
pub(crate) struct Idleness {
    ticks: u32,
}

impl Idleness {
    pub(crate) fn reset(&mut self) {
        self.ticks = 0;
    }

    /// Counts a tick and returns whether a keep-alive is due. None is due on the first tick, because the core
    /// loop may have sent a packet just before it.
    pub(crate) fn tick(&mut self) -> bool {
        self.ticks = self.ticks.saturating_add(1);
        (2..=KEEP_ALIVE_TICKS).contains(&self.ticks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Zxid;

    #[test]
    fn keep_alives_begin_after_a_whole_idle_tick_and_end() {
        let mut idleness = Idleness::default();
        for _ in 0..2 {
            assert!(!idleness.tick());
            assert_eq!((0..1000).filter(|_| idleness.tick()).count(), KEEP_ALIVE_TICKS as usize - 1);
            idleness.reset();
        }
    }

    #[test]
    fn zookeeper_peers_get_no_keep_alives() {
        assert!(!is_understood(&Packet::bare(PacketKind::Ping, Zxid::new(1 << 30, 0)), true));
        assert!(!is_understood(&Packet::bare(PacketKind::Ping, Zxid(7)), false));
    }
}
