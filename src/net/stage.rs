//! The protocol stages of a client connection.
//!
//! A ZooKeeper client goes through `Initial`, `Connect` and `Open`. A connection that sends a four-letter
//! word goes through `Initial`, `Word` and `Answered`. A connection never returns to an earlier stage.

use tokio::task::JoinHandle;

use super::service::WordAnswer;

/// The stage of a client connection, which determines how its next bytes are interpreted.
pub(super) enum ConnectionStage {
    /// Waiting for the first bytes, which are either a four-letter word or the length of the connect request.
    Initial,
    /// Waiting for the rest of the connect request.
    Connect,
    /// The connect request has been passed to the service. All further frames are ordinary requests.
    Open,
    /// The answer to a four-letter word is being computed on a blocking thread.
    Word(JoinHandle<WordAnswer>),
    /// The answer is being sent. The field only keeps [`WordAnswer::guard`] alive until the connection is
    /// dropped.
    Answered(#[allow(dead_code)] Option<Box<dyn Send>>),
}

/// The result of checking the start of a stream for a four-letter word.
pub(super) enum WordDetection {
    /// More bytes are needed, either for the first four or for the word's argument.
    Partial,
    /// The stream starts with a frame length.
    Length,
    /// The stream starts with a four-letter word, which is now being answered.
    Word,
}
