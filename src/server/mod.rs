//! A running server: threads and queues around the driver, from start to end.
//!
//! | module | |
//! |---|---|
//! | [`runtime`] | threads from start to end: core loop, disk, snapshots |
//! | [`clients`] | client ports, their TLS, and the service behind connections |
//! | [`auth`] | logins, their refusals, sessions without a login |
//! | [`ensemble`] | a member of an ensemble: its connections and files |
//! | [`telemetry`] | metrics, four-letter words, the audit log |
//! | [`admin`] | the HTTP admin server, the console and the rescue socket |
//! | [`lifecycle`] | the check before a start, warnings, reload, the service manager |
//!
//! # Invariants
//!
//! * A port in use, a refused configuration or a damaged directory ends the start with one
//!   sentence and its cure, before anything is served.
//! * Nothing is served before recovery is complete, and nothing after the storage failed.
//! * A panic of a vital thread ends the process: there is no half-alive server.

pub mod admin;
pub mod auth;
pub mod clients;
pub mod ensemble;
mod failure;
pub mod lifecycle;
pub mod runtime;
pub mod telemetry;

use std::sync::Arc;

use tokio::sync::mpsc;
use tracing::{error, info, warn};

use crate::config::Settings;
use crate::error::ExitCode;
use crate::os::notify::Notify;
use crate::os::rlimit;
use crate::os::signal::{Ending, SignalRequest, Signals};
use crate::tls::fips;
pub use failure::Failure;
use lifecycle::reload::Fresh;
use lifecycle::{reload, systemd, warnings};
use runtime::{start, stop};

/// Runs a server until it is asked to end. `again` reads the configuration anew, at SIGHUP.
///
/// # Errors
///
/// It could not start, or its storage failed.
pub fn run(mut settings: Settings, again: &mut dyn FnMut() -> Fresh) -> Result<(), Failure> {
    ensemble::setup::recall(&mut settings)?;
    start::refuse(&settings)?;
    let notify = Notify::from_environment().map(Arc::new);
    let manager = Manager { notify, with_quorum: settings.safety.ready_with_quorum };
    if fips::FIPS {
        info!("{}", fips::NOTE);
    }
    warnings::protect(&settings);
    let system = |e: std::io::Error| Failure::new(ExitCode::Unexpected, format!("cannot start: {e}"));
    let open_files = rlimit::raise_open_files();
    let runtime = start::runtime().map_err(system)?;
    let inside = runtime.enter();
    let mut signals = Signals::new().map_err(system)?;
    let (failed, mut failures) = mpsc::unbounded_channel();
    let mut starting = start::Starting::listen(settings, open_files, failed)?;
    if manager.notify.as_ref().is_some_and(|notify| !starting.front.watchdog.feed(notify)) {
        warn!("the service manager's watchdog is too hasty for a server at rest: set WatchdogSec=10 or more");
    }
    let failed_start = starting.failed();
    let recovery = starting.recovery();
    let recovered = runtime.block_on(async {
        tokio::select! {
            biased;
            signal = signals.ending() => Err(signal),
            recovered = recovery => Ok(recovered),
        }
    });
    let recovered = match recovered {
        Ok(Ok(recovered)) => recovered,
        Ok(Err(panicked)) => Err(Failure::new(ExitCode::Unexpected, panicked.to_string())),
        Err(signal) => {
            info!("{signal} during the start: nothing was served yet, the end");
            runtime.shutdown_background();
            return Ok(());
        }
    };
    let mut running = match recovered.and_then(|recovered| starting.serve(recovered)) {
        Ok(running) => running,
        Err(failure) => {
            failed_start();
            return Err(failure);
        }
    };
    let outcome = until_the_end(&runtime, &mut running, &mut signals, &mut failures, &manager, again);
    drop(inside);
    conclude(outcome, running, runtime, manager.notify.as_deref())
}

/// The service manager, and when it is told that the server is ready.
struct Manager {
    notify: Option<Arc<Notify>>,
    with_quorum: bool,
}

/// Serves until a signal or a failure ends it; a SIGHUP does not.
fn until_the_end(
    runtime: &tokio::runtime::Runtime,
    running: &mut stop::Running,
    signals: &mut Signals,
    failures: &mut mpsc::UnboundedReceiver<Failure>,
    manager: &Manager,
    again: &mut dyn FnMut() -> Fresh,
) -> Result<Ending, Option<Failure>> {
    if let Some(notify) = &manager.notify {
        let told = systemd::tell(Arc::clone(&running.front), Arc::clone(notify), manager.with_quorum);
        running.tasks.push(tokio::spawn(told));
    }
    loop {
        let asked = runtime.block_on(async {
            tokio::select! {
                asked = signals.next() => Ok(asked),
                failure = failures.recv() => Err(failure),
            }
        });
        match asked? {
            SignalRequest::Reload => reload(running, manager, again),
            SignalRequest::End(signal) => return Ok(signal),
        }
    }
}

/// Takes over what can change, on this thread, which serves nobody.
fn reload(running: &stop::Running, manager: &Manager, again: &mut dyn FnMut() -> Fresh) {
    info!("SIGHUP: keys, keytab and configuration are read again");
    let was_ready = !manager.with_quorum || running.front.serving().is_some();
    let notify = manager.notify.as_deref().filter(|_| was_ready);
    if let Some(notify) = notify {
        notify.reloading();
    }
    reload::apply(&running.front, running.auth.as_deref(), again);
    if let Some(notify) = notify {
        notify.ready(&systemd::status(&running.front));
    }
}

/// The end, for whatever reason.
fn conclude(
    outcome: Result<Ending, Option<Failure>>,
    running: stop::Running,
    runtime: tokio::runtime::Runtime,
    notify: Option<&Notify>,
) -> Result<(), Failure> {
    let result = match outcome {
        Ok(signal) => {
            info!("{signal}: ending; requests under way are finished first");
            Ok(())
        }
        Err(failure) => {
            Err(failure.unwrap_or_else(|| Failure::new(ExitCode::Unexpected, "bug: nobody serves")))
        }
    };
    if let Some(notify) = notify {
        notify.stopping(match &result {
            Ok(()) => "ending: leadership, requests under way, connections",
            Err(failure) => &failure.text,
        });
    }
    running.stop(if result.is_ok() { stop::StopCause::Signal } else { stop::StopCause::Failure });
    runtime.shutdown_background();
    match &result {
        Ok(()) => info!("ended"),
        Err(failure) => error!("ended: {}", failure.text),
    }
    result
}
