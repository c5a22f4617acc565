//! The result of a server's scheduled backups.

/// What is known about the last good backup.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum LastBackup {
    #[default]
    NotScheduled,
    NoneSucceeded,
    /// The backup holds all writes up to this time, in milliseconds since the Unix epoch.
    CurrentAt(i64),
}

impl LastBackup {
    /// Returns the age of the backup's data, which is infinite until a backup has succeeded.
    pub fn age_seconds(self, now_ms: i64) -> Option<f64> {
        match self {
            LastBackup::NotScheduled => None,
            LastBackup::NoneSucceeded => Some(f64::INFINITY),
            // A time in the future comes from a wrong clock, and must not pass as a recent backup.
            LastBackup::CurrentAt(ms) => Some((now_ms.abs_diff(ms) / 1000) as f64),
        }
    }
}
