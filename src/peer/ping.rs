//! Oxkeeper's extension of the PING packets of the quorum protocol.
//!
//! ```text
//! ping   zxid: round              data: "OXP1"   interval in ms (4)   vouched round or -1 (8)   flags (1), if any
//! pong   zxid: flags | round      data: sessions, as in ZooKeeper
//! ```
//!
//! ZooKeeper's learners (3.4 to 3.9) and earlier releases of Oxkeeper ignore the data of a ping and echo its
//! zxid. A learner sets flags only after it has received a ping with this data, so a leader without the
//! extension never sees them.
//!
//! Ten bits of the flags may hold the learner's capacity for znodes.
//!
//! `zab/leader/rounds.rs` and `zab/answers.rs` explain how the rounds are used.

use super::{Packet, PacketKind};
use crate::jute::{Reader, Writer};
use crate::types::Zxid;
use crate::types::capacity::DataCapacity;
use std::time::Duration;

/// Marks the data of an extended ping. Later versions keep the marker and append their fields.
const MARKER: &[u8] = b"OXP1";

/// The offset of the flags in the data of a ping.
const FLAGS_OFFSET: usize = 16;
/// The flag by which a leader reports that it has not heard from a quorum within `peerSilenceMs`.
const QUORUM_LOST: u8 = 1;

/// The bits of a pong's zxid that hold the round. The other bits are flags, and unknown flags are ignored.
const ROUND_MASK: i64 = (1 << 52) - 1;
/// The flag by which a sender identifies itself as an Oxkeeper server that understands the extension.
const NATIVE: i64 = 1 << 62;
/// The flag by which a learner reports that its tree lags behind the commits that it has received.
const LAGGING: i64 = 1 << 63;

/// The position and the mask of the capacity in a pong's zxid. It is a floating-point number of MiB: a mantissa
/// in the low `MANTISSA_BITS`, and a binary exponent. All zeros mean unknown, and all ones mean unlimited.
const CAPACITY_SHIFT: u32 = 52;
const CAPACITY_MASK: u64 = (1 << 10) - 1;
const MANTISSA_BITS: u32 = 6;

/// The number of a round of pings. Each leader and each relay counts its own rounds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct PingRound(pub u64);

impl PingRound {
    /// The round before the first ping. A learner's ACK of NEWLEADER counts as its answer to this round.
    pub(crate) const NEWLEADER: PingRound = PingRound(0);

    #[must_use]
    pub(crate) const fn next(self) -> PingRound {
        PingRound(self.0 + 1)
    }

    fn of(zxid: Zxid) -> PingRound {
        PingRound((zxid.0 & ROUND_MASK).cast_unsigned())
    }

    fn bits(self) -> i64 {
        self.0.cast_signed() & ROUND_MASK
    }
}

/// A ping from an Oxkeeper leader, or from a relay that follows one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Ping {
    pub round: PingRound,
    /// The longest time between two pings of the sender.
    pub interval: Duration,
    /// The latest round for which the sender vouches, if any. The receiver's answer to that round has reached
    /// the leader, and a quorum has confirmed the leader since then.
    pub vouched: Option<PingRound>,
}

impl Ping {
    pub(crate) fn to_packet(self) -> Packet {
        let mut data = Vec::new();
        let mut writer = Writer::new(&mut data);
        writer.raw(MARKER);
        writer.i32(i32::try_from(self.interval.as_millis()).unwrap_or(i32::MAX));
        writer.i64(self.vouched.map_or(-1, PingRound::bits));
        Packet::with(PacketKind::Ping, Zxid(self.round.bits()), data.into())
    }

    /// Like [`Ping::to_packet`], for a leader that hears no quorum.
    pub(crate) fn to_packet_without_quorum(self) -> Packet {
        self.to_packet().extended(|data| data.push(QUORUM_LOST))
    }

    pub(crate) fn reports_quorum_lost(packet: &Packet) -> bool {
        let flags = packet.data.as_deref().and_then(|data| data.get(FLAGS_OFFSET));
        flags.is_some_and(|flags| flags & QUORUM_LOST != 0)
    }

    /// Decodes an extended ping. Returns `None` for a ping from ZooKeeper or from an earlier release of
    /// Oxkeeper.
    pub(crate) fn from_packet(packet: &Packet) -> Option<Ping> {
        let mut reader = Reader::new(packet.data.as_deref()?.strip_prefix(MARKER)?);
        let interval = Duration::from_millis(u64::try_from(reader.i32().ok()?).ok()?);
        let vouched = u64::try_from(reader.i64().ok()?).ok().map(PingRound);
        Some(Ping { round: PingRound::of(packet.zxid), interval, vouched })
    }
}

