//! Historic bugs of ZooKeeper and of others, each as a defect put back into production code: the
//! simulator must find every one of them.
//!
//! # Invariants
//!
//! * A scenario is found by its seed, or else by one below [`SEEDS`], by one of the invariants it names.
//! * Every defect stands in `types::mutant::ALL`.

use crate::crowds::{
    closed_loop, crowds, fan_out, large_close, large_session, large_tables, large_tables_and_a_lost_leader,
    long_acl, long_multi, sequence_overflow,
};
use crate::cut_off::{cut_off_observers, cut_off_voters, cut_off_with_longer_timeouts, deposed_leader};
use crate::dialling::{
    last_copy_sleeps_unawaited, silent_address, silent_address_and_late_leader, wrong_leader,
};
use crate::heap::{MS, SECOND};
use crate::holding::{
    changes_of_leader, clients_move_before_an_election, followers_rejoin, minority_with_longer_log,
};
use crate::last_copy::{abandoned_last_copy, emptied_majority, growth, lost_log_disk, old_damage};
use crate::plan::Plan;
use crate::silence;
use crate::sites::{failed_promotion, lone_survivor, two_sites};

/// Seeds that a scenario may take at most.
pub const SEEDS: u64 = 400;

/// Every multi takes several steps, and clients read in between.
fn small_steps(plan: &mut Plan) {
    plan.shape.small_steps = true;
}

/// A bug that was, and what must notice it.
pub struct Scenario {
    /// Its number in ZooKeeper's tracker, and what it was.
    pub bug: &'static str,
    /// The defect that brings it back.
    pub mutant: &'static str,
    /// The invariants that may notice it first.
    pub found_by: &'static [&'static str],
    /// The seed that found it last, tried first.
    pub seed: u64,
    /// What the world must be like for it.
    pub shape: fn(&mut Plan),
}

const fn row(
    bug: &'static str,
    mutant: &'static str,
    found_by: &'static [&'static str],
    seed: u64,
) -> Scenario {
    Scenario { bug, mutant, found_by, seed, shape: |_| {} }
}

impl Scenario {
    const fn shaped(self, shape: fn(&mut Plan)) -> Scenario {
        Scenario { shape, ..self }
    }
}

/// Learners fall behind what is in memory, and snapshots are frequent.
pub fn snapshots(plan: &mut Plan) {
    (plan.shape.window, plan.shape.snap_count) = (5, 20);
}

/// Syncs take long: what is promised early is seen to be early.
pub fn slow_disks(plan: &mut Plan) {
    (plan.shape.sync, plan.image_every) = (20 * MS, 4);
}

/// Members have local sessions, which become the ensemble's.
pub fn local_sessions(plan: &mut Plan) {
    plan.shape.local = true;
}

/// Leaders use their epochs up.
pub fn short_epochs(plan: &mut Plan) {
    plan.shape.epoch_end = Some(100);
}

/// A disk with bits that flip in files that are read again: the process dies with them.
pub fn flips(plan: &mut Plan) {
    use crate::faults::{Fault, What};
    let who = plan.seed as usize % plan.shape.voters;
    let at = 20 * SECOND + plan.seed * SECOND % (60 * SECOND);
    let what = What::Flip { who, log: !plan.seed.is_multiple_of(3), dies: true };
    plan.faults = Some(vec![Fault { at, lasts: SECOND, what }]);
    snapshots(plan);
}

/// As above, and the log reaches back to the beginning.
pub fn flips_in_long_logs(plan: &mut Plan) {
    flips(plan);
    (plan.shape.snap_count, plan.shape.window) = (100_000, 500);
}

/// A member comes back so late that it is sent a snapshot, which ends an epoch and is damaged later.
pub fn flips_in_what_was_sent(plan: &mut Plan) {
    use crate::faults::{Fault, What};
    let who = plan.seed as usize % plan.shape.voters;
    (plan.shape.window, plan.shape.snap_count, plan.shape.left) = (5, 100_000, None);
    plan.faults = Some(vec![
        Fault { at: 20 * SECOND, lasts: 15 * SECOND, what: What::Crash { who, op: None } },
        Fault { at: 34 * SECOND, lasts: SECOND, what: What::PowerCut },
        Fault { at: 65 * SECOND, lasts: SECOND, what: What::Flip { who, log: false, dies: true } },
    ]);
}

