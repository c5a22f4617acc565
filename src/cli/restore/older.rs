//! `restore --accept-older`: completes a restore that a tool for ZooKeeper began by putting a snapshot into `version-2`.
//!
//! # Invariants
//!
//! * A directory that a server would start from is left alone. A higher epoch would let it win elections that it has to lose.
//! * The new epoch is durable before the records of the later history go, because they may be all that is left of the
//!   old epoch. An interrupted run can therefore be repeated.

use super::RestoreArgs;
use super::directory::{give_to_owner, move_records_aside, next_epoch, unused_suffix, write_epochs};
use crate::cli::fault::Fault;
use crate::os::disk::RealDisk;
use crate::storage::log_witness;
use crate::storage::recover::{OlderState, find_older_state, lock_dirs};
use std::io::ErrorKind;

/// Makes the older state in the directories of `args` the server's history.
pub fn accept(args: &RestoreArgs) -> Result<(), Fault> {
    let dirs = args.data.dirs()?;
    let disk = RealDisk::new();
    // Without that directory no Oxkeeper has run here, and locking would create it, possibly as root.
    if !args.dry_run && dirs.own().exists() {
        lock_dirs(&disk, &dirs)?;
    }
    let Some(OlderState { last, had }) = find_older_state(&disk, &dirs)? else {
        println!(
            "{} holds no older state than this server has had; nothing was changed",
            dirs.snap().display()
        );
        return Ok(());
    };
    let logged = Some(had.max(last).epoch()).filter(|epoch| *epoch > 0);
    let epoch = next_epoch(&dirs, [logged, args.epoch])?;
    if !args.dry_run {
        if let Some(epoch) = epoch {
            write_epochs(&disk, &dirs.snap(), epoch)?;
        }
        let witness = log_witness::path(&dirs);
        match std::fs::remove_file(&witness) {
            Err(e) if e.kind() != ErrorKind::NotFound => {
                return Err(Fault::io("cannot remove", &witness, &e));
            }
            _ => {}
        }
        give_to_owner(&dirs)?;
        move_records_aside(&dirs, &unused_suffix(&dirs))?;
    }
    let done = if args.dry_run { "would accept" } else { "accepted" };
    println!("{done} the state up to {last}, giving up the later transactions up to at least {had}");
    if let Some(epoch) = epoch {
        println!(
            "epoch {epoch}: do the same on every other member, with the same snapshot, before you start any of them"
        );
    }
    Ok(())
}
