//! An external merge sort that puts any number of znodes into depth-first order.
//!
//! Znodes are collected in memory up to `DIFF_RUN_BYTES`, then sorted and written to a temporary file as one
//! run. The runs are merged as the result is read.
//!
//! # Invariants
//!
//! * Memory use is limited to one run, plus one znode and one read buffer for each run on disk.
//! * Temporary files are unlinked as soon as they are created, so they disappear when the process exits.

use super::row::{StatFields, ZnodeKind, ZnodeSummary, compare_paths};
use crate::common::error::CommandError;
use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

/// Bytes of znodes that a comparison sorts in memory before it spills them to a temporary file.
const DIFF_RUN_BYTES: usize = 12 << 20;

/// Collects znodes in any order and sorts them.
pub(crate) struct Sorter {
    folder: PathBuf,
    rows: Vec<ZnodeSummary>,
    bytes: usize,
    limit: usize,
    runs: Vec<File>,
}

impl Sorter {
    /// Creates a sorter that puts its temporary files in `folder`.
    pub(crate) fn new(folder: PathBuf) -> Sorter {
        // Growing the vector step by step would leave its earlier buffers mapped, and they count towards
        // `RLIMIT_DATA`.
        let rows = Vec::with_capacity(DIFF_RUN_BYTES.div_ceil(size_of::<ZnodeSummary>()));
        Sorter { folder, rows, bytes: 0, limit: DIFF_RUN_BYTES, runs: Vec::new() }
    }

    /// Adds a znode. Writes a run to disk if the memory limit is reached.
    pub(crate) fn push(&mut self, row: ZnodeSummary) -> Result<(), CommandError> {
        self.bytes += row.memory_size();
        self.rows.push(row);
        if self.bytes >= self.limit { self.spill() } else { Ok(()) }
    }

    fn sort(&mut self) {
        self.rows.sort_unstable_by(|a, b| compare_paths(&a.path, &b.path));
    }

    /// Sorts the znodes in memory and writes them to a new temporary file.
    fn spill(&mut self) -> Result<(), CommandError> {
        self.sort();
        let file = unlinked_temp_file(&self.folder)?;
        let write = |file: &File| -> io::Result<()> {
            let mut out = BufWriter::with_capacity(1 << 18, file);
            self.rows.iter().try_for_each(|row| encode(row, &mut out))?;
            out.flush()
        };
        write(&file).map_err(|e| CommandError::io("cannot write a temporary file in", &self.folder, &e))?;
        self.runs.push(file);
        self.rows.clear();
        self.bytes = 0;
        Ok(())
    }

    /// Returns a reader that yields all znodes in sorted order.
    pub(crate) fn finish(mut self) -> Result<SortedZnodes, CommandError> {
        let mut sorted =
            SortedZnodes { folder: self.folder.clone(), runs: Vec::new(), heap: BinaryHeap::new() };
        if self.runs.is_empty() {
            self.sort();
            sorted.add(SortedRun::Memory(std::mem::take(&mut self.rows).into_iter()))?;
            return Ok(sorted);
        }
        self.spill()?;
        for mut file in self.runs {
            file.seek(SeekFrom::Start(0))
                .map_err(|e| CommandError::io("cannot read a temporary file in", &self.folder, &e))?;
            sorted.add(SortedRun::File(BufReader::with_capacity(1 << 16, file)))?;
        }
        Ok(sorted)
    }
}

/// Creates a temporary file in `folder` that has no name, so that only the returned handle refers to it.
fn unlinked_temp_file(folder: &Path) -> Result<File, CommandError> {
    tempfile::tempfile_in(folder)
        .map_err(|e| CommandError::io("cannot create a temporary file in", folder, &e))
}

/// A sorted sequence of znodes.
enum SortedRun {
    Memory(std::vec::IntoIter<ZnodeSummary>),
    File(BufReader<File>),
}

impl SortedRun {
    fn next(&mut self) -> io::Result<Option<ZnodeSummary>> {
        match self {
            SortedRun::Memory(rows) => Ok(rows.next()),
            SortedRun::File(file) => decode(file),
        }
    }
}

/// The next znode of a run, and the index of that run. The ordering is reversed, so that `BinaryHeap`, a
/// max-heap, yields the smallest path first.
struct RunHead(ZnodeSummary, usize);

impl PartialEq for RunHead {
    fn eq(&self, other: &RunHead) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for RunHead {}

impl PartialOrd for RunHead {
    fn partial_cmp(&self, other: &RunHead) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for RunHead {
    fn cmp(&self, other: &RunHead) -> Ordering {
        compare_paths(&other.0.path, &self.0.path)
    }
}

/// Yields znodes in sorted order by merging the runs.
pub(crate) struct SortedZnodes {
    folder: PathBuf,
    runs: Vec<SortedRun>,
    heap: BinaryHeap<RunHead>,
}

impl SortedZnodes {
    fn add(&mut self, run: SortedRun) -> Result<(), CommandError> {
        self.runs.push(run);
        self.pull(self.runs.len() - 1)
    }

