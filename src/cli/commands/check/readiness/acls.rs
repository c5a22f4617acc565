//! Finds the znodes to which clients would lose access, because of their ACLs or their names.

use std::collections::{BTreeMap, HashSet};

use super::action::{Readiness, Urgency, is_set};
use super::data::load_tree;
use super::process::JavaProcess;
use super::release::Release;
use crate::auth::names::{NamePolicy, RuleOutcome};
use crate::commands::check::identities::mapping::{IdMapping, IdOutcome, IdUsage, MappingChange};
use crate::commands::check::limits::impossible_id;
use crate::common::output::counted;
use crate::config::finding::clip;
use crate::config::{Settings, keys};
use crate::kerberos::krb5_conf::Krb5Conf;
use crate::kerberos::name_policy;
use crate::storage::StorageError;
use crate::storage::error::WithoutRemedy;
use crate::tree::{NodeView, Tree};
use crate::types::{Acl, Charset, Id, path, perms};

/// The number of different `sasl` ids that are passed through the mapping rules.
const MAX_IDS: usize = 10_000;

/// What is known about the site, apart from its data.
pub(super) struct Site<'a> {
    pub settings: &'a Settings,
    /// The settings of the running ZooKeeper.
    pub theirs: Option<&'a Settings>,
    pub release: Release,
    pub process: Option<&'a JavaProcess>,
}

/// The facts about a tree that decide which differences matter.
#[derive(Default)]
struct Survey {
    /// The number of znodes that not every client may read, and the path of one.
    restricted: Option<(u64, String)>,
    /// A znode below which a client may create children, and an ancestor that this client may not read.
    unreadable_ancestor: Option<(String, String)>,
    /// The `sasl` ids, each with a znode whose ACL has it.
    sasl_ids: BTreeMap<String, String>,
    has_digest_ids: bool,
    /// Whether the user name of a `digest` id is not ASCII. The id does not show that for the password.
    has_foreign_digest_user: bool,
    invalid_path: Option<String>,
    /// A znode whose children not every client may delete.
    guarded_parent: Option<String>,
    /// The ids of the ACLs that have been examined, each with that of the nearest restricted ancestor's.
    seen: HashSet<(i64, Option<i64>)>,
}

pub(super) fn check(site: &Site<'_>, tree: Option<&Tree>, report: &mut Readiness) {
    let Some(tree) = tree else {
        return report
            .skip("the ACLs: this host has too little free memory to load the data beside ZooKeeper");
    };
    let survey = Survey::of(tree);
    if let Some(path) = &survey.invalid_path {
        let problem =
            format!("{} has a character that ZooKeeper 3.5 and Oxkeeper reject in writes", clip(path));
        report.add("path-characters", Urgency::Advised, problem, "give such znodes other names");
    }
    if !site.settings.auth.skip_acl {
        check_reads(site, &survey, report);
        check_deletes(site, &survey, report);
        check_sasl_ids(site, &survey, report);
        check_digest_charset(site, &survey, report);
    }
}

/// The `sasl` ids in the local data, each with a znode whose ACL has it.
pub(in crate::commands::check) struct StoredIds {
    pub ids: BTreeMap<String, String>,
    pub gap: Option<SurveyGap>,
}

/// Why some ACLs were not examined.
#[derive(Debug, thiserror::Error)]
pub(in crate::commands::check) enum SurveyGap {
    #[error("the ACLs cannot be read: {}", WithoutRemedy(.0))]
    Storage(StorageError),
    #[error("this host has too little free memory to load the ACLs")]
    Memory,
    #[error("only the first {MAX_IDS} ids in the ACLs were examined")]
    TooManyIds,
}

pub(in crate::commands::check) fn stored_sasl_ids(settings: &Settings) -> StoredIds {
    match load_tree(settings).map_err(SurveyGap::Storage).and_then(|tree| tree.ok_or(SurveyGap::Memory)) {
        Ok(tree) => {
            let ids = Survey::of(&tree).sasl_ids;
            StoredIds { gap: (ids.len() == MAX_IDS).then_some(SurveyGap::TooManyIds), ids }
        }
        Err(gap) => StoredIds { ids: BTreeMap::new(), gap: Some(gap) },
    }
}

fn is_anyone(id: &Id) -> bool {
    id.scheme == "world" && id.id == "anyone"
}

