//! Makes the committed zxid and the ensemble id survive a power failure.
//!
//! Both are overwritten in place without a sync, so that neither the log nor an election waits for them. A power
//! failure can leave them outdated or torn, and the member would then not recognize a stray history. A background
//! thread therefore copies them to a *checkpoint* every few seconds, and syncs it.
//!
//! The checkpoints are in the second and third page of the lineage file, so they are moved and deleted together
//! with the history that they describe. The two pages are written alternately, which leaves one of them intact.

use crate::disk::{Disk, DiskFile};
use crate::jute::Reader;
use crate::storage::names::{Dirs, LINEAGE};
use crate::types::Zxid;
use std::io;
use std::num::NonZeroU64;
use std::path::Path;

/// The size of the first page, which holds the lineage itself.
pub(super) const PAGE_BYTES: u64 = 4096;
const OFFSETS: [u64; 2] = [PAGE_BYTES, 2 * PAGE_BYTES];
const ENCODED_BYTES: usize = 20;

/// Of two checkpoints of one history, the later one compares greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Checkpoint {
    pub committed: Zxid,
    pub ensemble_id: Option<NonZeroU64>,
}

impl Checkpoint {
    fn encode(self) -> Vec<u8> {
        let id = self.ensemble_id.map_or(0, NonZeroU64::get);
        let mut bytes = [self.committed.0.to_be_bytes(), id.to_be_bytes()].concat();
        bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
        bytes
    }

    fn read_at(file: &impl DiskFile, offset: u64) -> Option<Checkpoint> {
        let mut bytes = [0; ENCODED_BYTES];
        file.read_at(&mut bytes, offset).ok()?;
        let mut fields = Reader::new(&bytes);
        let committed = Zxid(fields.i64().ok()?);
        let ensemble_id = NonZeroU64::new(fields.i64().ok()?.cast_unsigned());
        Some(Checkpoint { committed, ensemble_id }).filter(|checkpoint| checkpoint.encode() == bytes)
    }

    /// Returns the latest intact checkpoint in the snapshot directory `dir`.
    pub(super) fn read<D: Disk>(disk: &D, dir: &Path) -> Option<Checkpoint> {
        let file = disk.open_read(&dir.join(LINEAGE)).ok()?;
        OFFSETS.into_iter().filter_map(|offset| Checkpoint::read_at(&file, offset)).max()
    }

    /// Overwrites the older checkpoint, and returns the file for the caller to sync.
    pub(super) fn write<D: Disk>(self, disk: &D, dirs: &Dirs) -> io::Result<D::File> {
        let mut file = disk.open_write(&dirs.snap().join(LINEAGE))?;
        let [first, second] = OFFSETS.map(|offset| (Checkpoint::read_at(&file, offset), offset));
        let (_, offset) = first.min(second);
        file.write_all_at(&self.encode(), offset)?;
        Ok(file)
    }

    /// Durably removes both checkpoints. This needs no free space.
    pub(super) fn remove<D: Disk>(disk: &D, dirs: &Dirs) -> io::Result<()> {
        let mut file = disk.open_write(&dirs.snap().join(LINEAGE))?;
        file.set_len(PAGE_BYTES)?;
        file.sync().map(drop)
    }
}
