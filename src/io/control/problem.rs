//! The problems that a running server can report about itself.
//!
//! `oxkeeper status`, `/readyz`, the console and the gauge `oxkeeper_problem` all use this one list.
//!
//! # Invariants
//!
//! * A released name does not change, because alert rules select by it.

/// How urgently an operator has to act. This is the label `severity` of the gauge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Urgency {
    Warning,
    Critical,
}

impl Urgency {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Urgency::Warning => "warning",
            Urgency::Critical => "critical",
        }
    }
}

/// What a problem means for the health of its server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Impact {
    /// The server is healthy for now.
    Advisory,
    /// The server works, but is not healthy.
    Degraded,
    /// The ensemble cannot rely on this member if another one stops.
    Unreliable,
    /// Like `Unreliable`, and new clients should go to another member.
    Unavailable,
}

impl Impact {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Impact::Advisory => "advisory",
            Impact::Degraded => "degraded",
            Impact::Unreliable => "unreliable",
            Impact::Unavailable => "unavailable",
        }
    }

    pub fn parse(name: &str) -> Option<Impact> {
        let all = [Impact::Advisory, Impact::Degraded, Impact::Unreliable, Impact::Unavailable];
        all.into_iter().find(|impact| impact.name() == name)
    }
}

/// Whether a server with a problem can be expected to work as well after a restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestartRisk {
    Restartable,
    /// The server works only with the files or tickets that it has in memory.
    MayNotReturn,
    /// The member depends on the connections to its peers that it already has. If it is not serving, it has
    /// nothing to lose.
    MayNotRejoin,
}

macro_rules! kinds {
    ($($kind:ident $name:literal $urgency:ident $impact:ident $risk:ident $what:literal, $remedy:literal;)*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ProblemKind {
            $($kind,)*
        }

        impl ProblemKind {
            /// All kinds, the most serious first.
            pub const ALL: &[ProblemKind] = &[$(ProblemKind::$kind,)*];

            pub fn name(self) -> &'static str {
                match self { $(ProblemKind::$kind => $name,)* }
            }

            pub fn urgency(self) -> Urgency {
                match self { $(ProblemKind::$kind => Urgency::$urgency,)* }
            }

            pub fn impact(self) -> Impact {
                match self { $(ProblemKind::$kind => Impact::$impact,)* }
            }

            pub fn restart_risk(self) -> RestartRisk {
                match self { $(ProblemKind::$kind => RestartRisk::$risk,)* }
            }

            pub fn description(self) -> &'static str {
                match self { $(ProblemKind::$kind => $what,)* }
            }

            pub fn remedy(self) -> &'static str {
                match self { $(ProblemKind::$kind => $remedy,)* }
            }
        }
    };
}

