//! Divides the memory of a server.
//!
//! A *reserve* of the memory limit is left for the process itself, the buffers between members and the large
//! requests in flight. The rest is one *budget* for the tree, the watches and the output that waits for clients.
//! Each of the three may take what the others leave, with two exceptions, so that none can starve another:
//!
//! * The tree can always grow to half of the budget. If watches have taken that room, they have to give way.
//! * Watches and output always have a small *minimum*, which comes out of the reserve.
//!
//! The sizes of the three are computed, and cannot include everything: connections, fragmentation and the old
//! znodes that a snapshot retains are missing. Growth therefore also stops when the measured size of the process
//! reaches a *ceiling* shortly below the limit.

/// The buffers between members shrink in proportion to the memory limit within this range. At its lower end, a
/// link's outbox still fits the recent transactions (`WINDOW_BYTES`) and the queue of a joining learner.
const BUFFERS_SCALED_WITHIN: std::ops::RangeInclusive<u64> = (512 << 20)..=(2 << 30);

/// The reserve consists of this many bytes and this share of the memory limit.
const RESERVE_BYTES: u64 = 80 << 20;
const RESERVE_PERCENT: u64 = 14;

/// Share of the memory limit that the budget has even if the limit is too small for the reserve.
const MIN_BUDGET_PERCENT: u64 = 24;

/// The minimum is the memory limit divided by this value.
const MINIMUM_DIVISOR: u64 = 32;

/// The ceiling is below the limit by the reserve divided by this value. The margin absorbs the growth between two
/// measurements.
const CEILING_MARGIN_DIVISOR: u64 = 3;

/// Maximum memory for output before clients have to wait, in bytes. More would not speed up any network, and the
/// limit may be the memory of a shared host.
const MAX_OUTPUT_BYTES: u64 = 1 << 30;

/// Number of requests of the maximum size below which such a buffer does not shrink.
const BUFFERED_REQUESTS: usize = 8;

/// The memory that znodes and their ACLs may take, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DataCapacity(pub u64);

impl DataCapacity {
    pub const UNLIMITED: DataCapacity = DataCapacity(u64::MAX);

    /// Returns a share of the capacity, in bytes.
    pub fn percent(self, percent: u64) -> u64 {
        (self.0 / 100).saturating_mul(percent)
    }
}

/// What a server has in use, in bytes.
#[derive(Clone, Copy, Default, Debug)]
pub struct MemoryUse {
    pub tree: u64,
    pub watches: u64,
    pub output: u64,
    /// The measured memory of the process that counts towards its limit.
    pub process: u64,
}

/// The memory for the output that waits for clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OutputAllowance {
    /// Above this many bytes, requests with large replies have to wait.
    pub bytes: usize,
    /// Above this many bytes, clients that read are disconnected too.
    pub ceiling: usize,
    /// See [`MemoryDivision::is_critical`].
    pub is_critical: bool,
}

/// How far each consumer may grow. The sizes are in bytes, and include what is already in use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemoryDivision {
    pub budget: u64,
    pub minimum: u64,
    /// The part of the budget that is not in use.
    pub spare: u64,
    pub data: DataCapacity,
    pub watches: u64,
    /// The limit for the watches that clients already have. Exceeding it costs a client its connection, so it is
    /// higher.
    pub restored_watches: u64,
    pub output: OutputAllowance,
    /// Whether the process is above its ceiling.
    pub is_critical: bool,
}

