//! I23: a server that is not listed, or that uses the id of a member, gets neither data nor the session secret.
//!
//! With `reconfigEnabled`, it may get the data.

use super::{Check, Observation, View};
use crate::book::id;
use oxkeeper_core::peer_proto::PacketKind;

pub struct OnlyMembers;

impl Check for OnlyMembers {
    fn number(&self) -> u8 {
        23
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        let Observation::SentToOutsider { who, learner, packet, admits_joiners } = *seen else {
            return Ok(());
        };
        let data = packet.data.as_deref().unwrap_or_default();
        // A key travels as 64 hexadecimal digits.
        let has_key = || data.windows(64).any(|digits| digits.iter().all(u8::is_ascii_hexdigit));
        let what = match packet.kind {
            PacketKind::Bulletin if has_key() => "the session secret".to_owned(),
            _ if admits_joiners || view.book.members[who].is_rolled_back || view.shape.is_zookeeper(who) => {
                return Ok(());
            }
            kind => format!("{kind:?}"),
        };
        Err(format!("{} sends {what} to a server that is not the member {learner}", id(who)))
    }
}
