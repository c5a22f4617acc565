//! The server side of `oxkeeper promote`: reports the state of both sites, and decides whether this member's
//! site becomes the active one.
//!
//! # Invariants
//!
//! * A dry run or a refusal changes nothing.
//! * An unplanned promotion is due only when the confirmations of the old site have run out, or when a majority
//!   of that site answers and will therefore learn of it.
//! * It changes nothing until a majority of this site has sent a heartbeat *after* it became due. Older
//!   heartbeats may come from members that have died since. If this member relied on them, the promotion could
//!   appear to fail and yet take effect later, whenever this member becomes reachable again.
//! * A site is never promoted unless a majority of its members is reachable and has data, because it could
//!   not elect a leader.
//! * Repeating a request is harmless.

use super::confirmation::CONFIRMATION;
use super::{HEARTBEAT_TIMEOUT, Sites};
use crate::limits::{HEARTBEAT_MS, HEARTBEAT_OVERDUE_MS, PROMOTION_WAIT_MS, SWITCH_TIMEOUT_MS, TAKE_OVER_MS};
use crate::peer_proto::{Heartbeat, HistoryPosition};
use crate::types::{Generation, Instant, Rule, ServerId, Zxid, mutant};
use crate::zab::Quorum;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// Maximum lag of the standby site at which a planned switch is allowed, in milliseconds. With more lag the
/// switch is refused, because writes would be paused until the standby has caught up.
const SWITCH_LAG_MS: u64 = 2000;

/// An operator's request to promote this member's site.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Promotion {
    /// The active site is still running, and hands over without losing writes.
    pub planned: bool,
    /// The operator knows that the other site is not serving, or accepts the loss of the writes that only
    /// that site has.
    pub force: bool,
    /// Report what would happen, but change nothing.
    pub dry_run: bool,
}

/// The decision on a [`Promotion`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum PromotionVerdict {
    /// This site is the active one, and its leader is serving.
    Serving,
    /// The promotion is in progress.
    UnderWay,
    /// A dry run found no reason to refuse.
    Possible,
    /// The promotion was refused. The text gives the reason and the remedy.
    Refused(String),
}

/// How far the queried member's site has progressed towards becoming active.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum SiteState {
    /// It is the standby site, and no request is pending.
    Standby,
    /// A request is pending. Within 20 seconds it either takes effect or expires.
    Pending,
    /// It is the active site. This state is on disk, whether or not the site is serving yet.
    Active,
}

/// An unplanned promotion that has not taken effect yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct TakeOver {
    asked_at: Instant,
    /// The time from which the promotion may take effect.
    due: Instant,
    force: bool,
    /// The last zxid of the most advanced copy, as reported to the operator.
    floor: Zxid,
}

impl TakeOver {
    pub(super) fn has_expired(&self, now: Instant) -> bool {
        now.since(self.due) >= Duration::from_millis(TAKE_OVER_MS)
    }
}

/// The answer to a [`Promotion`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PromotionReport {
    /// Lines for the operator that describe each member, the most advanced copy, and the writes that it may
    /// lack.
    pub findings: Vec<String>,
    /// The decision.
    pub verdict: PromotionVerdict,
    /// The state of the site after the decision. A server of an earlier release does not report it.
    #[serde(default)]
    pub site: Option<SiteState>,
    /// Whether a refusal is temporary: if the active site stays silent, the reason goes away without any
    /// action by the operator.
    #[serde(default)]
    pub is_temporary: bool,
}

impl PromotionReport {
    /// Creates a report that refuses the request without any findings.
    pub(crate) fn refused(why: &str) -> PromotionReport {
        PromotionReport {
            findings: Vec::new(),
            verdict: PromotionVerdict::Refused(why.to_owned()),
            site: None,
            is_temporary: false,
        }
    }
}