impl MemoryDivision {
    /// Divides the memory of a process that may use `limit` bytes.
    pub fn new(limit: u64, used: MemoryUse) -> MemoryDivision {
        let budget = limit
            .saturating_sub(RESERVE_BYTES + limit / 100 * RESERVE_PERCENT)
            .max(limit / 100 * MIN_BUDGET_PERCENT);
        let minimum = limit / MINIMUM_DIVISOR;
        let ceiling = limit - (limit - budget) / CEILING_MARGIN_DIVISOR;
        // The size that a consumer may reach if `others` are in use beside it.
        let room = |own: u64, others: u64| {
            budget.saturating_sub(others).min(ceiling.saturating_add(own).saturating_sub(used.process))
        };
        let watches = room(used.watches, used.tree).max(minimum);
        // The leader enforces the capacity of a quorum, so the tree can grow into the room of one member's watches.
        // Within their half of the budget, they may then use the reserve.
        let tolerated_watches = room(used.watches, budget / 2);
        let is_critical = used.process > ceiling;
        let output = room(used.output, used.tree + used.watches).max(minimum);
        let output_ceiling = output.saturating_add(if is_critical { minimum } else { 3 * minimum });
        MemoryDivision {
            budget,
            minimum,
            spare: room(0, used.tree + used.watches + used.output),
            // Output is transient, so it does not reduce the room for znodes or watches.
            data: DataCapacity(room(used.tree, used.watches.min(budget / 2))),
            watches,
            restored_watches: (watches + minimum).max(tolerated_watches),
            output: OutputAllowance {
                bytes: output.min(MAX_OUTPUT_BYTES) as usize,
                ceiling: usize::try_from(output_ceiling).unwrap_or(usize::MAX),
                is_critical,
            },
            is_critical,
        }
    }

    /// Returns the division for a process that has nothing in use.
    pub fn of_limit(limit: u64) -> MemoryDivision {
        MemoryDivision::new(limit, MemoryUse::default())
    }
}

/// Returns the size of a buffer between members in a process that may use `limit` bytes. `full` is its size
/// with ample memory.
pub fn buffer_within(limit: u64, full: usize, max_request: usize) -> usize {
    let (least, ample) = BUFFERS_SCALED_WITHIN.into_inner();
    let scaled = full as u64 * limit.clamp(least, ample) / ample;
    (scaled as usize).max(max_request.saturating_mul(BUFFERED_REQUESTS)).min(full)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_shrink_only_with_little_memory_and_still_fit_large_requests() {
        let sizes = [256 << 20, 1 << 30, 2 << 30, u64::MAX]
            .map(|limit| buffer_within(limit, 256 << 20, 1 << 20) >> 20);
        assert_eq!(sizes, [64, 128, 256, 256]);
        assert_eq!(buffer_within(256 << 20, 256 << 20, 100 << 20), 256 << 20);
    }

    #[test]
    fn the_budgets_are_those_of_the_manual() {
        let budgets =
            [256, 512, 1024, 4096, 16_384].map(|limit| MemoryDivision::of_limit(limit << 20).data.0 >> 20);
        assert_eq!(budgets, [140, 360, 800, 3442, 14_010]);
    }

    /// Returns the room for the tree, the watches and the output under a limit of 1 GiB. All sizes are in MiB.
    fn rooms(tree: u64, watches: u64, process: u64) -> [u64; 3] {
        let used = MemoryUse { tree: tree << 20, watches: watches << 20, output: 0, process: process << 20 };
        let division = MemoryDivision::new(1 << 30, used);
        [division.data.0, division.watches, division.output.bytes as u64].map(|bytes| bytes >> 20)
    }

    #[test]
    fn each_consumer_may_take_what_the_others_leave() {
        assert_eq!(rooms(10, 0, 30), [800, 790, 790]);
        assert_eq!(rooms(100, 300, 420), [500, 700, 400]);
    }

    #[test]
    fn no_consumer_starves_another() {
        assert_eq!(rooms(800, 0, 850), [800, 32, 32]);
        assert_eq!(rooms(10, 700, 730)[0], 229, "the ceiling holds until watches have given way");
        assert_eq!(rooms(200, 500, 730)[0], 400);
    }

    #[test]
    fn watches_that_the_tree_has_displaced_stay_until_memory_is_really_short() {
        let limit = |process: u64| {
            let used = MemoryUse { tree: 800 << 20, watches: 100 << 20, output: 0, process: process << 20 };
            MemoryDivision::new(1 << 30, used).restored_watches >> 20
        };
        assert_eq!([limit(920), limit(960)], [129, 89]);
    }

    #[test]
    fn memory_that_is_not_accounted_for_counts_only_near_the_limit() {
        assert_eq!(rooms(500, 0, 640), [800, 300, 300]);
        assert_eq!(rooms(500, 0, 900), [549, 49, 49]);
        assert_eq!(rooms(500, 0, 1000), [449, 32, 32]);
    }
}
