//! The reserve of file descriptors that client connections cannot use (see [`crate::os::rlimit`]).

/// The reserve is the limit on open files divided by this number, within the two bounds below.
pub(crate) const DESCRIPTOR_RESERVE_DIVISOR: u64 = 16;

/// Minimum size of the reserve. It is enough for a change of leader in an ensemble of seven during a snapshot.
pub(crate) const DESCRIPTOR_RESERVE_MIN: u64 = 64;

/// Maximum size of the reserve. A quarter of it covers the connection limits of two HTTP ports, and another
/// quarter the handshake limits of the election and quorum ports.
pub(crate) const DESCRIPTOR_RESERVE_MAX: u64 = 1024;

/// How long a disk operation waits for a free descriptor before it fails, in milliseconds. This is shorter
/// than the unit's `WatchdogSec`, so that the server reports the cause instead of being killed.
pub(crate) const DESCRIPTOR_WAIT_MS: u64 = 20_000;

/// Delay between two attempts of such an operation, in milliseconds.
pub(crate) const DESCRIPTOR_RETRY_MS: u64 = 20;