/// A sign of life that may be sent in either direction and is not answered. It is sent only to a peer that is
/// known to be an Oxkeeper server.
pub(crate) const KEEP_ALIVE: Packet = Packet::bare(PacketKind::Ping, Zxid(NATIVE));

/// The contents of the zxid field in the answer to a ping.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Pong {
    pub round: PingRound,
    /// Whether the learner understood the data of the ping, which identifies it as an Oxkeeper server.
    pub is_native: bool,
}

impl Pong {
    pub(crate) fn to_zxid(self) -> Zxid {
        Zxid(self.round.bits() | if self.is_native { NATIVE } else { 0 })
    }

    /// Adds the learner's capacity to the zxid of a pong. It is rounded down by at most 3 %, and to whole MiB.
    pub(crate) fn with_capacity(zxid: Zxid, capacity: DataCapacity) -> Zxid {
        let mebibytes = (capacity.0 >> 20).max(1);
        let exponent = (mebibytes.ilog2() + 1).saturating_sub(MANTISSA_BITS);
        let code = (u64::from(exponent) << MANTISSA_BITS | mebibytes >> exponent).min(CAPACITY_MASK);
        Zxid(zxid.0 | (code << CAPACITY_SHIFT).cast_signed())
    }

    /// Returns the capacity in the zxid of a pong, if the learner has reported one.
    pub(crate) fn capacity(zxid: Zxid) -> Option<DataCapacity> {
        match (zxid.0.cast_unsigned() >> CAPACITY_SHIFT) & CAPACITY_MASK {
            0 => None,
            CAPACITY_MASK => Some(DataCapacity::UNLIMITED),
            code => Some(DataCapacity((code % (1 << MANTISSA_BITS)) << (20 + (code >> MANTISSA_BITS)))),
        }
    }

    /// Adds to the zxid of a pong whether the learner lags.
    pub(crate) fn with_lag(zxid: Zxid, is_lagging: bool) -> Zxid {
        Zxid(zxid.0 | if is_lagging { LAGGING } else { 0 })
    }

    pub(crate) fn is_lagging(zxid: Zxid) -> bool {
        zxid.0 & LAGGING != 0
    }

    pub(crate) fn from_zxid(zxid: Zxid) -> Pong {
        Pong { round: PingRound::of(zxid), is_native: zxid.0 & NATIVE != 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ping_is_decoded_with_extra_fields_but_not_when_truncated() {
        for vouched in [None, Some(PingRound::NEWLEADER), Some(PingRound(6))] {
            let ping = Ping { round: PingRound(8), interval: Duration::from_millis(100), vouched };
            let data = ping.to_packet().data.unwrap();
            let with = |data: &[u8]| Packet::with(PacketKind::Ping, Zxid(8), data.to_vec().into());
            assert_eq!(Ping::from_packet(&with(&[&data[..], b"more"].concat())), Some(ping));
            assert!((0..data.len()).all(|len| Ping::from_packet(&with(&data[..len])).is_none()));
        }
    }

    #[test]
    fn a_capacity_is_rounded_down_and_leaves_the_rest_of_the_pong_alone() {
        let pong = Pong { round: PingRound(8), is_native: true };
        assert_eq!(Pong::capacity(pong.to_zxid()), None);
        for bytes in [1 << 20, 63 << 20, 65 << 20, 7144 << 20, 999 << 30, u64::MAX] {
            let zxid = Pong::with_capacity(pong.to_zxid(), DataCapacity(bytes));
            assert!((bytes - bytes / 32..=bytes).contains(&Pong::capacity(zxid).unwrap().0), "{bytes}");
            assert_eq!(Pong::from_zxid(zxid), pong);
        }
    }

    #[test]
    fn an_echo_names_the_round_and_is_not_native() {
        let ping = Ping { round: PingRound(8), interval: Duration::ZERO, vouched: None };
        assert_eq!(Pong::from_zxid(ping.to_packet().zxid), Pong { round: PingRound(8), is_native: false });
        let native = Pong { round: PingRound(8), is_native: true };
        assert_eq!(Pong::from_zxid(native.to_zxid()), native);
    }
}
