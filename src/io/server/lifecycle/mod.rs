//! Puts the other parts of the server together: [`start`], [`reload`] and [`stop`]. This includes the checks before
//! startup, startup warnings, watching the memory, and systemd integration.

pub(crate) mod audit;
pub(crate) mod client_facts;
pub(crate) mod credentials;
pub mod data_modes;
mod drain;
mod jaas_file;
pub(crate) mod memory;
mod moves;
pub mod ports;
pub mod preflight;
pub mod private_tmp;
pub mod reload;
pub(crate) mod reload_socket;
pub(crate) mod retirement;
pub mod session_secrets;
pub(crate) mod start;
pub(crate) mod stop;
pub(crate) mod systemd;
pub(crate) mod warnings;