    /// Moves the next znode of the run with index `at` into the heap.
    fn pull(&mut self, at: usize) -> Result<(), CommandError> {
        let next = self.runs.get_mut(at).map_or(Ok(None), SortedRun::next);
        if let Some(row) =
            next.map_err(|e| CommandError::io("cannot read a temporary file in", &self.folder, &e))?
        {
            self.heap.push(RunHead(row, at));
        }
        Ok(())
    }

    /// Returns the next znode, or `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<ZnodeSummary>, CommandError> {
        let Some(RunHead(row, at)) = self.heap.pop() else { return Ok(None) };
        self.pull(at)?;
        Ok(Some(row))
    }
}

fn encode(row: &ZnodeSummary, out: &mut dyn Write) -> io::Result<()> {
    let n = &row.numbers;
    out.write_all(&(row.path.len() as u32).to_be_bytes())?;
    out.write_all(row.path.as_bytes())?;
    let (kind, owner) = match row.kind {
        ZnodeKind::Persistent => (0, 0),
        ZnodeKind::ContainerOrTtl => (1, 0),
        ZnodeKind::Ephemeral(id) => (2, id),
    };
    for number in [kind, owner, row.len, n.czxid, n.mzxid, n.pzxid, n.ctime, n.mtime] {
        out.write_all(&number.to_be_bytes())?;
    }
    out.write_all(&n.version.to_be_bytes())?;
    out.write_all(&n.aversion.to_be_bytes())?;
    out.write_all(&row.data)?;
    out.write_all(&row.acl)
}

fn decode(from: &mut dyn Read) -> io::Result<Option<ZnodeSummary>> {
    let mut len = [0; 4];
    match from.read_exact(&mut len) {
        Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        other => other?,
    }
    let mut path = vec![0; u32::from_be_bytes(len) as usize];
    from.read_exact(&mut path)?;
    let path = String::from_utf8(path).map_err(|_| io::ErrorKind::InvalidData)?;
    let mut long = || -> io::Result<i64> {
        let mut bytes = [0; 8];
        from.read_exact(&mut bytes)?;
        Ok(i64::from_be_bytes(bytes))
    };
    let kind = long()?;
    let owner = long()?;
    let len = long()?;
    // The `Stat` fields follow. `version` and `aversion` were written as two adjacent `i32` values, and are
    // read together as the `i64` `versions`.
    let czxid = long()?;
    let mzxid = long()?;
    let pzxid = long()?;
    let ctime = long()?;
    let mtime = long()?;
    let versions = long()?;
    let mut data = [0; 16];
    let mut acl = [0; 16];
    from.read_exact(&mut data)?;
    from.read_exact(&mut acl)?;
    let kind = match kind {
        0 => ZnodeKind::Persistent,
        1 => ZnodeKind::ContainerOrTtl,
        _ => ZnodeKind::Ephemeral(owner),
    };
    let numbers = StatFields {
        czxid,
        mzxid,
        pzxid,
        ctime,
        mtime,
        version: (versions >> 32) as i32,
        aversion: versions as i32,
    };
    Ok(Some(ZnodeSummary { path, kind, len, data, acl, numbers }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Acl;

    #[test]
    fn sorting_on_disk_and_in_memory_gives_the_same_order() {
        let folder = tempfile::tempdir().unwrap();
        let rows: Vec<ZnodeSummary> = (0..500)
            .map(|i| {
                let numbers =
                    StatFields { czxid: i, version: i as i32 - 9, aversion: -1, ..StatFields::default() };
                let kind = [ZnodeKind::Persistent, ZnodeKind::ContainerOrTtl, ZnodeKind::Ephemeral(-i)]
                    [(i % 3) as usize];
                let path = format!("/n{}/{}", i * 7 % 50, i);
                ZnodeSummary::new(path, kind, Some(&i.to_be_bytes()), &[Acl::open()], numbers)
            })
            .collect();
        let sorted = |limit: usize| {
            let mut sorter = Sorter { limit, ..Sorter::new(folder.path().to_owned()) };
            rows.iter().for_each(|r| sorter.push(r.clone()).unwrap());
            let mut sorted = sorter.finish().unwrap();
            let mut all = Vec::new();
            while let Some(row) = sorted.next().unwrap() {
                all.push(row);
            }
            all
        };
        let all = sorted(usize::MAX);
        assert_eq!(all.len(), 500);
        assert!(all.is_sorted_by(|a, b| compare_paths(&a.path, &b.path) == Ordering::Less));
        assert_eq!(sorted(5000), all);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0, "temporary files must be unlinked");
    }
}
