//! The znodes of Curator's `LeaderLatch`, and the leader's doubts about their owners. See "Latches" in `design.md`.

use super::SessionId;

/// Maximum number of generators of session ids that a doubt tells apart. A server has two.
const GENERATORS: usize = 32;

/// Returns whether a name has the form `_c_*-latch-NNNNNNNNNN`.
pub(crate) fn is_latch_name(name: &[u8]) -> bool {
    let parts = name.strip_prefix(b"_c_").and_then(|rest| rest.split_last_chunk::<10>());
    parts.is_some_and(|(start, number)| start.ends_with(b"-latch-") && number.iter().all(u8::is_ascii_digit))
}

/// The sessions that were opened since a doubt began.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum NewerSessions {
    /// The lowest such id of each generator. A generator counts upwards.
    From(Vec<SessionId>),
    Unknown,
}

impl Default for NewerSessions {
    fn default() -> NewerSessions {
        NewerSessions::From(Vec::new())
    }
}

impl NewerSessions {
    /// Returns `None` if that is unknown.
    pub(crate) fn contains(&self, session: SessionId) -> Option<bool> {
        let NewerSessions::From(lowest) = self else { return None };
        Some(lowest.iter().any(|first| session.follows(*first)))
    }

    /// Returns whether this has changed the set.
    pub(crate) fn insert(&mut self, session: SessionId) -> bool {
        let is_missing = self.contains(session) == Some(false);
        if let NewerSessions::From(lowest) = self
            && is_missing
        {
            lowest.retain(|first| !first.follows(session));
            lowest.push(session);
            if lowest.len() > GENERATORS {
                *self = NewerSessions::Unknown;
            }
        }
        is_missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_curators_names_are_latches() {
        assert!(is_latch_name(b"_c_9f1c7d2e-0b1a-4c3d-8e5f-a1b2c3d4e5f6-latch-0000000012"));
        for name in ["", "_c_", "latch-0000000012", "_c_a-lock-0000000012", "_c_a-latch-000000012x"] {
            assert!(!is_latch_name(name.as_bytes()), "{name}");
        }
    }

    #[test]
    fn each_generator_has_its_own_lowest_id() {
        let id = |server: i64, count: i64| SessionId(server << 56 | count);
        let mut newer = NewerSessions::default();
        assert!(newer.insert(id(1, 50)) && !newer.insert(id(1, 51)) && newer.insert(id(200, 9)));
        let is_newer = |newer: &NewerSessions, session| newer.contains(session) == Some(true);
        assert!(is_newer(&newer, id(1, 50)) && is_newer(&newer, id(200, 10)));
        assert!(!is_newer(&newer, id(1, 49)) && !is_newer(&newer, id(2, 60)));
        assert!(!is_newer(&newer, id(1, 60).protected()));
        // The server has restarted with an earlier clock.
        assert!(newer.insert(id(1, 7)));
        assert_eq!(newer, NewerSessions::From(vec![id(200, 9), id(1, 7)]));
    }
}