/// Why this member's site cannot be promoted, and what the operator can do about it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
enum PromotionRefusal {
    #[error("this site has no majority of members that are reachable and have data: start its members")]
    NoMajority,
    #[error(
        "this site is the active one, but the other site is unreachable and may have been promoted since: \
         restore the connection, or add --force if you know that it was not"
    )]
    MayBeSuperseded,
    #[error(
        "no reachable member of this site has the newest transactions: start the missing members, or add \
         --force to discard those transactions"
    )]
    NewestUnreachable,
    #[error(
        "no leader of the active site is reachable: if that site is lost, run the command without \
         --planned"
    )]
    NoActiveLeader,
    #[error(
        "this site lags too far behind to switch with only a short pause in writes: let it catch up first"
    )]
    Lagging,
    #[error(
        "the active site still answers: add --planned to switch without losing writes, or --force to take \
         over anyway"
    )]
    ActiveSiteAnswers,
    #[error(
        "this site has not synchronized with a leader since the last promotion: add --force to discard all \
         writes since then"
    )]
    NeverSynchronized,
    #[error(
        "all epochs are exhausted, so no further promotion is possible: copy the tree into a new ensemble"
    )]
    EpochsExhausted,
}

/// Why the active site cannot be considered lost yet, although this member does not hear from it.
#[derive(Clone, PartialEq, Eq, Debug)]
enum WaitReason {
    /// The members of the active site have missed heartbeats, but not yet enough to count as lost.
    Overdue,
    /// These members of the standby site still serve under the old leader, or still hear from a member of its
    /// site.
    StillAttached(Vec<ServerId>),
    /// This member has not been running long enough to be sure.
    JustStarted,
}

impl fmt::Display for WaitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WaitReason::Overdue => {
                f.write_str("the active site has fallen silent, but has not timed out yet")
            }
            WaitReason::StillAttached(members) => {
                let members: Vec<String> = members.iter().map(ServerId::to_string).collect();
                write!(
                    f,
                    "the active site is silent here, but its connection to {} has not timed out, which takes up to \
                     syncLimit ticks",
                    members.join(", ")
                )
            }
            WaitReason::JustStarted => f.write_str(
                "this member has not been running long enough to know whether the active site is reachable",
            ),
        }
    }
}

impl Sites {
    /// Makes this member's site the active one, unless there is a reason to refuse.
    pub(crate) fn promote(&mut self, asked: Promotion, now: Instant) -> PromotionReport {
        let Some(site) = self.quorums.iter().find(|site| site.is_voter(self.me)) else {
            return PromotionReport::refused(
                "this observer belongs to neither site: run the command on a member of the standby site",
            );
        };
        let mut findings = self.describe_members();
        let best =
            self.most_advanced(site).filter(|_| self.majority(site, |member| member.position.is_some()));
        if let Some((position, holder)) = best.filter(|_| self.is_standby()) {
            findings.push(format!("{holder} has the most advanced copy, up to {}", position.last));
            findings.extend(self.describe_loss(asked, holder, now));
        }
        if let Some(doubt) = self.wait_reason(asked, now).filter(|_| best.is_some()) {
            let verdict = PromotionVerdict::Refused(doubt.to_string());
            return PromotionReport { findings, verdict, site: Some(self.site_state()), is_temporary: true };
        }
        let verdict = match best {
            _ if !self.is_standby() && self.has_leader() => Ok(PromotionVerdict::Serving),
            None => Err(PromotionRefusal::NoMajority),
            Some((best, _)) if !self.is_standby() => self.resume(asked, best, now),
            Some(_) if asked.planned => self.ask_for_switch(asked, now),
            Some((best, _)) => self.take_over(asked, best, now),
        };
        if let Some(pending) = self.take_over {
            findings.push(format!(
                "waiting up to {:.0} s until the other site can no longer resume by itself; interrupting \
                 this command does not cancel the promotion",
                pending.due.since(now).as_secs_f64()
            ));
        }
        let verdict = verdict.unwrap_or_else(|why| PromotionVerdict::Refused(why.to_string()));
        PromotionReport { findings, verdict, site: Some(self.site_state()), is_temporary: false }
    }

