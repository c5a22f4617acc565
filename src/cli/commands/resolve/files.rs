//! Handles a member that waits because of the condition of its own files.

use crate::backup::offline::directory::unused_suffix;
use crate::backup::offline::staging::create_directory;
use crate::common::error::CommandError;
use crate::config::settings::Compression;
use crate::disk::Disk as _;
use crate::host::repair;
use crate::os::disk::RealDisk;
use crate::replica::Rebuild;
use crate::storage::error::WithoutRemedy;
use crate::storage::extent::{Extent, measure_history};
use crate::storage::names::SegmentFile;
use crate::storage::recover::{record_longer_history, recorded_last};
use crate::storage::side_files::{read_lineage, replace_lineage};
use crate::storage::{Dirs, Epochs, SnapshotWriter, StorageError, discarded, log_witness, names};
use crate::tree::TreeConfig;
use crate::types::Zxid;
use std::path::Path;

pub(super) enum Condition {
    Complete {
        last: Zxid,
    },
    /// The member has no transactions of an ensemble, or has just been restored.
    Unconfirmed {
        last: Zxid,
    },
    Shortened {
        last: Zxid,
        previous_last: Zxid,
    },
    Damaged(StorageError),
}

impl Condition {
    pub(super) fn of(disk: &RealDisk, dirs: &Dirs) -> Result<Condition, CommandError> {
        let is_restored = |last: Zxid| read_lineage(disk, &dirs.snap()).is_chosen_after(last.epoch());
        Ok(match log_witness::check(disk, dirs).and_then(|()| verify(disk, dirs)) {
            Ok(Extent { last, previous_last: Some(previous_last) }) => {
                Condition::Shortened { last, previous_last }
            }
            Ok(Extent { last, .. }) if last.epoch() == 0 || is_restored(last) => {
                Condition::Unconfirmed { last }
            }
            Ok(Extent { last, .. }) => Condition::Complete { last },
            Err(damage) if damage.is_damage() => Condition::Damaged(damage),
            Err(other) => return Err(other.into()),
        })
    }

    /// Returns whether the member is known to have lost data.
    pub(super) fn has_lost_data(&self) -> bool {
        matches!(self, Condition::Shortened { .. } | Condition::Damaged(_))
    }

    pub(super) fn print(&self, disk: &RealDisk, dirs: &Dirs) {
        match self {
            Condition::Complete { last } | Condition::Unconfirmed { last } => {
                println!("Its files reach {last}.")
            }
            Condition::Shortened { last, previous_last } if previous_last.counter() == 0 => {
                println!("Its files reach {last}, but it may have had more.")
            }
            Condition::Shortened { last, previous_last } => {
                println!("Its files reach {last}, but it once had transactions up to {previous_last}.")
            }
            Condition::Damaged(damage) => {
                println!("Its files cannot be used: {}.", WithoutRemedy(damage));
                if let Some(last) = recorded_last(disk, dirs) {
                    println!("It had transactions up to at least {last}.");
                }
            }
        }
    }

    pub(super) fn print_choices(&self, dirs: &Dirs) {
        if is_standalone(dirs) {
            return self.print_standalone_choices();
        }
        let effect = match self {
            Condition::Complete { .. } => {
                println!("If it does not join the others, these files may be the last copy of the data.");
                return println!(
                    "Compare them with oxkeeper diff. To give them up, stop it and add --keep other --force."
                );
            }
            Condition::Unconfirmed { last: Zxid::ZERO } | Condition::Shortened { last: Zxid::ZERO, .. } => {
                "stops waiting for absent voters, and fetches the data of the running ones, if they have any; the writes that only \
                 the absent voters have are then lost"
            }
            Condition::Unconfirmed { .. } | Condition::Shortened { .. } => {
                "stops waiting for absent voters; the writes that only they have are then lost"
            }
            Condition::Damaged(_) => {
                "keeps what can still be read; later writes are lost unless another voter has them"
            }
        };
        println!(
            "Nothing needs to be done if this member joins the others, which may need you to start the absent voters."
        );
        println!("Otherwise, stop this member and run the command again with one of these options:");
        println!("  --keep local           {effect}");
        println!("  --keep other --force   gives up all of this member's data; its files are moved aside");
    }

    fn print_standalone_choices(&self) {
        match self {
            Condition::Damaged(_) => println!(
                "These are the files of a standalone server. Restore a backup, or add --keep local to keep what \
                 can still be read; later writes are then lost."
            ),
            _ => println!("These are the files of a standalone server, so there is no history to choose."),
        }
    }