/// A member comes back so late that it is sent a snapshot, and its disk fails about then.
pub fn fails_while_a_snapshot_comes(plan: &mut Plan) {
    use crate::faults::{Fault, What};
    let who = plan.seed as usize % plan.shape.voters;
    (plan.shape.window, plan.shape.snap_count) = (5, 100_000);
    let fails = What::DiskFails { who, op: 10 + plan.seed % 60 };
    plan.faults = Some(vec![
        Fault { at: 20 * SECOND, lasts: 15 * SECOND, what: What::Crash { who, op: None } },
        Fault { at: 34 * SECOND, lasts: 40 * SECOND, what: fails },
    ]);
}

/// A disk is emptied, and somebody has to be elected a moment later.
pub fn empties(plan: &mut Plan) {
    use crate::faults::{Fault, What};
    let who = plan.seed as usize % plan.shape.voters;
    plan.faults = Some(vec![
        Fault { at: 20 * SECOND, lasts: SECOND, what: What::Wipe { who } },
        Fault { at: 20 * SECOND + 500 * MS, lasts: 4 * SECOND, what: What::CrashLeader },
    ]);
}

/// An emptied disk installs what its leader sent, slowly, and that leader dies meanwhile.
pub fn falls_while_an_emptied_disk_is_filled(plan: &mut Plan) {
    use crate::faults::{Fault, What};
    let who = plan.seed as usize % plan.shape.voters;
    // Two operations of the disk lie between the start and the end of the installation.
    let falls = 22_400 * MS + plan.seed % 10 * 50 * MS;
    plan.faults = Some(vec![
        Fault { at: 20 * SECOND, lasts: SECOND, what: What::Wipe { who } },
        Fault { at: 20 * SECOND, lasts: 20 * SECOND, what: What::Stall { who, extra: 900 * MS } },
        Fault { at: falls, lasts: 5 * SECOND, what: What::CrashLeader },
    ]);
}

/// The first leader loses power within a large group commit, which may leave a hole in its log, and
/// is back before anybody has noticed: what ends its connections is held up.
pub fn is_back_before_it_is_missed(plan: &mut Plan) {
    use crate::faults::{Fault, What};
    use crate::net::Port;
    // Equal logs: the greatest number wins.
    let who = plan.shape.voters - 1;
    (plan.shape.clients, plan.shape.depth, plan.shape.think) = (5, 4, 20 * MS);
    let directions = (0..plan.shape.members()).filter(|to| *to != who).map(|to| (who, to)).collect();
    let cut = What::Cut { directions, port: Some(Port::Quorum) };
    // A group is written, at times into more room, and synced: the sync never comes.
    let dies = What::Crash { who, op: Some(2 + plan.seed % 2) };
    plan.faults = Some(vec![
        Fault { at: 3 * SECOND, lasts: 2 * SECOND, what: What::Stall { who, extra: 200 * MS } },
        Fault { at: 3_300 * MS, lasts: 4 * SECOND, what: cut },
        Fault { at: 3_300 * MS, lasts: 2 * SECOND, what: dies },
    ]);
    // Many seeds are tried until a crash leaves such a hole.
    plan.length = 10 * SECOND;
}

/// An observer is in the position of a joiner: it is missing from the configuration when it runs an election. Then it
/// is added as a voter.
fn observer_joins_as_voter(plan: &mut Plan) {
    use crate::faults::{Fault, What};
    (plan.shape.observers, plan.shape.reconfigures) = (1, true);
    let who = plan.shape.voters;
    let at = |seconds, what| Fault { at: seconds * SECOND, lasts: 0, what };
    plan.faults = Some(vec![
        at(5, What::Reconfigure { joins: None, leaves: Some(who), observer: false }),
        at(10, What::Reset { who }),
        at(15, What::Reconfigure { joins: Some(who), leaves: None, observer: false }),
    ]);
    plan.length = 20 * SECOND;
}

/// Several members, observers among them, and nothing goes wrong.
pub fn calm(plan: &mut Plan) {
    plan.faults = Some(Vec::new());
    plan.shape.observers = plan.shape.observers.max(1);
}

/// Clients keep many requests in flight, so that one acknowledgement commits several, and one step admits several.
fn pipelined(plan: &mut Plan) {
    calm(plan);
    small_steps(plan);
    (plan.shape.clients, plan.shape.depth, plan.shape.think) = (5, 4, 2 * MS);
    plan.shape.sync = 10 * MS;
    plan.length = 5 * SECOND;
}

/// The same with fast disks, so that a proposal can be acknowledged before a round of pings is answered.
fn confirmed_syncs(plan: &mut Plan) {
    pipelined(plan);
    plan.shape.linear = true;
    plan.shape.sync = MS / 10;
    plan.shape.way = 5 * MS;
}

