//! The errors that keep a member from opening its election, quorum or observer port.

use std::io;

/// Why a port cannot be opened. An `address` is given as it was configured.
#[derive(Debug, thiserror::Error)]
pub enum PortError {
    #[error("cannot start the threads of the {port} port: {cause}")]
    Threads { port: &'static str, cause: io::Error },
    #[error("config: the configuration has no server line for this server")]
    NoServerLine,
    #[error("config: cannot listen on {address}: {cause}: {remedy}")]
    Bind { address: String, cause: io::Error, remedy: String },
    /// The address was bound, but another process started to listen on it first.
    #[error("cannot listen on {address}: {cause}")]
    Listen { address: String, cause: io::Error },
    /// The blocking task that binds the addresses panicked or was canceled.
    #[error(transparent)]
    Task(tokio::task::JoinError),
    /// Concludes a list of [`PortError::Bind`] errors for the quorum or observer port.
    #[error("config: this server cannot listen for learners")]
    NoLearnerAddress,
    /// Every address of the port has failed.
    #[error("{}", join(.0))]
    AllAddresses(Vec<PortError>),
}

fn join(errors: &[PortError]) -> String {
    errors.iter().map(PortError::to_string).collect::<Vec<_>>().join("; ")
}
