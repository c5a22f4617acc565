//! Formats log events as plain text or for journald. The JSON format is provided by `tracing_subscriber`.
//!
//! # Invariants
//!
//! * Control characters in an event are escaped. A line contains none except its final newline and the tabs
//!   between the fields of an audit record.

use std::fmt;

use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use crate::os::clock;
use crate::os::zone::LocalTime;
use crate::types::text::escape;

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Plain text with the local time, level, module, message and fields.
    Text,
    /// Like text, but with a journald priority prefix instead of the time.
    Journal,
    /// One JSON object per line.
    Json,
}

impl LogFormat {
    /// Returns whether standard error is connected to journald. systemd sets `JOURNAL_STREAM` to the
    /// `device:inode` of that connection.
    pub(crate) fn journal_is_listening() -> bool {
        let Ok(stream) = std::env::var("JOURNAL_STREAM") else { return false };
        // The variable is inherited even if standard error has been redirected, so its presence alone is not
        // enough.
        rustix::fs::fstat(std::io::stderr())
            .is_ok_and(|stat| stream == format!("{}:{}", stat.st_dev, stat.st_ino))
    }

    /// Returns a warning line that says that `lost` lines were dropped. The warning is not logged as an
    /// event, because an event could be dropped too.
    pub(super) fn dropped_lines_warning(self, lost: u64) -> String {
        let message = format!("{lost} log lines were dropped because they could not be written fast enough");
        match self {
            LogFormat::Text => {
                format!("{} WARN  os::log: {message}\n", LocalTime::of(clock::wall_ms()).iso8601())
            }
            LogFormat::Journal => format!("<{}>WARN  os::log: {message}\n", priority(Level::WARN)),
            LogFormat::Json => {
                let mut timestamp = String::new();
                // Writing to a string cannot fail.
                let _ = SystemTime.format_time(&mut Writer::new(&mut timestamp));
                let line = serde_json::json!({
                    "timestamp": timestamp,
                    "level": "WARN",
                    "message": message,
                    "target": "oxkeeper::os::log",
                });
                format!("{line}\n")
            }
        }
    }
}

/// Returns the syslog priority for a level, which journald reads from the start of each line.
fn priority(level: Level) -> u8 {
    match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        _ => 7,
    }
}

impl<S, N> FormatEvent<S, N> for LogFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut line: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let meta = event.metadata();
        let level = *meta.level();
        if *self == LogFormat::Journal {
            write!(line, "<{}>", priority(level))?;
        } else {
            write!(line, "{} ", LocalTime::of(clock::wall_ms()).iso8601())?;
        }
        let module = meta.target().strip_prefix("oxkeeper::").unwrap_or(meta.target());
        write!(line, "{level:<5} {module}: ")?;
        let tabs = meta.target() == AUDIT;
        let mut clean = EscapingWriter { line: &mut line, keep_tabs: tabs };
        context.field_format().format_fields(Writer::new(&mut clean), event)?;
        line.write_char('\n')
    }
}

/// The `tracing` target of audit records. Their fields are separated by tabs, so tabs are passed through.
/// Tabs within a field have already been escaped.
const AUDIT: &str = "audit";

/// A writer that escapes control characters.
struct EscapingWriter<'a, 'w> {
    line: &'a mut Writer<'w>,
    /// Whether tabs are passed through instead of being escaped.
    keep_tabs: bool,
}

impl fmt::Write for EscapingWriter<'_, '_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for (index, field) in text.split('\t').enumerate() {
            if index > 0 {
                self.line.write_str(if self.keep_tabs { "\t" } else { "\\t" })?;
            }
            self.line.write_str(&escape(field))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os::log::sink::LogQueue;
    use std::sync::Arc;
    use tracing_subscriber::layer::SubscriberExt as _;

    fn logged(format: LogFormat) -> String {
        let queue = Arc::new(LogQueue::default());
        let writer = Arc::clone(&queue);
        let layer = tracing_subscriber::fmt::layer().with_ansi(false).with_writer(move || writer.line());
        let subscriber = tracing_subscriber::registry().with(layer.event_format(format));
        tracing::subscriber::with_default(subscriber, || {
            tracing::warn!(target: "oxkeeper::net", peer = %"10.0.0.1:7", what = "a b", "refused {}", "x\ny");
        });
        queue.take().0
    }

    #[test]
    fn text_has_time_level_module_message_and_fields() {
        let line = logged(LogFormat::Text);
        let (time, rest) = line.split_at(24);
        assert!(time.starts_with("20") && time.ends_with(' '), "{line}");
        assert_eq!(rest, "WARN  net: refused x\\ny peer=10.0.0.1:7 what=\"a b\"\n");
    }

    #[test]
    fn journald_gets_its_level_and_no_time() {
        assert_eq!(logged(LogFormat::Journal), "<4>WARN  net: refused x\\ny peer=10.0.0.1:7 what=\"a b\"\n");
    }

    #[test]
    fn dropped_lines_are_reported_in_the_format_of_the_log() {
        assert!(LogFormat::Journal.dropped_lines_warning(5).starts_with("<4>WARN  os::log: 5 log lines"));
        let line = LogFormat::Json.dropped_lines_warning(5);
        let event: serde_json::Value = serde_json::from_str(&line).expect("JSON");
        assert_eq!(event["level"], "WARN");
        assert!(event["message"].as_str().expect("a message").starts_with("5 log lines"));
    }
}
