//! Signs of life that a link sends by itself while the member's core loop is busy with a long step.
//!
//! They are sent only to a peer that has shown that it understands them, and only for [`KEEP_ALIVE_TICKS`] after the
//! core's last packet, so that a core that hangs for good is still noticed.

use crate::limits::KEEP_ALIVE_TICKS;
use crate::peer::{Packet, PacketKind, Ping, Pong};

/// Whether `packet` shows that its sender understands keep-alives. `learns`: the sender is this member's master.
pub fn is_understood(packet: &Packet, learns: bool) -> bool {
    packet.kind == PacketKind::Ping
        && if learns { Ping::from_packet(packet).is_some() } else { Pong::from_zxid(packet.zxid).is_native }
}

/// For how many ticks of the link's timer the core has sent nothing.
#[derive(Default)]
pub struct Idleness {
    ticks: u32,
}

impl Idleness {
    pub fn reset(&mut self) {
        self.ticks = 0;
    }

    /// Counts a tick, and returns whether a keep-alive is due. The core may have sent just before the first tick.
    pub fn tick(&mut self) -> bool {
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
    fn zookeeper_is_sent_none() {
        assert!(!is_understood(&Packet::bare(PacketKind::Ping, Zxid::new(1 << 30, 0)), true));
        assert!(!is_understood(&Packet::bare(PacketKind::Ping, Zxid(7)), false));
    }
}
