//! Tests the commands for common incidents against real servers.

mod acl;
mod exits;
mod history;
mod prune;
mod report;
mod round_trips;
mod top;
mod undelete;
mod views;
