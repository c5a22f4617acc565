//! The verdicts on stored data: backups, restores, `fsck` and the audit log.
