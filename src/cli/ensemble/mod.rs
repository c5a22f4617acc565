//! Reaches running servers: connects to them, surveys the members, and walks the tree.

pub(crate) mod connection;
pub(crate) mod look_ahead;
pub(crate) mod members;
pub(crate) mod period;
pub(crate) mod rescue_socket;
pub(crate) mod stage;
pub(crate) mod tree_args;
pub mod walking;
