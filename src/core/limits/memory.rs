//! Sizes that depend on how memory is managed. `types::capacity` divides the memory limit itself.

/// Minimum size of a znode's data for replies and snapshots to refer to it instead of copying it, in bytes.
pub(crate) const SHARED_VALUE_BYTES: usize = 16 << 10;