    /// Returns the reason why an unplanned promotion still has to wait although the active site is silent.
    ///
    /// Each member of this site notices a sudden loss at a different time, first through missing heartbeats
    /// and then through the timeout of its link to the leader.
    fn wait_reason(&self, asked: Promotion, now: Instant) -> Option<WaitReason> {
        if asked.planned || asked.force || !self.is_standby() {
            return None;
        }
        let last_heard = self.members_of(self.active()).map(|(id, _)| self.members[&id].arrived).max();
        if let Some(heard) = last_heard {
            return (now.since(heard) >= Duration::from_millis(HEARTBEAT_OVERDUE_MS))
                .then_some(WaitReason::Overdue);
        }
        let attached: Vec<ServerId> = self
            .members_of(self.standby())
            .filter(|(_, member)| member.hears_active)
            .map(|(id, _)| id)
            .collect();
        if !attached.is_empty() {
            return Some(WaitReason::StillAttached(attached));
        }
        (now.since(self.entered) < HEARTBEAT_TIMEOUT && self.lag.last_contact().is_none())
            .then_some(WaitReason::JustStarted)
    }

    fn site_state(&self) -> SiteState {
        if !self.is_standby() {
            SiteState::Active
        } else if self.take_over.is_some() || self.wants_switch() {
            SiteState::Pending
        } else {
            SiteState::Standby
        }
    }

    /// Handles a request on a site that is already active but has no leader. With `--force`, the operator's
    /// request confirms the generation.
    fn resume(
        &mut self,
        asked: Promotion,
        best: HistoryPosition,
        now: Instant,
    ) -> Result<PromotionVerdict, PromotionRefusal> {
        if self.may_lead(best) {
            return Ok(PromotionVerdict::UnderWay);
        }
        if !asked.force {
            return Err(if self.is_confirmed() {
                PromotionRefusal::NewestUnreachable
            } else {
                PromotionRefusal::MayBeSuperseded
            });
        }
        Ok(unless_dry(asked, || self.confirm(best.last, now + CONFIRMATION, now)))
    }

    /// Requests a planned switch. The request reaches the leader in this member's heartbeats.
    fn ask_for_switch(
        &mut self,
        asked: Promotion,
        now: Instant,
    ) -> Result<PromotionVerdict, PromotionRefusal> {
        self.next_generation()?;
        if self.wants_switch() {
            return Ok(PromotionVerdict::UnderWay);
        }
        if !self.has_leader() {
            return Err(PromotionRefusal::NoActiveLeader);
        }
        let near = |member: &Heartbeat| {
            member.serves && member.lag.is_some_and(|lag| u64::from(lag.millis) <= SWITCH_LAG_MS)
        };
        if !self.majority(self.standby(), near) {
            return Err(PromotionRefusal::Lagging);
        }
        Ok(unless_dry(asked, || self.switch_until = Some(now + Duration::from_millis(SWITCH_TIMEOUT_MS))))
    }

    /// Starts an unplanned promotion, which `advance_take_over` finishes.
    fn take_over(
        &mut self,
        asked: Promotion,
        best: HistoryPosition,
        now: Instant,
    ) -> Result<PromotionVerdict, PromotionRefusal> {
        self.next_generation()?;
        let objections = [
            (self.is_active_site_heard(), PromotionRefusal::ActiveSiteAnswers),
            (Generation::of(best.epoch) < self.generation, PromotionRefusal::NeverSynchronized),
        ];
        if let Some((_, why)) = objections.into_iter().find(|(applies, _)| *applies && !asked.force) {
            return Err(why);
        }
        Ok(unless_dry(asked, || {
            let wait = if mutant::on("promotion-at-once") { 0 } else { PROMOTION_WAIT_MS };
            let due = now + Duration::from_millis(wait);
            let pending = TakeOver { asked_at: now, due, force: asked.force, floor: best.last };
            self.take_over.get_or_insert(pending).force |= asked.force;
        }))
    }

    fn is_active_site_heard(&self) -> bool {
        self.members_of(self.standby()).any(|(_, member)| member.hears_active)
    }

