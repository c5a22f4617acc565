//! Lists the settings whose effective values differ between two configurations, without their secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::Serialize;

use super::impact::Impact;
use crate::commands::check::draft::Draft;
use crate::config::effective::{self, DERIVED_KEYS, EffectiveValue};
use crate::config::keys::Key;
use crate::config::report::{KeyReport, KeyVerdict};
use crate::config::{LoadedConfig, Settings};
use crate::host::redaction::redactor::{MASK, Redactor};
use crate::host::redaction::settings::{ShownPart, learn_files, shown_options, shown_part};

/// One line of a plan. A value that may be a secret is `***`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Change {
    pub key: String,
    pub before: Option<String>,
    pub after: Option<String>,
    /// The text that follows the key in a plan.
    pub summary: String,
    #[serde(skip)]
    pub impact: Impact,
}

impl Change {
    fn new(key: &str, before: Option<String>, after: Option<String>, impact: Impact) -> Change {
        let summary = match (&before, &after) {
            (_, None) => "removed".to_owned(),
            (None, Some(value)) if value == MASK => "added".to_owned(),
            (None, Some(value)) => format!("added: {value}"),
            (Some(old), Some(new)) if old == new => "changed".to_owned(),
            (Some(old), Some(new)) => format!("{old} -> {new}"),
        };
        Change { key: key.to_owned(), before, after, summary, impact }
    }
}

/// The settings of one of the two configurations.
struct Side<'a> {
    settings: Settings,
    /// The settings that have an effect, by their ids.
    effective: BTreeMap<String, WrittenSetting<'a>>,
    /// The other settings, by their names.
    ignored: BTreeMap<&'a str, &'a KeyReport>,
    jaas: BTreeMap<String, JaasItem<'a>>,
}

struct WrittenSetting<'a> {
    key: &'static Key,
    text: &'a str,
    shown: ShownPart,
}

/// The class of a login module, or one of its options.
struct JaasItem<'a> {
    name: String,
    value: String,
    shown: &'a str,
    authenticates_clients: bool,
}

impl<'a> Side<'a> {
    /// Also registers the secrets of this side with `redactor`.
    fn read(loaded: &'a LoadedConfig, continued: &BTreeSet<String>, redactor: &mut Redactor) -> Side<'a> {
        let settings = loaded.settings.as_ref().or(loaded.rejected_settings.as_deref());
        let settings = settings.cloned().unwrap_or_default();
        let jaas = jaas_items(loaded, &settings.auth.sasl_serverconfig, redactor);
        let mut side = Side { settings, effective: BTreeMap::new(), ignored: BTreeMap::new(), jaas };
        for setting in
            loaded.keys.iter().filter(|setting| !matches!(setting.verdict, KeyVerdict::Overridden { .. }))
        {
            let Some((key, id)) = effective::identify(setting) else {
                side.ignored.insert(&setting.key, setting);
                continue;
            };
            let shown = shown_part(setting, continued.contains(&setting.key), redactor);
            side.effective.insert(id, WrittenSetting { key, text: setting.written().reveal(), shown });
        }
        side
    }

    fn value(&self, id: &str, key: &Key) -> Option<EffectiveValue> {
        effective::value(key, self.effective.get(id).map(|setting| setting.text), &self.settings)
    }

    fn show(&self, id: &str, value: &EffectiveValue, redactor: &Redactor) -> String {
        match (value, self.effective.get(id).map(|setting| &setting.shown)) {
            (EffectiveValue::Public(text), _) => text.clone(),
            (EffectiveValue::Text(items), Some(ShownPart::Whole(key))) => {
                redactor.line(&items.iter().map(|item| key.masked(item)).collect::<Vec<_>>().join(", "))
            }
            (EffectiveValue::Text(_), Some(ShownPart::Beginning(head))) => redactor.line(head) + MASK,
            (EffectiveValue::Text(_), Some(ShownPart::UnknownKey) | None) => MASK.to_owned(),
        }
    }
}

fn jaas_items<'a>(
    loaded: &'a LoadedConfig,
    clients_section: &str,
    redactor: &mut Redactor,
) -> BTreeMap<String, JaasItem<'a>> {
    let mut items = BTreeMap::new();
    for section in loaded.jaas.iter().flat_map(|jaas| &jaas.sections) {
        let authenticates_clients = section.name == clients_section;
        for (position, module) in section.modules.iter().enumerate() {
            let prefix = format!("jaas.{}", section.name);
            let value = module.class.clone();
            let class = JaasItem { name: prefix.clone(), value, shown: &module.class, authenticates_clients };
            items.insert(format!("{prefix} {position}"), class);
            for ((option, value), (name, shown)) in module.options.iter().zip(shown_options(module, redactor))
            {
                let name = format!("{prefix}.{name}");
                let is_flag = value.reveal().to_lowercase().parse::<bool>().is_ok() && shown != MASK;
                let value = if is_flag { value.reveal().to_lowercase() } else { value.reveal().to_owned() };
                let item = JaasItem { name, value, shown, authenticates_clients };
                items.insert(format!("{prefix} {position} {option}"), item);
            }
        }
    }
    items
}

