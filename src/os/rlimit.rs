//! Raises the process's limit on open files.
//!
//! Only the soft limit is changed, so the hard limit that the operator has set still applies.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the soft limit on open files to the hard limit. Returns the limit that is now in effect, or `None`
/// if there is no limit.
pub(crate) fn raise_open_files() -> Option<u64> {
    let now = getrlimit(Resource::Nofile);
    let wanted = Rlimit { current: now.maximum, maximum: now.maximum };
    match setrlimit(Resource::Nofile, wanted) {
        Ok(()) => now.maximum,
        Err(_) => now.current, // Some systems reject this, and the old limit then applies.
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_files_may_reach_the_hard_limit() {
        let before = getrlimit(Resource::Nofile);
        let raised = raise_open_files();
        assert!(raised.is_none() || raised >= before.current);
    }
}
