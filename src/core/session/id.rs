//! Session ids and passwords, generated as in ZooKeeper's `SessionTrackerImpl.initializeNextSessionId` and
//! `ZooKeeperServer.generatePasswd`.
//!
//! Every member must derive the same password from a session id, including the ZooKeeper servers of a mixed
//! ensemble. This is what allows a client to resume its session on another member.

use crate::limits::PASSWORD_LENGTH;
use crate::types::SessionId;

/// Generates session ids. The first id has the server id in the top byte and the server's start time below
/// it. Later ids count up from there.
#[derive(Clone, Debug)]
pub(crate) struct SessionIdGenerator {
    next: i64,
}

impl SessionIdGenerator {
    /// `start_ms` is the wall-clock time at which the server started. It must differ from that of every
    /// earlier run, so that ids are not reused.
    pub(crate) fn new(server: u8, start_ms: i64) -> SessionIdGenerator {
        // The low 40 bits of the time go into bits 16 to 55, which leaves the low 16 bits for counting.
        let time = ((start_ms as u64) << 24) >> 8;
        SessionIdGenerator { next: (u64::from(server) << 56 | time) as i64 }
    }

    /// Returns the next id. It is never 0, which means "no session", and never looks protected.
    pub(crate) fn next_id(&mut self) -> SessionId {
        let id = self.peek();
        self.next = self.next.wrapping_add(1);
        if id == SessionId::NONE { self.next_id() } else { id }
    }

    pub(crate) fn peek(&self) -> SessionId {
        let id = SessionId(self.next);
        if id.is_protected() { id.untagged() } else { id }
    }
}

/// Returns the 16-byte password of a session, which is identical to the one that ZooKeeper generates.
pub fn password(id: SessionId) -> [u8; PASSWORD_LENGTH] {
    const SECRET: i64 = 0xB341_5C00;
    let mut random = JavaRandom::new(id.0 ^ SECRET);
    let mut out = [0u8; PASSWORD_LENGTH];
    for chunk in out.chunks_mut(4) {
        // `Random.nextBytes` takes the bytes of each `int` starting with the least significant one.
        let word = random.next_i32().to_le_bytes();
        chunk.copy_from_slice(&word[..chunk.len()]);
    }
    out
}

/// The 48-bit linear congruential generator specified for `java.util.Random`.
struct JavaRandom(u64);

impl JavaRandom {
    const MULTIPLIER: u64 = 0x5_DEEC_E66D;
    const MASK: u64 = (1 << 48) - 1;

    fn new(seed: i64) -> JavaRandom {
        JavaRandom((seed as u64 ^ Self::MULTIPLIER) & Self::MASK)
    }

    fn next_i32(&mut self) -> i32 {
        self.0 = self.0.wrapping_mul(Self::MULTIPLIER).wrapping_add(0xB) & Self::MASK;
        (self.0 >> 16) as i32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_password_matches_zookeepers() {
        let want =
            [0xc6, 0x66, 0x87, 0x16, 0xdb, 0xd7, 0x19, 0x7d, 0x14, 0x76, 0xd4, 0x0b, 0x1c, 0x87, 0x9e, 0xb3];
        assert_eq!(password(SessionId(0x100000ea9fc0000)), want);
    }

    #[test]
    fn ids_count_up_below_the_server_byte() {
        let mut ids = SessionIdGenerator::new(1, 1_700_000_000_000);
        let a = ids.next_id();
        let b = ids.next_id();
        assert_eq!(b.0, a.0 + 1);
        assert_eq!(a.0 >> 56, 1);
        let later = SessionIdGenerator::new(1, 1_700_000_000_001).next_id();
        assert!(later > a);
        assert_eq!(SessionIdGenerator::new(0, 0).next_id(), SessionId(1));
        assert!(!SessionIdGenerator::new(1, 2_100_000_000_000).next_id().is_protected());
    }
}
