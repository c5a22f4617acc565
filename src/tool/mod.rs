//! What [`crate::backup`] and the commands share: their error type, limits, progress reports, the pace of bulk
//! writes, and the identity under which they change a server's files. The server does not use this module.

pub mod error;
pub(crate) mod limits;
pub(crate) mod owner;
pub(crate) mod pacer;
pub mod progress;
