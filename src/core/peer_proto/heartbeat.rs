//! The heartbeat that the members of an ensemble with two sites exchange over their election connections.
//!
//! ```text
//! "OXS1"   flags (4)   generation (4)   epoch (4)   last zxid (8)   floor (8)   lag: ms (4), transactions (4)
//! zero (4)   stamp: run (8), time (8)   has echo (4)   echo: run (8), time (8)   valid for: ms (4)   other site (4)
//! ```
//!
//! # Invariants
//!
//! * A heartbeat can be parsed as a notification, in which the zero is the length of the configuration. Its
//!   marker is an invalid value for the state field, so servers that do not support heartbeats ignore it.
//! * A heartbeat contains no wall-clock time, so the clocks of the two sites may differ by any amount.

use crate::jute::{Reader, Writer};
use crate::types::{Generation, Instant, Zxid};
use std::time::Duration;

const MARKER: &[u8] = b"OXS1";

/// Encodes an absent value.
const NONE: i32 = -1;

/// How recent the history on a member's disk is. Positions are ordered like votes: by epoch, then by zxid.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct HistoryPosition {
    /// `currentEpoch`.
    pub epoch: u32,
    /// The last zxid in the log.
    pub last: Zxid,
}

/// How far a member lags behind the leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ReplicationLag {
    /// The time span of the missing writes, in milliseconds.
    pub millis: u32,
    /// The number of missing transactions.
    pub transactions: u32,
}

/// Identifies the moment at which a heartbeat was sent. Only its sender interprets it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Stamp {
    /// A random number drawn at startup, because the monotonic clock repeats its readings after a reboot.
    pub run: u64,
    pub at: Instant,
}

impl Stamp {
    fn write(self, w: &mut Writer<'_, Vec<u8>>) {
        w.i64(self.run.cast_signed());
        w.i64(self.at.0.cast_signed());
    }

    fn read(r: &mut Reader<'_>) -> Option<Stamp> {
        Some(Stamp { run: r.i64().ok()?.cast_unsigned(), at: Instant(r.i64().ok()?.cast_unsigned()) })
    }
}

/// Whether a voter knows of any contact with the standby site in the current generation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum OtherSite {
    /// The voter has not seen the generation begin.
    #[default]
    Unknown = 0,
    Unmet = 1,
    Met = 2,
}

/// The part of a heartbeat that proves its age, and from which a generation is confirmed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Evidence {
    pub(crate) stamp: Stamp,
    /// The stamp of the latest heartbeat from the receiver.
    pub(crate) echo: Option<Stamp>,
    /// From a voter, the rest of its confirmation. From a member of the standby site, the time for which a
    /// voter may still rely on its answers.
    pub(crate) valid_for: Duration,
    pub(crate) other_site: OtherSite,
}

impl Evidence {
    fn write(&self, w: &mut Writer<'_, Vec<u8>>) {
        w.i32(0);
        self.stamp.write(w);
        w.i32(self.echo.is_some().into());
        self.echo.unwrap_or_default().write(w);
        w.i32(i32::try_from(self.valid_for.as_millis()).unwrap_or(i32::MAX));
        w.i32(self.other_site as i32);
    }

    fn read(r: &mut Reader<'_>) -> Option<Evidence> {
        r.i32().ok()?;
        let stamp = Stamp::read(r)?;
        let has_echo = r.i32().ok()? != 0;
        let echo = has_echo.then_some(Stamp::read(r)?);
        let valid_for = Duration::from_millis(u64::try_from(r.i32().ok()?).ok()?);
        let other_site = match r.i32().ok()? {
            1 => OtherSite::Unmet,
            2 => OtherSite::Met,
            _ => OtherSite::Unknown,
        };
        Some(Evidence { stamp, echo, valid_for, other_site })
    }
}

/// The state of the member that sends the heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Heartbeat {
    /// The newest generation that the sender knows of.
    pub generation: Generation,
    /// The sender's history. It is `None` if the sender has no data that it trusts, or has not written the
    /// generation to disk yet.
    pub position: Option<HistoryPosition>,
    /// The zxid that the first leader of the generation must have. It is `None` unless the generation is
    /// confirmed.
    pub floor: Option<Zxid>,
    /// The sender's lag when it last heard from the leader, or `None` if it has not caught up with a leader
    /// since it started.
    pub lag: Option<ReplicationLag>,
    /// Whether the sender serves clients, as the leader or as a learner.
    pub serves: bool,
    /// Whether the sender is the established leader.
    pub leads: bool,
    /// Whether the sender is connected directly to the leader, and not through a relay.
    pub direct: bool,
    /// Whether the sender is in contact with a member of the active site.
    pub hears_active: bool,
    /// Whether the sender has received an operator's request for a planned switch.
    pub wants_switch: bool,
    /// Dates the heartbeat.
    pub evidence: Evidence,
}