    /// Cancels a pending unplanned promotion if the active site is back, or completes it once a majority of this
    /// site has sent a heartbeat since it became due.
    pub(super) fn advance_take_over(&mut self, now: Instant) {
        let Some((mut asked, next)) = self.take_over.zip(self.generation.next()) else { return };
        if !asked.force && (self.is_active_site_heard() || self.members_of(self.active()).next().is_some()) {
            self.take_over = None;
            return;
        }
        // A site that has a majority renews its confirmation, so waiting would achieve nothing.
        if asked.force && self.majority_answered(self.active(), now, |_| true) > Some(asked.asked_at) {
            asked.due = asked.due.min(now);
            self.take_over = Some(asked);
        }
        Rule::PromotionWaits.mark_if(now < asked.due);
        let answered = self.majority_answered(self.standby(), now, |member| {
            let is_relied_on = !member.evidence.valid_for.is_zero();
            member.generation == self.generation
                && member.position.is_some()
                && (asked.force || !is_relied_on)
        });
        if answered
            .is_some_and(|at| at >= asked.due || (now >= asked.due && mutant::on("failed-promotion-lingers")))
        {
            let best = self.most_advanced(self.standby()).map_or(Zxid::ZERO, |(position, _)| position.last);
            self.enter(next, now);
            // The first leader must have at least the copy that was reported to the operator, even if the
            // member with that copy has failed since.
            self.confirm(best.max(asked.floor), now + CONFIRMATION, now);
        }
    }

    fn next_generation(&self) -> Result<Generation, PromotionRefusal> {
        self.generation.next().ok_or(PromotionRefusal::EpochsExhausted)
    }

    fn describe_members(&self) -> Vec<String> {
        let line = |site: &Quorum, name: &str, id: ServerId| {
            let heartbeat =
                self.members_of(site).find(|(member, _)| *member == id).map(|(_, heartbeat)| *heartbeat);
            let state = match heartbeat {
                None => "does not answer".to_owned(),
                Some(Heartbeat { position: None, .. }) => "has no data that it can trust".to_owned(),
                Some(Heartbeat { position: Some(position), leads: true, .. }) => {
                    format!("leader, has transactions up to {}", position.last)
                }
                Some(Heartbeat { position: Some(position), .. }) => {
                    format!("has transactions up to {}", position.last)
                }
            };
            format!("{id} ({name} site): {state}")
        };
        let sites = [(self.active(), "active"), (self.standby(), "standby")];
        sites
            .into_iter()
            .flat_map(|(site, name)| site.voters().iter().map(move |id| line(site, name, *id)))
            .collect()
    }

    fn describe_loss(&self, asked: Promotion, holder: ServerId, now: Instant) -> Vec<String> {
        if asked.planned {
            return vec![
                "no writes will be lost: the leader pauses writes until this site has all of them".to_owned(),
            ];
        }
        let lag = self.members.get(&holder).and_then(|report| report.heartbeat.lag);
        let mut lines = vec![match lag {
            Some(lag) => {
                // The leader may have continued for up to one interval after its last heartbeat.
                let missing = Duration::from_millis(u64::from(lag.millis) + HEARTBEAT_MS).as_secs_f64();
                format!(
                    "the last {missing:.2} s of writes may be missing, plus any that were in transit \
                     between the sites"
                )
            }
            None => "the amount of missing data is unknown, because that member has not caught up since it \
                 started"
                .to_owned(),
        }];
        if let Some(contact) = self.lag.last_contact().filter(|_| !self.has_leader()) {
            let silent = now.since(contact).as_secs_f64();
            lines.push(format!(
                "the last heartbeat of the leader arrived {silent:.1} s ago: if the leader is only cut \
                 off, its writes since then are missing too"
            ));
        }
        lines
    }
}

/// Runs `act`, unless the request is a dry run.
fn unless_dry(asked: Promotion, act: impl FnOnce()) -> PromotionVerdict {
    if asked.dry_run {
        return PromotionVerdict::Possible;
    }
    act();
    PromotionVerdict::UnderWay
}
