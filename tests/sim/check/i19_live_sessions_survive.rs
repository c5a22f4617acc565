//! I19: time in which the ensemble could not have heard a live client does not count against its session.
//!
//! The ensemble cannot hear a client in two situations:
//!
//! * No leader hears a quorum. The members then stop answering, and refuse new connections.
//! * The client is connected to a ZooKeeper member that still waits for a leader which the others have replaced.
//!   ZooKeeper servers would all have left that leader together.
//!
//! A session must also not expire soon after its client asked the leader itself to resume it. Only an expiry that is
//! committed counts. A leader without silence detection behaves like ZooKeeper, and is not checked.

use super::i10_sessions::expired_by;
use super::{Check, Observation, Survey, View};
use crate::book::id;
use crate::clients::Client;
use crate::heap::{MS, SECOND, Time};
use crate::net::{MemberIndex, Port};
use std::collections::BTreeMap;

/// A sample stands for the second before it, and a leader needs up to 1.5 s to notice silence.
const NOTICED_AFTER: Time = 2500 * MS;

/// What has happened since the leader last heard of a session.
#[derive(Default)]
struct Silence {
    audible: Time,
    inaudible: Time,
    /// The leader that the client last asked to resume the session, and the time.
    resumed: Option<(MemberIndex, Time)>,
}

#[derive(Default)]
pub struct LiveSessionsSurvive {
    /// The sessions of live clients.
    sessions: BTreeMap<i64, Silence>,
    /// The premature expiries that have been proposed, each with its zxid and a description.
    premature: Vec<(i64, String)>,
}

impl Check for LiveSessionsSurvive {
    fn number(&self) -> u8 {
        19
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        let leads = |who| view.book.leader() == Some(who);
        match *seen {
            Observation::Heard { who, session } if leads(who) => {
                self.sessions.entry(session).and_modify(|silence| *silence = Silence::default());
            }
            Observation::Resuming { who, session } if leads(who) => {
                self.sessions.entry(session).and_modify(|silence| silence.resumed = Some((who, view.now)));
            }
            Observation::Abandoned { session } => _ = self.sessions.remove(&session),
            Observation::Appended { who, zxid, .. } if leads(who) => {
                self.premature.extend(self.objection(view, who, zxid).map(|what| (zxid, what)));
            }
            Observation::Survey(survey) => {
                self.count_second(view, survey);
                if let Some((_, what)) =
                    self.premature.iter().find(|(zxid, _)| view.history.at(*zxid).is_some())
                {
                    return Err(what.clone());
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl LiveSessionsSurvive {
    fn count_second(&mut self, view: &View<'_>, survey: &Survey<'_>) {
        let hears = |leader: &MemberIndex| {
            view.book.quorum_silences(*leader, view.now).any(|silence| silence < NOTICED_AFTER)
        };
        let leader = view.book.leader().filter(hears);
        self.sessions.retain(|id, _| {
            survey.clients.iter().filter_map(|client| client.session.as_ref()).any(|(held, _)| held == id)
        });
        for client in survey.clients {
            let Some((session, _)) = client.session else { continue };
            // The session was opened at some time before the client learned of it.
            let silence =
                self.sessions.entry(session).or_insert(Silence { audible: view.now, ..Silence::default() });
            match leader {
                Some(leader) if !is_stranded(view, survey, client, leader) => silence.audible += SECOND,
                _ => silence.inaudible += SECOND,
            }
        }
    }

    /// Returns why the leader must not propose the transaction `zxid` yet, if it is an expiry.
    fn objection(&self, view: &View<'_>, leader: MemberIndex, zxid: i64) -> Option<String> {
        if view.lacks_fast_failover(leader) || view.shape.liveness.silence.is_some() {
            return None;
        }
        let session = expired_by(view, leader, zxid)?;
        let silence = self.sessions.get(&session)?;
        let timeout = Time::try_from(*view.history.sessions.get(&session)?).ok()? * MS;
        let expiry = format!(
            "{} expires the live session {session:x} of {} s at {} ms",
            id(leader),
            timeout / SECOND,
            view.now / MS
        );
        if silence.resumed.is_some_and(|(who, at)| who == leader && view.now < at + timeout / 2) {
            return Some(format!("{expiry}, after it has turned the client away"));
        }
        // The margin covers one sample and the drift of the leader's clock.
        let is_early = silence.inaudible > 0 && silence.audible + SECOND + timeout / 16 < timeout;
        is_early.then(|| {
            format!("{expiry}, but could not have heard the client for {} s", silence.inaudible / SECOND)
        })
    }
}

/// Returns whether the client is at a ZooKeeper member that lost its leader together with `leader`, and has not noticed.
fn is_stranded(view: &View<'_>, survey: &Survey<'_>, client: &Client, leader: MemberIndex) -> bool {
    let host = &view.book.members[client.at];
    let successor = &view.book.members[leader];
    let lost_together = |old: MemberIndex| {
        old != client.at && host.last_packet[old].abs_diff(successor.last_packet[old]) < SECOND
    };
    view.shape.is_zookeeper(client.at)
        && client.belief().is_some()
        && host.serving
        && host.epoch < successor.epoch
        && host.leader.is_some_and(lost_together)
        && [Port::Election, Port::Quorum].iter().all(|port| survey.net.connects(client.at, leader, *port))
}
