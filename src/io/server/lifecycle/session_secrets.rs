//! Reads `sessionSecret.file`, and reports the clients whose passwords come from an older secret.
//!
//! The configuration loader does not read this file, so that tools work for users who must not see it.

use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use tracing::{info, warn};

use crate::config::Settings;
use crate::control::problem::{Problem, ProblemKind};
use crate::control::reload_socket::ReloadMode;
use crate::error::ExitCode;
use crate::os::disk::RealDisk;
use crate::os::entropy;
use crate::os::secrecy::can_be_reread;
use crate::replica::Shared;
use crate::server::failure::ServerFailure;
use crate::session::{SessionPasswords, SessionSecrets};
use crate::storage::{Dirs, session_secret};
use crate::tls::store::read_bounded;
use crate::types::session_secret::AutomaticSecret;
use crate::types::text_file::TextFile;

const MAX_FILE_BYTES: usize = 16 << 10;

/// The value of `sessionSecret.file` at the start or at the last reload.
static FILE: Mutex<Option<PathBuf>> = Mutex::new(None);

pub(super) fn read(settings: &Settings) -> Result<SessionSecrets, ServerFailure> {
    settings.auth.session_secret_file.as_deref().map_or_else(|| Ok(SessionSecrets::default()), read_file)
}

fn read_file(file: &Path) -> Result<SessionSecrets, ServerFailure> {
    let failure = |why: &str| {
        ServerFailure::config(Some("sessionSecret.file"), format!("{}: {why}", file.display()))
            .with_file(Some(file.to_owned()))
    };
    let bytes =
        read_bounded(file, MAX_FILE_BYTES).map_err(|e| failure(&format!("{}: {}", e.problem, e.remedy)))?;
    let text = TextFile::new(&bytes)
        .utf8()
        .ok_or_else(|| failure("it is not text: generate a secret with `openssl rand -hex 32`"))?;
    SessionSecrets::parse(text).map_err(|why| failure(&why.to_string()))
}

/// Returns whether the file has a line that is accepted, but does not look like one secret.
pub fn has_doubtful_line(settings: &Settings) -> bool {
    let file = settings.auth.session_secret_file.as_deref().filter(|file| can_be_reread(file));
    file.is_some_and(|file| read_file(file).is_ok_and(|secrets| !secrets.are_well_formed()))
}

/// Reads the secrets at startup.
pub(crate) fn load(settings: &Settings) -> Result<SessionPasswords, ServerFailure> {
    FILE.lock().clone_from(&settings.auth.session_secret_file);
    let passwords = SessionPasswords::new(read(settings)?);
    if settings.auth.session_secret_file.is_some() {
        log_fingerprints(&passwords.fingerprints());
    }
    Ok(passwords)
}

/// Reads the automatic secret at startup. A member that cannot read it gets it from the others.
pub(crate) fn load_automatic(passwords: &SessionPasswords, dirs: &Dirs) {
    match session_secret::load(&RealDisk::new(), dirs) {
        Ok(Some(secret)) => drop(passwords.set_automatic(secret)),
        Ok(None) => {}
        Err(why) => warn!("{why}; sessions from before this start may have to be opened again"),
    }
}

/// Makes the secret of a standalone server, unless it has one.
pub(crate) fn make_automatic(passwords: &SessionPasswords, dirs: &Dirs) -> Result<(), ServerFailure> {
    if passwords.automatic().is_some() || passwords.has_file() {
        return Ok(());
    }
    match session_secret::store(&RealDisk::new(), dirs, AutomaticSecret::held(entropy::key()?)) {
        Ok(stored) => drop(passwords.set_automatic(*stored.get())),
        // A server with a full disk must start, so that znodes can be deleted.
        Err(why) => warn!("{why}; session passwords do not depend on a secret until the next start"),
    }
    Ok(())
}

/// Reads the secrets again, and returns whether they have changed. After an error the previous ones stay in use.
pub(super) fn reload(settings: &Settings, shared: &Shared, mode: ReloadMode) -> Result<bool, ServerFailure> {
    FILE.lock().clone_from(&settings.auth.session_secret_file);
    let secrets = read(settings)?;
    let accepted = secrets.fingerprints();
    if would_end_sessions(shared, &accepted) {
        if mode == ReloadMode::Normal {
            let text = format!(
                "config: sessionSecret.file: a secret that sessions still use is missing: add it as the last line \
                 (`zookeeper` if there was none), or end those sessions with `oxkeeper reload --force --pid {}`",
                std::process::id()
            );
            return Err(ServerFailure::new(ExitCode::Invocation, text));
        }
        warn!("reload: a session secret was dropped, so its sessions end when their clients reconnect");
    }
    let has_changed = shared.config().passwords.replace(secrets);
    if has_changed {
        log_fingerprints(&accepted);
    }
    Ok(has_changed)
}

/// A server knows the secret only for its own connections. The owner of an ephemeral znode may be connected to
/// another member or to none, and is taken to use the secret that issues passwords. A rotation never drops that one.
fn would_end_sessions(shared: &Shared, accepted: &[u32]) -> bool {
    let current = shared.config().passwords.fingerprints();
    // The sessions of a secret that an earlier reload has dropped do not count again.
    let is_dropped = |secret: u32| current.contains(&secret) && !accepted.contains(&secret);
    let has_ephemerals = shared.store().tree.ephemerals_count() > 0;
    (has_ephemerals && is_dropped(current[0]))
        || shared.connections().iter().filter_map(|conn| conn.secret_fingerprint()).any(is_dropped)
}

/// Reports the connected clients that depend on a secret other than the first.
pub(super) fn problem(shared: &Shared) -> Option<Problem> {
    let passwords = Some(&shared.config().passwords).filter(|passwords| passwords.has_changed())?;
    let sessions = sessions_outside(shared, &passwords.fingerprints()[..1]);
    let what = format!("{sessions} sessions have a password from an older session secret");
    (sessions > 0).then(|| Problem::new(ProblemKind::OldSessionSecret, what))
}

/// Reports a file with which the next start would fail, or would end the sessions of this server's clients.
pub(super) fn file_problem(shared: &Shared) -> Option<Problem> {
    let file = FILE.lock().clone().filter(|file| can_be_reread(file))?;
    let issuing = shared.config().passwords.fingerprints()[0];
    let cause = match read_file(&file) {
        Ok(found) if found.fingerprints().contains(&issuing) => return None,
        Ok(_) => format!("{} lacks the secret that issues passwords now", file.display()),
        Err(why) => why.text,
    };
    Some(Problem::caused_by(ProblemKind::StartupFileUnusable, cause))
}

fn sessions_outside(shared: &Shared, fingerprints: &[u32]) -> usize {
    let conns = shared.connections();
    conns
        .iter()
        .filter_map(|conn| conn.secret_fingerprint())
        .filter(|used| !fingerprints.contains(used))
        .count()
}

fn log_fingerprints(fingerprints: &[u32]) {
    info!(
        "the session secrets have the fingerprints {fingerprints:08x?}; every member must accept the first"
    );
}
