//! Shortens the fault schedule of a failing run, while keeping the same violation.
//!
//! A shorter schedule is accepted only after it has been run and has failed with the same invariant. The
//! number of runs is limited, so the result is not always minimal.

use super::Fault;

/// The maximum number of runs for shrinking one schedule.
const MAX_RUNS: usize = 60;

/// Returns the shortest schedule found for which `fails` is still true.
///
/// This is delta debugging: it tries to remove consecutive chunks of faults, and halves the chunk size after
/// each pass.
pub fn shrink(all: &[Fault], mut fails: impl FnMut(&[Fault]) -> bool) -> Vec<Fault> {
    let mut kept = all.to_vec();
    let mut runs = 0;
    let mut piece = kept.len().div_ceil(2).max(1);
    loop {
        let mut at = 0;
        let mut shorter = false;
        while at < kept.len() && runs < MAX_RUNS {
            let mut less = kept.clone();
            less.drain(at..(at + piece).min(kept.len()));
            runs += 1;
            match fails(&less) {
                true => (kept, shorter) = (less, true),
                false => at += piece,
            }
        }
        if runs >= MAX_RUNS || (piece == 1 && !shorter) || kept.is_empty() {
            return kept;
        }
        piece = (piece / 2).max(1);
    }
}

#[test]
fn shrinking_removes_irrelevant_faults() {
    use super::FaultKind;
    let fault = |at| Fault { at, lasts: 0, what: FaultKind::Disconnect };
    let all: Vec<Fault> = (0..20).map(fault).collect();
    let needed = |some: &[Fault]| some.iter().any(|f| f.at == 3) && some.iter().any(|f| f.at == 17);
    let left: Vec<_> = shrink(&all, needed).iter().map(|f| f.at).collect();
    assert_eq!(left, [3, 17]);
}
