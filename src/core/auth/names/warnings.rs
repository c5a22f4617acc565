//! Finds mapping rules that cannot have the intended effect, or whose effect differs from ZooKeeper's.
//!
//! ZooKeeper starts with all of these rules, so they cause warnings and not errors.

use super::rules::{MappingRule, RuleDefect};
use super::{NamePolicy, RuleOutcome, SUPER};

/// A problem with `security.auth_to_local`, including its remedy.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum MappingWarning {
    #[error("{rule} does not work, because {defect}; correct or remove it")]
    Defective { rule: String, defect: RuleDefect },
    #[error("{rule} is never reached, because {earlier} maps the same principals; swap them")]
    Shadowed { rule: String, earlier: String },
    #[error("{rule} names the realm {realm}, whose users are refused; add it to kerberos.allowedRealms")]
    RefusedRealm { rule: String, realm: String },
    #[error(
        "{rule} names the realm {realm} instead of {known}; realms are case-sensitive, and backslashes must \
         be doubled in zoo.cfg"
    )]
    MisspelledRealm { rule: String, realm: String, known: String },
    #[error("{rule} produces the reserved id {SUPER}, so its principals are refused; list them in superUser")]
    Super { rule: String },
    #[error(
        "a rule ignores the realm, so ZooKeeper gives users of {realms} the ids of local users, whereas \
         Oxkeeper uses their full principals; list the realms that need short names in kerberos.allowedRealms, \
         or name them in a rule"
    )]
    UnselectedRealms { realms: String },
    #[error(
        "DEFAULT maps no principal, because there is no default realm; set default_realm in the \
         [libdefaults] section of krb5.conf"
    )]
    NoDefaultRealm,
    #[error(
        "users of the server's realm {own} keep their full principals, because DEFAULT maps only the default \
         realm {default}; add a rule for {own}"
    )]
    OwnRealmUnmapped { own: String, default: String },
}

impl NamePolicy {
    /// Returns the problems with the rules. `known_realms` are the realms that appear in krb5.conf.
    pub fn warnings(&self, known_realms: &[&str]) -> Vec<MappingWarning> {
        let known: Vec<&str> = known_realms.iter().copied().chain(self.own_realm()).collect();
        let of_rules =
            self.rules.iter().enumerate().filter_map(|(n, rule)| self.rule_warning(n, rule, &known));
        of_rules.chain(self.default_rule_warning()).chain(self.unselected_realms(&known)).collect()
    }

    fn rule_warning(&self, index: usize, mapping: &MappingRule, known: &[&str]) -> Option<MappingWarning> {
        let rule = mapping.text.clone();
        if let Some(defect) = mapping.defect() {
            return Some(MappingWarning::Defective { rule, defect });
        }
        let mut earlier = self.rules.iter().take(index);
        if let Some(earlier) = earlier.find(|earlier| earlier.shadows(mapping, self.default_realm())) {
            return Some(MappingWarning::Shadowed { rule, earlier: earlier.text.clone() });
        }
        if self.remove_realm && mapping.literal_replacement().as_deref() == Some(SUPER) {
            return Some(MappingWarning::Super { rule });
        }
        for realm in mapping.required_realms()? {
            // Without their backslashes, `\Q` and `\E` become part of the realm.
            let is_meant = |name: &&&str| realm.eq_ignore_ascii_case(name) || realm == format!("Q{name}E");
            if let Some(meant) = known.iter().find(is_meant).filter(|_| !known.contains(&realm.as_str())) {
                return Some(MappingWarning::MisspelledRealm { rule, realm, known: (*meant).to_owned() });
            }
            if !self.realms.contains(&realm) {
                return Some(MappingWarning::RefusedRealm { rule, realm });
            }
        }
        None
    }

    fn default_rule_warning(&self) -> Option<MappingWarning> {
        // `DEFAULT` leaves a principal unchanged unless its host or realm is removed.
        let shortens = self.remove_host || self.remove_realm;
        if !shortens || !self.rules.iter().any(MappingRule::is_default) {
            return None;
        }
        let Some(default) = self.default_realm.clone() else { return Some(MappingWarning::NoDefaultRealm) };
        let own = self.own_realm.clone().filter(|own| *own != default)?;
        self.rules
            .iter()
            .all(MappingRule::is_default)
            .then_some(MappingWarning::OwnRealmUnmapped { own, default })
    }

