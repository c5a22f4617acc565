//! The harness for leader transcripts, which cover discovery, the synchronization of learners, and broadcast.
//!
//! In the inputs below, `@0` is the time in milliseconds, `3:1` is a zxid, and square brackets mark optional
//! words. A link is opened by the first `link` line that mentions it.
//!
//! * `ensemble voters 1 2 3 observers 9` sets the configuration (see `words::configuration`).
//! * `me 1 log 3:1 3:2 epoch 3 accepted 4 [force-snapshot] [without-log] [reconfig] [diffs 1] [snaps 1]`
//!   describes the leader's log, epochs and settings.
//! * `@0 begin` creates the leader, and `@500 timer` fires its timer.
//! * `@0 link 2 follower 2 accepted 4 [version 7]` delivers FOLLOWERINFO. With `observer` instead of
//!   `follower`, it delivers OBSERVERINFO.
//! * `@0 link 2 accepts 3 at 3:2` delivers ACKEPOCH with the learner's current epoch and last zxid. An epoch
//!   of -1 does not count towards the quorum.
//! * `@0 link 2 acks 5:1` delivers an ACK, `@0 link 2 pings 2` a PING that lists two sessions, and
//!   `@0 link 2 sends UpToDate 5:0` a packet of any type.
//! * `@0 link 2 sent` reports that a snapshot or a range of the log has been sent, and `@0 link 2 lost` that
//!   the link is closed.
//! * `@0 accepted 5`, `@0 current 5` and `@0 logged 5:1` report that an epoch or the log is durable.
//! * `@0 found 2 floor 2:7 next 3:1 [dear]` reports the zxids in the log on either side of the last zxid of
//!   the learner on link 2. `dear` means that the rest of the log is too large to send instead of a snapshot.
//! * `@0 propose 5:1 [voters ...]` proposes a transaction, which is a reconfiguration if a configuration
//!   follows.
//! * `@0 sync 2 5:1` submits a sync from link 2, which is to be answered after transaction 5:1.

use super::words::{
    Words, configuration, durable, entry, format_zxid, next, next_zxid, number, reconfiguration, server,
    time, zxids,
};
use oxkeeper_core::peer_proto::payload::encode_number;
use oxkeeper_core::peer_proto::{LearnerInfo, Packet, PacketKind, Touch};
use oxkeeper_core::types::{Instant, LinkId, SessionId, Zxid};
use oxkeeper_core::zab::leader::{Leader, LeaderConfig, LeaderInput, LeaderOutput, SyncOrigin, ToLearner};
use oxkeeper_core::zab::{CommitWindow, DurableState, LogView, Quorum, Quorums};
use std::collections::BTreeSet;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

/// The mutants that the leader transcripts must detect.
#[cfg(feature = "mutants")]
pub const MUTANTS: &[&str] = &[
    "epoch-told-unwritten",
    "leads-against-newer",
    "leads-while-establishing",
    "newleader-first",
    "diff-starts-late",
    "diff-for-foreign-tail",
    "outstanding-not-sent",
    "proposals-to-synced-only",
    "own-ack-early",
    "commit-without-quorum",
    "leads-without-quorum",
];

/// Drives one leader.
#[derive(Default)]
pub struct LeaderHarness {
    ensemble: Option<Arc<Quorum>>,
    started: Option<(LeaderConfig, DurableState, CommitWindow)>,
    leader: Option<Leader>,
    links: BTreeSet<LinkId>,
}

impl LeaderHarness {
    fn me(&mut self, words: &mut Words<'_>) {
        let me = server(words);
        assert_eq!(words.next(), Some("log"));
        let log = zxids(words);
        let end = log.last().copied().unwrap_or(Zxid::ZERO);
        assert_eq!(words.next(), Some("epoch"));
        let current = durable(next(words));
        assert_eq!(words.next(), Some("accepted"));
        let accepted = durable(next(words));
        let mut config = LeaderConfig {
            me,
            tick: Duration::from_millis(1000),
            init_limit: 10,
            sync_limit: 5,
            ping_interval: Duration::from_millis(500),
            silence: None,
            force_snapshot: false,
            from_log: true,
            max_snap_syncs: 10,
            max_diff_syncs: 10,
            epoch_end: Zxid::EPOCH_END,
            reconfig: false,
            max_epoch_wait: None,
        };
        while let Some(word) = words.next() {
            match word {
                "force-snapshot" => config.force_snapshot = true,
                "without-log" => config.from_log = false,
                "reconfig" => config.reconfig = true,
                "diffs" => config.max_diff_syncs = next(words),
                "snaps" => config.max_snap_syncs = next(words),
                _ => panic!("{word}?"),
            }
        }
        let window = CommitWindow::new(500, end, log.into_iter().map(entry).collect());
        self.started = Some((
            config,
            DurableState { last_zxid: durable(end), current_epoch: current, accepted_epoch: accepted },
            window,
        ));
    }

