//! Network I/O: client connections, connections between ensemble members, and the HTTP server.
//!
//! This module accepts connections, splits their bytes into frames, enforces size and time limits, and
//! forwards the frames. It makes no decisions about the requests themselves. An error or an exceeded limit on
//! one client connection closes only that connection.
//!
//! | module | purpose |
//! |---|---|
//! | [`listener`] | binds the client ports, accepts connections and closes idle ones |
//! | [`connection`] | the poll loop of one client connection |
//! | [`secure`] | TLS handshakes, and ports that accept both TLS and plaintext |
//! | [`service`] | the interface between a client connection and the server |
//! | [`registry`] | tracks the connections of a listener and enforces connection limits |
//! | [`waker`] | wakes or kills a connection from any thread |
//! | [`frame`] | splits a byte stream into length-prefixed frames |
//! | [`throttle`] | limits the rate of connect requests |
//! | [`budget`] | limits the memory used by large requests |
//! | [`sockets`] | listening sockets for a host with several addresses |
//! | [`peering`] | TLS, SASL, listening and connecting for the election and quorum ports |
//! | [`election`] | connections that carry leader election messages |
//! | [`quorum`] | connections between a leader and its learners |
//! | [`http`] | the HTTP server for the admin server and the metrics endpoint |

pub mod budget;
pub mod connection;
mod direct;
pub mod election;
pub mod frame;
pub mod http;
pub mod listener;
pub mod peering;
pub mod quorum;
pub mod registry;
mod scratch;
pub mod secure;
pub mod service;
pub mod sockets;
mod stage;
mod task;
pub mod throttle;
pub mod waker;

#[cfg(test)]
#[path = "../../tests/support/ports.rs"]
mod ports;
#[cfg(test)]
mod tests;

pub use budget::{LargeBudget, LargeGuard};
pub use connection::{Connection, ConnectionLimits};
pub use listener::{ListenAddress, ListenerContext, accept_loop, bind, bind_error, sweep_loop};
pub use registry::{ConnectionEntry, ConnectionLimitReached, Registration, Registry};
pub use secure::PortSecurity;
pub use service::{
    ClientEndpoint, CloseReason, FirstBytes, Flow, FrameOutcome, NetEvent, OutputStatus, Service, WordAnswer,
};
pub use throttle::{BlueThrottle, ConnectKind};
pub use waker::{KillReason, TaskWaker};