/// Returns the changes from `installed` to `drafted`, which has been loaded from `draft`.
pub(super) fn between(installed: &LoadedConfig, drafted: &LoadedConfig, draft: &Draft) -> Vec<Change> {
    let mut redactor = Redactor::default();
    let continued = learn_files(installed, Path::to_owned, &mut redactor);
    let old = Side::read(installed, &continued, &mut redactor);
    let continued =
        learn_files(drafted, |file| draft.replacement(file).unwrap_or(file).to_owned(), &mut redactor);
    let new = Side::read(drafted, &continued, &mut redactor);
    let mut changes = of_keys(&old, &new, &redactor);
    changes.extend(of_jaas(&old, &new, &redactor));
    changes.extend(of_ignored(&old, &new, &redactor));
    changes
}

fn of_keys(old: &Side<'_>, new: &Side<'_>, redactor: &Redactor) -> Vec<Change> {
    let written = old.effective.iter().chain(&new.effective).map(|(id, setting)| (id.as_str(), setting.key));
    let keys: BTreeMap<&str, &Key> = written.chain(DERIVED_KEYS.map(|key| (key.id(), key))).collect();
    let mut changes = Vec::new();
    for (id, key) in keys.into_iter().filter(|(_, key)| !key.is_environment()) {
        let before = old.value(id, key);
        let after = new.value(id, key);
        if before.as_ref().map(EffectiveValue::items) != after.as_ref().map(EffectiveValue::items) {
            let before = before.map(|value| old.show(id, &value, redactor));
            let after = after.map(|value| new.show(id, &value, redactor));
            changes.push(Change::new(id, before, after, Impact::of(key).unwrap_or(Impact::Unchecked)));
        }
    }
    changes
}

fn of_jaas(old: &Side<'_>, new: &Side<'_>, redactor: &Redactor) -> Vec<Change> {
    let all: BTreeMap<&String, &JaasItem<'_>> = old.jaas.iter().chain(&new.jaas).collect();
    let mut changes = Vec::new();
    for (id, item) in all {
        let before = old.jaas.get(id);
        let after = new.jaas.get(id);
        if before.map(|item| &item.value) != after.map(|item| &item.value) {
            let show = |item: &JaasItem<'_>| redactor.line(item.shown);
            let impact = if item.authenticates_clients { Impact::UncheckedIfReplaced } else { Impact::None };
            changes.push(Change::new(&item.name, before.map(show), after.map(show), impact));
        }
    }
    changes
}

/// An unknown key may be a misspelled password, so these lines have no values.
fn of_ignored(old: &Side<'_>, new: &Side<'_>, redactor: &Redactor) -> Vec<Change> {
    let all: BTreeMap<&&str, &&KeyReport> = old.ignored.iter().chain(&new.ignored).collect();
    let mut changes = Vec::new();
    for (name, setting) in all {
        let before = old.ignored.get(name).map(|setting| setting.written());
        let after = new.ignored.get(name).map(|setting| setting.written());
        if before == after {
            continue;
        }
        // A stray line break turns a password into a key without a value.
        let name = if setting.written().reveal().is_empty() { MASK.to_owned() } else { redactor.line(name) };
        let masked = |_| MASK.to_owned();
        let mut change = Change::new(&name, before.map(masked), after.map(masked), Impact::None);
        change.summary.push_str(&match &setting.verdict {
            KeyVerdict::Unknown { nearest: Some(nearest) } => {
                format!(" (unknown key; did you mean {nearest}?)")
            }
            KeyVerdict::Unknown { nearest: None } => " (unknown key)".to_owned(),
            _ => " (no effect)".to_owned(),
        });
        changes.push(change);
    }
    changes
}
