//! Checks that a history has linearizable writes and sequentially consistent reads, and that no acknowledged
//! write was lost.
//!
//! Each reply carries a zxid, and the zxids define the order of the operations. A history is correct if and
//! only if that order explains every reply, so the checker does not need to search for a valid order. It
//! verifies the following:
//!
//! * No two acknowledged writes have the same zxid. A write that began after another was acknowledged has a
//!   higher zxid.
//! * A znode's version increases with the zxid. Only writes with an unknown outcome may account for versions
//!   that no client saw.
//! * A read returns a value whose write began before the read ended. Once a session has seen a zxid on any
//!   znode, its reads reflect all writes up to that zxid.
//! * The final state contains every acknowledged write, or a later write to the same znode.

use std::collections::{BTreeMap, BTreeSet};

use super::history::{Act, History, Op};

/// The state of one of the load's znodes at the end of the test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinalZnode {
    /// The znode's data.
    pub value: String,
    /// The zxid of the last change to the data.
    pub mzxid: i64,
    /// The zxid that created the znode.
    pub czxid: i64,
    /// The version of the data.
    pub version: i32,
}

/// The violations that were found, one line each. An empty list means that the check passed.
pub type Faults = Vec<String>;

/// The maximum number of faults to report, because a broken history can have thousands.
const MAX_REPORTED: usize = 20;

/// The state of a znode after one transaction, as a writer or a reader observed it.
struct ObservedState<'a> {
    version: i32,
    value: &'a str,
}

/// The observed states of one znode, by zxid.
type Chain<'a> = BTreeMap<i64, ObservedState<'a>>;

/// Checks `history`. `last` is the final state of the znodes by path, if it is known.
pub fn check(history: &History, last: Option<&BTreeMap<String, FinalZnode>>) -> Faults {
    let mut faults = Faults::new();
    check_uniqueness(history, &mut faults);
    let chains = build_chains(history, &mut faults);
    check_real_time_order(history, &chains, &mut faults);
    check_versions(history, &chains, &mut faults);
    check_read_values(history, &mut faults);
    check_session_order(history, &chains, &mut faults);
    if let Some(last) = last {
        check_final_state(history, &chains, last, &mut faults);
    }
    let more = faults.len().saturating_sub(MAX_REPORTED);
    faults.truncate(MAX_REPORTED);
    if more > 0 {
        faults.push(format!("and {more} more"));
    }
    faults
}

fn is_acknowledged_write(op: &Op) -> bool {
    op.done() && (op.writes() || op.act == Act::Create)
}

/// Checks that no two acknowledged writes have the same zxid, and that no value is written twice.
fn check_uniqueness(history: &History, faults: &mut Faults) {
    let mut zxids = BTreeMap::new();
    let mut texts = BTreeSet::new();
    for op in history.0.iter().filter(|op| op.writes() || op.act == Act::Create) {
        if op.done() && op.zxid <= 0 {
            faults.push(format!("{} was acknowledged without a transaction", op.value));
        } else if op.done()
            && let Some(other) = zxids.insert(op.zxid, &op.value)
        {
            faults.push(format!("{} and {other} were both acknowledged as 0x{:x}", op.value, op.zxid));
        }
        if !texts.insert((&op.key, &op.value)) {
            faults.push(format!("the load is wrong: {} was written twice", op.value));
        }
    }
}

/// Collects the observed states of each znode, and checks that all writers and readers agree on the state at
/// each zxid.
fn build_chains<'a>(history: &'a History, faults: &mut Faults) -> BTreeMap<&'a str, Chain<'a>> {
    let mut chains: BTreeMap<&str, Chain<'_>> = BTreeMap::new();
    for op in history.0.iter().filter(|op| op.done() && (op.writes() || op.act == Act::Get)) {
        let chain = chains.entry(&op.key).or_default();
        let known = ObservedState { version: op.version, value: &op.value };
        match chain.get(&op.zxid) {
            Some(other) if (other.version, other.value) != (known.version, known.value) => {
                faults.push(format!(
                    "{} at 0x{:x} is {} (version {}) to {} and was {} (version {}) to another",
                    op.key, op.zxid, op.value, op.version, op.client, other.value, other.version
                ))
            }
            Some(_) => {}
            None => drop(chain.insert(op.zxid, known)),
        }
    }
    chains
}

/// Checks that a write that began after another was acknowledged has a higher zxid.
fn check_real_time_order(history: &History, chains: &BTreeMap<&str, Chain<'_>>, faults: &mut Faults) {
    let seen: BTreeMap<&str, i64> =
        chains.values().flat_map(|chain| chain.iter().map(|(zxid, known)| (known.value, *zxid))).collect();
    // A write with an unknown outcome also has a known zxid if some client read its value.
    let zxid = |op: &Op| {
        if is_acknowledged_write(op) { Some(op.zxid) } else { seen.get(op.value.as_str()).copied() }
    };
    let writes = history.0.iter().filter(|op| op.writes() || op.act == Act::Create);
    let writes: Vec<(&Op, i64)> = writes.filter_map(|op| Some((op, zxid(op)?))).collect();
    let mut by_begin: Vec<_> = writes.clone();
    by_begin.sort_by_key(|(op, _)| op.begin);
    let mut by_end: Vec<_> = writes.into_iter().filter(|(op, _)| is_acknowledged_write(op)).collect();
    by_end.sort_by_key(|(op, _)| op.end);
    let mut ended = by_end.into_iter().peekable();
    let mut highest: Option<(&Op, i64)> = None;
    for (op, zxid) in by_begin {
        while let Some(before) = ended.next_if(|(before, _)| before.end < Some(op.begin)) {
            if highest.is_none_or(|(_, highest)| before.1 > highest) {
                highest = Some(before);
            }
        }
        if let Some((before, earlier)) = highest.filter(|(_, highest)| *highest >= zxid) {
            faults.push(format!(
                "{} (0x{zxid:x}) began after {} (0x{earlier:x}) was acknowledged",
                op.value, before.value
            ));
        }
    }
}

