//! Tests of the watch registry, including a property test that compares it with a naive model of ZooKeeper's
//! rules for firing watches.

use super::*;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

/// The model of one table: the watch modes by path and connection.
type ModelTable = BTreeMap<(String, u64), BTreeSet<Mode>>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Mode {
    Standard,
    Persistent,
    Recursive,
}

#[derive(Default)]
struct Naive {
    data: ModelTable,
    child: ModelTable,
    /// The connections that the summary counts, including those whose data watches have all fired.
    listed: BTreeSet<u64>,
}

fn at_or_above(watched: &str, path: &str) -> bool {
    watched == path || (watched == "/" && path.starts_with('/')) || path.starts_with(&format!("{watched}/"))
}

fn fire(table: &mut ModelTable, path: &str) -> BTreeSet<u64> {
    let mut notified = BTreeSet::new();
    for ((watched, conn), modes) in table.iter_mut() {
        if watched == path || (modes.contains(&Mode::Recursive) && at_or_above(watched, path)) {
            notified.insert(*conn);
        }
        if watched == path {
            modes.remove(&Mode::Standard);
        }
    }
    table.retain(|_, modes| !modes.is_empty());
    notified
}

fn take(table: &mut ModelTable, path: &str, conn: u64, modes: &[Mode]) -> bool {
    let Some(set) = table.get_mut(&(path.to_owned(), conn)) else { return false };
    let before = set.len();
    set.retain(|m| !modes.contains(m));
    let removed = set.len() != before;
    table.retain(|_, modes| !modes.is_empty());
    removed
}

/// Returns the modes in the data table and in the child table that a watcher type refers to.
fn modes_of(kind: WatcherType) -> (&'static [Mode], &'static [Mode]) {
    use Mode::*;
    match kind {
        WatcherType::Data => (&[Standard], &[]),
        WatcherType::Children => (&[], &[Standard]),
        WatcherType::Persistent => (&[Persistent], &[Persistent]),
        WatcherType::PersistentRecursive => (&[Recursive], &[]),
        WatcherType::Any => (&[Standard, Persistent, Recursive], &[Standard, Persistent, Recursive]),
    }
}

impl Naive {
    fn add(&mut self, conn: u64, path: &str, kind: WatchKind) {
        let (data, child) = match kind {
            WatchKind::Data => (Some(Mode::Standard), None),
            WatchKind::Child => (None, Some(Mode::Standard)),
            WatchKind::Persistent => (Some(Mode::Persistent), Some(Mode::Persistent)),
            WatchKind::Recursive => (Some(Mode::Recursive), None),
        };
        for (table, mode) in [(&mut self.data, data), (&mut self.child, child)] {
            if let Some(mode) = mode {
                table.entry((path.to_owned(), conn)).or_default().insert(mode);
            }
        }
        if data.is_some() {
            self.listed.insert(conn);
        }
    }

    fn trigger(&mut self, kind: EventKind, path: &str) -> BTreeSet<u64> {
        match kind {
            EventKind::Created | EventKind::DataChanged => fire(&mut self.data, path),
            EventKind::ChildrenChanged => fire(&mut self.child, path),
            EventKind::Deleted => {
                let mut notified = fire(&mut self.data, path);
                notified.extend(fire(&mut self.child, path));
                notified
            }
        }
    }

    fn remove(&mut self, conn: u64, path: &str, kind: WatcherType) -> bool {
        let (data, child) = modes_of(kind);
        let from_data = take(&mut self.data, path, conn, data);
        let from_child = take(&mut self.child, path, conn, child);
        if from_data && !self.data.keys().any(|(_, c)| *c == conn) {
            self.listed.remove(&conn);
        }
        from_data || from_child
    }

    fn check(&self, conn: u64, path: &str, kind: WatcherType) -> bool {
        let key = (path.to_owned(), conn);
        let has = |table: &ModelTable, modes: &[Mode]| {
            table.get(&key).is_some_and(|set| modes.iter().any(|m| set.contains(m)))
        };
        let (data, child) = modes_of(kind);
        has(&self.data, data) || has(&self.child, child)
    }

    fn remove_connection(&mut self, conn: u64) {
        self.data.retain(|(_, c), _| *c != conn);
        self.child.retain(|(_, c), _| *c != conn);
        self.listed.remove(&conn);
    }

