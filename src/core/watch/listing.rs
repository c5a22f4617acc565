//! Incremental listings of the table of data watches, grouped by path (`wchp`) or by connection (`wchc`). A
//! listing is produced in batches, so that the caller can release the lock in between.
//!
//! # Invariants
//!
//! * A watch that exists for the whole duration of a listing appears exactly once, regardless of what changes
//!   between batches.
//! * Closed connections are not listed.

use super::table::mode;
use super::{DATA, WatchKind, Watches};
use crate::types::ConnId;

/// One entry of a listing. In a listing by path, each path is followed by the connections that watch it. In a
/// listing by connection, each connection is followed by the paths that it watches.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ListingEntry {
    /// A watched path.
    Path(Box<str>),
    /// A watching connection.
    Conn(ConnId),
}

/// The position of a listing in progress.
#[derive(Debug)]
pub(crate) struct Listing {
    by_path: bool,
    /// The record number of the next path or connection to list.
    next: u32,
    /// The connection whose paths are currently being listed.
    current_conn: Option<ConnId>,
}

impl Listing {
    /// Starts a listing of paths, each followed by the connections that watch it.
    pub(crate) fn by_path() -> Listing {
        Listing { by_path: true, next: 0, current_conn: None }
    }

    /// Starts a listing of connections, each followed by the paths that it watches. Only one such listing may
    /// be in progress at a time, because the table has a single cursor.
    pub(crate) fn by_connection() -> Listing {
        Listing { by_path: false, next: 0, current_conn: None }
    }
}

/// A copy of a watch of any kind.
pub(crate) struct ListedWatch {
    pub conn: ConnId,
    pub path: Box<str>,
    pub is_recursive: bool,
}

/// A watch as [`Watches::visit`] presents it.
pub struct WatchRecord<'a> {
    /// Unique among the present watches, and ascending within a scan.
    pub number: u64,
    pub conn: ConnId,
    pub path: &'a str,
    pub kind: WatchKind,
}

impl Watches {
    /// Calls `visit` for each watch with up to `limit` record numbers from `first`. Returns whether there are more.
    pub fn visit(&self, first: u32, limit: u32, visit: &mut impl FnMut(&WatchRecord<'_>)) -> bool {
        let end = self.records_end().min(first.saturating_add(limit));
        for record in first..end {
            let mut present = |(conn, path, modes): (ConnId, &str, u8), mode: u8, kind: WatchKind| {
                if modes & mode != 0 {
                    visit(&WatchRecord { number: record as u64 * 4 + kind as u64, conn, path, kind });
                }
            };
            // A persistent watch is in both tables.
            let data = self.data.watch(&self.conns, record);
            if let Some(watch) = data {
                present(watch, mode::STANDARD, WatchKind::Data);
            }
            if let Some(watch) = self.child.watch(&self.conns, record) {
                present(watch, mode::STANDARD, WatchKind::Child);
            }
            if let Some(watch) = data {
                present(watch, mode::PERSISTENT, WatchKind::Persistent);
                present(watch, mode::RECURSIVE, WatchKind::Recursive);
            }
        }
        end < self.records_end()
    }

    /// Appends the next batch of about `limit` entries to `out`. Returns whether there are more.
    pub(crate) fn list(&mut self, listing: &mut Listing, limit: usize, out: &mut Vec<ListingEntry>) -> bool {
        let enough = out.len() + limit;
        let end = if listing.by_path { self.data.paths_end() } else { self.conns.end() };
        // Bound the iterations as well as the output, because skipping unused record numbers also takes time.
        for _ in 0..limit {
            if listing.next >= end || out.len() >= enough {
                break;
            }
            if listing.by_path {
                self.list_path(listing.next, out);
            } else if self.list_connection(listing, enough, out) {
                continue;
            }
            listing.next += 1;
        }
        listing.next < end
    }

    /// Returns the data and child watches with up to `limit` record numbers from `first`, or `None` after the last.
    pub(crate) fn batch(&self, first: u32, limit: usize) -> Option<Vec<ListedWatch>> {
        let end = self.records_end();
        let watches = (first..end)
            .take(limit)
            .flat_map(|number| [self.data.watch(&self.conns, number), self.child.watch(&self.conns, number)])
            .flatten()
            .map(|(conn, path, modes)| ListedWatch {
                conn,
                path: path.into(),
                is_recursive: modes & mode::RECURSIVE != 0,
            });
        (first < end).then(|| watches.collect())
    }

    /// Returns an exclusive upper bound on the record numbers of watches.
    pub fn records_end(&self) -> u32 {
        self.data.watches_end().max(self.child.watches_end())
    }

    /// Returns the paths of the data watch and the child watch with this record number.
    pub fn paths_at(&self, number: u32) -> [Option<&str>; 2] {
        [&self.data, &self.child].map(|table| table.watch(&self.conns, number).map(|(_, path, _)| path))
    }

    fn list_path(&self, path: u32, out: &mut Vec<ListingEntry>) {
        if let Some((path, conns)) = self.data.watchers(&self.conns, path) {
            out.push(ListingEntry::Path(path.into()));
            out.extend(conns.into_iter().map(ListingEntry::Conn));
        }
    }

    /// Starts or continues listing the paths of the connection at `listing.next`. Returns whether it may have
    /// more paths.
    fn list_connection(&mut self, listing: &mut Listing, enough: usize, out: &mut Vec<ListingEntry>) -> bool {
        let conn = self.conns.get(listing.next).filter(|conn| conn.alive && conn.held[DATA].listed);
        match (conn, listing.current_conn) {
            (Some(conn), Some(within)) if conn.id == within => {}
            (Some(conn), None) => {
                self.data.begin_listing(&conn.held[DATA]);
                listing.current_conn = Some(conn.id);
                out.push(ListingEntry::Conn(conn.id));
            }
            // There is nothing to list here: the record is unused, or its connection has closed. If a
            // different connection has taken over the record, that connection arrived after the listing began
            // and may be skipped.
            _ => {
                listing.current_conn = None;
                return false;
            }
        }
        while out.len() < enough {
            let Some(path) = self.data.next_listed() else {
                listing.current_conn = None;
                return false;
            };
            out.push(ListingEntry::Path(path.into()));
        }
        true
    }
}