kinds! {
    StorageFailed "storage_failed" Critical Unavailable Restartable
        "the storage has failed",
        "check the log; this server no longer acknowledges writes";
    CutOff "cut_off" Critical Unavailable Restartable
        "this member has lost contact with the ensemble",
        "check the network between the members";
    AuthenticationUnavailable "authentication_unavailable" Critical Unavailable Restartable
        "new clients cannot authenticate",
        "run oxkeeper doctor tls on this host";
    DiskStalled "disk_stalled" Critical Unreliable Restartable
        "the disk is not responding",
        "check the devices that hold dataDir and dataLogDir";
    DataUnwritable "data_unwritable" Critical Unreliable MayNotReturn
        "this server can no longer create files in dataDir or dataLogDir, and will stop when it needs one",
        "run oxkeeper check on its host, and correct the permissions or the mount";
    DataMissing "data_missing" Critical Unreliable Restartable
        "the files in dataDir or dataLogDir have disappeared while this server was running",
        "put them back, or restart it if a majority of the members still has its files; otherwise first save its tree with the admin server's snapshot command";
    LeaderRefused "leader_refused" Critical Unreliable Restartable
        "the leader lacks committed transactions that this member has",
        "run oxkeeper resolve on its host to see both histories and choose one";
    SiteUnconfirmed "site_unconfirmed" Critical Unreliable Restartable
        "the other site does not respond and may have been promoted",
        "restore the connection between the sites, or run oxkeeper promote --dry-run to assess the situation";
    MemberCertificateInvalid "member_certificate_invalid" Critical Unreliable MayNotRejoin
        "the other members will refuse this member's certificate at the next election",
        "run oxkeeper doctor tls, renew the certificate or the revocation list that it names, and reload; a systemd credential needs systemctl restart oxkeeper instead";
    PeerTicketsMissing "peer_tickets_missing" Critical Unreliable Restartable
        "this member has no Kerberos tickets for the other members, so it cannot join a new leader",
        "its log has the KDC's answer; after a rejected key it waits up to 31 minutes, and a reload or a restart ends the wait";
    Relearning "relearning" Warning Unreliable Restartable
        "this member has no data that it can trust",
        "check that a majority of the other members is serving; otherwise its log says what it waits for";
    DiskFull "disk_full" Critical Degraded Restartable
        "the disk that holds dataDir or dataLogDir is full, or out of inodes or quota, so writes that add data can fail",
        "free up space or enlarge the disk, until at least 72 MiB and 32 inodes are free; no restart is needed";
    CertificateExpired "certificate_expired" Critical Degraded Restartable
        "a certificate has expired",
        "replace the certificate in its file; the server loads it without a restart";
    CrlExpired "crl_expired" Critical Degraded Restartable
        "a revocation list has expired, so the certificates that it covers are refused",
        "put the CA's current list in crlPath, or remove the list if the CA is retired";
    KeytabOutdated "keytab_outdated" Critical Degraded MayNotRejoin
        "the KDC issues tickets for a key that is not in the keytab",
        "export the keytab again, unless the KDC was out of date, and reload; a systemd credential needs systemctl restart oxkeeper instead";
    ReplayCacheFull "replay_cache_full" Critical Degraded Restartable
        "the Kerberos replay cache is full, so no further client can authenticate with Kerberos",
        "find the client that authenticates in a loop; the cache has room again after twice the allowed clock skew";
    AuditUnwritable "audit_unwritable" Critical Degraded Restartable
        "the audit log cannot be written",
        "check the disk that holds audit.file, and the file's permissions";
    ConfigRejected "config_rejected" Warning Degraded MayNotReturn
        "the last reload found an error, with which this server cannot start again",
        "run oxkeeper check, correct the error, and reload";
    CertificateRejected "certificate_rejected" Warning Degraded MayNotReturn
        "a changed key store, trust store or revocation list was refused, and the previous one is still in use",
        "correct the file that the log names before the next restart";
    KeytabRejected "keytab_rejected" Warning Degraded MayNotReturn
        "a changed keytab was refused, and the previous keys are still in use",
        "run oxkeeper doctor keytab, and correct the file before the next restart";
    Krb5ConfRejected "krb5_conf_rejected" Warning Degraded MayNotReturn
        "krb5.conf has a new mistake",
        "run oxkeeper doctor kerberos, correct the file, and reload";
    PeerTicketsFailing "peer_tickets_failing" Warning Degraded MayNotReturn
        "this member can no longer obtain Kerberos tickets for the other members",
        "run oxkeeper doctor jaas, correct the cause, and reload; restart it only if that command obtains those tickets";
    Lagging "lagging" Warning Degraded Restartable
        "this member applies transactions more slowly than the leader commits them",
        "check its CPU and the watches of its clients";
    MemoryLow "memory_low" Warning Degraded Restartable
        "the memory for znodes is nearly full; writes that add data fail once it is full",
        "find the largest subtrees on the Usage page and delete znodes, or add memory";
    LastCopyKept "last_copy_kept" Critical Degraded Restartable
        "this member has set files aside that have data which its leader lacked, and may be the last copy of it",
        "compare last-copy-* in dataDir or its version-2 with the ensemble, using oxkeeper diff; then move them off the disk";
    DamagedFilesKept "damaged_files_kept" Warning Degraded Restartable
        "damaged files were set aside",
        "check the disk, then remove version-2.damaged-*";
    HistoryIncomplete "history_incomplete" Critical Advisory Restartable
        "transactions that this server once had are missing from the data that it serves",
        "check the data, unless older files were restored on purpose; the log has the zxids, and a restart ends this warning";
    CertificateExpiring "certificate_expiring" Warning Advisory Restartable
        "a certificate expires soon",
        "replace the certificate in its file; the server loads it without a restart";
    CaExpiring "ca_expiring" Warning Advisory Restartable
        "the CA of this server's certificate expires soon or has expired; some clients refuse an expired CA",
        "rotate the CA (see certificates.md), or give the members and clients its renewed certificate";
    CertificateSuspect "certificate_suspect" Warning Advisory Restartable
        "clients may reject a renewed certificate",
        "check its host names and intermediate certificates; if they are right, a restart ends this warning";
    CrlExpiring "crl_expiring" Warning Advisory Restartable
        "a revocation list expires soon",
        "put the CA's current list in crlPath, or remove the list if the CA is retired";
    TrustedCaRevoked "trusted_ca_revoked" Warning Advisory Restartable
        "a revoked CA is still trusted, because it is in a trust store",
        "remove its certificate from the trust store";
    StartupFileUnusable "startup_file_unusable" Warning Advisory MayNotReturn
        "the JAAS file, myid or the session secret file is no longer fit for the next start",
        "run oxkeeper check, and correct the file before the next restart; its previous contents are still in use";
    RestartPending "restart_pending" Warning Advisory Restartable
        "changed settings take effect only after a restart",
        "restart this server, or undo the change and reload; the log names the keys";
    DiskLow "disk_low" Warning Advisory Restartable
        "the disk that holds dataDir or dataLogDir is nearly full",
        "free up space; writes fail once the disk is full";
    ZnodeNearLimit "znode_near_limit" Warning Advisory Restartable
        "a znode or a list of children has reached 80 % of jute.maxbuffer",
        "oxkeeper du --local, or the Usage page, lists the largest znodes";
    SiteLagging "site_lagging" Warning Advisory Restartable
        "this member is behind the active site",
        "check the network between the sites and the secondSite.bandwidth setting";
    RequestsQueued "requests_queued" Warning Advisory Restartable
        "many requests are waiting to be processed",
        "find the busiest client on the Usage page, and set a limit for it";
    OldSessionSecret "old_session_secret" Warning Advisory Restartable
        "some sessions have a password from an older session secret",
        "keep that secret in sessionSecret.file until their clients have reconnected, as in a rolling restart";
    SecretUnsupported "secret_unsupported" Warning Advisory Restartable
        "a member does not know the automatic session secret, so its clients may expire",
        "upgrade that member, or run oxkeeper reload --retire-secret on this one";
    LearnerRefused "learner_refused" Warning Advisory Restartable
        "a server that asks for the data is refused, because it is not known to be a member",
        "oxkeeper status --ensemble names the server and the remedy";
    LearnerIrregular "learner_irregular" Warning Advisory Restartable
        "a server receives the data, but is not a verified member in this server's configuration",
        "oxkeeper status --ensemble names the server and the remedy";
    AuditDroppedEarly "audit_dropped_early" Warning Advisory Restartable
        "audit records were deleted before audit.minRetentionHours had passed",
        "find the busiest client in the audit log; raise audit.file.maxCount, or set audit.whenFlooded=throttle";
    AclsDisabled "acls_disabled" Warning Advisory Restartable
        "ACLs are not checked, so every client has full access",
        "remove skipACL from the configuration";
    SecretsExposed "secrets_exposed" Warning Advisory Restartable
        "files that contain secrets are readable by other users",
        "run the commands that oxkeeper check prints";
}

