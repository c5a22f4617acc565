//! The codes of `oxkeeper doctor` findings, each with its cause and default remedy.
//!
//! If a problem makes the server refuse a client, the finding reuses the server's code
//! ([`Reason`]), so that an operator can match log lines with findings. The
//! table in this module defines the codes for all other problems.
//!
//! # Invariants
//!
//! * Once a code has been released, its name and meaning do not change.

use crate::auth::reason::Reason;

macro_rules! codes {
    ($($name:ident $code:literal $cause:literal, $remedy:literal;)*) => {
        /// The codes for problems that have no corresponding refusal reason in the server.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub(crate) enum Doc {
            $(#[doc = $cause] $name,)*
        }

        impl Doc {
            /// All codes.
            #[cfg(test)]
            pub(crate) const ALL: &[Doc] = &[$(Doc::$name),*];

            /// Returns the code, the cause and the remedy.
            pub(crate) const fn text(self) -> (&'static str, &'static str, &'static str) {
                match self {
                    $(Doc::$name => ($code, $cause, $remedy),)*
                }
            }
        }
    };
}

codes! {
    Config "DOC_CONFIG"
        "the configuration has errors, so a server cannot start with it",
        "oxkeeper check <zoo.cfg>";
    Krb5Conf "DOC_KRB5_CONF"
        "krb5.conf cannot be read or parsed completely",
        "correct the file, or select the right one with -Djava.security.krb5.conf=<path> (Java) or \
         KRB5_CONFIG=<path> (C, kazoo)";
    NoRealm "DOC_NO_REALM"
        "krb5.conf does not set a default realm",
        "add default_realm = <REALM> to [libdefaults] of krb5.conf";
    NoKdc "DOC_NO_KDC"
        "krb5.conf does not list a KDC for the realm",
        "add the realm to [realms] of krb5.conf with kdc = <host>:88 (FusionInsight and MRS: <host>:21732)";
    KdcHost "DOC_KDC_HOST"
        "the KDC's host name cannot be resolved on this machine",
        "correct the host in [realms] of krb5.conf, or add it to /etc/hosts";
    KdcUnreachable "DOC_KDC_UNREACHABLE"
        "no KDC of the realm answers",
        "check that the KDC is running, that krb5.conf has the right port (FusionInsight and MRS: 21732), \
         and that no firewall blocks it";
    KdcSome "DOC_KDC_SOME"
        "one of several KDCs does not answer, or a KDC answers only over UDP",
        "start the KDC, open its port in the firewall, or remove it from krb5.conf";
    UdpLost "DOC_UDP_LOST"
        "the KDC answers over TCP but not over UDP, which clients try first",
        "add udp_preference_limit = 1 to [libdefaults] of krb5.conf, so that TCP is used";
    KeytabStale "DOC_KEYTAB_STALE"
        "the password was changed after the keytab was exported, so the KDC rejects the key in the keytab \
         (kinit: pre-authentication failed)",
        "export the keytab again";
    KeyExpired "DOC_KEY_EXPIRED"
        "the principal's password or key has expired at the KDC",
        "change the password and export the keytab again; for jobs, use a service account whose password \
         does not expire (FusionInsight and MRS: a user of type Machine-Machine)";
    KeyExpires "DOC_KEY_EXPIRES"
        "the principal's password or key expires soon, and the keytab will then stop working",
        "change the password and export the keytab again before it expires; for jobs, use a service \
         account whose password does not expire (FusionInsight and MRS: a user of type Machine-Machine)";
    PrincipalUnknown "DOC_PRINCIPAL_UNKNOWN"
        "the KDC does not know the principal",
        "compare the spelling, case and realm of the principal with the output of kadmin listprincs";
    PrincipalRenamed "DOC_PRINCIPAL_RENAMED"
        "the KDC puts another name into this member's tickets, which the other members refuse",
        "give the server a krb5.conf without canonicalize = true, which may come from an included file";
    PrincipalLocked "DOC_PRINCIPAL_LOCKED"
        "the principal is locked or disabled at the KDC",
        "unlock it: kadmin modprinc -unlock +allow_tix <principal>";
    KdcRefuses "DOC_KDC_REFUSES"
        "the KDC refuses the principal for another reason",
        "search the KDC's log for this principal";
    WeakKeys "DOC_WEAK_KEYS"
        "all keys of a principal in the keytab use encryption types that current Java and Kerberos \
         releases reject",
        "create AES keys (Active Directory: msDS-SupportedEncryptionTypes) and export the keytab again";
    FileOpen "DOC_FILE_OPEN"
        "other users can read a file that contains keys",
        "run the command that oxkeeper check <zoo.cfg> prints, which keeps the server's own access";
    FileAccess "DOC_FILE_ACCESS"
        "the server's user or the sandbox of its unit does not allow a file or directory to be used",
        "oxkeeper check <zoo.cfg>";
    OtherConfig "DOC_OTHER_CONFIG"
        "the service reads another configuration file, so changes to this one have no effect",
        "use the file in the ExecStart line of systemctl cat oxkeeper";
    NotChecked "DOC_NOT_CHECKED"
        "a check could not be made, so its result is unknown",
        "remove the obstacle, and run the command again";
    TlsMembers "DOC_TLS_MEMBERS"
        "the members are likely to refuse each other's certificates at the next election",
        "install a certificate for this host, for serverAuth and clientAuth, with its intermediate certificates";
    HostName "DOC_HOST_NAME"
        "the host name in the principal differs from the host name that clients request a ticket for",
        "use the fully qualified host name in lower case";
    NoTicket "DOC_NO_TICKET"
        "the ticket cache has no valid ticket",
        "kinit <principal>";
    NotRenewable "DOC_NOT_RENEWABLE"
        "the ticket cannot be renewed: the maximum renewable lifetime of the principal or realm is 0, or \
         kinit did not request a renewable ticket",
        "kinit -r 7d <principal>";
    CacheType "DOC_CACHE_TYPE"
        "Java reads tickets only from a file, so a Java client with useTicketCache=true finds none",
        "export KRB5CCNAME=FILE:/tmp/krb5cc_$(id -u), and run kinit again";
    TicketRefused "DOC_TICKET_REFUSED"
        "the server does not accept a ticket that the KDC has just issued, usually because its keytab is outdated",
        "on that server's host, run oxkeeper doctor keytab, and search its log for reason=";
    JaasFile "DOC_JAAS_FILE"
        "the JAAS file cannot be read",
        "select the right file with -Djava.security.auth.login.config=<path>";
    JaasSection "DOC_JAAS_SECTION"
        "the JAAS file does not contain the required section; a Java client then continues without \
         authenticating",
        "add the section, or select another one with -Dzookeeper.sasl.clientconfig=<name> (client) or \
         sasl.serverconfig=<name> (server)";
    JaasModule "DOC_JAAS_MODULE"
        "the section's login module cannot be used",
        "use com.sun.security.auth.module.Krb5LoginModule or \
         org.apache.zookeeper.server.auth.DigestLoginModule";
    JaasPrincipal "DOC_JAAS_PRINCIPAL"
        "the login module sets a keytab but no principal",
        "add principal=\"<name>@<REALM>\" to the login module";
    JaasKeytab "DOC_JAAS_KEYTAB"
        "a server's login module has no keytab",
        "add useKeyTab=true keyTab=\"<path>\" storeKey=true";
    JaasKinit "DOC_JAAS_KINIT"
        "with useTicketCache=true, a Java client renews its ticket by running kinit -R, and stops renewing \
         permanently if that fails",
        "set useTicketCache=false useKeyTab=true keyTab=\"<path>\" principal=\"<name>@<REALM>\"";
    JaasIbm "DOC_JAAS_IBM"
        "IBM Java uses a different login module with different options",
        "use the section printed at the end of the doctor report";
    JaasSun "DOC_JAAS_SUN"
        "Oracle Java and OpenJDK do not support IBM's login module or its options",
        "use the section printed at the end of the doctor report";
    ServerNoHost "DOC_SERVER_NO_HOST"
        "the server principal has no /host part; a Java server then starts without SASL, and its clients \
         get AuthFailed",
        "use zookeeper/<host>@<REALM>; Oxkeeper itself also accepts a principal without a host";
    ReplayOff "DOC_REPLAY_OFF"
        "the Kerberos replay cache is disabled for programs on this machine",
        "remove KRB5RCACHETYPE, KRB5RCACHENAME and sun.security.krb5.rcache; Oxkeeper's own replay cache \
         is always enabled and needs no fsync";
    ServerUnreachable "DOC_SERVER_UNREACHABLE"
        "no server answers at the address",
        "check the address, the port and the firewall";
    ServerRefused "DOC_SERVER_REFUSED"
        "this command could not authenticate, or is not allowed to read the data",
        "authenticate with --keytab and --principal, with --ccache, or with --user";
    TicketEnded "DOC_TICKET_ENDED"
        "the ticket that a session authenticated with has expired, so the client will need a new ticket \
         when it reconnects",
        "no action is needed if the client renews its tickets; otherwise give it a keytab: useKeyTab=true, \
         useTicketCache=false";
    Unauthenticated "DOC_STRANGER"
        "a session has not authenticated with SASL: its client has no usable Client section and silently \
         continued without authenticating",
        "oxkeeper doctor jaas <the client's JAAS file>";
    Replays "DOC_REPLAYS"
        "authentication attempts were refused as replays",
        "if cloned machines or many concurrent processes share one keytab, give each its own principal; \
         keep the replay cache enabled";
    TlsOff "DOC_TLS_OFF"
        "TLS is not enabled on any client port",
        "set secureClientPort and ssl.keyStore.location";
    TlsEnds "DOC_TLS_ENDS"
        "a certificate or a revocation list expires soon",
        "renew the certificate; the server loads the new file without a restart";
    TlsStore "DOC_TLS_STORE"
        "a key store or trust store cannot be used",
        "check the path, type and password of the store";
}

