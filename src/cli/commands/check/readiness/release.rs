//! What has changed between the running release of ZooKeeper and the one whose behavior Oxkeeper has.
//!
//! `tests/interop/oracle` compares Oxkeeper with older releases, and fails on a difference that is not predicted.

use std::fmt;

use super::action::{Readiness, Urgency, is_set};
use super::process::JavaProcess;
use crate::config::settings::{Compression, DigestAlgorithm};
use crate::config::{Settings, keys};
use crate::ensemble::connection::probe::ProbeResult;

/// The major, minor and patch number of a release of ZooKeeper.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Release(pub u32, pub u32, pub u32);

/// The words that 3.4.10 and later releases of 3.4 answer without a whitelist.
const DEFAULT_WORDS: &str = "conf,cons,crst,dump,envi,gtmk,isro,mntr,ruok,srst,srvr,stat,stmk,wchs";

/// A key that can lock clients or members out, the release that introduced it, and whether it is in effect.
type Restriction = (&'static str, Release, fn(&Settings) -> bool);

const RESTRICTIONS: [Restriction; 10] = [
    ("quorum.auth.serverRequireSasl", Release(3, 4, 10), |s| s.quorum.sasl.server_require),
    ("localSessionsEnabled", Release(3, 5, 0), |s| s.session.local_sessions_enabled),
    ("sslQuorum", Release(3, 5, 5), |s| s.quorum.ssl_quorum),
    ("maxCnxns", Release(3, 6, 0), |s| s.client.max_cnxns.is_some()),
    ("sessionRequireClientSASLAuth", Release(3, 6, 0), |s| s.auth.session_require_client_sasl_auth),
    ("snapshot.compression.method", Release(3, 6, 0), |s| {
        s.storage.snapshot_compression != Compression::None
    }),
    ("enforce.auth.enabled", Release(3, 7, 0), |s| s.auth.enforce_auth_enabled),
    ("enforceQuota", Release(3, 7, 0), |s| s.tree.enforce_quota),
    ("DigestAuthenticationProvider.enabled", Release(3, 7, 0), |s| !s.auth.digest_enabled),
    ("DigestAuthenticationProvider.digestAlg", Release(3, 7, 0), |s| {
        s.auth.digest_alg != DigestAlgorithm::Sha1
    }),
];

/// Reports a member whose election protocol is too old.
pub(super) fn check_oldest(settings: &Settings, servers: &[ProbeResult], report: &mut Readiness) {
    let is_too_old =
        |server: &&ProbeResult| Release::of_server(server).is_some_and(|own| own < Release(3, 4, 6));
    let Some(server) = servers.iter().find(is_too_old).filter(|_| settings.quorum.is_distributed()) else {
        return;
    };
    let problem =
        format!("{} reports a release before 3.4.6, whose ensemble Oxkeeper cannot join", server.server);
    // Cloudera has kept the number 3.4.5 through years of backports.
    if server.srvr.get("Zookeeper version").is_some_and(|version| version.contains("-cdh")) {
        let remedy = "this vendor's build may have the later protocol, so try it on a test ensemble first";
        report.add("release", Urgency::Advised, problem, remedy);
    } else {
        report.add("release", Urgency::Required, problem, "first upgrade all members to ZooKeeper 3.4.14");
    }
}

impl Release {
    /// Returns `None` if the server does not answer, or runs Oxkeeper.
    pub(super) fn of_server(server: &ProbeResult) -> Option<Release> {
        Release::parse(server.srvr.get("Zookeeper version").filter(|text| !text.contains("-oxkeeper-"))?)
    }

    /// Vendors append their own numbers, as in `3.4.6.2.6.5.0-292` and `3.6.3-h0.cbu.mrs.321.r11`.
    fn parse(text: &str) -> Option<Release> {
        let mut numbers = text.split(|c: char| !c.is_ascii_digit()).map(|number| number.parse().ok());
        Some(Release(numbers.next()??, numbers.next()??, numbers.next()??))
    }

    /// Returns whether this release lacks a change that the first of `releases` introduced, and that each of the
    /// others brought to a later branch.
    fn precedes(self, releases: &[Release]) -> bool {
        let of_branch = releases.iter().find(|first| (first.0, first.1) == (self.0, self.1));
        of_branch.or(releases.first()).is_some_and(|first| self < *first)
    }

    /// Returns whether `exists` and watch events ignore the ACL.
    pub(super) fn reveals_unreadable_znodes(self) -> bool {
        self.precedes(&[Release(3, 8, 4), Release(3, 9, 2)])
    }

    pub(super) fn reveals_acls(self) -> bool {
        self.precedes(&[Release(3, 4, 14), Release(3, 5, 5)])
    }

    /// Reports the changes that follow from the release and the configuration alone.
    pub(super) fn check(self, settings: &Settings, process: Option<&JavaProcess>, report: &mut Readiness) {
        self.check_words(settings, process, report);
        self.check_admin_server(settings, process, report);
        self.check_connection_limit(settings, process, report);
        for (key, ..) in RESTRICTIONS.iter().filter(|(_, since, is_on)| self < *since && is_on(settings)) {
            let problem = format!("{self} ignores {key}, but Oxkeeper would apply it");
            report.add(
                "dormant-setting",
                Urgency::Required,
                problem,
                "remove it until all members are replaced",
            );
        }
        let mut members = settings.quorum.ensemble.members.values();
        if self < Release(3, 10, 0) && members.any(|member| member.secure_client.is_some()) {
            let problem =
                format!("{self} cannot read a server line with a TLS port, and would ignore this member");
            report.add(
                "server-line",
                Urgency::Required,
                problem,
                "use secureClientPort until all members are replaced",
            );
        }
        if self < Release(3, 5, 0) && settings.auth.skip_acl {
            let problem = format!("with skipACL, {self} accepts invalid ACLs, such as an empty one");
            report.add("skip-acl", Urgency::Advised, problem, "make sure that the clients send valid ACLs");
        }
        if self < Release(3, 6, 0) {
            report.add(
                "monitoring-fields",
                Urgency::Advised,
                "the average latency in srvr, stat and mntr becomes a decimal number, and mntr has zk_learners and \
                 zk_max_fsynctime instead of zk_followers and zk_fsync_threshold_exceed_count; dump has other headings",
                "adapt the scripts and dashboards that read them",
            );
        }
    }

    fn check_connection_limit(
        self,
        settings: &Settings,
        process: Option<&JavaProcess>,
        report: &mut Readiness,
    ) {
        let property = "zookeeper.serverCnxnFactory";
        let flag = || Some(process?.properties.get(property)?.reveal());
        let factory = settings.configured_properties.get(property).map(String::as_str).or_else(flag);
        let has_netty = factory.is_some_and(|class| class.contains("Netty"));
        if has_netty && self < Release(3, 6, 0) && settings.client.max_client_cnxns.is_some() {
            let key = keys::MAX_CLIENT_CNXNS.id();
            let problem = format!("with Netty, {self} ignores {key}, but Oxkeeper would apply it");
            let remedy = "use this line until all members are replaced";
            report.add("dormant-setting", Urgency::Required, problem, remedy).line(key, "0");
        }
    }

    fn check_words(self, settings: &Settings, process: Option<&JavaProcess>, report: &mut Readiness) {
        let key = keys::FOUR_LETTER_WHITELIST.entry();
        // A whitelist among the flags is reported together with the other flags.
        if process.is_some_and(|process| process.properties.contains_key(key.property)) {
            return;
        }
        let has_no_whitelist = self.precedes(&[Release(3, 4, 10), Release(3, 5, 3)]);
        if !is_set(settings, key) && self < Release(3, 5, 3) {
            let problem =
                format!("{self} answers ruok, stat and mntr without a whitelist, but Oxkeeper would not");
            let remedy = "keep them for monitoring, such as Ambari's alert, with this line";
            let words = if has_no_whitelist { "*" } else { DEFAULT_WORDS };
            report.add("four-letter-words", Urgency::Required, problem, remedy).line(key.name, words);
        } else if has_no_whitelist && settings.fourlw != crate::config::settings::FourLw::All {
            let problem = format!("{self} ignores {}, but Oxkeeper would apply it", key.name);
            report.add(
                "four-letter-words",
                Urgency::Advised,
                problem,
                "list all words that your monitoring sends",
            );
        }
    }

    fn check_admin_server(self, settings: &Settings, process: Option<&JavaProcess>, report: &mut Readiness) {
        let admin = &settings.admin;
        let key = keys::ADMIN_ENABLE_SERVER.entry();
        if !admin.enable_server {
            return;
        }
        // Later releases have no admin server either if their class path lacks Jetty, as Kafka's and HBase's may.
        let has_server = match process {
            Some(process) => process.ports.contains(&admin.server_port) || process.names_admin_port(),
            None => self >= Release(3, 5, 0),
        };
        let has_flag = process.is_some_and(|process| process.properties.contains_key(key.property));
        if has_server {
            let has_snapshot_commands = self >= Release(3, 9, 0);
            super::exposure::check_admin_server(admin, has_snapshot_commands, report);
        } else if !has_flag && !admin.address_is_explicit && !is_set(settings, key) {
            let problem = format!(
                "this ZooKeeper leaves port {} to other programs, such as Ambari's server, but Oxkeeper would take it",
                admin.server_port
            );
            let remedy = "set admin.serverPort if you want the admin server, or add this line";
            report.add("admin-port", Urgency::Required, problem, remedy).line(key.name, "false");
        }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ZooKeeper {}.{}.{}", self.0, self.1, self.2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_member_of_an_ensemble_needs_3_4_6() {
        for (version, is_standalone, is_ready) in [
            ("3.4.5-1392090", false, false),
            ("3.4.5-1392090", true, true),
            ("3.4.5-cdh6.3.2--1", false, true),
            ("3.4.6-1569965", false, true),
        ] {
            let mut settings = Settings::default();
            settings.quorum.standalone_enabled = is_standalone;
            let srvr = [("Zookeeper version".to_owned(), version.to_owned())].into();
            let mut report = Readiness::default();
            check_oldest(&settings, &[ProbeResult { srvr, ..ProbeResult::default() }], &mut report);
            assert_eq!(report.ready, is_ready, "{version}");
        }
    }

    #[test]
    fn a_change_is_in_the_releases_after_it_on_each_branch() {
        for (text, reveals) in [
            ("3.4.6.2.6.5.0-292--1, built on 05/11/2018", true),
            ("3.6.3-h0.cbu.mrs.321.r11", true),
            ("3.7.2--a055", true),
            ("3.8.3-6ad6", true),
            ("3.8.4-9316", false),
            ("3.9.1-1398", true),
            ("3.9.2-e454", false),
            ("3.10.0-SNAPSHOT", false),
        ] {
            assert_eq!(Release::parse(text).unwrap().reveals_unreadable_znodes(), reveals, "{text}");
        }
        assert_eq!(Release::parse("unknown"), None);
    }

    #[test]
    fn only_what_has_changed_since_the_release_is_reported() {
        let ids = |release: Release, settings: &Settings| {
            let mut report = Readiness::default();
            release.check(settings, None, &mut report);
            report.actions.iter().map(|action| action.id).collect::<Vec<_>>()
        };
        let mut settings = Settings::default();
        assert_eq!(
            ids(Release(3, 4, 14), &settings),
            ["four-letter-words", "admin-port", "monitoring-fields"]
        );
        assert_eq!(ids(Release(3, 6, 3), &settings), ["admin-access"]);
        assert_eq!(ids(Release(3, 9, 0), &settings), ["admin-access", "admin-snapshots"]);
        settings.admin.enable_server = false;
        assert!(ids(Release(3, 6, 3), &settings).is_empty());
        settings.auth.enforce_auth_enabled = true;
        assert_eq!(ids(Release(3, 6, 3), &settings), ["dormant-setting"]);
        assert!(ids(Release(3, 8, 1), &settings).is_empty());
    }
}