/// Returns whether `list` grants `permission` to every client or to `who`.
fn grants(list: &[Acl], permission: i32, who: Option<&Id>) -> bool {
    list.is_empty()
        || list
            .iter()
            .any(|entry| entry.perms & permission != 0 && (is_anyone(&entry.id) || Some(&entry.id) == who))
}

impl Survey {
    fn of(tree: &Tree) -> Survey {
        let mut survey = Survey::default();
        let root = tree.get("/").expect("a tree has a root");
        let mut pending = vec![(root.children_from(0), survey.visit(root, None))];
        while let Some((children, above)) = pending.last_mut() {
            let above = *above;
            match children.next() {
                Some(node) => pending.push((node.children_from(0), survey.visit(node, above))),
                None => drop(pending.pop()),
            }
        }
        survey
    }

    /// `above` is the nearest ancestor that not every client may read. Returns the same for the node's children.
    fn visit<'a>(&mut self, node: NodeView<'a>, above: Option<NodeView<'a>>) -> Option<NodeView<'a>> {
        let is_plain = node.name().bytes().all(|byte| (b' '..=b'~').contains(&byte));
        if !is_plain && self.invalid_path.is_none() {
            self.invalid_path = Some(node.path()).filter(|path| path::validate(path).is_err());
        }
        // ZooKeeper's own znodes are open whatever the root's ACL is.
        let above = above
            .filter(|above| node.name() != "zookeeper" || node.parent() != above.id() || above.path() != "/");
        if self.seen.insert((node.acl_id(), above.map(|above| above.acl_id()))) {
            self.examine_acl(node, above);
        }
        if grants(node.acl(), perms::READ, None) {
            return above;
        }
        self.restricted.get_or_insert_with(|| (0, node.path())).0 += 1;
        Some(node)
    }

    fn examine_acl(&mut self, node: NodeView<'_>, above: Option<NodeView<'_>>) {
        if self.guarded_parent.is_none() && !grants(node.acl(), perms::DELETE, None) {
            self.guarded_parent = Some(node.path()).filter(|path| !path.starts_with("/zookeeper/"));
        }
        for Acl { perms: granted, id } in node.acl().iter() {
            if self.unreadable_ancestor.is_none() && granted & perms::CREATE != 0 {
                let unreadable = above.filter(|above| !grants(above.acl(), perms::READ, Some(id)));
                self.unreadable_ancestor = unreadable.map(|above| (node.path(), above.path()));
            }
            if id.scheme == "digest" {
                self.has_digest_ids = true;
                self.has_foreign_digest_user |= !id.id.is_ascii();
            } else if id.scheme == "sasl"
                && self.sasl_ids.len() < MAX_IDS
                && !self.sasl_ids.contains_key(&id.id)
            {
                self.sasl_ids.insert(id.id.clone(), node.path());
            }
        }
    }
}

/// Reports the requests that the running release answers without the permission READ.
fn check_reads(site: &Site<'_>, survey: &Survey, report: &mut Readiness) {
    let Some((count, example)) = &survey.restricted else { return };
    let release = site.release;
    let znodes =
        format!("znodes that they may not read ({}, such as {})", counted(count, "znode"), clip(example));
    let key = keys::ACL_EXISTS_NEEDS_READ.entry();
    if release.reveals_unreadable_znodes() && !is_set(site.settings, key) {
        let action = match &survey.unreadable_ancestor {
            Some((znode, ancestor)) => {
                let problem = format!(
                    "clients that use {} may not read {}; {release} answers exists for it, which Curator before 5.7.1 \
                     needs, but Oxkeeper would not",
                    clip(znode),
                    clip(ancestor)
                );
                report.add(
                    "exists",
                    Urgency::Required,
                    problem,
                    "grant READ on that ancestor, or add this line",
                )
            }
            None => {
                let problem =
                    format!("{release} lets clients call exists on {znodes}, but Oxkeeper would not");
                report.add("exists", Urgency::Advised, problem, "if a client relies on that, add this line")
            }
        };
        action.line(key.name, "false");
    }
    let remedy = "grant READ to the clients that rely on that";
    if release.reveals_unreadable_znodes() {
        let problem = format!("{release} sends clients watch events for {znodes}, but Oxkeeper would not");
        report.add("watch-events", Urgency::Advised, problem, remedy);
    }
    if release.reveals_acls() {
        let problem = format!("{release} shows clients the ACLs of {znodes}, but Oxkeeper would not");
        report.add("get-acl", Urgency::Advised, problem, remedy);
    }
}

