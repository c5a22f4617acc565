//! Measures the disk's own sync latency by appending to a plain file next to the data directories. No
//! transaction log on the same disk can be expected to sync faster.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Long enough not to compete with the servers for the disk, but much shorter than the stalls that the table
/// reports.
const SYNC_EVERY: Duration = Duration::from_millis(10);

pub struct DiskProbe {
    stop: Sender<()>,
    writer: JoinHandle<io::Result<Duration>>,
}

impl DiskProbe {
    pub fn start(dir: &Path) -> io::Result<DiskProbe> {
        let path = dir.join("disk-probe");
        let mut file = File::create(&path)?;
        let (stop, stopped) = channel();
        let writer = std::thread::spawn(move || {
            let mut longest = Duration::ZERO;
            while stopped.recv_timeout(SYNC_EVERY) == Err(RecvTimeoutError::Timeout) {
                let begun = Instant::now();
                file.write_all(&[b'd'; 100])?;
                file.sync_data()?;
                longest = longest.max(begun.elapsed());
            }
            fs::remove_file(path).map(|()| longest)
        });
        Ok(DiskProbe { stop, writer })
    }

    /// Stops the probe and returns the longest time that an append and its sync took.
    pub fn stop(self) -> io::Result<Duration> {
        drop(self.stop);
        self.writer.join().map_err(|_| io::Error::other("the disk probe panicked"))?
    }
}