/// The code of a finding, from either of the two tables.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FindingCode {
    /// A reason for which the server would refuse a client.
    Refusal(Reason),
    /// Any other problem.
    Doc(Doc),
}

impl FindingCode {
    /// Returns the stable name of the code, such as `DOC_NO_KDC`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            FindingCode::Refusal(reason) => reason.code(),
            FindingCode::Doc(doc) => doc.text().0,
        }
    }

    /// Returns a one-sentence description of the problem.
    pub(crate) const fn cause(self) -> &'static str {
        match self {
            FindingCode::Refusal(reason) => reason.cause(),
            FindingCode::Doc(doc) => doc.text().1,
        }
    }

    /// Returns the default remedy, which is used if the finding has no more specific one.
    pub(crate) const fn remedy(self) -> &'static str {
        match self {
            FindingCode::Refusal(reason) => reason.remedy(),
            FindingCode::Doc(doc) => doc.text().2,
        }
    }
}

impl From<Reason> for FindingCode {
    fn from(reason: Reason) -> FindingCode {
        FindingCode::Refusal(reason)
    }
}

impl From<Doc> for FindingCode {
    fn from(doc: Doc) -> FindingCode {
        FindingCode::Doc(doc)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn codes_are_unique_and_each_has_a_cause_and_a_remedy() {
        let all = Doc::ALL.iter().map(|&doc| FindingCode::from(doc));
        let all: Vec<FindingCode> = all.chain(Reason::ALL.iter().map(|&r| FindingCode::from(r))).collect();
        let names: BTreeSet<&str> = all.iter().map(|c| c.name()).collect();
        assert_eq!(names.len(), all.len());
        for code in all {
            assert!(code.cause().len() > 10 && code.remedy().len() > 10, "{code:?}");
        }
        assert!(Doc::ALL.iter().all(|doc| doc.text().0.starts_with("DOC_")));
    }
}
