//! Plain value types shared by all modules: IDs, zxids, paths, ACLs, stats and times.
//!
//! Nothing in this module does I/O or reads a clock. Numbers with a specific meaning are newtypes, so that
//! they are parsed once, where the input arrives, and cannot be mixed up afterwards.

pub mod acl;
pub mod calendar;
pub mod decision;
pub mod der;
pub mod generation;
pub mod ids;
pub(crate) mod invariant;
pub mod java;
pub mod mode;
pub mod mutant;
pub mod path;
pub mod process;
pub mod rate_limit;
pub mod role;
pub mod session_end;
pub mod stages;
pub mod stat;
pub mod text;
pub mod time;
pub mod usage;
pub mod version;
pub mod zxid;

pub use acl::{Acl, Id, perms};
pub use generation::Generation;
pub use ids::{ConnId, LinkId, ServerId, SessionId};
pub(crate) use invariant::invariant;
pub use mode::{CreateMode, Owner};
pub use rate_limit::{Frequency, IntervalLimiter, Rate, TokenBucket};
pub use role::ServerRole;
pub use session_end::SessionEnd;
pub use stat::{Stat, StatPersisted};
pub use time::{Instant, Now};
pub use usage::{Subtree, Usage};
pub use zxid::Zxid;