impl ProblemKind {
    pub fn parse(name: &str) -> Option<ProblemKind> {
        ProblemKind::ALL.iter().copied().find(|kind| kind.name() == name)
    }

    /// Returns whether the problem is a missing protection, which a client should not be able to ask about.
    pub fn is_confidential(self) -> bool {
        matches!(
            self,
            ProblemKind::AuditUnwritable
                | ProblemKind::AuditDroppedEarly
                | ProblemKind::AclsDisabled
                | ProblemKind::SecretsExposed
        )
    }
}

/// One occurrence of a problem.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Problem {
    pub kind: ProblemKind,
    /// The description of this case. It may name files and principals, so it is only for operators.
    pub what: String,
    /// The cause that was passed to [`Problem::caused_by`].
    cause: Option<String>,
}

impl Problem {
    pub(crate) fn new(kind: ProblemKind, what: String) -> Problem {
        Problem { kind, what, cause: None }
    }

    /// Describes the problem by its kind, followed by the cause.
    pub(crate) fn caused_by(kind: ProblemKind, cause: impl std::fmt::Display) -> Problem {
        let cause = cause.to_string();
        Problem { kind, what: format!("{}: {cause}", kind.description()), cause: Some(cause) }
    }

    /// Returns the keys of a [`ProblemKind::RestartPending`], whose cause is a list of them.
    pub(crate) fn pending_keys(&self) -> impl Iterator<Item = &str> {
        let list = self.cause.as_deref().filter(|_| self.kind == ProblemKind::RestartPending);
        list.into_iter().flat_map(|keys| keys.split(", "))
    }
}

impl From<ProblemKind> for Problem {
    fn from(kind: ProblemKind) -> Problem {
        Problem::new(kind, kind.description().to_owned())
    }
}

/// The first line of a [`report`], which distinguishes an empty list from a missing answer.
pub const REPORT_HEADING: &str = "Problems:\n";
/// Precedes the checksum of the access rules, in a line after the [`report`] of a server that has such rules.
pub const ACCESS_RULES_LABEL: &str = "Access rules: ";
/// Precedes the fingerprints of the session secrets, in a line after the [`report`] of a server that has a secret.
pub const SESSION_SECRETS_LABEL: &str = "Session secrets: ";
/// Precedes the value of `sessionLeases`, in a line after the [`report`] of a member with `peerSilenceMs=0`.
pub const LEASES_LABEL: &str = "Fast failover is off; session leases: ";
/// Precedes the reason why a member cannot help to elect a leader, in a line after the [`report`].
pub const ABSTENTION_LABEL: &str = "Waiting: ";
/// Replaces the name of a confidential problem in a public [`report`].
pub const UNDISCLOSED: &str = "undisclosed";

/// Whether the reader of a report may learn about confidential problems.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disclosure {
    Public,
    /// The reader has access to the metrics, which show the same.
    Full,
}

/// Formats one line for each problem, with its name and its impact.
pub fn report(kinds: &[ProblemKind], disclosure: Disclosure) -> String {
    let lines = kinds.iter().map(|kind| {
        let is_hidden = disclosure == Disclosure::Public && kind.is_confidential();
        format!("{}\t{}\n", if is_hidden { UNDISCLOSED } else { kind.name() }, kind.impact().name())
    });
    std::iter::once(REPORT_HEADING.to_owned()).chain(lines).collect()
}
