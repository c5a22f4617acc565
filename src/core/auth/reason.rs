//! Reason codes for refused connections, authentication attempts and requests. Each code has a cause and a
//! remedy, which also appear in the manual.
//!
//! The same code is used in the server log, the audit log, metric labels and the output of `oxkeeper doctor`,
//! so that operators can correlate them.
//!
//! # Invariants
//!
//! * Once released, a code keeps its name and its meaning.
//! * Causes and remedies are fixed texts that contain no secrets and no data from the peer. The details of a
//!   particular failure are logged separately.

/// The reason why a connection, an authentication attempt or a request was refused.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub enum Reason {
    /// The clock skew is larger than Kerberos allows.
    KrbSkew,
    /// The Kerberos authenticator has been used before.
    KrbReplay,
    /// The ticket was encrypted with a key that differs from the keytab's key of the same version.
    KrbWrongKey,
    /// The keytab has no key with the ticket's key version and encryption type.
    KrbNoKey,
    /// The ticket is for a service that is not in the keytab.
    KrbWrongService,
    /// The ticket has expired.
    KrbTicketExpired,
    /// The ticket is not valid yet.
    KrbTicketEarly,
    /// There is no encryption type that the client, the KDC and the service all allow.
    KrbEnctype,
    /// The server's keytab cannot be read.
    KrbKeytab,
    /// The ticket's cross-realm path is not trusted.
    KrbTransit,
    /// A GSSAPI token is malformed, or belongs to a mechanism other than Kerberos 5.
    KrbBadToken,
    /// Kerberos failed for a reason that has no specific code.
    KrbOther,
    /// The server is not configured for the client's SASL mechanism.
    SaslNotConfigured,
    /// The client chose a SASL security layer that the server does not offer.
    SaslLayer,
    /// The client's authorization ID differs from the identity that it authenticated as.
    SaslAuthzid,
    /// A SASL token arrived out of sequence.
    SaslSequence,
    /// The peer closed the connection during authentication.
    SaslEnded,
    /// A SASL token exceeds the size limit.
    SaslTooLong,
    /// The server was too busy to process the token.
    SaslBusy,
    /// The operating system provided no random bytes for a challenge.
    SaslNoRandom,
    /// The user is unknown or the password is wrong. The two cases are not distinguished.
    DigestRefused,
    /// A DIGEST-MD5 response is malformed, or belongs to a different challenge.
    DigestMalformed,
    /// DIGEST-MD5 is not allowed in FIPS mode.
    DigestFips,
    /// The principal is not of the form `name@REALM` or `name/host@REALM`.
    NameShape,
    /// The principal's realm is not in `kerberos.allowedRealms`.
    NameRealm,
    /// An `auth_to_local` rule maps the principal to an unusable name, such as an empty one or `super`.
    NameNoRule,
    /// A certificate is required, but none was presented.
    TlsNoCertificate,
    /// The certificate is not signed by a trusted CA.
    TlsUnknownCa,
    /// The certificate has expired or is not valid yet.
    TlsExpired,
    /// The certificate is revoked, or its revocation status cannot be determined.
    TlsRevoked,
    /// The certificate chain has a weak signature or a short key.
    TlsWeak,
    /// The certificate is not valid for the expected host.
    TlsHost,
    /// The two ends have no TLS version or cipher suite in common.
    TlsProtocol,
    /// The peer sent plaintext to a port that requires TLS.
    TlsPlaintext,
    /// The certificate's subject cannot be used as an identity.
    TlsIdentity,
    /// Too many handshakes were in progress.
    TlsBusy,
    /// The handshake failed for a reason that has no specific code.
    TlsHandshake,
    /// The authentication scheme is not enabled.
    AuthScheme,
    /// The credentials were not accepted.
    AuthRefused,
    /// Authentication is required, but the client sent a request without authenticating first.
    AuthRequired,
    /// An `access.deny` key lists the client.
    AccessDenied,
    /// Authentication did not complete in time.
    AuthTimeout,
    /// There are too many unauthenticated sessions, either from one address or in total.
    AuthCap,
    /// The client sent too much data before authenticating.
    AuthBudget,
    /// The ACL does not permit the operation.
    AclDenied,
}

