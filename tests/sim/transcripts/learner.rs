//! The harness for learner transcripts, which cover discovery, synchronization with the leader, and
//! broadcast.
//!
//! In the inputs below, `@0` is the time in milliseconds, `3:1` is a zxid, and square brackets mark optional
//! words.
//!
//! * `me 2 [observer] [relearn] log 3:1 3:2 epoch 3 accepted 4` describes the learner's settings, log and
//!   epochs.
//! * `@0 linked` reports that the connection to the leader is established, and `@500 timer` fires the timer.
//! * `@0 leaderinfo 5`, `@0 diff 3:4`, `@0 trunc 3:1`, `@0 snap 4:2`, `@0 newleader 5` and `@0 uptodate`
//!   deliver the packets of discovery and synchronization.
//! * `@0 proposal 5:1 [carrying 5:9]`, `@0 commit 5:1`, `@0 inform 5:1`, `@0 ping 5:1` and `@0 syncs` deliver
//!   the packets of the broadcast phase. `carrying` gives the transaction a different zxid than its packet.
//! * `@500 progress` reports that part of a snapshot has arrived, and `@0 received 4:2` that the snapshot is
//!   complete.
//! * `@0 accepted 5`, `@0 current 5` and `@0 logged 5:1` report that an epoch or the log is durable.
//! * `@0 reloaded 3:1 3:2` reports the content of the log after a truncation or a snapshot installation.
//! * `@0 uncut` reports that the log could not be truncated.
//!
//! The output shows each packet that the learner sends with its zxid. For ACKEPOCH, it also shows the epoch
//! in the payload.

use super::words::{Words, durable, entry, format_zxid, next, next_zxid, server, time, zxid, zxids};
use oxkeeper_core::peer_proto::payload::{PROTOCOL, decode_number, encode_number};
use oxkeeper_core::peer_proto::{Packet, PacketKind};
use oxkeeper_core::types::{Instant, Zxid};
use oxkeeper_core::zab::learner::{Learner, LearnerConfig, LearnerInput, LearnerOutput};
use oxkeeper_core::zab::{CommitWindow, DurableState};
use std::fmt::Write;
use std::time::Duration;

/// The mutants that the learner transcripts must detect.
#[cfg(feature = "mutants")]
pub const MUTANTS: &[&str] = &[
    "ack-before-sync",
    "newleader-acked-early",
    "epoch-before-history",
    "epoch-acked-twice",
    "epoch-acked-unwritten",
    "epoch-at-uptodate",
    "hole-logged",
    "truncation-unchecked",
    "unlogged-before-uptodate",
    "window-hole",
    "serves-before-synced",
];

/// Drives one learner.
#[derive(Default)]
pub struct LearnerHarness {
    started: Option<(LearnerConfig, DurableState, CommitWindow)>,
    learner: Option<Learner>,
}

impl LearnerHarness {
    fn me(&mut self, words: &mut Words<'_>) {
        let mut config = LearnerConfig {
            me: server(words),
            observer: false,
            config_version: 0,
            tick: Duration::from_millis(1000),
            init_limit: 10,
            sync_limit: 5,
            silence: None,
            reconfig: false,
            request_snapshot: false,
            relay: None,
        };
        loop {
            match words.next() {
                Some("observer") => config.observer = true,
                Some("relearn") => config.request_snapshot = true,
                Some("log") => break,
                word => panic!("{word:?}?"),
            }
        }
        let log = zxids(words);
        let last = log.last().copied().unwrap_or(Zxid::ZERO);
        assert_eq!(words.next(), Some("epoch"));
        let current = durable(next(words));
        assert_eq!(words.next(), Some("accepted"));
        let accepted = durable(next(words));
        let window = CommitWindow::new(500, last, log.into_iter().filter(|z| z.0 > 0).map(entry).collect());
        self.started = Some((
            config,
            DurableState { last_zxid: durable(last), current_epoch: current, accepted_epoch: accepted },
            window,
        ));
    }

