//! What becomes of a disk: the image that a loss of power leaves, and damage to its files.
//!
//! # Invariants
//!
//! * What is chosen by number is counted: who asks for number 0 learns how many there are.

use super::injected::ports;
use super::{Event, World};
use crate::book::id;
use crate::fates::fates;
use crate::heap::{MS, SECOND, Time};
use crate::net::Who;
use oxkeeper::disk::Disk;
use oxkeeper::disk::media::SECTOR;
use oxkeeper::disk::mem::MemDisk;
use oxkeeper::replica::member::LastCopyWarning;
use std::path::PathBuf;

/// Edits a file; what it held is so many bytes long.
type Edit = fn(&mut Vec<u8>, usize);

/// Ways to damage a file. No bit turns a digit into another: the epoch files have
/// no checksum.
const WAYS: [(&str, Edit); 6] = [
    ("its first bit flips", |bytes, _| bytes[0] ^= 0x80),
    ("a bit flips in its middle", |bytes, written| bytes[written / 2] ^= 0x40),
    ("its last bit flips", |bytes, written| bytes[written - 1] ^= 0x40),
    ("its second half is gone", |bytes, written| bytes.truncate(written / 2)),
    ("a sector is zeros", |bytes, written| {
        let from = written / 2 / SECTOR * SECTOR;
        bytes[from..written.min(from + SECTOR)].fill(0);
    }),
    ("it is empty", |bytes, _| bytes.clear()),
];

impl World {
    /// The disk of a machine without power: what was not synced may be lost.
    pub(super) fn lose_power(&mut self, who: Who) {
        let machine = &mut self.machines[who];
        let rng = &mut machine.rng;
        machine.disk = match machine.image.take() {
            None => machine.disk.crash(&mut |n| rng.below(n as u64) as usize),
            Some(number) => machine.disk.crash_with(|media| {
                let mut all = fates(media);
                self.summary.choices = all.len() as u64;
                all.swap_remove(number)
            }),
        };
    }

    /// See [`What::WipeMajority`](crate::faults::What::WipeMajority).
    pub(super) fn wipe_majority(&mut self, unheard_for: Time) {
        let last = self.history.log.last().expect("a history");
        let holders: Vec<Who> = self.book.holders(last.zxid, last.chain).into_iter().collect();
        let survivor = holders[self.rng.below(holders.len() as u64) as usize];
        for who in 0..self.machines.len() {
            self.die(who, true);
        }
        for who in 0..self.machines.len() {
            if who != survivor {
                self.empty(who);
                self.book.pages[who].as_new = true;
                self.book.pages[who].in_empty_majority = true;
                ports(None).for_each(|port| self.net.cut(survivor, who, port));
            }
            let wait = self.rng.below(unheard_for.min(2 * SECOND));
            self.heap.after(wait, Event::Start { who });
        }
    }

    pub(super) fn lose_log_disk(&mut self, who: Who, lasts: Time) {
        self.die(who, true);
        let state = self.machines[who].disk.state();
        let disk = MemDisk::with(state.clone());
        for path in state.names.keys().filter(|path| path.starts_with(self.dirs.data_log())) {
            disk.remove(path).expect("a file");
        }
        self.machines[who].disk = MemDisk::with(disk.state());
        self.book.pages[who].damaged = true;
        self.heap.after(lasts + MS, Event::Start { who });
    }

    /// The member must recognize this as damage, and not as an interrupted write.
    pub(super) fn flip_old_record(&mut self, who: Who) {
        self.die(who, false);
        let disk = MemDisk::with(self.machines[who].disk.state());
        let logs = oxkeeper::storage::names::logs(&disk, &self.dirs.log()).expect("a disk in memory");
        let newest = logs.last().expect("a log");
        disk.damage(&newest.path, |bytes| {
            let written = bytes.iter().rposition(|byte| *byte != 0).expect("records");
            bytes[written / 2] ^= 0x40;
        });
        self.machines[who].disk = disk;
        self.book.pages[who].damaged = true;
        let repaired = self.summary.repaired;
        self.start(who);
        assert!(self.summary.repaired > repaired, "I14: {} cuts acknowledged records off its log", id(who));
    }

    /// A member has a reason to refuse its leader only if the others have abandoned the history.
    pub(super) fn warned(&mut self, who: Who, warning: &LastCopyWarning) {
        self.say(|| format!("{} warns: {warning}", id(who)));
        if matches!(warning, LastCopyWarning::Refused(_)) && !self.note_refusal(who) {
            self.must(Some(format!("{} refuses its leader: {warning}", id(who))));
        }
    }

    /// A file of a member that is down is damaged, or gone. Others hold everything by now.
    pub(super) fn damage(&mut self, who: Who, number: usize) {
        assert!(self.can_spare(who), "the others are behind");
        let state = self.machines[who].disk.state();
        // By now the system has written everything to the medium.
        let disk = MemDisk::with(state.clone());
        let written = |path: &PathBuf| state.read(path)?.iter().rposition(|b| *b != 0).map(|last| last + 1);
        let files: Vec<(&PathBuf, usize)> =
            state.names.keys().filter_map(|path| Some((path, written(path)?))).collect();
        self.summary.choices = (files.len() * (WAYS.len() + 1)) as u64;
        let (path, written) = files[number / (WAYS.len() + 1)];
        let what = match WAYS.get(number % (WAYS.len() + 1)) {
            Some((what, edit)) => {
                disk.damage(path, |bytes| edit(bytes, written));
                what
            }
            None => {
                disk.remove(path).expect("a file");
                "it is gone"
            }
        };
        self.machines[who].disk = disk;
        self.book.pages[who].damaged = true;
        self.say(|| format!("{}: {}: {what}", id(who), path.display()));
    }
}
