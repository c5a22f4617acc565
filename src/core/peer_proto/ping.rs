//! Oxkeeper's extension of the PING packets of the quorum protocol.
//!
//! ```text
//! ping   zxid: round              data: "OXP1"   interval in ms (4)   vouched round or -1 (8)
//!                                 and from a leader: flags (1)   number of learners (4) and their ids (8 each)
//! pong   zxid: flags | round      data: sessions, as in ZooKeeper
//! ```
//!
//! ZooKeeper's learners (3.4 to 3.9) ignore the data of a ping and echo its
//! zxid. A learner sets flags only after it has received a ping with this data, so a leader without the
//! extension never sees them.
//!
//! Ten bits of the flags may hold the learner's capacity for znodes.
//! Two more report whether its disk has room, but only if the ping asks for that.
//!
//! `zab/leader/rounds.rs` and `zab/answers.rs` explain how the rounds are used.

use super::{Packet, PacketKind};
use crate::jute::{Reader, Writer};
use crate::limits::LEADER_LINKS;
use crate::types::capacity::DataCapacity;
use crate::types::{ServerId, Zxid};
use std::time::Duration;

/// Marks the data of an extended ping. Later versions keep the marker and append their fields.
const MARKER: &[u8] = b"OXP1";

/// The offset of the flags in the data of a ping.
const FLAGS_OFFSET: usize = 16;
/// The flag by which a leader reports that it has not heard from a quorum within `peerSilenceMs`.
const QUORUM_LOST: u8 = 1;
/// The flag that announces the list of learners.
const LISTS_LEARNERS: u8 = 2;
/// The flag by which a leader asks whether the learner's disk has room.
const ASKS_FOR_ROOM: u8 = 4;

/// The bits of a pong's zxid that hold the round. The other bits are flags, and unknown flags are ignored.
const ROUND_MASK: i64 = (1 << 50) - 1;
/// The two answers to [`ASKS_FOR_ROOM`].
const HAS_ROOM: i64 = 1 << 50;
const LACKS_ROOM: i64 = 1 << 51;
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
pub struct PingRound(pub u64);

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
pub struct Ping {
    pub round: PingRound,
    /// The longest time between two pings of the sender.
    pub interval: Duration,
    /// The latest round for which the sender vouches, if any. The receiver's answer to that round has reached
    /// the leader, and a quorum has confirmed the leader since then.
    pub vouched: Option<PingRound>,
}

impl Ping {
    pub fn to_packet(self) -> Packet {
        let mut data = Vec::new();
        let mut writer = Writer::new(&mut data);
        writer.raw(MARKER);
        writer.i32(i32::try_from(self.interval.as_millis()).unwrap_or(i32::MAX));
        writer.i64(self.vouched.map_or(-1, PingRound::bits));
        Packet::with(PacketKind::Ping, Zxid(self.round.bits()), data.into())
    }

    /// Decodes an extended ping. Returns `None` for a ping from ZooKeeper.
    pub fn from_packet(packet: &Packet) -> Option<Ping> {
        let mut reader = Reader::new(packet.data.as_deref()?.strip_prefix(MARKER)?);
        let interval = Duration::from_millis(u64::try_from(reader.i32().ok()?).ok()?);
        let vouched = u64::try_from(reader.i64().ok()?).ok().map(PingRound);
        Some(Ping { round: PingRound::of(packet.zxid), interval, vouched })
    }
}

/// What a leader reports about itself at the end of a ping.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct LeaderReport {
    /// Whether the leader has heard from no quorum for `peerSilenceMs`.
    pub is_quorum_lost: bool,
    /// Whether the pong should report the room on the learner's disk.
    pub asks_for_room: bool,
    /// The learners that have not identified themselves as Oxkeeper servers. An observer gets no list.
    pub zookeeper_learners: Option<Vec<ServerId>>,
}

