//! The server's diagnostic log, which is written to standard error or to a rotating file.
//!
//! | module | purpose |
//! |---|---|
//! | `format` | formats events as plain text or for journald |
//! | `level` | parses the log level, including levels for individual modules |
//! | `sink` | queues lines and writes them on a background thread |
//! | `rolling` | rotates the log file by size |
//!
//! # Invariants
//!
//! * Logging never blocks a server thread on I/O. Lines go into a bounded queue. If the queue is full they
//!   are dropped, and the number of dropped lines is logged later.
//! * Each event is exactly one line. Control characters, which may come from clients, are escaped.

mod format;
mod level;
mod rolling;
mod sink;

pub use format::LogFormat;
pub(crate) use level::AUDIT_TARGET;
pub use level::LogLevel;
pub(crate) use rolling::{RollingFile, numbered, rotate};

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Registry, reload};

use sink::LogQueue;

/// The format and the queue of the installed log, for the panic hooks.
static INSTALLED: OnceLock<(LogFormat, Arc<LogQueue>)> = OnceLock::new();

/// The logging configuration.
#[derive(Debug, Clone)]
pub struct LogOptions {
    /// Which events are logged.
    pub level: LogLevel,
    /// The line format. If `None`, the journal format is used when the log goes to journald, and the text
    /// format otherwise.
    pub format: Option<LogFormat>,
    /// The file to log to, or `None` for standard error.
    pub file: Option<LogFileOptions>,
}

/// The settings for a rotating log file.
#[derive(Debug, Clone)]
pub struct LogFileOptions {
    /// The path of the current file. Older files are named `<path>.1`, `<path>.2` and so on.
    pub path: PathBuf,
    /// The size in bytes at which the file is rotated.
    pub max_bytes: u64,
    /// The number of older files to keep.
    pub keep: u32,
}

/// An error from setting up or reconfiguring the log.
#[derive(Debug)]
pub enum LogError {
    /// The file cannot be opened.
    File(PathBuf, io::Error),
    /// The writer thread could not be started, or the `tracing` subscriber could not be installed or updated.
    System(String),
}

impl fmt::Display for LogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogError::File(path, e) => {
                write!(
                    f,
                    "cannot open the log file {}: {e}; choose a different path with --log-file",
                    path.display()
                )
            }
            LogError::System(why) => write!(f, "cannot set up logging: {why}"),
        }
    }
}

/// A handle to the installed log. Drop it or call [`LogGuard::flush`] before the process exits, or queued
/// lines are lost.
#[derive(Debug)]
#[must_use = "lines that were not flushed are lost at exit"]
pub struct LogGuard {
    queue: Arc<LogQueue>,
    filter: reload::Handle<EnvFilter, Registry>,
}

impl LogGuard {
    /// Changes the log level at run time.
    ///
    /// # Errors
    ///
    /// Returns an error if the subscriber no longer exists.
    pub fn set_level(&self, level: &LogLevel) -> Result<(), LogError> {
        self.filter.reload(level.filter()).map_err(|e| LogError::System(e.to_string()))?;
        log_level_warnings(level);
        Ok(())
    }

    /// Waits up to one second for all queued lines to be written.
    pub fn flush(&self) {
        self.queue.flush(Duration::from_secs(1));
    }
}

impl Drop for LogGuard {
    fn drop(&mut self) {
        self.flush();
    }
}

/// Installs the global logger, and a panic hook that writes directly to standard error.
///
/// # Errors
///
/// See [`LogError`].
pub fn install(options: &LogOptions) -> Result<LogGuard, LogError> {
    let (filter, handle) = reload::Layer::new(options.level.filter());
    let file = match &options.file {
        None => None,
        Some(f) => Some(
            RollingFile::open(&f.path, f.max_bytes, f.keep).map_err(|e| LogError::File(f.path.clone(), e))?,
        ),
    };
    let format = match (options.format, &file) {
        (Some(format), _) => format,
        (None, None) if LogFormat::journal_is_listening() => LogFormat::Journal,
        (None, _) => LogFormat::Text,
    };
    let queue = sink::start(file, format).map_err(|e| LogError::System(e.to_string()))?;
    let writer = Arc::clone(&queue);
    let layer = tracing_subscriber::fmt::layer().with_ansi(false).with_writer(move || writer.line());
    let registry = tracing_subscriber::registry().with(filter);
    let installed = match format {
        LogFormat::Json => registry.with(layer.json().flatten_event(true).with_span_list(false)).try_init(),
        format => registry.with(layer.event_format(format)).try_init(),
    };
    installed.map_err(|e| LogError::System(e.to_string()))?;
    INSTALLED.get_or_init(|| (format, Arc::clone(&queue)));
    std::panic::set_hook(Box::new(panic_hook));
    // Problems with the log level can only be reported now that the logger is installed.
    log_level_warnings(&options.level);
    Ok(LogGuard { queue, filter: handle })
}

fn log_level_warnings(level: &LogLevel) {
    for warning in level.warnings() {
        tracing::warn!("{warning}");
    }
}

/// Flushes the log and then reports a panic on standard error, so that the report follows the lines that led
/// up to it. A server replaces this hook with one that hides user data (see the `secrecy` module).
fn panic_hook(info: &std::panic::PanicHookInfo<'_>) {
    flush_after_panic();
    let thread = std::thread::current();
    let name = thread.name().unwrap_or("unnamed").to_owned();
    let mark = critical_prefix();
    let trace = std::backtrace::Backtrace::capture();
    let info = info.to_string();
    let info = crate::types::text::escape_lines(&info);
    eprintln!("{mark}FATAL: bug: thread {name} panicked: {info}; the server is exiting\n{trace}");
}

/// Waits briefly for the queued lines to be written. A panic aborts the process, which would lose them.
pub(super) fn flush_after_panic() {
    if let Some((_, queue)) = INSTALLED.get() {
        queue.flush(Duration::from_millis(200));
    }
}

/// Returns the prefix that gives a line journald's priority "critical", or nothing for the other formats.
pub(super) fn critical_prefix() -> &'static str {
    if matches!(INSTALLED.get(), Some((LogFormat::Journal, _))) { "<2>" } else { "" }
}