/// Checks that versions increase with the zxid, and that there are enough writes with an unknown outcome to
/// account for the versions that no client saw.
fn check_versions(history: &History, chains: &BTreeMap<&str, Chain<'_>>, faults: &mut Faults) {
    let mut lost: BTreeMap<&str, i64> = BTreeMap::new();
    for op in history.0.iter().filter(|op| op.writes() && op.unknown()) {
        *lost.entry(&op.key).or_default() += 1;
    }
    for (key, chain) in chains {
        let values: BTreeSet<&str> = chain.values().map(|known| known.value).collect();
        let seen = history.0.iter().filter(|op| op.writes() && op.unknown() && op.key == *key);
        let seen = seen.filter(|op| values.contains(op.value.as_str())).count() as i64;
        let unseen = lost.get(key).copied().unwrap_or(0) - seen;
        let mut before = None::<(i64, i32)>;
        let mut missing = 0_i64;
        for (zxid, known) in chain {
            let (from, step) = match before {
                Some((from, version)) => (from, i64::from(known.version) - i64::from(version)),
                None => (0, i64::from(known.version) + i64::from(known.version == 0)),
            };
            if step < 1 {
                faults.push(format!("{key}: version {} at 0x{zxid:x} follows 0x{from:x}", known.version));
            }
            missing += step - 1;
            before = Some((*zxid, known.version));
        }
        if missing > unseen {
            faults
                .push(format!("{key}: {missing} versions nobody wrote, {unseen} writes of unknown outcome"));
        }
    }
}

/// Checks that every value that was read comes from a write that began before the read ended and was not
/// rejected.
fn check_read_values(history: &History, faults: &mut Faults) {
    let writes: BTreeMap<(&str, &str), &Op> = history
        .0
        .iter()
        .filter(|op| op.writes())
        .map(|op| ((op.key.as_str(), op.value.as_str()), op))
        .collect();
    for op in history.0.iter().filter(|op| op.act == Act::Get && op.done() && op.version > 0) {
        match writes.get(&(op.key.as_str(), op.value.as_str())) {
            None => faults.push(format!("{} read {} of {}, which nobody wrote", op.client, op.value, op.key)),
            Some(write) if op.end < Some(write.begin) => {
                faults.push(format!("{} read {} before it was written", op.client, op.value))
            }
            Some(write) if write.end.is_some() && !write.failure.is_empty() => {
                faults.push(format!("{} read {}, which was refused: {}", op.client, op.value, write.failure))
            }
            Some(_) => {}
        }
    }
}

/// Checks that no read misses a write at or below the highest zxid that its session has already seen.
fn check_session_order(history: &History, chains: &BTreeMap<&str, Chain<'_>>, faults: &mut Faults) {
    let mut ops: Vec<&Op> = history.0.iter().filter(|op| op.done() && op.zxid > 0).collect();
    ops.sort_by_key(|op| op.begin);
    let mut floors: BTreeMap<(&str, i64), i64> = BTreeMap::new();
    for op in ops {
        let floor = floors.entry((&op.client, op.session)).or_default();
        if op.act == Act::Get
            && let Some(chain) = chains.get(op.key.as_str())
            && *floor > op.zxid
            && let Some((missed, _)) = chain.range(op.zxid + 1..=*floor).next()
        {
            faults.push(format!(
                "{} read {} of {} (0x{:x}) and had seen 0x{floor:x}: 0x{missed:x} was missed",
                op.client, op.value, op.key, op.zxid
            ));
        }
        *floor = (*floor).max(op.zxid);
    }
}

/// Checks that the final state contains every acknowledged write, or a later write to the same znode.
fn check_final_state(
    history: &History,
    chains: &BTreeMap<&str, Chain<'_>>,
    last: &BTreeMap<String, FinalZnode>,
    faults: &mut Faults,
) {
    for op in history.0.iter().filter(|op| op.act == Act::Create && op.done()) {
        match last.get(&op.key) {
            None => faults.push(format!("LOST: {} was created (0x{:x}) and is not there", op.key, op.zxid)),
            Some(node) if op.zxid != 0 && node.czxid != op.zxid => {
                faults.push(format!("{} was created by 0x{:x}, not 0x{:x}", op.key, node.czxid, op.zxid))
            }
            Some(_) => {}
        }
    }
    for (key, chain) in chains {
        let (Some((zxid, known)), Some(node)) = (chain.last_key_value(), last.get(*key)) else {
            faults.push(format!("LOST: {key} was written and is not there"));
            continue;
        };
        if node.mzxid < *zxid {
            faults.push(format!(
                "LOST: {} ({key}, 0x{zxid:x}): the last write there is 0x{:x}",
                known.value, node.mzxid
            ));
        } else if node.mzxid == *zxid && (node.value.as_str(), node.version) != (known.value, known.version) {
            faults.push(format!("{key} at 0x{zxid:x} is {} at the end and was {}", node.value, known.value));
        } else if node.mzxid > *zxid {
            let write = history.0.iter().find(|op| op.writes() && op.key == *key && op.value == node.value);
            if !write.is_some_and(Op::unknown) {
                faults.push(format!("{key} ends with {}, which is no write of unknown outcome", node.value));
            }
        }
    }
}
