//! Decides whether chance explains that the tested runs add up to more than a control's.
//!
//! Many figures depend on a race between a client's timer and a server's tick. Of two equal ensembles, one then has
//! the higher total however often they run, so a total alone proves nothing.

/// The number of rounds that the decision needs. With fewer, a difference could appear in most of them and still
/// be explained by chance.
pub const ROUNDS: usize = 8;
/// A difference is real if equal ensembles would show it in less than one of this many comparisons.
const ODDS: u64 = 100;

/// Returns whether `ours` exceeds `limits` only by noise. `least_spread` is the variation to assume if the control
/// has shown less.
pub fn explains(ours: &[i64], limits: &[i64], least_spread: i64) -> bool {
    ours.len() >= ROUNDS && is_within_spread(ours, limits, least_spread) && !is_significant(ours, limits)
}

/// The ceiling for noise. A permutation test alone would accept a few runs of any severity.
fn is_within_spread(ours: &[i64], limits: &[i64], least_spread: i64) -> bool {
    let spread = limits.iter().max().unwrap_or(&0) - limits.iter().min().unwrap_or(&0);
    let excess = ours.iter().sum::<i64>() - limits.iter().sum::<i64>();
    excess <= spread.max(least_spread) * ours.len() as i64
}

/// An exact permutation test: if the ensembles are equal, any half of all the runs could have been ours.
fn is_significant(ours: &[i64], limits: &[i64]) -> bool {
    let all = [ours, limits].concat();
    let as_bad = count_subsets(&all, ours.len(), ours.iter().sum());
    as_bad * ODDS < count_subsets(&all, ours.len(), 0)
}

/// Counts the ways to choose `size` of the values that add up to at least `total`.
fn count_subsets(values: &[i64], size: usize, total: i64) -> u64 {
    match values {
        _ if size == 0 => u64::from(total <= 0),
        [first, rest @ ..] if values.len() >= size => {
            count_subsets(rest, size - 1, total - first) + count_subsets(rest, size, total)
        }
        _ => 0,
    }
}

mod tests {
    use super::*;

    fn lost_races(count: usize) -> Vec<i64> {
        (0..ROUNDS).map(|round| i64::from(round < count)).collect()
    }

    #[test]
    fn a_race_must_be_lost_far_more_often_than_in_the_control() {
        for (ours, theirs, is_noise) in
            [(3, 2, true), (5, 0, true), (6, 0, false), (7, 1, false), (8, 2, false)]
        {
            assert_eq!(explains(&lost_races(ours), &lost_races(theirs), 1), is_noise, "{ours} to {theirs}");
        }
    }

    #[test]
    fn a_severe_run_is_noise_only_if_the_control_varies_too() {
        let ours = [12, 0, 0, 0, 0, 0, 0, 0];
        assert!(!explains(&ours, &[0; ROUNDS], 1));
        assert!(explains(&ours, &[0, 0, 7, 0, 0, 0, 0, 0], 1));
    }

    #[test]
    fn too_few_rounds_explain_nothing() {
        assert!(!explains(&[1, 0, 1], &[0, 1, 0], 1));
    }
}
