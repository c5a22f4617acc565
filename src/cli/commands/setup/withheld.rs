//! Finds the changes that an edited `zoo.cfg` keeps from its member.
//!
//! The edited file differs from the generated one both by the operator's edit and by later changes to `site.cfg`.
//! Only the settings of the last generated version can tell the two apart, so `setup` remembers their checksums.
//! Server lines do not count, because the playbook corrects them in any file.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest as _, Sha256};

use crate::config::properties::parse_properties;

const CHECKSUM_DIGITS: usize = 12;

/// The checksum of each setting, by key.
type Settings = BTreeMap<String, String>;

/// The checksums of the generated settings that a file has received.
#[derive(Default)]
pub(super) struct Baseline(BTreeSet<String>);

impl Baseline {
    pub(super) fn of(generated: &[u8]) -> Self {
        Baseline(settings(generated).into_values().collect())
    }

    pub(super) fn parse(text: &str) -> Self {
        Baseline(text.split_whitespace().map(str::to_owned).collect())
    }

    pub(super) fn to_text(&self) -> String {
        self.0.iter().map(String::as_str).collect::<Vec<_>>().join(" ")
    }

    /// Returns the keys whose change `edited` lacks. The baseline takes over all other keys of `generated`.
    ///
    /// A key of the `site` settings that is missing altogether always counts, because the file may have come from
    /// another copy of the directory.
    pub(super) fn advance(&mut self, generated: &[u8], edited: &[u8], site: &[u8]) -> Vec<String> {
        let site = settings(site);
        let generated = settings(generated);
        let edited = settings(edited);
        let changed =
            generated.iter().filter(|(key, new)| !self.0.contains(*new) && edited.get(*key) != Some(*new));
        let removed =
            edited.iter().filter(|(key, old)| self.0.contains(*old) && !generated.contains_key(*key));
        let missing =
            generated.iter().filter(|(key, _)| site.contains_key(*key) && !edited.contains_key(*key));
        let withheld: BTreeSet<&String> = changed.chain(removed).chain(missing).map(|(key, _)| key).collect();

        let received = generated.iter().filter(|(key, _)| !withheld.contains(key));
        let outdated = edited.iter().filter(|(key, old)| withheld.contains(key) && self.0.contains(*old));
        self.0 = received.chain(outdated).map(|(_, checksum)| checksum.clone()).collect();
        withheld.into_iter().cloned().collect()
    }
}

/// A file that cannot be parsed has no settings.
fn settings(content: &[u8]) -> Settings {
    let is_server = |key: &str| key.strip_prefix("server.").is_some_and(|id| id.parse::<u64>().is_ok());
    let entries = parse_properties(content).unwrap_or_default();
    entries
        .into_iter()
        .filter(|entry| !is_server(&entry.key))
        .map(|entry| {
            let mut checksum = hex::encode(Sha256::digest(format!("{}={}", entry.key, entry.value.trim())));
            checksum.truncate(CHECKSUM_DIGITS);
            (entry.key, checksum)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advance(baseline: &mut Baseline, generated: &str, edited: &str) -> String {
        let lines = |text: &str| text.replace(' ', "\n").into_bytes();
        let keys = baseline.advance(&lines(generated), &lines(edited), b"");
        *baseline = Baseline::parse(&baseline.to_text());
        keys.join(" ")
    }

    #[test]
    fn an_edit_alone_withholds_nothing() {
        let mut baseline = Baseline::of(b"a=1\nb=1\nserver.1=x");
        assert_eq!(advance(&mut baseline, "a=1 b=1 server.1=x server.2=y", "a=2 c=1 server.1=x"), "");
    }

    #[test]
    fn added_changed_and_removed_settings_are_withheld_until_the_file_has_them() {
        let mut baseline = Baseline::of(b"a=1\nb=1");
        for _ in 0..2 {
            assert_eq!(advance(&mut baseline, "a=2 c=1", "a=1 b=1 own=1"), "a b c");
        }
        assert_eq!(advance(&mut baseline, "a=2 c=1", "a=2 c=1 own=1"), "");
        assert_eq!(advance(&mut baseline, "a=1", "a=2 c=1 own=1"), "a c");
    }

    #[test]
    fn a_missing_setting_of_the_site_is_withheld_whatever_the_baseline_has() {
        let generated = b"a=1\nb=1\nc=1";
        assert_eq!(Baseline::of(generated).advance(generated, b"c=2", b"b=1\nc=1"), ["b"]);
    }

    #[test]
    fn a_change_that_is_taken_back_is_no_longer_withheld() {
        let mut baseline = Baseline::of(b"a=1");
        assert_eq!(advance(&mut baseline, "a=2 b=1", "a=1 own=1"), "a b");
        assert_eq!(advance(&mut baseline, "a=1", "a=1 own=1"), "");
    }
}
