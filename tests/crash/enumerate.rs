//! Every image that a crash may leave after every operation of a path.
//!
//! # Invariants
//!
//! * Images with the same files and the same promises are judged once: no start can tell them apart.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use crate::crash::database::open;
use crate::crash::fates::fates;
use crate::crash::paths::Path;
use crate::crash::verdict::{Allowed, Expect, Trace, judge};
use oxkeeper::disk::media::{DiskLies, FsOp, FsState, Media};
use oxkeeper::disk::mem::MemDisk;
use oxkeeper::storage::StorageRules;

/// What a run over a path found.
#[derive(Default, Debug)]
pub struct Report {
    pub operations: u64,
    pub images: u64,
    /// Images that differ.
    pub judged: u64,
    pub violations: Vec<String>,
}

impl Report {
    pub fn add(&mut self, other: Report) {
        self.operations += other.operations;
        self.images += other.images;
        self.judged += other.judged;
        self.violations.extend(other.violations);
    }
}

/// Runs the path once and then recovers every image of every moment of it.
pub fn path(path: &Path, lies: DiskLies) -> Report {
    let disk = MemDisk::new();
    (path.prepare)(&disk);
    let start = disk.record();
    let mut trace = Trace::default();
    (path.run)(&disk, &mut trace).unwrap_or_else(|e| panic!("{}: {e}", path.name));
    let history = disk.history();
    let mut media = Media::new(start, lies);
    let mut report = Report { operations: history.len() as u64, ..Report::default() };
    let mut known = HashSet::new();
    let mut since_recovery = 0;
    for done in 0..=history.len() {
        if let Some(op) = done.checked_sub(1).and_then(|i| history.get(i)) {
            media.record(op);
        }
        let expect = trace.at(done);
        for fates in fates(&media) {
            let image = media.image(&fates);
            report.images += 1;
            since_recovery += 1;
            if !known.insert(key(&image, &expect)) {
                continue;
            }
            report.judged += 1;
            let judged = judge(&MemDisk::with(image.clone()), &path.rules, &expect);
            let judged = judged.and_then(|()| {
                if since_recovery < IN_RECOVERY {
                    return Ok(());
                }
                since_recovery = 0;
                recovery(&image, &path.rules, &expect, &mut report.images)
            });
            if let Err(e) = judged {
                let pending: Vec<&FsOp> = media.pending().collect();
                let ops = pending.iter().zip(&fates).map(|(op, f)| format!("{f:?} {}", brief(op)));
                let ops: Vec<String> = ops.collect();
                report.violations.push(format!("after {done} operations, [{}]: {e}", ops.join("; ")));
                // One is enough to know; lies would make thousands.
                if report.violations.len() >= 20 {
                    return report;
                }
            }
        }
    }
    report
}

/// The same for images that have the same files and are held to the same promises.
fn key(image: &FsState, expect: &Expect) -> u64 {
    let mut hasher = DefaultHasher::new();
    for path in image.names.keys() {
        (path, image.read(path)).hash(&mut hasher);
    }
    image.dirs.hash(&mut hasher);
    format!("{expect:?}").hash(&mut hasher);
    hasher.finish()
}

/// Every image that a crash may leave while these operations are carried out, with how many of them were.
pub fn each_image(start: FsState, operations: &[FsOp], mut look: impl FnMut(usize, MemDisk)) {
    let mut media = Media::new(start, DiskLies::default());
    for done in 0..=operations.len() {
        if let Some(op) = done.checked_sub(1).and_then(|i| operations.get(i)) {
            media.record(op);
        }
        fates(&media).iter().for_each(|fates| look(done, MemDisk::with(media.image(fates))));
    }
}

/// Crashes at every operation of the recovery from an image.
fn recovery(image: &FsState, rules: &StorageRules, expect: &Expect, images: &mut u64) -> Result<(), String> {
    let disk = MemDisk::with(image.clone());
    let start = disk.record();
    let (found, _) = open(&disk, rules).map_err(|e| e.to_string())?;
    let history = disk.history();
    let mut media = Media::new(start, DiskLies::default());
    for (i, op) in history.iter().enumerate() {
        media.record(op);
        let done = i + 1 == history.len();
        for fates in fates(&media) {
            *images += 1;
            let again = MemDisk::with(media.image(&fates));
            let context = |e| format!("crash in recovery, {} of {} operations: {e}", i + 1, history.len());
            if done {
                let exact = Allowed { history: found.zxids.clone(), min: found.zxids.len() };
                let exact = Expect { histories: vec![exact], ..expect.clone() };
                judge(&again, rules, &exact).map_err(context)?;
            } else {
                judge(&again, rules, expect).map_err(context)?;
            }
        }
    }
    Ok(())
}

/// Of every so many images the recovery is crashed, too.
const IN_RECOVERY: u64 = 15;

fn brief(op: &FsOp) -> String {
    match op {
        FsOp::Write(ino, at, bytes) => format!("write file {ino} {at}+{}", bytes.len()),
        other => format!("{other:?}"),
    }
}