    /// Lets the member take part with what it has. It still votes for a member that has more.
    pub(super) fn keep(&self, disk: &RealDisk, dirs: &Dirs) -> Result<(), CommandError> {
        if let Condition::Damaged(_) = self {
            keep_readable_part(disk, dirs)?;
            let next = if is_standalone(dirs) {
                "Start the server."
            } else {
                "Start all voters; the best history then leads."
            };
            println!("{next}");
            return Ok(());
        }
        let mut lineage = read_lineage(disk, &dirs.snap());
        lineage.waive_wait();
        replace_lineage(disk, &dirs.snap(), &lineage)?;
        println!(
            "Start this member. It votes for the best history among the voters that it can reach. If other \
             members are waiting too, run the same command on them."
        );
        if let Condition::Unconfirmed { last: Zxid::ZERO } = self {
            println!("If none of them has data, they begin to serve an empty tree after initLimit ticks.");
        }
        Ok(())
    }
}

/// Returns whether nothing in the directories belongs to a member of an ensemble.
fn is_standalone(dirs: &Dirs) -> bool {
    let epochs = [names::ACCEPTED_EPOCH, names::CURRENT_EPOCH].map(|name| dirs.snap().join(name));
    epochs.into_iter().chain([dirs.data().join("myid")]).all(|path| matches!(path.try_exists(), Ok(false)))
}

fn verify(disk: &RealDisk, dirs: &Dirs) -> Result<Extent, StorageError> {
    let extent = measure_history(disk, dirs)?;
    Epochs::check(disk, dirs, extent.last).map(|()| extent)
}

pub(super) fn keep_readable_part(disk: &RealDisk, dirs: &Dirs) -> Result<(), CommandError> {
    let previous_last = recorded_last(disk, dirs);
    create_directory(&dirs.log())?;
    restore_first_snapshot(disk, dirs)?;
    if names::snapshots(disk, &dirs.snap())?.is_empty()
        && names::logs(disk, &dirs.log())?.first().is_some_and(|log| log.first.counter() == 1)
    {
        return Err(CommandError::Refused(
            "there is no snapshot, and the logs begin in a later epoch, so znodes may be missing; if no member \
             has more data, as can happen with the files of ZooKeeper 3.4, start all members once with \
             snapshot.trust.empty=true and selfRepair=false; otherwise use --keep other --force".to_owned()));
    }
    let is_cut = measure_history(disk, dirs).is_err();
    if verify(disk, dirs).is_err() {
        let name = names::set_aside_name(&unused_suffix(dirs));
        for folder in dirs.folders() {
            let backup = folder.with_file_name(&name);
            create_directory(&backup)?;
            copy_files(disk, &folder, &backup)
                .map_err(|e| CommandError::io("cannot copy the files to", &backup, &e))?;
            println!("The files were copied to {}.", backup.display());
        }
        if !repair::discard_damage(disk, dirs)? {
            return Err(CommandError::Refused(
                "no history can be read from these files; use --keep other --force, or restore a backup"
                    .to_owned(),
            ));
        }
    }
    let last = measure_history(disk, dirs)?.last;
    // A member must wait for the other voters even if its log is whole, because it may have lost an epoch or a later
    // snapshot. The start of the next epoch records that without naming a transaction that would then count as lost.
    let unknown_end = if is_cut {
        last.next()
    } else {
        last.epoch().checked_add(1).filter(|_| !is_standalone(dirs)).map(|epoch| Zxid::new(epoch, 0))
    };
    let known_end = previous_last.filter(|previous| *previous > last);
    if let Some(end) = known_end.or(unknown_end) {
        record_longer_history(disk, dirs, end)?;
    }
    if Epochs::check(disk, dirs, last).is_err() {
        Epochs::repair(disk, dirs, last)?;
    }
    println!("This member keeps its history up to {last}.");
    Ok(())
}

/// Replaces missing snapshots with the empty one, if the logs reach back to the first transaction.
fn restore_first_snapshot(disk: &RealDisk, dirs: &Dirs) -> Result<(), CommandError> {
    if names::snapshots(disk, &dirs.snap())?.is_empty()
        && names::logs(disk, &dirs.log())?.first().is_some_and(SegmentFile::begins_history)
    {
        let (head, nodes, _) = Rebuild::new(TreeConfig::default()).fresh();
        let mut writer = SnapshotWriter::begin(disk, &dirs.snap(), Zxid::ZERO, &head, Compression::None)?;
        writer.chunk(&nodes)?;
        writer.finish(None, None)?;
    }
    Ok(())
}

fn copy_files(disk: &RealDisk, from: &Path, to: &Path) -> std::io::Result<()> {
    for file in disk.list(from)?.iter().filter(|entry| !entry.is_dir) {
        discarded::copy(disk, &from.join(&file.name), to)?;
    }
    let _files = disk.sync_dir(to)?;
    disk.sync_dir(&to.with_file_name(".")).map(drop)
}