    fn unselected_realms(&self, known: &[&str]) -> Option<MappingWarning> {
        let ignores_realms = self.rules.iter().any(MappingRule::ignores_realm);
        let is_withheld = |principal: String| {
            matches!(self.explain(&principal).tried.last(), Some((_, RuleOutcome::RealmNotSelected(_))))
        };
        let is_affected = |realm: &&str| {
            self.needs_selection(realm)
                && (ignores_realms
                    || ["alice", "service/host"].iter().any(|name| is_withheld(format!("{name}@{realm}"))))
        };
        let realms: Vec<&str> = known.iter().copied().filter(is_affected).collect();
        (!realms.is_empty()).then(|| MappingWarning::UnselectedRealms { realms: realms.join(", ") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::settings::AuthSettings;

    fn warnings(rules: &str, default_realm: Option<&str>, allowed: &[&str]) -> String {
        let auth = AuthSettings {
            auth_to_local: rules.to_owned(),
            kerberos_remove_realm_from_principal: true,
            kerberos_allowed_realms: allowed.iter().map(ToString::to_string).collect(),
            ..AuthSettings::default()
        };
        let names = NamePolicy::new(&auth, default_realm).unwrap().with_own_realm(Some("OWN".to_owned()));
        names.warnings(&["FAR"]).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn rules_that_cannot_work_are_reported() {
        for (rules, expected) in [
            ("RULE:[3:$1]", "one or two components"),
            ("RULE:[1:$2]", "$2"),
            ("RULE:[1:$1@$0](.*@OWN)s/.*/$1/", "does not refer to a group"),
            ("RULE:[1:$1](.*@OWN)s/@.*//", "number of @"),
            ("RULE:[1:$1@$0](bob|[a-z]+)s/@.*//", "number of @"),
            ("RULE:[2:$1@$0](nn/.*@OWN)s/.*/hdfs/", "number of /"),
            ("RULE:[1:$1@$0](.*@OWN)", "always contains @"),
            ("RULE:[2:$1/$2@$0](.*@OWN)s/@OWN//", "always contains /"),
            ("DEFAULT RULE:[2:$1@$0](nn@OWN)s/.*/hdfs/", "never reached"),
            ("RULE:[2:$1] RULE:[2:$1](nn)s/.*/hdfs/", "never reached"),
            ("RULE:[1:$1@$0](.*@QFARE$)s/@.*//", "QFARE instead of FAR"),
            ("RULE:[1:$1@$0](.*@own)s/@.*//", "own instead of OWN"),
            ("RULE:[1:$1@$0](root@OWN)s/.*/super/", "reserved id"),
            ("RULE:[2:$1@$0](nn@.*)s/.*/hdfs/", "users of FAR"),
            ("RULE:[1:$1@$0]s/@[A-Z]+//", "users of FAR"),
        ] {
            let found = warnings(rules, Some("OWN"), &[]);
            assert!(found.contains(expected), "{rules}: {found}");
        }
        assert!(warnings("RULE:[1:$1@$0](.*@FAR)s/@.*//", Some("OWN"), &["OWN"]).contains("are refused"));
        assert!(warnings("DEFAULT", None, &[]).contains("no default realm"));
        assert!(warnings("DEFAULT", Some("FAR"), &[]).contains("add a rule for OWN"));
    }

    #[test]
    fn working_rules_cause_no_warning() {
        for rules in [
            "DEFAULT",
            r"RULE:[2:$1@$0](.*@\QFAR\E$)s/@\QFAR\E$//DEFAULT",
            "DEFAULT RULE:[1:$1@$0](.*@OWN|.*@UNLISTED)s/@.*//",
            "RULE:[2:$1/$2@$0]([nd]n/.*@.*OWN)s/.*/hdfs/",
        ] {
            assert_eq!(warnings(rules, Some("OWN"), &[]), "", "{rules}");
        }
        assert_eq!(warnings("RULE:[1:$1] RULE:[2:$1] DEFAULT", Some("OWN"), &["OWN"]), "");
    }
}