    fn at(&mut self, now: Instant, words: &mut Words<'_>) {
        let first = words.next().expect("an order");
        if first == "begin" {
            let (config, promises, window) = self.started.take().expect("a member");
            let quorums = Quorums::from(self.ensemble.clone().expect("an ensemble"));
            self.leader = Some(Leader::new(config, quorums, promises, window, now));
            return;
        }
        if first == "link" {
            let link = LinkId(next(words));
            if self.links.insert(link) {
                self.send_input(LeaderInput::Linked { link }, now);
            }
            let input = self.parse_link_input(link, words);
            return self.send_input(input, now);
        }
        let leader = self.leader.as_mut().expect("a leader");
        match first {
            "timer" => leader.timeout(now),
            "sync" => leader.sync_unconfirmed(SyncOrigin::Learner(LinkId(next(words))), next_zxid(words)),
            "propose" => {
                let zxid = next_zxid(words);
                let proposal = match words.peek() {
                    Some(_) => reconfiguration(zxid, &configuration(words)),
                    None => entry(zxid),
                };
                leader.propose(&proposal, now);
            }
            "accepted" => leader.handle(LeaderInput::Accepted(durable(next(words))), now),
            "current" => leader.handle(LeaderInput::Current(durable(next(words))), now),
            "logged" => leader.handle(LeaderInput::Logged(durable(next_zxid(words))), now),
            "found" => {
                let link = LinkId(next(words));
                let mut view = LogView { affordable: true, ..LogView::default() };
                while let Some(word) = words.next() {
                    match word {
                        "floor" => view.floor = Some(next_zxid(words)),
                        "next" => view.next = Some(next_zxid(words)),
                        "dear" => view.affordable = false,
                        _ => panic!("{word}?"),
                    }
                }
                leader.handle(LeaderInput::LogSearched { link, view }, now);
            }
            _ => panic!("{first}?"),
        }
    }

    fn send_input(&mut self, input: LeaderInput, now: Instant) {
        self.leader.as_mut().expect("a leader").handle(input, now);
    }

    fn parse_link_input(&mut self, link: LinkId, words: &mut Words<'_>) -> LeaderInput {
        let packet = match words.next().expect("what the learner does") {
            "lost" => {
                self.links.remove(&link);
                return LeaderInput::LinkLost { link };
            }
            "sent" => return LeaderInput::Sent { link },
            kind @ ("follower" | "observer") => {
                let id = server(words);
                assert_eq!(words.next(), Some("accepted"));
                let zxid = Zxid::new(next(words), 0);
                let version = words.next().map_or(0, |_| next(words));
                let kind =
                    if kind == "follower" { PacketKind::FollowerInfo } else { PacketKind::ObserverInfo };
                Packet::with(kind, zxid, LearnerInfo::ours(id, version).encode())
            }
            "accepts" => {
                let current: i32 = next(words);
                assert_eq!(words.next(), Some("at"));
                Packet::with(PacketKind::AckEpoch, next_zxid(words), encode_number(current))
            }
            "acks" => Packet::bare(PacketKind::Ack, next_zxid(words)),
            "pings" => {
                let touch = |n| Touch { session: SessionId(n), timeout: 4000 };
                let touches: Vec<Touch> = (1..=number(words.next())).map(touch).collect();
                Packet::with(PacketKind::Ping, Zxid::ZERO, Touch::encode_list(&touches))
            }
            "sends" => {
                let kind = words.next().expect("a kind");
                let known = (0..64).filter_map(PacketKind::from_number).find(|k| format!("{k:?}") == kind);
                Packet::bare(known.unwrap_or_else(|| panic!("{kind} is no kind")), next_zxid(words))
            }
            word => panic!("{word}?"),
        };
        LeaderInput::Packet { link, packet }
    }

    fn outcome(&mut self, out: &mut String) {
        let Some(leader) = &mut self.leader else { return };
        while let Some(output) = leader.poll_output() {
            let _ = writeln!(out, "  {}", show(output));
        }
    }
}

fn show(output: LeaderOutput) -> String {
    match output {
        LeaderOutput::Send { link, item } => match item {
            ToLearner::Packet(p) => {
                let bytes = p.data.as_ref().map_or(0, |d| d.len());
                format!("to {}: {:?} {}, {bytes} bytes", link.0, p.kind, format_zxid(p.zxid))
            }
            ToLearner::Log { after, upto } => {
                format!("to {}: the log behind {} up to {}", link.0, format_zxid(after), format_zxid(upto))
            }
            ToLearner::Snapshot { zxid } => format!("to {}: a snapshot of {}", link.0, format_zxid(zxid)),
        },
        LeaderOutput::Hangup { link, why } => format!("closes {}: {why}", link.0),
        LeaderOutput::PersistAccepted(e) => format!("disk: accepted epoch {e}"),
        LeaderOutput::PersistCurrent(e) => format!("disk: current epoch {e}"),
        LeaderOutput::FindInLog { link, zxid } => {
            format!("disk: look for {} of {}", format_zxid(zxid), link.0)
        }
        LeaderOutput::Established { epoch } => format!("leads epoch {epoch}"),
        LeaderOutput::Commit(z) => format!("applies up to {}", format_zxid(z)),
        LeaderOutput::Request { link, request, .. } => format!("{} asks {}", link.0, request.cxid),
        LeaderOutput::Revalidate { link, touch, .. } => format!("{} asks about {}", link.0, touch.session),
        LeaderOutput::Touched { server, touches } => format!("{server} heard of {} sessions", touches.len()),
        LeaderOutput::NewConfig { ensemble, active, designated } => {
            let what = if active { "in force" } else { "proposed" };
            format!("configuration {:x} is {what}, leader {designated:?}", ensemble.version)
        }
        LeaderOutput::HandedOver { to } => format!("hands over to {to}"),
        LeaderOutput::SyncConfirmed => "sync confirmed".to_owned(),
        LeaderOutput::HandOverFailed(why) => format!("leads on: {why}"),
        LeaderOutput::StepDown(why) => format!("steps down: {why}"),
    }
}

impl super::Harness for LeaderHarness {
    fn line(&mut self, line: &str, out: &mut String) {
        let mut words = line.split_whitespace().peekable();
        match words.next() {
            Some("ensemble") => self.ensemble = Some(Arc::new(configuration(&mut words))),
            Some("me") => self.me(&mut words),
            Some(at) => {
                self.at(time(at), &mut words);
                self.outcome(out);
            }
            None => {}
        }
    }
}
