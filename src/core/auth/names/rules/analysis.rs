//! What can be concluded about a rule without applying it to a principal.

use super::{FormatPart, MappingRule, RuleKind, Transformation};

/// The reason why a rule cannot produce the intended short names.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RuleDefect {
    #[error("a principal has one or two components")]
    ComponentCount,
    #[error("{0}")]
    InvalidReference(String),
    #[error("its pattern and its format differ in the number of {0}")]
    SeparatorCount(char),
    #[error("its result always contains {0}, which a short name must not")]
    SeparatorRemains(char),
}

impl MappingRule {
    fn transformation(&self) -> Option<&Transformation> {
        match &self.kind {
            RuleKind::Default => None,
            RuleKind::Map(map) => Some(map),
        }
    }

    pub(in crate::auth::names) fn is_default(&self) -> bool {
        self.transformation().is_none()
    }

    pub(in crate::auth::names) fn defect(&self) -> Option<RuleDefect> {
        let map = self.transformation()?;
        if !(1..=2).contains(&map.components) {
            return Some(RuleDefect::ComponentCount);
        }
        if let Err(error) = &map.format {
            return Some(RuleDefect::InvalidReference(error.to_string()));
        }
        if let Some(Err(error)) = map.substitution.as_ref().map(|substitution| &substitution.to) {
            return Some(RuleDefect::InvalidReference(error.to_string()));
        }
        ['@', '/'].into_iter().find_map(|separator| map.separator_defect(separator))
    }

    /// Returns the realms that the pattern names literally.
    pub(super) fn named_realms(&self) -> impl Iterator<Item = String> {
        let pattern = self.transformation().and_then(|map| map.pattern.as_ref());
        pattern.into_iter().flat_map(|pattern| pattern.literal_realms()).flatten()
    }

    /// Returns the realms to which the rule is restricted, if they are all literal.
    pub(in crate::auth::names) fn required_realms(&self) -> Option<Vec<String>> {
        let map = self.transformation().filter(|map| map.ends_with_realm())?;
        map.pattern.as_ref()?.literal_realms().into_iter().collect()
    }

    /// Returns whether the rule evidently applies to every realm.
    pub(in crate::auth::names) fn ignores_realm(&self) -> bool {
        self.transformation().is_some_and(|map| {
            !map.format.iter().flatten().any(|part| matches!(part, FormatPart::Part(0)))
                || map.ends_with_realm() && map.pattern.as_ref().is_some_and(|p| p.accepts_any_realm())
        })
    }

    pub(in crate::auth::names) fn literal_replacement(&self) -> Option<String> {
        self.transformation()?.substitution.as_ref()?.to.as_ref().ok()?.literal()
    }

    /// Returns whether this rule evidently decides every principal to which `later` applies.
    pub(in crate::auth::names) fn shadows(&self, later: &MappingRule, default_realm: Option<&str>) -> bool {
        match (self.transformation(), later.transformation()) {
            (Some(map), Some(later)) => map.pattern.is_none() && map.components == later.components,
            (None, Some(_)) => later
                .required_realms()
                .is_some_and(|realms| realms.iter().all(|realm| Some(realm.as_str()) == default_realm)),
            // By convention, the rules end with `DEFAULT` even if it is not needed.
            (_, None) => false,
        }
    }
}

impl Transformation {
    /// Returns whether the format ends with `@$0`.
    fn ends_with_realm(&self) -> bool {
        matches!(self.format.as_deref(), Ok([.., FormatPart::Text(text), FormatPart::Part(0)]) if text.ends_with('@'))
    }

    /// No part of a principal contains a separator, so the format alone determines how many there are.
    fn separator_defect(&self, separator: char) -> Option<RuleDefect> {
        let count_in = |part: &FormatPart| match part {
            FormatPart::Text(text) => text.matches(separator).count(),
            FormatPart::Part(_) => 0,
        };
        let count: usize = self.format.iter().flatten().map(count_in).sum();
        if self.pattern.as_ref().is_some_and(|pattern| !pattern.allows_count(separator, count)) {
            return Some(RuleDefect::SeparatorCount(separator));
        }
        let can_remove = |n| self.substitution.as_ref().is_some_and(|s| s.from.allows_count(separator, n));
        (count > 0 && !(1..=count).any(can_remove)).then_some(RuleDefect::SeparatorRemains(separator))
    }
}
