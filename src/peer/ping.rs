//! What Oxkeeper members add to the PING packets of the quorum protocol.
//!
//! ```text
//! ping   zxid: round              data: "OXP1"   interval in ms (4)   vouched round or -1 (8)   later additions
//! pong   zxid: flags | round      data: sessions, as in ZooKeeper
//! ```
//!
//! ZooKeeper's learners (3.4 to 3.9) and earlier releases of Oxkeeper ignore the data of a ping and echo its zxid. A
//! learner sets flags only after it has received this data, so no other leader ever sees them.

use super::{Packet, PacketKind};
use crate::jute::{Reader, Writer};
use crate::types::Zxid;
use std::time::Duration;

/// Later versions keep the marker and append their fields.
const MARKER: &[u8] = b"OXP1";

/// The bits of a pong's zxid that hold the round. The others are flags, of which unknown ones are ignored.
const ROUND_MASK: i64 = (1 << 52) - 1;
const NATIVE: i64 = 1 << 62;

/// The number of a round of pings. Each leader and each relay counts its own rounds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Round(pub u64);

impl Round {
    /// Precedes the first round. A learner's acknowledgement of NEWLEADER counts as its answer to this one.
    pub const NEWLEADER: Round = Round(0);

    #[must_use]
    pub const fn next(self) -> Round {
        Round(self.0 + 1)
    }

    fn of(zxid: Zxid) -> Round {
        Round((zxid.0 & ROUND_MASK).cast_unsigned())
    }

    fn bits(self) -> i64 {
        self.0.cast_signed() & ROUND_MASK
    }
}

/// A ping of an Oxkeeper leader, or of a relay that follows one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ping {
    pub round: Round,
    /// The longest time between two pings of the sender.
    pub interval: Duration,
    /// The receiver's answer to this round has reached the leader, and a quorum has followed the leader since then.
    pub vouched: Option<Round>,
}

impl Ping {
    pub fn to_packet(self) -> Packet {
        let mut data = Vec::new();
        let mut writer = Writer::new(&mut data);
        writer.raw(MARKER);
        writer.i32(i32::try_from(self.interval.as_millis()).unwrap_or(i32::MAX));
        writer.i64(self.vouched.map_or(-1, Round::bits));
        Packet::with(PacketKind::Ping, Zxid(self.round.bits()), data.into())
    }

    /// Returns `None` for a ping of ZooKeeper or of an earlier release.
    pub fn from_packet(packet: &Packet) -> Option<Ping> {
        let mut reader = Reader::new(packet.data.as_deref()?.strip_prefix(MARKER)?);
        let interval = Duration::from_millis(u64::try_from(reader.i32().ok()?).ok()?);
        let vouched = u64::try_from(reader.i64().ok()?).ok().map(Round);
        Some(Ping { round: Round::of(packet.zxid), interval, vouched })
    }
}

/// The zxid field of the answer to a ping.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Pong {
    pub round: Round,
    /// The learner has understood the data of the ping.
    pub is_native: bool,
}

impl Pong {
    pub fn to_zxid(self) -> Zxid {
        Zxid(self.round.bits() | if self.is_native { NATIVE } else { 0 })
    }

    pub fn from_zxid(zxid: Zxid) -> Pong {
        Pong { round: Round::of(zxid), is_native: zxid.0 & NATIVE != 0 }
    }
}
