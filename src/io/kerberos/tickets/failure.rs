//! Turns libkrb5 errors from obtaining or renewing a ticket into messages for an operator. Each message names
//! the operation that failed, quotes libkrb5's error and suggests a remedy.

use crate::auth::reason::Reason;
use crate::auth::sasl::AuthRefusal;
use crate::kerberos::krb5_ffi::KrbError;

/// The first error code of libkrb5 (`ERROR_TABLE_BASE_krb5`).
const BASE: i32 = -1_765_328_384;

/// `ENOENT` and `EACCES`, which libkrb5 returns for a keytab that it cannot open.
const NO_FILE: i32 = 2;
const NO_ACCESS: i32 = 13;

/// The errors that have a specific remedy. Each code is given as an offset from [`BASE`].
const KNOWN: &[(i32, Reason, &str)] = &[
    (
        6,
        Reason::KrbOther,
        "the KDC does not know this principal; compare its name, case and realm with the output of \
         listprincs in kadmin (Active Directory: it must be the account's userPrincipalName)",
    ),
    (
        7,
        Reason::KrbWrongService,
        "the KDC does not know the service; set the server's principal with zookeeper.server.principal \
         or --server-principal",
    ),
    (14, Reason::KrbEnctype, "create AES keys for this principal and export its keytab again"),
    (
        18,
        Reason::KrbOther,
        "the account is locked, disabled or expired; replace any outdated keytab of it, and then unlock it at the KDC",
    ),
    (
        23,
        Reason::KrbOther,
        "the principal's password has expired at the KDC, which also invalidates the keytab; change the \
         password and export the keytab again",
    ),
    (24, Reason::KrbWrongKey, "the key in the keytab is out of date; export the keytab again"),
    (32, Reason::KrbTicketExpired, "run kinit, or use a keytab"),
    (37, Reason::KrbSkew, "synchronize the clocks of this host and the KDC (check with chronyc tracking)"),
    (141, Reason::KrbOther, "run kinit, or name the right cache with --ccache"),
    (154, Reason::KrbOther, "list the realm's KDC in krb5.conf, and check which krb5.conf is in use"),
    (
        156,
        Reason::KrbOther,
        "check that the KDC listed in krb5.conf is running and that its port is reachable",
    ),
    (181, Reason::KrbKeytab, "the keytab has no key for this principal; list its contents with klist -k"),
    (195, Reason::KrbOther, "run kinit, or name the right cache with --ccache"),
    (224, Reason::KrbOther, "set default_realm in krb5.conf, and check which krb5.conf is in use"),
];

/// Builds the refusal for a libkrb5 error. `what` describes the operation that failed.
pub(crate) fn failure(error: &KrbError, what: &str) -> AuthRefusal {
    let offset = error.code.checked_sub(BASE);
    let known = KNOWN.iter().find(|(code, ..)| Some(*code) == offset);
    let (reason, remedy) = match known {
        Some((_, reason, remedy)) => (*reason, *remedy),
        None if matches!(error.code, NO_FILE | NO_ACCESS) => {
            (Reason::KrbKeytab, "check that the file exists and that this user can read it")
        }
        None => (Reason::KrbOther, "set KRB5_TRACE=/dev/stderr and retry to see each step"),
    };
    AuthRefusal::new(reason, format!("{what}: {error}; {remedy}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_include_the_library_text_and_a_remedy() {
        let of = |code| failure(&KrbError { code, text: "text".into() }, "trying");
        assert_eq!(of(-1_765_328_347).reason, Reason::KrbSkew);
        assert_eq!(of(-1_765_328_203).reason, Reason::KrbKeytab);
        assert_eq!(of(NO_FILE).reason, Reason::KrbKeytab);
        assert!(of(BASE + 18).detail.contains("unlock"));
        let other = of(7777);
        assert_eq!(other.reason, Reason::KrbOther);
        assert!(other.detail.starts_with("trying: text (7777); "));
    }
}
