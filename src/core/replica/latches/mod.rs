//! Delays a newer session's listing of a latch while one of the latch's owners may have been abandoned by its client.
//! "Latches" in `design.md` explains the rule.
//!
//! | module | purpose |
//! |---|---|
//! | `doubts` | the doubted owners, and the test whether a request has to wait |
//! | `owners` | when each owner was last served, from which the leader derives the doubts |
//! | `parked` | the requests that wait |

mod doubts;
mod owners;
mod parked;

pub(super) use doubts::Doubts;
pub(super) use owners::{LatchOwners, OWNERS_AT_ONCE};
pub(super) use parked::{ParkedRequests, ParkedTotals};

use std::time::Duration;

/// The shortest interval between two visits of all latch owners, or of all requests that wait.
const REVIEW_INTERVAL: Duration = Duration::from_millis(200);
