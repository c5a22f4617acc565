//! The background thread that writes the log, and the bounded queue that feeds it.
//!
//! # Invariants
//!
//! * The queue holds at most [`LOG_QUEUE`] bytes. Lines that do not fit are dropped, and their number is
//!   logged after the next batch.
//! * Write errors are ignored, so a logging failure never stops the server.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use super::format::LogFormat;
use super::rolling::RollingFile;
use crate::types::text::escape_lines;

/// Maximum bytes of log lines queued for the log writer. Further lines are dropped and counted, so that a
/// slow disk or terminal cannot block the server.
const LOG_QUEUE: usize = 1 << 20;

#[derive(Debug, Default)]
struct LogQueueState {
    lines: String,
    /// The number of lines that were dropped since the writer thread last took a batch.
    lost: u64,
    /// Whether the writer thread is still writing a batch that it has taken from the queue.
    writing: bool,
}

/// The log lines that are waiting to be written.
#[derive(Debug, Default)]
pub(crate) struct LogQueue {
    state: Mutex<LogQueueState>,
    /// Wakes the writer thread when the queue is no longer empty.
    filled: Condvar,
    /// Wakes the callers of `flush` when everything has been written.
    emptied: Condvar,
}

impl LogQueue {
    /// Returns a writer for one log event.
    pub(crate) fn line(self: &Arc<Self>) -> LineWriter {
        LineWriter(Arc::clone(self))
    }

    fn push(&self, line: &str) {
        let mut state = self.state.lock();
        if state.lines.len() + line.len() > LOG_QUEUE {
            state.lost += 1;
            return;
        }
        // The writer thread sleeps only while the queue is empty, so only the first line needs to wake it.
        if state.lines.is_empty() {
            self.filled.notify_one();
        }
        state.lines.push_str(line);
    }

    /// Removes and returns the queued lines and the number of dropped lines.
    #[cfg(test)]
    pub(super) fn take(&self) -> (String, u64) {
        let mut state = self.state.lock();
        (std::mem::take(&mut state.lines), std::mem::take(&mut state.lost))
    }

    /// Waits until all queued lines have been written, but no longer than `patience`.
    pub(crate) fn flush(&self, patience: Duration) {
        let deadline = Instant::now() + patience;
        let mut state = self.state.lock();
        while (!state.lines.is_empty() || state.writing)
            && !self.emptied.wait_until(&mut state, deadline).timed_out()
        {}
    }

    /// Marks the previous batch as written, and blocks until there are more lines. Returns them and the
    /// number of dropped lines.
    fn next_batch(&self) -> (String, u64) {
        let mut state = self.state.lock();
        state.writing = false;
        while state.lines.is_empty() {
            self.emptied.notify_all();
            self.filled.wait(&mut state);
        }
        state.writing = true;
        (std::mem::take(&mut state.lines), std::mem::take(&mut state.lost))
    }
}

/// A writer that adds the text of one event to the queue.
#[derive(Debug)]
pub(crate) struct LineWriter(Arc<LogQueue>);

impl Write for LineWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // The JSON formatter escapes only what JSON requires, so C1 control characters and Unicode line
        // separators must be escaped here.
        self.0.push(&escape_lines(&String::from_utf8_lossy(bytes)));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts the writer thread and returns its queue. The thread writes to `file`, or to standard error if that
/// is `None`.
pub(crate) fn start(mut file: Option<RollingFile>, format: LogFormat) -> io::Result<Arc<LogQueue>> {
    let queue = Arc::new(LogQueue::default());
    let lines = Arc::clone(&queue);
    let work = move || {
        loop {
            let (text, lost) = lines.next_batch();
            let _ = write_out(file.as_mut(), text.as_bytes());
            if lost > 0 {
                let _ = write_out(file.as_mut(), format.dropped_lines_warning(lost).as_bytes());
            }
        }
    };
    std::thread::Builder::new().name("log-lines".to_owned()).spawn(work)?;
    Ok(queue)
}

fn write_out(file: Option<&mut RollingFile>, text: &[u8]) -> io::Result<()> {
    match file {
        Some(file) => file.append(text),
        None => io::stderr().lock().write_all(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_that_is_full_drops_lines_and_counts_them() {
        let queue = LogQueue::default();
        let line = "x".repeat(1000);
        for _ in 0..LOG_QUEUE / 1000 + 5 {
            queue.push(&line);
        }
        let (text, lost) = queue.take();
        assert!(text.len() <= LOG_QUEUE && lost == 5);
        queue.push("after\n");
        assert_eq!(queue.take(), ("after\n".to_owned(), 0));
    }

    #[test]
    fn a_flush_waits_for_the_file() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("log");
        let queue = start(Some(RollingFile::open(&path, 1 << 20, 1).expect("a file")), LogFormat::Text)
            .expect("a thread");
        for i in 0..100 {
            let _ = writeln!(queue.line(), "line {i}");
        }
        queue.flush(Duration::from_secs(10));
        assert_eq!(std::fs::read_to_string(&path).expect("a text").lines().count(), 100);
    }
}