    fn at(&mut self, now: Instant, words: &mut Words<'_>) {
        if let Some((config, promises, window)) = self.started.take() {
            self.learner = Some(Learner::new(config, promises, window, now));
        }
        let learner = self.learner.as_mut().expect("a learner");
        let packet = |kind, zxid| LearnerInput::Packet(Packet::bare(kind, zxid));
        let with = |kind, zxid, data| LearnerInput::Packet(Packet::with(kind, zxid, data));
        let input = match words.next().expect("what happens") {
            "timer" => return learner.timeout(now),
            "linked" => LearnerInput::Linked,
            "progress" => LearnerInput::Progress,
            "leaderinfo" => with(PacketKind::LeaderInfo, Zxid::new(next(words), 0), encode_number(PROTOCOL)),
            "diff" => packet(PacketKind::Diff, next_zxid(words)),
            "trunc" => packet(PacketKind::Trunc, next_zxid(words)),
            "snap" => packet(PacketKind::Snap, next_zxid(words)),
            "newleader" => packet(PacketKind::NewLeader, Zxid::new(next(words), 0)),
            "uptodate" => packet(PacketKind::UpToDate, Zxid(-1)),
            "commit" => packet(PacketKind::Commit, next_zxid(words)),
            "ping" => packet(PacketKind::Ping, next_zxid(words)),
            "syncs" => packet(PacketKind::Sync, Zxid::ZERO),
            kind @ ("proposal" | "inform") => {
                let at = next_zxid(words);
                let inner = words.nth(1).map_or(at, zxid);
                let kind = if kind == "inform" { PacketKind::Inform } else { PacketKind::Proposal };
                with(kind, at, entry(inner).bytes)
            }
            "received" => LearnerInput::SnapshotReceived(next_zxid(words)),
            "accepted" => LearnerInput::Accepted(durable(next(words))),
            "current" => LearnerInput::Current(durable(next(words))),
            "logged" => LearnerInput::Logged(durable(next_zxid(words))),
            "reloaded" => {
                let log = zxids(words);
                let last = durable(log.last().copied().unwrap_or(Zxid::ZERO));
                LearnerInput::Reloaded { last, window: log.into_iter().map(entry).collect() }
            }
            "uncut" => LearnerInput::NotTruncated("no snapshot is left".to_owned()),
            word => panic!("{word}?"),
        };
        learner.handle(input, now);
    }

    fn outcome(&mut self, out: &mut String) {
        let Some(learner) = &mut self.learner else { return };
        while let Some(output) = learner.poll_output() {
            let _ = writeln!(out, "  {}", show(output));
        }
    }
}

fn show(output: LearnerOutput) -> String {
    match output {
        LearnerOutput::Send(p) if p.kind == PacketKind::AckEpoch => {
            let number = decode_number(p.data.as_deref().unwrap_or_default());
            format!("sends AckEpoch {}, current epoch {}", format_zxid(p.zxid), number.unwrap_or(i32::MIN))
        }
        LearnerOutput::Send(p) => format!("sends {:?} {}", p.kind, format_zxid(p.zxid)),
        LearnerOutput::PersistAccepted(e) => format!("disk: accepted epoch {e}"),
        LearnerOutput::PersistCurrent(e) => format!("disk: current epoch {e}"),
        LearnerOutput::Append(p) => format!("disk: append {}", format_zxid(p.zxid)),
        LearnerOutput::Truncate(z) => format!("disk: cut behind {}", format_zxid(z)),
        LearnerOutput::Install(z) => format!("disk: install the snapshot of {}", format_zxid(z)),
        LearnerOutput::Commit(z) => format!("applies up to {}", format_zxid(z)),
        LearnerOutput::Serve { epoch } => format!("serves in epoch {epoch}"),
        LearnerOutput::Revalidated(r) => format!("session {} lives: {}", r.session, r.valid),
        LearnerOutput::Synced => "answers a sync".to_owned(),
        LearnerOutput::WantTouches { zxid } => format!("is asked for its sessions at {}", format_zxid(zxid)),
        LearnerOutput::ConfigSeen(e) => format!("configuration {:x} is proposed", e.version),
        LearnerOutput::ConfigActive { ensemble, .. } => {
            format!("configuration {:x} is in force", ensemble.version)
        }
        LearnerOutput::ToObserver { .. } | LearnerOutput::HangUp { .. } | LearnerOutput::FindInLog { .. } => {
            panic!("no observers are served here")
        }
        LearnerOutput::Leave(why) => format!("leaves: {why}"),
    }
}

impl super::Harness for LearnerHarness {
    fn line(&mut self, line: &str, out: &mut String) {
        let mut words = line.split_whitespace().peekable();
        match words.next() {
            Some("me") => self.me(&mut words),
            Some(at) => {
                self.at(time(at), &mut words);
                self.outcome(out);
            }
            None => {}
        }
    }
}