impl Heartbeat {
    pub(crate) fn other_site(&self) -> OtherSite {
        self.evidence.other_site
    }

    /// Appends the encoded heartbeat to `out`, without a length prefix.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let number = |n: u32| i32::try_from(n).unwrap_or(i32::MAX);
        let flags = [self.serves, self.leads, self.direct, self.hears_active, self.wants_switch];
        let mut w = Writer::new(out);
        w.raw(MARKER);
        w.i32(flags.into_iter().enumerate().map(|(bit, set)| i32::from(set) << bit).sum());
        w.i32(number(self.generation.number()));
        w.i32(self.position.map_or(NONE, |position| number(position.epoch)));
        w.i64(self.position.map_or(NONE.into(), |position| position.last.0));
        w.i64(self.floor.map_or(NONE.into(), |floor| floor.0));
        w.i32(self.lag.map_or(NONE, |lag| number(lag.millis)));
        w.i32(self.lag.map_or(NONE, |lag| number(lag.transactions)));
        self.evidence.write(&mut w);
    }

    /// Decodes a heartbeat, or returns `None` if `bytes` is not a valid one.
    pub fn decode(bytes: &[u8]) -> Option<Heartbeat> {
        let mut r = Reader::new(bytes.strip_prefix(MARKER)?);
        let number = |n: i32| u32::try_from(n).ok();
        let zxid = |n: i64| (n >= 0).then_some(Zxid(n));
        let flags = r.i32().ok()?;
        let [serves, leads, direct, hears_active, wants_switch] =
            std::array::from_fn(|bit| flags >> bit & 1 == 1);
        let generation = Generation::new(number(r.i32().ok()?)?)?;
        let position = number(r.i32().ok()?).zip(zxid(r.i64().ok()?));
        let floor = zxid(r.i64().ok()?);
        let lag = number(r.i32().ok()?).zip(number(r.i32().ok()?));
        let evidence = Evidence::read(&mut r)?;
        Some(Heartbeat {
            generation,
            position: position.map(|(epoch, last)| HistoryPosition { epoch, last }),
            floor,
            lag: lag.map(|(millis, transactions)| ReplicationLag { millis, transactions }),
            serves,
            leads,
            direct,
            hears_active,
            wants_switch,
            evidence,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer_proto::Notification;

    fn bytes(heartbeat: &Heartbeat) -> Vec<u8> {
        let mut bytes = Vec::new();
        heartbeat.encode(&mut bytes);
        bytes
    }

    #[test]
    fn a_heartbeat_round_trips_and_is_ignored_as_a_notification() {
        let full = Heartbeat {
            generation: Generation::of(7 << 20),
            position: Some(HistoryPosition { epoch: 9, last: Zxid::new(9, 3) }),
            floor: Some(Zxid::ZERO),
            lag: Some(ReplicationLag { millis: 40, transactions: 2 }),
            serves: true,
            wants_switch: true,
            ..Heartbeat::default()
        };
        let evidence = Evidence {
            stamp: Stamp { run: u64::MAX, at: Instant(5) },
            echo: Some(Stamp { run: 1, at: Instant(6) }),
            valid_for: Duration::from_millis(7),
            other_site: OtherSite::Unmet,
        };
        let stamped = Heartbeat { evidence, ..full };
        for heartbeat in [Heartbeat::default(), full, stamped] {
            assert_eq!(Heartbeat::decode(&bytes(&heartbeat)), Some(heartbeat));
            assert_eq!(Notification::decode(&bytes(&heartbeat)), Ok(None));
        }
    }

    #[test]
    fn a_truncated_heartbeat_and_an_invalid_generation_are_rejected() {
        let mut bytes = bytes(&Heartbeat::default());
        assert!((0..bytes.len()).all(|len| Heartbeat::decode(&bytes[..len]).is_none()));
        for generation in [2048, -1i32] {
            bytes[8..12].copy_from_slice(&generation.to_be_bytes());
            assert_eq!(Heartbeat::decode(&bytes), None);
        }
    }
}