impl Reason {
    pub const ALL: [Reason; 45] = [
        Reason::KrbSkew,
        Reason::KrbReplay,
        Reason::KrbWrongKey,
        Reason::KrbNoKey,
        Reason::KrbWrongService,
        Reason::KrbTicketExpired,
        Reason::KrbTicketEarly,
        Reason::KrbEnctype,
        Reason::KrbKeytab,
        Reason::KrbTransit,
        Reason::KrbBadToken,
        Reason::KrbOther,
        Reason::SaslNotConfigured,
        Reason::SaslLayer,
        Reason::SaslAuthzid,
        Reason::SaslSequence,
        Reason::SaslEnded,
        Reason::SaslTooLong,
        Reason::SaslBusy,
        Reason::SaslNoRandom,
        Reason::DigestRefused,
        Reason::DigestMalformed,
        Reason::DigestFips,
        Reason::NameShape,
        Reason::NameRealm,
        Reason::NameNoRule,
        Reason::TlsNoCertificate,
        Reason::TlsUnknownCa,
        Reason::TlsExpired,
        Reason::TlsRevoked,
        Reason::TlsWeak,
        Reason::TlsHost,
        Reason::TlsProtocol,
        Reason::TlsPlaintext,
        Reason::TlsIdentity,
        Reason::TlsBusy,
        Reason::TlsHandshake,
        Reason::AuthScheme,
        Reason::AuthRefused,
        Reason::AuthRequired,
        Reason::AccessDenied,
        Reason::AuthTimeout,
        Reason::AuthCap,
        Reason::AuthBudget,
        Reason::AclDenied,
    ];

