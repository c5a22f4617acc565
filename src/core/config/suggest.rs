//! Suggests the key that was probably meant when a configuration contains an unknown one.

use super::keys::{self, DOCUMENTED_ALIASES, PREFIX};
use super::sources::SettingName;

/// The maximum length, in characters, of a name for which a suggestion is computed. This bounds the work. The
/// longest real key has about 60 characters.
pub(crate) const MAX_NAME_LENGTH: usize = 96;

/// Returns the key or system property that the operator probably meant by the unknown `name`.
pub(crate) fn suggestion(name: &SettingName) -> Option<String> {
    let written = name.text();
    let bare = written.strip_prefix(PREFIX).unwrap_or(written);
    if let Some((_, key)) = DOCUMENTED_ALIASES.iter().find(|(alias, _)| *alias == bare) {
        return Some((*key).to_owned());
    }
    let plain = |text: &&str| !text.is_empty() && !text.contains('<');
    let names = || keys::all().map(|k| k.name).filter(plain);
    let properties = || keys::all().filter(|k| !k.is_environment()).map(|k| k.property).filter(plain);
    let near = match (name, keys::by_name(bare)) {
        // The `zookeeper.` prefix belongs only on the system property, not on the zoo.cfg key.
        (SettingName::Key(_), Some(_)) if bare != written => Some(bare),
        (SettingName::Key(_), _) => nearest(bare, names()).or_else(|| nearest(written, properties())),
        (SettingName::Property(_), Some(key)) if !key.property.is_empty() => {
            return Some(format!("-D{PREFIX}{bare}"));
        }
        // This key has no system property, so it must be set in zoo.cfg.
        (SettingName::Property(_), Some(_)) => return Some(format!("{bare} in zoo.cfg")),
        (SettingName::Property(_), None) => nearest(written, properties()),
    };
    near.map(str::to_owned)
}

/// Returns the candidate with the smallest edit distance to `wrong`, if it is close enough to be a plausible
/// typo. A difference in case counts less than a different letter. In a tie, the first candidate is returned.
pub fn nearest<'a>(wrong: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let wrong: Vec<char> = wrong.chars().take(MAX_NAME_LENGTH + 1).collect();
    if wrong.is_empty() || wrong.len() > MAX_NAME_LENGTH {
        return None;
    }
    // Allow one edit plus one per five characters, up to three. `distance` counts each edit as 2.
    let limit = 2 * (1 + wrong.len() / 5).min(3);
    let mut best: Option<(usize, &str)> = None;
    for candidate in candidates {
        // The difference in length is a lower bound on the number of edits, and rules out most candidates
        // cheaply. Keys are ASCII, so their length in bytes equals their length in characters.
        if candidate.len().abs_diff(wrong.len()) * 2 > limit {
            continue;
        }
        let right: Vec<char> = candidate.chars().collect();
        let limit = best.map_or(limit, |(d, _)| d);
        let distance = distance(&wrong, &right, limit);
        if distance <= limit && best.is_none_or(|(d, _)| distance < d) {
            best = Some((distance, candidate));
        }
    }
    best.map(|(_, candidate)| candidate)
}

/// Computes the edit distance between `a` and `b`. An insertion, deletion, substitution or swap of adjacent
/// characters costs 2, and a difference in case costs 1.
///
/// Returns `limit + 1` as soon as the distance is known to exceed `limit`, which for most candidates is after
/// a few characters.
fn distance(a: &[char], b: &[char], limit: usize) -> usize {
    // Only three rows of the distance matrix are kept: the current one and the two before it.
    let mut before = vec![0; b.len() + 1];
    let mut last: Vec<usize> = (0..=b.len()).map(|j| j * 2).collect();
    let mut row = last.clone();
    let mut previous_a = None;
    let mut near = true;
    for (i, &x) in a.iter().enumerate() {
        row[0] = (i + 1) * 2;
        for (j, &y) in b.iter().enumerate() {
            let substitute = match () {
                () if x == y => 0,
                () if x.eq_ignore_ascii_case(&y) => 1,
                () => 2,
            };
            let mut best = (last[j] + substitute).min(last[j + 1] + 2).min(row[j] + 2);
            if j > 0 && previous_a == Some(y) && b[j - 1] == x {
                best = best.min(before[j - 1] + 2);
            }
            row[j + 1] = best;
        }
        previous_a = Some(x);
        // A swap refers back two rows, so the distance is certain to exceed the limit only when all values in
        // two consecutive rows exceed it.
        let was_near = near;
        near = row.iter().any(|d| *d <= limit);
        if !near && !was_near {
            return limit + 1;
        }
        std::mem::swap(&mut before, &mut last);
        std::mem::swap(&mut last, &mut row);
    }
    last[b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: [&str; 4] = ["tickTime", "dataDir", "dataLogDir", "maxClientCnxns"];

    fn near(wrong: &str) -> Option<&'static str> {
        nearest(wrong, KEYS.into_iter())
    }

    #[test]
    fn typing_errors_find_their_key() {
        assert_eq!(near("ticktime"), Some("tickTime"));
        assert_eq!(near("tikcTime"), Some("tickTime"));
        assert_eq!(near("datadir"), Some("dataDir"));
        assert_eq!(near("maxClientConns"), Some("maxClientCnxns"));
        assert_eq!(near("dataLogsDir"), Some("dataLogDir"));
    }

    #[test]
    fn a_key_used_as_a_property_is_suggested_with_its_prefix() {
        let near = |name: &str| suggestion(&SettingName::Property(name.to_owned()));
        assert_eq!(near("snapshot.trust.empty").as_deref(), Some("-Dzookeeper.snapshot.trust.empty"));
        for name in ["tickTime", "zookeeper.tickTime"] {
            assert_eq!(near(name).as_deref(), Some("tickTime in zoo.cfg"), "no property sets it");
        }
    }

    #[test]
    fn unrelated_names_get_no_suggestion() {
        assert_eq!(near("http.proxy"), None);
        assert_eq!(near(""), None);
        assert_eq!(near(&"tickTime".repeat(20)), None);
    }
}
