//! Keeps the [record of membership](member_record) up to date, and refuses a standalone start while it exists.

use std::path::Path;

use tracing::warn;

use crate::config::Settings;
use crate::config::quorum::Ensemble;
use crate::os::disk::RealDisk;
use crate::server::failure::ServerFailure;
use crate::storage::error::WithoutRemedy;
use crate::storage::{Dirs, member_record};
use crate::types::ServerId;
use crate::types::text::shell_word;

/// Records whether the active configuration has a voter other than `me`. An observer has the record too, because its
/// clients would be harmed in the same way.
pub(super) fn record(dirs: &Dirs, ensemble: &Ensemble, me: ServerId) {
    let has_other_voters = ensemble.participants().any(|voter| voter.cast_signed() != me.0);
    // A member must be able to start on a full disk.
    if let Err(error) = member_record::set(&RealDisk::new(), dirs, has_other_voters) {
        warn!("{}; the next start will try again", WithoutRemedy(&error));
    }
}

/// Fails if `settings` would make a member of an ensemble serve on its own.
pub(crate) fn refuse_standalone(settings: &Settings) -> Result<(), ServerFailure> {
    let dirs = Dirs::new(&settings.storage.data_dir, &settings.storage.data_log_dir);
    // Recovery reports a directory that cannot be read.
    if settings.quorum.is_distributed() || !member_record::exists(&RealDisk::new(), &dirs).unwrap_or(false) {
        return Ok(());
    }
    let text = format!(
        "this server is a member of an ensemble, but its configuration lists no other voter, so it would serve on \
         its own and could grant the same locks as the ensemble; restore the server.N lines; to make it a standalone \
         server instead, stop the other members or remove it from their clients' connect strings, and run: oxkeeper \
         resolve --standalone {}",
        data_options(&dirs)
    );
    Err(ServerFailure::config(None, text))
}

/// Returns the options with which a printed command finds `dirs`. Unlike `--config`, they do not depend on the
/// server's working directory or environment.
pub(super) fn data_options(dirs: &Dirs) -> String {
    let option = |name: &str, path: &Path| {
        let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        format!("--{name} {}", shell_word(&path.to_string_lossy()))
    };
    let mut options = vec![option("data-dir", dirs.data())];
    options.extend(dirs.are_separate().then(|| option("data-log-dir", dirs.data_log())));
    options.join(" ")
}