    fn compare(&self, watches: &mut Watches, batch: usize) {
        assert_eq!(watches.count(), self.data.len() + self.child.len());
        assert_eq!(watches.is_empty(), watches.count() == 0);
        watches.data.check_pairs();
        watches.child.check_pairs();
        let pairs: BTreeSet<(String, u64)> = self.data.keys().cloned().collect();
        let by_path = listed(watches, Listing::by_path(), batch);
        let path = |entry: &ListingEntry| matches!(entry, ListingEntry::Path(_));
        assert!(by_path.chunk_by(|a, b| path(a) || !path(b)).all(|group| group.len() > 1), "{by_path:?}");
        assert_eq!(paired(&by_path, true), pairs);
        let by_conn = listed(watches, Listing::by_connection(), batch);
        assert_eq!(paired(&by_conn, false), pairs);
        let heads: Vec<u64> = by_conn.iter().filter_map(conn).collect();
        assert_eq!(heads.len(), self.listed.len());
        assert_eq!(heads.into_iter().collect::<BTreeSet<_>>(), self.listed);
    }

    /// Compares the summary. This is separate from `compare`, because computing the summary sweeps all dead
    /// connections.
    fn compare_summary(&self, watches: &mut Watches) {
        let paths: BTreeSet<&String> = self.data.keys().map(|(p, _)| p).collect();
        let summary =
            WatchSummary { connections: self.listed.len(), paths: paths.len(), total: self.data.len() };
        assert_eq!(watches.summary(), summary);
    }
}

fn conn(entry: &ListingEntry) -> Option<u64> {
    if let ListingEntry::Conn(id) = entry { Some(id.0) } else { None }
}

fn listed(watches: &mut Watches, mut listing: Listing, batch: usize) -> Vec<ListingEntry> {
    let mut all = Vec::new();
    while watches.list(&mut listing, batch, &mut all) {}
    all
}

/// Converts a listing to a set of (path, connection) pairs, and asserts that no pair appears twice.
fn paired(entries: &[ListingEntry], path_first: bool) -> BTreeSet<(String, u64)> {
    let mut path = String::new();
    let mut id = 0;
    let mut pairs = BTreeSet::new();
    for entry in entries {
        match entry {
            ListingEntry::Path(text) => path = text.to_string(),
            ListingEntry::Conn(conn) => id = conn.0,
        }
        if matches!(entry, ListingEntry::Conn(_)) == path_first {
            assert!(pairs.insert((path.clone(), id)), "listed twice: {entry:?}");
        }
    }
    pairs
}

#[derive(Clone, Debug)]
enum Step {
    Add(u64, String, WatchKind),
    AddAll(u64, Vec<(String, WatchKind)>),
    Trigger(EventKind, String),
    Check(u64, String, WatcherType),
    Remove(u64, String, WatcherType),
    Close(u64),
    Sweep(usize),
}

