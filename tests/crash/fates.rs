//! What a crash may make of the operations that are pending: every choice that the tests look at.
//!
//! # Invariants
//!
//! * All or nothing of them arrives, all but one or two, one or two alone; and each write may be torn, at single bytes and
//!   at the sectors of its file.

use oxkeeper::disk::media::{Fate, FsOp, Media, SECTOR, Tear};

/// The choices of one moment.
pub fn fates(media: &Media) -> Vec<Vec<Fate>> {
    let ops: Vec<&FsOp> = media.pending().collect();
    let n = ops.len();
    let mut all = vec![vec![Fate::Kept; n]];
    if n == 0 {
        return all;
    }
    all.push(vec![Fate::Lost; n]);
    for i in 0..n {
        all.push(except(n, Fate::Kept, &[(i, Fate::Lost)]));
        if n > 2 {
            all.push(except(n, Fate::Lost, &[(i, Fate::Kept)]));
        }
        for j in i + 1..n {
            if n > 2 {
                all.push(except(n, Fate::Kept, &[(i, Fate::Lost), (j, Fate::Lost)]));
            }
            if n > 4 {
                all.push(except(n, Fate::Lost, &[(i, Fate::Kept), (j, Fate::Kept)]));
            }
        }
        if let Some(FsOp::Write(_, at, bytes)) = ops.get(i) {
            for tear in tears(*at, bytes.len()) {
                all.push(except(n, Fate::Kept, &[(i, Fate::Torn(tear))]));
                if n > 1 {
                    all.push(except(n, Fate::Lost, &[(i, Fate::Torn(tear))]));
                }
            }
        }
    }
    all
}

fn except(n: usize, most: Fate, some: &[(usize, Fate)]) -> Vec<Fate> {
    let mut fates = vec![most; n];
    for (i, f) in some {
        fates[*i] = *f;
    }
    fates
}

/// Ways to tear a write: at single bytes, and at the sectors of the file that it touches.
fn tears(at: u64, len: usize) -> Vec<Tear> {
    let mut all = vec![Tear::LengthOnly];
    let mut cuts = vec![1, 4, 12, 13, 17, len / 2, len.saturating_sub(1)];
    let first = SECTOR - (at as usize % SECTOR);
    cuts.extend((first..len).step_by(SECTOR).take(6));
    cuts.sort_unstable();
    cuts.dedup();
    cuts.retain(|c| *c > 0 && *c < len);
    for (i, cut) in cuts.iter().enumerate() {
        all.push(Tear::Prefix(*cut));
        all.push(Tear::Suffix(*cut));
        if let Some(to) = cuts.get(i + 1) {
            all.push(Tear::Hole(*cut, *to));
        }
    }
    all
}
