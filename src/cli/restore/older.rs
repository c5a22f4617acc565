//! `restore --accept-older`: completes a restore that a ZooKeeper backup tool started by copying a snapshot
//! into `version-2`.
//!
//! Such tools do not know about Oxkeeper's records of how far the history reached, so the server takes the
//! older snapshot for a loss of data, and lets any newer history win. This command moves those records aside
//! and starts a new epoch.
//!
//! # Invariants
//!
//! * If the files hold all of the recorded history, nothing is changed. Raising the epoch would let that
//!   server win an election against members that have newer data.
//! * The new epoch is durable before the records of the newer history are moved aside, because those records
//!   may be the only remaining evidence of the highest epoch that was used. An interrupted run can therefore
//!   be repeated.

use super::RestoreArgs;
use super::directory::{begin_chosen_epoch, move_records_aside, next_epoch, refuse_if_in_use, unused_suffix};
use super::report::Report;
use crate::cli::directories::owner::act_as_owner;
use crate::cli::error::CommandError;
use crate::os::disk::RealDisk;
use crate::storage::log_witness;
use crate::storage::recover::{OlderState, find_older_state, lock_dirs};
use crate::types::Zxid;
use std::io::ErrorKind;

/// Accepts the older state in the data directories as the server's history, giving up the later transactions.
pub(super) fn accept(args: &RestoreArgs, report: &mut Report) -> Result<(), CommandError> {
    let dirs = args.data.dirs()?;
    let _owner = if args.dry_run { None } else { act_as_owner(&dirs)? };
    let disk = RealDisk::new();
    // If the `oxkeeper` directory is missing, Oxkeeper has never run here. Taking the lock would create the
    // directory.
    if !args.dry_run && dirs.oxkeeper().exists() {
        refuse_if_in_use(&dirs)?;
        lock_dirs(&disk, &dirs)?;
    }
    let older = find_older_state(&disk, &dirs)?;
    report.set("data_dir", dirs.data().to_string_lossy());
    report.set("older", older.is_some());
    let Some(OlderState { last, previous_last: had }) = older else {
        report.set("applied", false);
        report.line(&format!(
            "the data in {} is not older than the last state of this server; nothing was changed",
            dirs.snap().display()
        ));
        return Ok(());
    };
    if last == Zxid::ZERO && had.epoch() > 0 && args.epoch.is_none() {
        return Err(CommandError::Refused(format!(
            "{} holds an empty tree, which would replace the data of the other members; start this member, and it \
             fetches their data; if you do want an empty tree, add --epoch {}; nothing was changed",
            dirs.snap().display(),
            had.epoch()
        )));
    }
    // The zxids of a standalone server have epoch 0, and such a server needs no epoch files.
    let logged = Some(had.max(last).epoch()).filter(|epoch| *epoch > 0);
    let epoch = next_epoch(&dirs, [logged, args.epoch])?;
    if !args.dry_run {
        if let Some(epoch) = epoch {
            begin_chosen_epoch(&disk, &dirs.snap(), epoch)?;
        }
        // The witness file states that `dataLogDir` contains the marks that record how far the logs were
        // synced. The marks are about to be moved aside. If the witness file remained, the server would
        // conclude that it has lost its log directory.
        let witness = log_witness::path(&dirs);
        match std::fs::remove_file(&witness) {
            Err(e) if e.kind() != ErrorKind::NotFound => {
                return Err(CommandError::io("cannot remove", &witness, &e));
            }
            _ => {}
        }
        move_records_aside(&dirs, &unused_suffix(&dirs))?;
    }
    report.set("zxid", last.to_string());
    report.set("previous_zxid", had.to_string());
    report.set("epoch", epoch);
    let done = if args.dry_run { "would accept" } else { "accepted" };
    report.line(&format!(
        "{done} the state at {last}, giving up all later transactions (the server had reached at least \
         {had})"
    ));
    if let Some(epoch) = epoch {
        report.line(&format!(
            "epoch {epoch}: run this command on every other member, with the same snapshot, before you \
             start any member"
        ));
    }
    Ok(())
}
