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
//! | [`input`] | makes large requests take turns when memory is short |
//! | [`unread`] | limits the memory used by output that clients have not read |
//! | [`sockets`] | listening sockets for a host with several addresses |
//! | [`peering`] | TLS, SASL, listening and connecting for the election and quorum ports |
//! | [`election`] | connections that carry leader election messages |
//! | [`quorum`] | connections between a leader and its learners |
//! | [`http`] | the HTTP server for the admin server and the metrics endpoint |

pub(crate) mod budget;
pub(crate) mod connection;
mod direct;
mod eager;
pub mod election;
pub mod frame;
pub mod http;
pub(crate) mod input;
pub(crate) mod listener;
pub mod peering;
pub mod quorum;
pub(crate) mod registry;
pub(crate) mod secure;
pub(crate) mod service;
mod shared_stream;
pub mod sockets;
mod task;
pub(crate) mod throttle;
pub(crate) mod unread;
pub(crate) mod waker;

#[cfg(test)]
#[allow(unreachable_pub)] // the test programs share this file
#[path = "../../../tests/support/ports.rs"]
mod ports;
#[cfg(test)]
mod tests;

pub(crate) use budget::{LargeBudget, LargeGuard};
#[cfg(test)]
pub(crate) use connection::Connection;
pub(crate) use connection::ConnectionLimits;
pub(crate) use input::InputBudget;
pub(crate) use listener::{ListenAddress, accept_loop, bind, bind_error, sweep_loop};
pub(crate) use registry::{ConnectionLimitReached, Registry};
pub(crate) use secure::{ListenerContext, PortSecurity};
pub(crate) use service::{
    ClientEndpoint, CloseReason, ExceededRule, FirstBytes, Flow, FrameOutcome, NetEvent, OutputStatus,
    Service, Severity, WordAnswer,
};
pub(crate) use throttle::{BlueThrottle, ConnectKind};
pub(crate) use unread::OutputBudget;
pub(crate) use waker::{KillReason, TaskWaker};