fn check_deletes(site: &Site<'_>, survey: &Survey, report: &mut Readiness) {
    let Some(parent) = survey.guarded_parent.as_ref().filter(|_| site.release < Release(3, 5, 0)) else {
        return;
    };
    let problem = format!(
        "a client that deletes a missing znode where it may not delete, such as below {}, gets NoNode from {}, but \
         would get NoAuth from Oxkeeper",
        clip(parent),
        site.release
    );
    report.add("delete-missing", Urgency::Advised, problem, "grant DELETE to the clients that rely on that");
}

/// Reports the `sasl` ids that clients get from ZooKeeper, but would not get from Oxkeeper. An id that neither server
/// produces is a leftover, which the migration does not change.
fn check_sasl_ids(site: &Site<'_>, survey: &Survey, report: &mut Readiness) {
    // A missing JAAS file loses every id, but the remedy is to add that flag.
    if report
        .actions
        .iter()
        .any(|action| action.add.iter().any(|line| line.starts_with(keys::JAAS_CONFIG.id())))
    {
        return report.skip("the identities in the ACLs: run this again after you have added the JAAS file");
    }
    let conf = Krb5Conf::of_process();
    let Ok(ours) = name_policy(site.settings, &conf) else { return };
    if site.settings.accepts_kerberos() {
        check_trusted_realms(&ours, survey, report);
    }
    let theirs = site.theirs.cloned().map(|mut theirs| {
        // ZooKeeper ignores this key.
        theirs.auth.kerberos_allowed_realms.clear();
        theirs
    });
    let change = theirs.as_ref().and_then(|theirs| {
        Some(MappingChange::new(IdMapping::new(theirs, &conf)?, IdMapping::new(site.settings, &conf)?))
    });
    let is_lost = |id: &str| match &change {
        // Older JVMs read a principal as ASCII, and replace its other bytes.
        _ if id.contains(char::REPLACEMENT_CHARACTER) => true,
        Some(change) => matches!(change.outcome(IdUsage::Acl, id), IdOutcome::Lost(_)),
        None => impossible_id(site.settings, &ours, "sasl", id).is_some(),
    };
    let lost: Vec<_> = survey.sasl_ids.iter().filter(|(id, _)| is_lost(id)).collect();
    let Some((id, znode)) = lost.first() else { return };
    let problem = format!(
        "with this configuration clients would no longer get sasl:{}, which the ACL of {} names ({} in all)",
        clip(id),
        clip(znode),
        counted(lost.len(), "such id")
    );
    let remedy = "keep ZooKeeper's JAAS file and mapping settings, or add the new ids to the ACLs; oxkeeper doctor map \
        shows the id of a principal";
    report.add(
        "acl-identity",
        if change.is_some() { Urgency::Required } else { Urgency::Advised },
        problem,
        remedy,
    );
}

/// Reports an id that ZooKeeper also gives to users of trusted realms. Only the KDC knows whether there are any.
fn check_trusted_realms(names: &NamePolicy, survey: &Survey, report: &mut Readiness) {
    let is_withheld = |principal: String| {
        matches!(names.explain(&principal).tried.last(), Some((_, RuleOutcome::RealmNotSelected(_))))
    };
    let is_affected =
        |id: &str| ["", "/host"].iter().any(|host| is_withheld(format!("{id}{host}@TRUSTED.INVALID")));
    let Some((id, znode)) = survey.sasl_ids.iter().find(|(id, _)| is_affected(id)) else { return };
    let problem = format!(
        "a rule ignores the realm, so ZooKeeper gives ids such as sasl:{}, which the ACL of {} names, to users of \
         any trusted realm, but Oxkeeper would not",
        clip(id),
        clip(znode)
    );
    report.add(
        "acl-realms",
        Urgency::Advised,
        problem,
        "list all realms of your users in kerberos.allowedRealms",
    );
}