impl LeaderReport {
    pub(crate) fn append_to(&self, ping: Ping) -> Packet {
        ping.to_packet().extended(|data| {
            let has_list = self.zookeeper_learners.is_some();
            data.push(
                QUORUM_LOST * u8::from(self.is_quorum_lost)
                    + LISTS_LEARNERS * u8::from(has_list)
                    + ASKS_FOR_ROOM * u8::from(self.asks_for_room),
            );
            if let Some(learners) = &self.zookeeper_learners {
                let mut writer = Writer::new(data);
                writer.i32(i32::try_from(learners.len()).unwrap_or(i32::MAX));
                learners.iter().for_each(|learner| writer.i64(learner.0));
            }
        })
    }

    /// Decodes the end of an extended ping. A list that is malformed counts as missing.
    pub(crate) fn from_packet(packet: &Packet) -> LeaderReport {
        let data = packet.data.as_deref().and_then(|data| data.get(FLAGS_OFFSET..));
        let mut reader = Reader::new(data.unwrap_or_default());
        let flags = reader.u8().unwrap_or(0);
        let count = reader.i32().ok().and_then(|count| usize::try_from(count).ok());
        let count = count.filter(|count| flags & LISTS_LEARNERS != 0 && *count <= LEADER_LINKS);
        LeaderReport {
            is_quorum_lost: flags & QUORUM_LOST != 0,
            asks_for_room: flags & ASKS_FOR_ROOM != 0,
            zookeeper_learners: count
                .and_then(|count| (0..count).map(|_| reader.i64().ok().map(ServerId)).collect()),
        }
    }
}

/// A sign of life that may be sent in either direction and is not answered. It is sent only to a peer that is
/// known to be an Oxkeeper server.
pub const KEEP_ALIVE: Packet = Packet::bare(PacketKind::Ping, Zxid(NATIVE));

/// The contents of the zxid field in the answer to a ping.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Pong {
    pub round: PingRound,
    /// Whether the learner understood the data of the ping, which identifies it as an Oxkeeper server.
    pub is_native: bool,
}

impl Pong {
    pub fn to_zxid(self) -> Zxid {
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

    /// Adds to the zxid of a pong whether the learner's disk has enough room for a leader.
    pub(crate) fn with_room(zxid: Zxid, has_room: bool) -> Zxid {
        Zxid(zxid.0 | if has_room { HAS_ROOM } else { LACKS_ROOM })
    }

    /// Returns `None` if the learner has not reported its room.
    pub(crate) fn has_room(zxid: Zxid) -> Option<bool> {
        match zxid.0 & (HAS_ROOM | LACKS_ROOM) {
            HAS_ROOM => Some(true),
            LACKS_ROOM => Some(false),
            _ => None,
        }
    }

    pub fn from_zxid(zxid: Zxid) -> Pong {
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
    fn a_report_round_trips_and_a_truncated_list_counts_as_missing() {
        let ping = Ping { round: PingRound(8), interval: Duration::from_millis(100), vouched: None };
        assert_eq!(LeaderReport::from_packet(&ping.to_packet()), LeaderReport::default());
        for zookeeper_learners in [None, Some(Vec::new()), Some(vec![ServerId(1), ServerId(-7)])] {
            let report = LeaderReport {
                is_quorum_lost: zookeeper_learners.is_none(),
                asks_for_room: zookeeper_learners.is_some(),
                zookeeper_learners,
            };
            let packet = report.append_to(ping);
            assert_eq!(
                (Ping::from_packet(&packet), LeaderReport::from_packet(&packet)),
                (Some(ping), report)
            );
            let data = packet.data.unwrap();
            for len in 0..data.len() {
                let truncated = Packet::with(PacketKind::Ping, Zxid(8), data.slice(..len));
                assert_eq!(LeaderReport::from_packet(&truncated).zookeeper_learners, None);
            }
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
    fn the_room_leaves_the_rest_of_the_pong_alone() {
        let pong = Pong::from_zxid(Zxid(NATIVE | ROUND_MASK));
        assert_eq!(Pong::has_room(pong.to_zxid()), None);
        for has_room in [false, true] {
            let zxid = Pong::with_room(pong.to_zxid(), has_room);
            assert_eq!((Pong::from_zxid(zxid), Pong::has_room(zxid)), (pong, Some(has_room)));
            assert!(Pong::capacity(zxid).is_none());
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
