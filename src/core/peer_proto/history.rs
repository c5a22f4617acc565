//! Oxkeeper's additions to the packets of discovery and synchronization. ZooKeeper and earlier releases read
//! only the first four bytes of LEADERINFO and ACKEPOCH, and ignore the payload of DIFF, TRUNC and SNAP.

use super::payload::{decode_number, encode_number};
use super::{Packet, PacketKind};
use crate::jute::Reader;
use crate::lineage::HistorySummary;
use crate::types::Zxid;

/// The size of the number that ZooKeeper sends in LEADERINFO and ACKEPOCH.
const NUMBER_BYTES: usize = 4;

const SNAPSHOT_REQUEST: &[u8] = b"SNAP";
const TRUNCATION_OFFER: &[u8] = b"TRNC";
const HELD_CLIENTS: &[u8] = b"HOLD";

impl Packet {
    /// Appends the sender's history to LEADERINFO, DIFF, TRUNC or SNAP.
    pub(crate) fn with_history(self, history: &HistorySummary) -> Packet {
        self.extended(|data| history.encode(data))
    }

    pub(crate) fn history(&self) -> Option<HistorySummary> {
        let start = if self.kind == PacketKind::LeaderInfo { NUMBER_BYTES } else { 0 };
        HistorySummary::read(&mut Reader::new(self.data.as_deref()?.get(start..)?))
    }

    /// Lowers the `currentEpoch` and the last zxid in ACKEPOCH. A value of -1 has a special meaning, and is kept.
    pub(crate) fn with_position_at_most(self, (epoch, last): (u32, Zxid)) -> Packet {
        let current = decode_number(self.data.as_deref().unwrap_or_default()).unwrap_or(-1);
        Packet::with(self.kind, self.zxid.min(last), encode_number(current.min(epoch.cast_signed())))
    }

    /// Makes ACKEPOCH ask for a snapshot. Unlike a zxid of -1, this still counts towards the leader's quorum.
    pub(crate) fn with_snapshot_request(self) -> Packet {
        self.extended(|data| data.extend_from_slice(SNAPSHOT_REQUEST))
    }

    pub(crate) fn has_snapshot_request(&self) -> bool {
        self.has_marker(SNAPSHOT_REQUEST)
    }

    /// Makes ACKEPOCH offer to truncate the log even if the leader's history continues in a later epoch.
    pub(crate) fn with_truncation_offer(self) -> Packet {
        self.extended(|data| data.extend_from_slice(TRUNCATION_OFFER))
    }

    pub(crate) fn has_truncation_offer(&self) -> bool {
        self.has_marker(TRUNCATION_OFFER)
    }

    /// Makes ACKEPOCH report that a snapshot would close client connections.
    pub(crate) fn with_held_clients(self) -> Packet {
        self.extended(|data| data.extend_from_slice(HELD_CLIENTS))
    }

    pub(crate) fn has_held_clients(&self) -> bool {
        self.has_marker(HELD_CLIENTS)
    }

    fn has_marker(&self, marker: &[u8]) -> bool {
        let rest = self.data.as_deref().and_then(|data| data.get(NUMBER_BYTES..));
        rest.is_some_and(|rest| rest.chunks(marker.len()).any(|found| found == marker))
    }

    pub(super) fn extended(self, append: impl FnOnce(&mut Vec<u8>)) -> Packet {
        let mut data = self.data.as_deref().unwrap_or_default().to_vec();
        append(&mut data);
        Packet { data: Some(data.into()), ..self }
    }
}