fn check_digest_charset(site: &Site<'_>, survey: &Survey, report: &mut Readiness) {
    let key = keys::DIGEST_AUTH_PASSWORD_CHARSET.entry();
    let uses_digests = survey.has_digest_ids || site.settings.auth.super_digest.is_some();
    let Some(process) = site.process.filter(|_| uses_digests && !is_set(site.settings, key)) else { return };
    let charset = match process.charset {
        Some(Charset::Utf8) => return,
        Some(charset) => charset.to_string(),
        None => {
            return report
                .skip("digest passwords that are not ASCII: ZooKeeper's character set is not supported");
        }
    };
    let problem = format!(
        "ZooKeeper reads digest credentials as {charset}, so those that are not ASCII would get other ids"
    );
    let action = if survey.has_foreign_digest_user {
        report.add("digest-charset", Urgency::Required, problem, "keep their ids with this")
    } else {
        report.add(
            "digest-charset",
            Urgency::Advised,
            problem,
            "if a client has such a password, keep its id with this",
        )
    };
    action.line(key.name, &charset);
    if site.release < Release(3, 7, 0) {
        action.line(keys::DIGEST_AUTH_HASH_CHARSET.id(), &charset);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::{Changes, TreeConfig};
    use crate::txn::{CreateTxn, Txn, TxnHeader};
    use crate::types::Zxid;

    /// Returns the actions for a tree in which each znode grants everything to the listed ids.
    fn actions(site: &Site<'_>, znodes: &[(&str, &[&str])]) -> Vec<(&'static str, Urgency)> {
        let mut tree = Tree::new(TreeConfig::default());
        for (zxid, (path, ids)) in (1..).zip(znodes) {
            let ids = ids.iter().filter_map(|id| id.split_once(':'));
            let acl = ids.map(|(scheme, id)| Acl { perms: perms::ALL, id: Id::new(scheme, id) }).collect();
            let create =
                CreateTxn { path: (*path).to_owned(), acl, parent_cversion: -1, ..CreateTxn::default() };
            let header = TxnHeader { zxid: Zxid(zxid), ..TxnHeader::default() };
            tree.apply(&header, &Txn::Create(create), &mut Changes::default());
        }
        let mut report = Readiness::default();
        check(site, Some(&tree), &mut report);
        report.actions.iter().map(|action| (action.id, action.urgency)).collect()
    }

    #[test]
    fn exists_is_required_only_for_a_client_below_an_ancestor_that_it_may_not_read() {
        let settings = Settings::default();
        let old =
            Site { settings: &settings, theirs: Some(&settings), release: Release(3, 6, 3), process: None };
        let shared: [(&str, &[&str]); 2] = [("/a", &["sasl:x", "sasl:y"]), ("/a/b", &["sasl:y"])];
        let hidden: [(&str, &[&str]); 3] =
            [("/a", &["sasl:x"]), ("/a/b", &["sasl:x"]), ("/a/b/c", &["sasl:y"])];
        assert_eq!(actions(&old, &[("/a", &["world:anyone"])]), []);
        assert_eq!(
            actions(&old, &shared),
            [("exists", Urgency::Advised), ("watch-events", Urgency::Advised)]
        );
        assert_eq!(actions(&old, &hidden)[0], ("exists", Urgency::Required));
        assert_eq!(actions(&Site { release: Release(3, 9, 6), ..old }, &hidden), []);
    }

    #[test]
    fn a_rule_without_a_realm_is_reported_until_the_realms_are_listed() {
        let mut settings = Settings::default();
        settings.auth.kerberos_keytab = Some("/no/keytab".into());
        settings.auth.kerberos_remove_realm_from_principal = true;
        settings.auth.auth_to_local = "RULE:[1:$1]".to_owned();
        let is_reported = |settings: &Settings| {
            let site = Site { settings, theirs: Some(settings), release: Release(3, 9, 6), process: None };
            actions(&site, &[("/a", &["sasl:bob"])]).contains(&("acl-realms", Urgency::Advised))
        };
        assert!(is_reported(&settings));
        settings.auth.kerberos_allowed_realms = vec!["OWN".to_owned(), "FAR".to_owned()];
        assert!(!is_reported(&settings));
    }

    #[test]
    fn only_an_id_that_zookeeper_produces_can_be_lost() {
        let mut theirs = Settings::default();
        theirs.auth.kerberos_keytab = Some("/no/keytab".into());
        let mut settings = theirs.clone();
        settings.auth.kerberos_allowed_realms = vec!["OWN".to_owned()];
        let site =
            Site { settings: &settings, theirs: Some(&theirs), release: Release(3, 9, 6), process: None };
        assert_eq!(actions(&site, &[("/a", &["sasl:hbase@OWN", "sasl:leftover"])]), []);
        assert_eq!(actions(&site, &[("/a", &["sasl:hbase@FAR"])]), [("acl-identity", Urgency::Required)]);
    }
}