/// Whatever a history that is not everybody's breaks first.
const HISTORY: &[&str] = &["I1", "I2", "I4", "I5", "I6", "I7", "I8", "I9", "I15"];

/// The table.
pub const ALL: &[Scenario] = &[
    // Persist before promise, epoch after history.
    row("ZOOKEEPER-4646: a follower acknowledges before its log is synced", "ack-before-sync", &["I4"], 0)
        .shaped(slow_disks),
    row(
        "ZOOKEEPER-3911: NEWLEADER is acknowledged before the DIFF is on disk",
        "newleader-acked-early",
        &["I4"],
        0,
    )
    .shaped(slow_disks),
    row("ZOOKEEPER-4643: currentEpoch is written before the history", "epoch-before-history", &["I5"], 1),
    row(
        "ZOOKEEPER-1282: currentEpoch is not written when NEWLEADER is acknowledged",
        "epoch-at-uptodate",
        &["I4"],
        0,
    ),
    row(
        "ZOOKEEPER-1291: a leader proposes an epoch that it has not stored",
        "epoch-told-unwritten",
        &["I4"],
        0,
    ),
    row("a follower acknowledges an epoch that it has not stored", "epoch-acked-unwritten", &["I4"], 0),
    row("the leader counts itself before its log is synced", "own-ack-early", &["I4"], 0),
    row(
        "ZOOKEEPER-790: a leader serves while it is still being established",
        "leads-while-establishing",
        &["I4", "I2", "I3"],
        6,
    ),
    row("an epoch file is replaced without a sync", "epoch-unsynced", &["I3", "I4", "I14"], 0),
    row("the accepted epoch is lost with a restart", "accepted-forgotten", &["I3"], 3),
    row(
        "ZOOKEEPER-1277: a leader counts on when its epoch's counter is used up",
        "counter-overflows",
        &["I3"],
        0,
    )
    .shaped(short_epochs),
    row("fsyncgate: a failed sync of the log is taken for done", "sync-failure-ignored", &["I4", "I14"], 21),
    // Joining.
    row("ZOOKEEPER-3104: NEWLEADER is queued before the history", "newleader-first", &["I4", "I5", "I7"], 1),
    row(
        "ZOOKEEPER-1319: what comes between NEWLEADER and UPTODATE is not logged",
        "unlogged-before-uptodate",
        &["I6"],
        11,
    ),
    row("ZOOKEEPER-4925: what is committed while joining is missing in memory", "window-hole", HISTORY, 63),
    row("ZOOKEEPER-2846: a DIFF begins too late", "diff-starts-late", HISTORY, 2),
    // Memory and disk.
    row("ZOOKEEPER-4712: the log runs on while its member has no role", "log-runs-on", HISTORY, 1),
    row(
        "ZOOKEEPER-2845: the database stays as it was in memory across an election",
        "memory-kept",
        HISTORY,
        1,
    ),
    row(
        "ZOOKEEPER-3642: a snapshot of the leader is in memory alone",
        "snapshot-in-memory",
        &["I4", "I6", "I8", "I14"],
        1,
    )
    .shaped(snapshots),
    row("a proposal is applied before a quorum has it", "applied-at-proposal", &["I1", "I4", "I9"], 0),
    // Divergent tails.
    row("ZOOKEEPER-1154: a foreign tail gets a DIFF", "diff-for-foreign-tail", HISTORY, 2),
    // Snapshots and recovery.
    row("ZOOKEEPER-3144: a snapshot lacks sessions", "snapshot-without-sessions", &["I8"], 0)
        .shaped(snapshots),
    row("ZOOKEEPER-2926: sessions of the log are forgotten", "session-forgotten", &["I8", "I10"], 1),
    row("ZOOKEEPER-4846: a snapshot lacks ACLs", "snapshot-lacks-acl", &["I8", "I14"], 0).shaped(snapshots),
    row("ZOOKEEPER-3125: pzxid is not what it was after a restart", "pzxid-forgotten", &["I8"], 0)
        .shaped(snapshots),
    row("ZOOKEEPER-1046: cversion is not what it was after a restart", "cversion-forgotten", &["I8"], 0)
        .shaped(snapshots),
    row("ZOOKEEPER-2355: a session's end leaves its ephemerals", "ephemeral-stays", &["I9", "I10"], 0),
    // Disks.
    row(
        "ZOOKEEPER-2560: a torn record at the end keeps a server from starting",
        "torn-tail-refused",
        &["I14"],
        27,
    ),
    row(
        "empty members elect each other before the member with the data is heard",
        "empty-members-elect",
        &["I1", "I2", "I3", "I14"],
        0,
    )
    .shaped(emptied_majority),
    row("the member with the data sleeps in its redial back-off", "call-back-waits", &["I2", "I3", "I14"], 0)
        .shaped(last_copy_sleeps_unawaited),
    row("the last copy is given up for a leader that lacks it", "lacking-leader-followed", &["I2"], 0)
        .shaped(abandoned_last_copy),
    row("nobody is elected when only a minority has data", "last-copy-unelected", &["I15"], 0)
        .shaped(emptied_majority),
    row(
        "new members outvote the standalone server that they were added to",
        "standalone-data-ignored",
        &["I1", "I2"],
        0,
    )
    .shaped(growth),
    row(
        "a member votes with its snapshots after its log disk was lost",
        "lost-log-disk-unnoticed",
        &["I14"],
        0,
    )
    .shaped(lost_log_disk),
    row("an old bad record is cut off as an interrupted write", "marks-lag", &["I14"], 0).shaped(old_damage),
    row("ZOOKEEPER-2325: an emptied disk is trusted", "emptied-disk-trusted", &["I14"], 10),
    row(
        "an emptied disk is trusted when it is filled, before it adopts an epoch",
        "unadopted-trusted",
        &["I14"],
        0,
    )
    .shaped(falls_while_an_emptied_disk_is_filled),
    row("a member with damaged files votes before it has learned", "damaged-member-votes", &["I14"], 0)
        .shaped(flips_in_long_logs),
    row("an emptied disk counts as a new server's, and votes", "emptied-member-votes", &["I14"], 3)
        .shaped(empties),
    row("LazyFS 7: a log segment's name is not synced", "segment-name-unsynced", &["I4", "I14"], 0)
        .shaped(snapshots),
    row(
        "PAR (FAST '18): damage in the middle of a log is taken for a torn end",
        "damage-cut",
        &["I8", "I14"],
        2,
    )
    .shaped(flips_in_long_logs),
    row("a log record's checksum is not compared", "record-sum-ignored", &["I8", "I9", "I14"], 2)
        .shaped(flips_in_long_logs),
    row("a snapshot's checksum is not compared", "snapshot-sum-ignored", &["I8", "I9", "I14"], 33)
        .shaped(flips),
    row(
        "a failed sync is forgotten by a restart, and a power cut takes what was promised",
        "failed-sync-forgotten",
        &["I4"],
        7064,
    ),
    row(
        "a damaged snapshot is passed over although the logs lack what it held",
        "damaged-snapshot-skipped",
        &["I8", "I9"],
        0,
    )
    .shaped(flips_in_what_was_sent),
    row("a disk that fails while a snapshot comes is asked for ever", "broken-disk-receives", &["I14"], 0)
        .shaped(fails_while_a_snapshot_comes),
    // Quorums, elections, liveness.
    row("ZOOKEEPER-1732: who looks is not heard by those who have a leader", "settled-silent", &["I15"], 2),
    row("ZOOKEEPER-1805: who looks does not hear those who have a leader", "settled-unheard", &["I15"], 0),
    row("a joiner that started as an observer never votes", "joiner-keeps-observing", &["I15"], 0)
        .shaped(observer_joins_as_voter),
    row("a silent address hides the next one", "addresses-in-turn", &["I15"], 0).shaped(silent_address),
    row("a silent address delays the retry at another one", "retry-awaits-silent-address", &["I15"], 0)
        .shaped(silent_address_and_late_leader),
    row("a member dials the wrong leader for seconds", "wrong-leader-kept", &["I15"], 0).shaped(wrong_leader),
    row("a silent leader is awaited for syncLimit", "silent-leader-awaited", &["I15"], 0)
        .shaped(silence::isolated_leader),
    row("the election waits for the vote of the silent leader", "silent-vote-awaited", &["I15"], 0)
        .shaped(silence::isolated_leader),
    row("a leader that hears no quorum leads for syncLimit", "silent-quorum-awaited", &["I15"], 0)
        .shaped(silence::isolated_leader),
    row("one silent follower deposes the leader", "one-silent-follower-deposes", &["I15"], 0)
        .shaped(silence::deaf_follower),
    row("a member takes its own pause for the silence of others", "own-pause-is-silence", &["I15"], 0)
        .shaped(silence::common_pause),
    row("an elected leader with a frozen disk is awaited for initLimit", "frozen-winner-stays", &["I15"], 0)
        .shaped(silence::frozen_winner),
    row("a leader with a frozen disk keeps leading", "frozen-leader-stays", &["I15"], 0)
        .shaped(silence::frozen_leader),
    row("a transfer waits for a frozen disk for syncLimit", "frozen-successor-awaited", &["I15"], 0)
        .shaped(silence::frozen_successor),
    row("transactions pile up in front of a frozen disk", "stalled-backlog-unbounded", &["I15"], 0)
        .shaped(silence::frozen_observer),
    row("a leader gives way to followers whose disks are no better", "gives-way-to-slow-disks", &["I15"], 0)
        .shaped(silence::common_stall),
    row("members with slow disks give way to each other for ever", "slow-winner-gives-way", &["I15"], 0)
        .shaped(silence::slow_disks_elect),
    row("the vote is for the greatest number", "vote-by-number", HISTORY, 15),
    row("a proposal is committed without a quorum", "commit-without-quorum", &["I4"], 0),
    row("who doubts its log leads, as others follow it still", "doubtful-leads", &["I14"], 137)
        .shaped(is_back_before_it_is_missed),
    row("CORDS (FAST '17): a leader without a quorum leads on", "leads-without-quorum", &["I15"], 1),
    // Sessions, clients, watches.
    row("sessions that are heard of elsewhere expire", "touches-unheard", &["I10"], 0),
    row("ZOOKEEPER-1208: a local session's ephemerals outlive it", "upgrade-untold", &["I10"], 0)
        .shaped(local_sessions),
    row("a session that has ended writes as if it were a local one", "ended-session-writes", &["I10"], 113)
        .shaped(local_sessions),
    row(
        "sessions that end together hold up their leader until it is deposed",
        "crowd-ends-at-once",
        &["I15"],
        0,
    )
    .shaped(crowds),
    row("a session with many ephemerals ends in one step", "large-session-ends-at-once", &["I15"], 0)
        .shaped(large_session),
    row(
        "a session can be resumed with only some of its ephemerals",
        "close-in-two-transactions",
        &["I10"],
        0,
    )
    .shaped(large_close),
    row("later requests of a learner overtake a large close", "close-overtaken", &["I11"], 0)
        .shaped(large_close),
    row("a session never expires while clients keep the leader busy", "expiry-waits-for-idle", &["I15"], 0)
        .shaped(closed_loop),
    row("long multis in a row grow the memory of the leader", "applied-changes-pile-up", &["I15"], 0)
        .shaped(closed_loop),
    row("one step checks a long ACL for every part of a multi", "acl-checks-unbounded", &["I15"], 0)
        .shaped(long_acl),
    row("a long list of children is made under one hold of the tree", "listing-at-once", &["I15"], 0)
        .shaped(large_tables),
    row("all watches of a closed connection are freed in one step", "watches-go-at-once", &["I15"], 0)
        .shaped(large_tables),
    row(
        "a member that loses its leader frees all watches before it votes",
        "watches-go-before-election",
        &["I15"],
        12,
    )
    .shaped(large_tables_and_a_lost_leader),
    row("all containers and TTL nodes are scanned in one step", "expiry-scan-at-once", &["I15"], 0)
        .shaped(large_tables),
    row("metrics go through all ACLs under the tree's lock", "acls-counted-anew", &["I15"], 0)
        .shaped(large_tables),
    row("getAllChildrenNumber goes through all children", "descendants-counted-anew", &["I15"], 0)
        .shaped(large_tables),
    row(
        "a learner's place is found by reading the whole log segment",
        "log-searched-from-start",
        &["I15"],
        0,
    )
    .shaped(large_tables),
    row("a follower answers all reads behind a write in one step", "held-reads-at-once", &["I15"], 0)
        .shaped(large_tables),
    row("all notifications of a transaction are queued in one step", "events-at-once", &["I15"], 0)
        .shaped(fan_out),
    row("all parts of a multi are admitted in one step", "multi-admitted-at-once", &["I15"], 0)
        .shaped(long_multi),
    row("all parts of a multi are applied in one step", "multi-applied-at-once", &["I15"], 0)
        .shaped(long_multi),
    row("a multi-read is answered in one step", "long-read-at-once", &["I15"], 0).shaped(large_tables),
    row("a client reads between two steps of a multi", "multi-read-midway", &["I12"], 7).shaped(small_steps),
    row("a lost site comes back and serves its old history", "old-site-wins", &["I3"], 0).shaped(two_sites),
    row("a lone survivor lets its lost site vote again", "survivor-confirms", &["I3"], 0)
        .shaped(lone_survivor),
    row("a promotion that failed takes effect later", "failed-promotion-lingers", &["I3"], 0)
        .shaped(failed_promotion),
    row("a planned switch leaves acknowledged writes behind", "switch-loses-writes", &["I1", "I2"], 11)
        .shaped(two_sites),
    row("a commit overtakes the answer to an earlier sync", "sync-after-later-commits", &["I11"], 0)
        .shaped(pipelined),
    row("a sync waits for writes that were admitted after it", "sync-after-later-proposals", &["I11"], 0)
        .shaped(pipelined),
    row("connections are closed at every election", "connections-end-with-role", &["I15"], 0)
        .shaped(changes_of_leader),
    row(
        "requests that arrive during an election overtake those that were in flight",
        "arrivals-before-resubmitted",
        &["I11", "I12"],
        0,
    )
    .shaped(changes_of_leader),
    row(
        "held clients see the history of a leader that is not established",
        "hold-applies-unconfirmed",
        &["I1", "I2", "I4"],
        0,
    )
    .shaped(minority_with_longer_log),
    row(
        "a write whose transaction was truncated is not submitted again",
        "truncated-write-stays-matched",
        &["I11", "I12", "I15"],
        29,
    )
    .shaped(minority_with_longer_log),
    row(
        "a write is sent again to a leader that may still have it",
        "resubmitted-in-same-epoch",
        &["I11", "I12"],
        0,
    )
    .shaped(followers_rejoin),
    row("a write is submitted again after its client has moved", "move-ignored", &["I11"], 0)
        .shaped(clients_move_before_an_election),
    row("a member that is cut off keeps reassuring its clients", "cut-off-member-answers", &["I16"], 0)
        .shaped(cut_off_voters),
    row("a member that is cut off falls silent too late", "lease-too-long", &["I16"], 0)
        .shaped(cut_off_voters),
    row("an idle session at a silent learner expires too early", "silent-learner-unawaited", &["I16"], 2)
        .shaped(cut_off_voters),
    row(
        "the leader does not notice a silent observer behind a relay",
        "silent-observer-unreported",
        &["I16"],
        10,
    )
    .shaped(cut_off_observers),
    row("the next leader expires a resumed session too early", "longer-timeout-unlogged", &["I16"], 0)
        .shaped(cut_off_with_longer_timeouts),
    row(
        "a late report shortens the timeout of a resumed session",
        "stale-touch-shortens",
        &["I10", "I16"],
        0,
    )
    .shaped(cut_off_with_longer_timeouts),
    row(
        "a restarted learner hides activity that it never reported",
        "rejoin-closes-report-gap",
        &["I16"],
        11815,
    ),
    row("a delayed close ends a session that has moved", "moved-session-closes", &["I11"], 14894),
    row("ZOOKEEPER-2136: a deposed leader answers a sync", "sync-unconfirmed", &["I12"], 0)
        .shaped(deposed_leader),
    row(
        "a commit overtakes a sync that waits for its round of pings",
        "commit-overtakes-unconfirmed-sync",
        &["I11"],
        0,
    )
    .shaped(confirmed_syncs),
    row("a leader that cannot hear its followers is elected again", "deaf-leader-stands-again", &["I15"], 0)
        .shaped(crate::silence::deaf_leader),
    row("ZOOKEEPER-417: a session writes from where it was before", "moved-session-writes", &["I11"], 37),
    row(
        "ZOOKEEPER-1863: a read overtakes a write of its session on a follower",
        "learner-read-overtakes",
        &["I11"],
        0,
    ),
    row("a client is taken by a server that has seen less", "lagging-server-taken", &["I11"], 17),
    row("watches that are set again miss what changed", "set-watches-silent", &["I13"], 0),
    row("ZOOKEEPER-3145: watchers are not told", "event-lost", &["I13"], 0),
    row("a one-shot watch fires twice", "one-shot-stays", &["I13"], 0),
    row("a multi is logged in a form that ZooKeeper 3.6 skips", "create2-logged-in-multi", &["I9"], 0)
        .shaped(sequence_overflow),
    row("a multi fails at the overflow of the sequence counter", "sequence-stops-in-multi", &["I15"], 0)
        .shaped(sequence_overflow),
    row("a failed multi applies its first parts", "multi-partial", &["I9", "I12"], 0),
];