    /// Returns the stable code, which appears as `reason=` in the server log and the audit log, and as a
    /// metric label.
    pub const fn code(self) -> &'static str {
        self.text().0
    }

    /// Returns a short description of the problem.
    pub const fn cause(self) -> &'static str {
        self.text().1
    }

    /// Returns what the operator should do about the problem.
    pub const fn remedy(self) -> &'static str {
        self.text().2
    }

    /// Returns the code, the cause and the remedy.
    const fn text(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Reason::KrbSkew => (
                "KRB_SKEW",
                "the clocks of the client and the server differ too much",
                "synchronize both clocks with the same time source (check with `chronyc tracking`); the \
                 allowed difference is set by clockskew in krb5.conf",
            ),
            Reason::KrbReplay => (
                "KRB_REPLAY",
                "this Kerberos authenticator has already been used",
                "a client must create a new authenticator for each attempt; if this happens often for \
                 one address, check for a cloned machine or a replay attack",
            ),
            Reason::KrbWrongKey => (
                "KRB_WRONG_KEY",
                "the ticket was encrypted with a different key than the one in the keytab",
                "export the keytab again from the KDC that issued the ticket, and compare the key \
                 version numbers with `oxkeeper doctor keytab`",
            ),
            Reason::KrbNoKey => (
                "KRB_NO_KEY",
                "the keytab has no key with the ticket's key version number and encryption type",
                "export the keytab again so that it has the current key in every encryption type in \
                 use; the server does not need a restart",
            ),
            Reason::KrbWrongService => (
                "KRB_WRONG_SERVICE",
                "the ticket is for a service that is not in the keytab",
                "make the client request a principal that is in the keytab, by setting \
                 zookeeper.server.principal (Java) or the host name it connects to (C, kazoo), or add \
                 the requested principal to the keytab",
            ),
            Reason::KrbTicketExpired => (
                "KRB_TICKET_EXPIRED",
                "the client's ticket has expired",
                "get a new ticket with `kinit`, or configure the client to use a keytab",
            ),
            Reason::KrbTicketEarly => (
                "KRB_TICKET_EARLY",
                "the client's ticket is not valid yet",
                "check the clocks of the KDC and the server, and whether the ticket was postdated",
            ),
            Reason::KrbEnctype => (
                "KRB_ENCTYPE",
                "the client, the KDC and the service key have no permitted encryption type in common",
                "run `oxkeeper doctor keytab`; add an AES type that is missing to permitted_enctypes in krb5.conf, \
                 or create AES keys if the service has none; do not enable weak encryption types",
            ),
            Reason::KrbKeytab => (
                "KRB_KEYTAB",
                "the server's keytab cannot be used",
                "run `oxkeeper doctor keytab` to check that the file exists, is readable by the user \
                 running the server, and contains the service principal",
            ),
            Reason::KrbTransit => (
                "KRB_TRANSIT",
                "the ticket was obtained through a chain of realms that is not trusted",
                "if these realms should be trusted, add them to the [capaths] section of the server's \
                 krb5.conf",
            ),
            Reason::KrbBadToken => (
                "KRB_BAD_TOKEN",
                "the token is not a Kerberos 5 GSSAPI token",
                "configure the client to use GSSAPI with Kerberos 5; SPNEGO is supported only on the \
                 admin port",
            ),
            Reason::KrbOther => (
                "KRB_OTHER",
                "Kerberos authentication failed",
                "fix the cause in the logged message, or run oxkeeper doctor kerberos",
            ),
            Reason::SaslNotConfigured => (
                "SASL_NOT_CONFIGURED",
                "the server is not configured for the SASL mechanism that the client uses",
                "configure the Server section of the JAAS file (Krb5LoginModule for Kerberos, DigestLoginModule for DIGEST-MD5)",
            ),
            Reason::SaslLayer => (
                "SASL_LAYER",
                "the client requested a SASL security layer, which is not supported",
                "set the client's quality of protection (QOP) to auth, and use TLS for encryption",
            ),
            Reason::SaslAuthzid => (
                "SASL_AUTHZID",
                "the client asked to act as a different user than the one it authenticated as",
                "leave the client's authorization ID empty, or set it to the client's own principal",
            ),
            Reason::SaslSequence => (
                "SASL_SEQUENCE",
                "a SASL token arrived out of sequence",
                "this is probably a bug in the client, so upgrade the client",
            ),
            Reason::SaslEnded => (
                "SASL_ENDED",
                "the peer closed the connection before authentication was complete",
                "no action is needed if the peer was shutting down; otherwise check its log",
            ),
            Reason::SaslTooLong => (
                "SASL_TOO_LONG",
                "a SASL token exceeds the size limit",
                "the ticket probably carries a large amount of authorization data; reduce the number of \
                 groups that the principal belongs to",
            ),
            Reason::SaslBusy => (
                "SASL_BUSY",
                "too many clients are authenticating at the same time",
                "the client will retry automatically; use the audit log to find where the attempts come from",
            ),
            Reason::SaslNoRandom => (
                "SASL_NO_RANDOM",
                "the operating system provides no random bytes",
                "allow the system calls and the device that the log names",
            ),
            Reason::DigestRefused => (
                "DIGEST_REFUSED",
                "unknown user or wrong password",
                "compare the client's user name and password with the user_ entries in the Server \
                 section of the JAAS file",
            ),
            Reason::DigestMalformed => (
                "DIGEST_MALFORMED",
                "the DIGEST-MD5 response is malformed or does not match the challenge",
                "check for a bug in the client, or for something on the network that modifies its messages",
            ),
            Reason::DigestFips => (
                "DIGEST_FIPS",
                "DIGEST-MD5 is not allowed in FIPS mode",
                "use Kerberos, or remove fips-mode=true (the FIPS build rejects DIGEST-MD5 regardless \
                 of this setting)",
            ),
            Reason::NameShape => (
                "NAME_SHAPE",
                "the principal is not of the form name@REALM or name/host@REALM",
                "authenticate with a principal that has one or two components",
            ),
            Reason::NameRealm => (
                "NAME_REALM",
                "the principal's realm is not allowed",
                "if the realm should be trusted, add it to kerberos.allowedRealms; the server's own \
                 realm must also be in that list",
            ),
            Reason::NameNoRule => (
                "NAME_NO_RULE",
                "the security.auth_to_local rules map this principal to an invalid or reserved name",
                "correct the rule, and test it with `oxkeeper doctor map <principal>`",
            ),
            Reason::TlsNoCertificate => (
                "TLS_NO_CERTIFICATE",
                "no client certificate was presented",
                "configure a key store on the client, or set ssl.clientAuth=want to make client \
                 certificates optional",
            ),
            Reason::TlsUnknownCa => (
                "TLS_UNKNOWN_CA",
                "the certificate is not signed by a trusted CA",
                "add the issuing CA to the trust store, or obtain a certificate from a trusted CA",
            ),
            Reason::TlsExpired => (
                "TLS_EXPIRED",
                "the certificate has expired or is not valid yet",
                "renew the certificate, and check the clocks on both machines",
            ),
            Reason::TlsRevoked => (
                "TLS_REVOKED",
                "the certificate has been revoked, or an issuer's revocation list is missing or has expired",
                "replace the certificate if it was revoked; otherwise add a current revocation list for \
                 every issuer to crlPath",
            ),
            Reason::TlsWeak => (
                "TLS_WEAK",
                "a certificate is insecure because it is signed with SHA-1 or an older hash, or has an \
                 RSA key shorter than 2048 bits",
                "reissue the certificate named in the message, using SHA-256 and either an EC key or an \
                 RSA key of at least 2048 bits",
            ),
            Reason::TlsHost => (
                "TLS_HOST",
                "the certificate is not valid for the expected host",
                "reissue the certificate with the host's DNS name or IP address as a subject \
                 alternative name, or correct allowedNames",
            ),
            Reason::TlsProtocol => (
                "TLS_PROTOCOL",
                "the client and the server have no TLS version or cipher suite in common",
                "enable TLS 1.2 or 1.3 with an AEAD cipher suite, such as AES-GCM, on both sides",
            ),
            Reason::TlsPlaintext => (
                "TLS_PLAINTEXT",
                "the peer sent plaintext on a TLS connection",
                "enable TLS on the client, or connect to the plaintext port",
            ),
            Reason::TlsIdentity => (
                "TLS_IDENTITY",
                "the certificate's subject cannot be used as an identity",
                "reissue the certificate with a non-empty subject that consists of ordinary UTF-8 text",
            ),
            Reason::TlsBusy => (
                "TLS_BUSY",
                "too many TLS handshakes are in progress",
                "the client will retry automatically; find where the connections come from, or raise \
                 netty.server.outstandingHandshake.limit",
            ),
            Reason::TlsHandshake => (
                "TLS_HANDSHAKE",
                "the TLS handshake failed",
                "see the TLS error message, which is reported with this code",
            ),
            Reason::AuthScheme => (
                "AUTH_SCHEME",
                "the authentication scheme is not enabled on this server",
                "use an enabled scheme, or register this one with an authProvider.* setting",
            ),
            Reason::AuthRefused => (
                "AUTH_REFUSED",
                "the credentials were not accepted",
                "for a client, check the scheme and credentials passed to addauth; for an ensemble \
                 member, check its principal and quorum.auth.allowedPrincipals",
            ),
            Reason::AccessDenied => (
                "ACCESS_DENIED",
                "an access.deny key lists this client",
                "if the client should have access, remove it from that key and reload the server",
            ),
            Reason::AuthRequired => (
                "AUTH_REQUIRED",
                "this server requires authentication, but the client sent a request without authenticating",
                "configure the client to authenticate first, with a Client section in its JAAS file or \
                 with addauth and an allowed scheme; if it cannot, list it in access.anonymous.exempt",
            ),
            Reason::AuthTimeout => (
                "AUTH_TIMEOUT",
                "authentication did not complete in time",
                "read the peer's log, and check whether its network or, with Kerberos, its KDC is slow, or this member had \
                 lost contact with the ensemble",
            ),
            Reason::AuthCap => (
                "AUTH_CAP",
                "there are too many unauthenticated sessions",
                "find the clients that connect without credentials; the limits are \
                 sessionsWithoutLogin.max and sessionsWithoutLogin.maxPerSource",
            ),
            Reason::AuthBudget => (
                "AUTH_BUDGET",
                "the client sent too much data before authenticating",
                "find out what the client sends before it authenticates; the limit is \
                 sessionsWithoutLogin.maxBytes",
            ),
            Reason::AclDenied => (
                "ACL_DENIED",
                "the znode's ACL does not permit the operation",
                "run `oxkeeper acl can <principal> <permission> <path>` to see why",
            ),
        }
    }
}

impl std::fmt::Display for Reason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.code())
    }
}

#[cfg(test)]
mod tests {
    use super::Reason;
    use std::collections::BTreeSet;

    #[test]
    fn codes_are_unique_and_every_reason_has_a_remedy() {
        let codes: BTreeSet<_> = Reason::ALL.iter().map(|r| r.code()).collect();
        assert_eq!(codes.len(), Reason::ALL.len());
        for reason in Reason::ALL {
            assert!(reason.cause().len() > 10 && reason.remedy().len() > 10, "{reason}");
            assert!(reason.code().chars().all(|c| c.is_ascii_uppercase() || c == '_'), "{reason}");
        }
    }
}
