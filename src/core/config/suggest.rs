//! Suggests the key that was probably meant when a configuration contains an unknown one.

use strsim::osa_distance;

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
/// typo. Differences in case only break a tie. If the tie remains, the first candidate is returned.
pub fn nearest<'a>(wrong: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let length = wrong.chars().take(MAX_NAME_LENGTH + 1).count();
    if length == 0 || length > MAX_NAME_LENGTH {
        return None;
    }
    // Allow one edit plus one per five characters, up to three. Swapping two neighbors is one edit.
    let limit = (1 + length / 5).min(3);
    let lower_case = wrong.to_ascii_lowercase();
    candidates
        // The difference in length is a lower bound on the number of edits, and rules out most candidates cheaply.
        .filter(|candidate| candidate.chars().count().abs_diff(length) <= limit)
        .map(|candidate| (osa_distance(&lower_case, &candidate.to_ascii_lowercase()), candidate))
        .filter(|(edits, _)| *edits <= limit)
        .min_by_key(|(edits, candidate)| (*edits, osa_distance(wrong, candidate)))
        .map(|(_, candidate)| candidate)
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
        assert_eq!(near("DATALOGDIR"), Some("dataLogDir"));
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