fn any_step() -> impl Strategy<Value = Step> {
    let path = || {
        let deep = prop::collection::vec("[ab]", 1..4).prop_map(|names| format!("/{}", names.join("/")));
        prop_oneof![1 => Just("/".to_owned()), 8 => deep, 1 => Just("odd".to_owned())]
    };
    let kind = prop_oneof![
        3 => Just(WatchKind::Data),
        2 => Just(WatchKind::Child),
        1 => Just(WatchKind::Persistent),
        1 => Just(WatchKind::Recursive),
    ];
    let event = prop::sample::select(vec![
        EventKind::Created,
        EventKind::Deleted,
        EventKind::DataChanged,
        EventKind::ChildrenChanged,
    ]);
    let types = || prop::sample::select((1..=5).filter_map(WatcherType::from_number).collect::<Vec<_>>());
    prop_oneof![
        1 => (0u64..4, prop::collection::vec((path(), kind.clone()), 0..PREFETCHED + 5))
            .prop_map(|(c, all)| Step::AddAll(c, all)),
        10 => (0u64..4, path(), kind).prop_map(|(c, p, k)| Step::Add(c, p, k)),
        6 => (event, path()).prop_map(|(k, p)| Step::Trigger(k, p)),
        2 => (0u64..4, path(), types()).prop_map(|(c, p, t)| Step::Check(c, p, t)),
        3 => (0u64..4, path(), types()).prop_map(|(c, p, t)| Step::Remove(c, p, t)),
        2 => (0u64..4).prop_map(Step::Close),
        1 => (0usize..4).prop_map(Step::Sweep),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_sequence_tells_whom_the_table_of_events_says(
        steps in prop::collection::vec(any_step(), 1..80),
        pace in 0usize..3,
        batch in 1usize..9,
    ) {
        let mut watches = Watches { sweep_per_removal: pace, ..Watches::new() };
        let mut naive = Naive::default();
        for step in steps {
            match step {
                Step::Add(c, p, k) => {
                    watches.add(ConnId(c), &p, k);
                    naive.add(c, &p, k);
                }
                Step::AddAll(c, all) => {
                    let all: Vec<_> = all.iter().map(|(p, k)| (p.as_str(), *k)).collect();
                    watches.add_all(ConnId(c), &all);
                    all.iter().for_each(|(p, k)| naive.add(c, p, *k));
                }
                Step::Trigger(k, p) => {
                    let mut notified = Vec::new();
                    watches.trigger(k, &p, &mut |c| notified.push(c.0));
                    let once: BTreeSet<u64> = notified.iter().copied().collect();
                    prop_assert_eq!(notified.len(), once.len(), "told twice: {:?}", notified);
                    prop_assert_eq!(once, naive.trigger(k, &p));
                }
                Step::Check(c, p, t) => prop_assert_eq!(watches.check(ConnId(c), &p, t), naive.check(c, &p, t)),
                Step::Remove(c, p, t) => {
                    prop_assert_eq!(watches.remove(ConnId(c), &p, t), naive.remove(c, &p, t));
                }
                Step::Close(c) => {
                    watches.remove_connection(ConnId(c));
                    naive.remove_connection(c);
                }
                Step::Sweep(limit) => {
                    let more = watches.sweep(limit);
                    prop_assert_eq!(more, !watches.dead.is_empty());
                }
            }
            naive.compare(&mut watches, batch);
        }
        naive.compare_summary(&mut watches);
        naive.compare(&mut watches, batch);
        for conn in 0..4 {
            watches.remove_connection(ConnId(conn));
        }
        prop_assert_eq!(watches.summary(), WatchSummary::default());
        prop_assert!(watches.is_empty() && watches.by_id.len() == 0);
    }
}

#[test]
fn a_deletion_notifies_a_connection_with_data_and_child_watches_once() {
    let mut w = Watches::new();
    w.add(ConnId(1), "/a", WatchKind::Data);
    w.add(ConnId(1), "/a", WatchKind::Child);
    w.add(ConnId(2), "/a", WatchKind::Child);
    w.add(ConnId(3), "/", WatchKind::Recursive);
    let mut notified = Vec::new();
    w.trigger(EventKind::Deleted, "/a", &mut |c| notified.push(c.0));
    assert_eq!(notified, [1, 3, 2]);
    assert_eq!(w.count(), 1);
}

#[test]
fn a_fired_connection_stays_in_the_summary_as_in_zookeeper() {
    let mut w = Watches::new();
    w.add(ConnId(1), "/a", WatchKind::Data);
    w.trigger(EventKind::Created, "/a", &mut |_| {});
    assert_eq!(w.summary(), WatchSummary { connections: 1, paths: 0, total: 0 });
    w.remove_connection(ConnId(1));
    assert_eq!(w.summary(), WatchSummary::default());
}

#[test]
fn a_hundred_thousand_watchers_of_one_path_close_one_by_one() {
    let mut w = Watches::new();
    for conn in 0..100_000 {
        w.add(ConnId(conn), "/hot", WatchKind::Persistent);
        w.add(ConnId(conn), &format!("/own/{conn}"), WatchKind::Data);
    }
    assert_eq!(w.count(), 300_000);
    for conn in 0..100_000 {
        w.remove_connection(ConnId(conn));
        assert!(w.dead.is_empty(), "a connection with few watches leaves nothing behind");
    }
    assert_eq!((w.count(), w.summary().connections), (0, 0));
}

/// Returns a registry in which a connection with many watches has just closed.
fn after_a_large_connection(watches: u64, pace: usize) -> Watches {
    let mut w = Watches { sweep_per_removal: pace, ..Watches::new() };
    (0..watches).for_each(|i| w.add(ConnId(1), &format!("/n{i}"), WatchKind::Persistent));
    assert!(w.data.capacity() as u64 >= 2 * watches);
    w.remove_connection(ConnId(1));
    w
}

#[test]
fn a_connection_with_many_watches_closes_at_once_and_is_swept_in_batches() {
    let mut w = after_a_large_connection(20_000, 8);
    let left = |w: &Watches| w.data.capacity() + w.child.capacity();
    assert!(w.is_empty() && left(&w) >= 80_000, "closing the connection must not free its watches yet");
    let mut notified = 0;
    w.trigger(EventKind::Deleted, "/n7", &mut |_| notified += 1);
    assert_eq!(notified, 0);
    let mut batches = 1;
    while w.sweep(1000) {
        batches += 1;
    }
    assert!((40..=41).contains(&batches), "{batches}");
    assert!(left(&w) < 20_000, "{}", left(&w));
}

#[test]
fn adding_watches_sweeps_those_of_a_closed_connection() {
    let mut w = after_a_large_connection(1000, 8);
    for i in 0..1000 {
        w.add(ConnId(2), &format!("/m{i}"), WatchKind::Persistent);
    }
    assert!(w.dead.is_empty());
    assert_eq!(w.count(), 2000);
}

#[test]
fn a_dead_watch_is_not_revived_by_the_same_connection_path_or_record() {
    let mut w = Watches { sweep_per_removal: 0, ..Watches::new() };
    w.add(ConnId(1), "/a", WatchKind::Persistent);
    w.add(ConnId(1), "/b", WatchKind::Data);
    w.remove_connection(ConnId(1));
    assert!(!w.check(ConnId(1), "/a", WatcherType::Any) && !w.remove(ConnId(1), "/a", WatcherType::Any));
    w.add(ConnId(1), "/b", WatchKind::Child);
    w.add(ConnId(2), "/a", WatchKind::Data);
    assert!(!w.check(ConnId(1), "/a", WatcherType::Any) && !w.check(ConnId(1), "/b", WatcherType::Data));
    let mut notified = Vec::new();
    for path in ["/a", "/b"] {
        w.trigger(EventKind::DataChanged, path, &mut |c| notified.push(c.0));
        w.sweep(1);
    }
    assert_eq!(notified, [2]);
}

#[test]
fn a_listing_survives_removals_between_batches() {
    let mut w = Watches { sweep_per_removal: 0, ..Watches::new() };
    (0..10).for_each(|i| w.add(ConnId(1), &format!("/n{i}"), WatchKind::Data));
    (2..4).for_each(|conn| w.add(ConnId(conn), "/x", WatchKind::Data));
    let mut listing = Listing::by_connection();
    let mut out = Vec::new();
    assert!(w.list(&mut listing, 4, &mut out)); // the connection, /n9, /n8, /n7
    for gone in ["/n6", "/n5", "/n8"] {
        assert!(w.remove(ConnId(1), gone, WatcherType::Any));
    }
    assert!(w.list(&mut listing, 1, &mut out));
    assert_eq!(out.last(), Some(&ListingEntry::Path("/n4".into())));
    w.remove_connection(ConnId(1));
    w.sweep(2);
    while w.list(&mut listing, 1, &mut out) {}
    let rest = [
        ListingEntry::Conn(ConnId(2)),
        ListingEntry::Path("/x".into()),
        ListingEntry::Conn(ConnId(3)),
        ListingEntry::Path("/x".into()),
    ];
    assert_eq!(out[5..], rest);
}

#[test]
fn a_recursive_watch_is_found_at_every_depth_of_a_long_path() {
    let mut w = Watches::new();
    // This path has ancestors of every length modulo the block size of the path hash.
    let path = "/ab".repeat(400);
    for depth in 1..400 {
        w.add(ConnId(depth as u64), &path[..3 * depth], WatchKind::Recursive);
    }
    let mut notified = Vec::new();
    let visits = w.trigger(EventKind::Created, &path, &mut |c| notified.push(c.0));
    assert!(notified.into_iter().eq((1..400).rev()));
    assert_eq!(visits, 400 + 399);
}
