//! The representation of a script: which session sends which requests, and in what order.
//!
//! # Invariants
//!
//! * A script contains no value that a server chooses. Zxids are relative to the start of the script, and
//!   sessions are identified by slot numbers. The same script therefore has the same meaning for both
//!   servers.
//!

use std::fmt;

/// The number of session slots in a script.
pub const SLOTS: usize = 4;

/// A piece of a request body.
#[derive(Clone, PartialEq, Debug)]
pub enum Piece {
    /// Literal bytes.
    Bytes(Vec<u8>),
    /// A zxid, relative to the start of the script.
    Zxid(i64),
}

/// One request frame.
#[derive(Clone, PartialEq, Debug)]
pub struct Frame {
    pub xid: i32,
    /// The op code, which need not be a valid one.
    pub op: i32,
    /// The request record.
    pub body: Vec<Piece>,
    /// An invalid value for the length field. If set, only this field is sent.
    pub length: Option<i32>,
    /// A readable description for reports.
    pub text: String,
}

impl Frame {
    /// Returns whether a server closes the connection in response to this frame. That is the case for op
    /// codes that clients may not send, and for invalid lengths.
    pub fn ends_connection(&self) -> bool {
        self.length.is_some() || matches!(self.op, 13 | 0 | -1 | 10 | 23 | 99 | 108 | i32::MAX)
    }

    /// Encodes the frame, resolving relative zxids against `base`.
    pub fn bytes(&self, base: i64) -> Vec<u8> {
        let mut body = Vec::new();
        body.extend_from_slice(&self.xid.to_be_bytes());
        body.extend_from_slice(&self.op.to_be_bytes());
        for piece in &self.body {
            match piece {
                Piece::Bytes(bytes) => body.extend_from_slice(bytes),
                Piece::Zxid(relative) => body.extend_from_slice(&(base + relative).to_be_bytes()),
            }
        }
        if let Some(length) = self.length {
            return length.to_be_bytes().to_vec();
        }
        let mut frame = (body.len() as u32).to_be_bytes().to_vec();
        frame.extend_from_slice(&body);
        frame
    }
}

/// What a new connection sends as its connect request.
#[derive(Clone, PartialEq, Debug)]
pub enum Connect {
    /// Requests a new session.
    New,
    /// Resumes the slot's own session, whose previous connection may still be open.
    Renew,
    /// Resumes the session of another slot.
    Steal(usize),
    /// Sends the slot's session id with a wrong password.
    WrongPassword,
    /// Sends a session id that no server has issued.
    Unknown,
    /// Sends bytes that are not a valid connect request.
    Garbage(Vec<u8>),
}

/// One step of a script. Each step acts on the session in its `slot`.
#[derive(Clone, PartialEq, Debug)]
pub enum Step {
    /// Opens a connection.
    Connect {
        slot: usize,
        how: Connect,
        /// The session timeout to request, in milliseconds.
        timeout: i32,
        /// The read-only byte, if it is sent.
        read_only: Option<bool>,
        /// The last zxid that the client claims to have seen, relative to the start of the script. `None`
        /// sends 0.
        seen: Option<i64>,
    },
    /// Sends several frames at once and reads all replies.
    Burst { slot: usize, frames: Vec<Frame> },
    /// Drops the connection but leaves the session open.
    Drop { slot: usize },
    /// Drops the connection and waits until the server has expired the session.
    Expire { slot: usize },
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Connect { slot, how, timeout, read_only, seen } => {
                write!(f, "S{slot} connect {how:?} timeout={timeout} read_only={read_only:?} seen={seen:?}")
            }
            Step::Burst { slot, frames } => {
                for frame in frames {
                    write!(f, "S{slot} > xid={} {}; ", frame.xid, frame.text)?;
                }
                Ok(())
            }
            Step::Drop { slot } => write!(f, "S{slot} drops its connection"),
            Step::Expire { slot } => write!(f, "S{slot} falls silent until it expires"),
        }
    }
}

#[derive(Clone, PartialEq, Debug)]
pub struct Script {
    /// The seed from which the script was generated.
    pub seed: u64,
    pub steps: Vec<Step>,
    /// An action that the servers are meant to handle differently. It runs in a separate session after the
    /// trees have been dumped, so its effect on the tree is not compared.
    pub finale: Option<Finale>,
}

/// The final action of a script, on which the servers may intentionally differ.
#[derive(Clone, PartialEq, Debug)]
pub enum Finale {
    Request(Frame),
    /// A second connection tries to resume the session with a wrong password.
    WrongPassword,
}

impl Finale {
    /// Returns the frame if the action is a request.
    pub fn frame(&self) -> Option<&Frame> {
        match self {
            Finale::Request(frame) => Some(frame),
            Finale::WrongPassword => None,
        }
    }
}

impl Script {
    /// Returns the number of requests. A step other than a burst counts as one.
    pub fn requests(&self) -> usize {
        self.steps.iter().map(|s| if let Step::Burst { frames, .. } = s { frames.len() } else { 1 }).sum()
    }

    /// Returns the smallest parts that shrinking can remove, as pairs of step index and frame index. An atom
    /// is one frame of a burst, any other step, or the finale.
    pub fn atoms(&self) -> Vec<(usize, usize)> {
        let mut atoms = Vec::new();
        for (at, step) in self.steps.iter().enumerate() {
            let parts = if let Step::Burst { frames, .. } = step { frames.len() } else { 1 };
            atoms.extend((0..parts).map(|part| (at, part)));
        }
        atoms.extend(self.finale.iter().map(|_| (self.steps.len(), 0)));
        atoms
    }

    /// Returns a script that contains only the given atoms, which must be sorted.
    pub fn keep(&self, atoms: &[(usize, usize)]) -> Script {
        let mut steps = Vec::new();
        for (at, step) in self.steps.iter().enumerate() {
            let parts: Vec<usize> = atoms.iter().filter(|(s, _)| *s == at).map(|(_, p)| *p).collect();
            match step {
                _ if parts.is_empty() => {}
                Step::Burst { slot, frames } => {
                    let frames = parts.iter().filter_map(|p| frames.get(*p).cloned()).collect();
                    steps.push(Step::Burst { slot: *slot, frames });
                }
                step => steps.push(step.clone()),
            }
        }
        let finale = self.finale.clone().filter(|_| atoms.contains(&(self.steps.len(), 0)));
        Script { seed: self.seed, steps, finale }
    }
}
