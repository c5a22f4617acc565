//! Key table entries for ACLs, authentication providers, and SASL and Kerberos authentication of clients.

use super::row::*;

/// The classes that `authProvider.N` accepts, which correspond to the built-in schemes.
const PROVIDERS: ConfigValueKind = ConfigValueKind::Class {
    known: &[
        "org.apache.zookeeper.server.auth.DigestAuthenticationProvider",
        "org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider",
        "org.apache.zookeeper.server.auth.IPAuthenticationProvider",
        "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
        "org.apache.zookeeper.server.auth.X509AuthenticationProvider",
    ],
    strict: false,
};

const CHARSET: ConfigValueKind = word(&crate::types::Charset::NAMES);

table! {
    Area::Acl => {
        SKIP_ACL: bool =
            "skipACL" "zookeeper.skipACL" YES_NO, "no" "" WORKS, "With `yes`, ACLs are not checked and every client can do everything.";
        POLICIES: Family =
            "policy.<name>.<what>" "zookeeper.policy.<name>.<what>" TEXT, "" "" WORKS, oxkeeper_only, reloadable, "Restricts who may use a subtree, in addition to its ACLs. See access.md.";
        ACCESS: Family =
            "access.<what>" "zookeeper.access.<what>" TEXT, "" "" WORKS, oxkeeper_only, reloadable, "Defines groups, denies clients, and restricts clients that have not \
                 authenticated. See access.md.";
        ENFORCE_QUOTA: bool =
            "enforceQuota" "zookeeper.enforceQuota" BOOL, "false" "" WORKS, "Reject writes that would exceed a hard quota. With false, quotas are not checked.";
        ENABLE_EAGER_ACL_CHECK: bool =
            "enableEagerACLCheck" "zookeeper.enableEagerACLCheck" BOOL, "false" "" KeySupport::NotImplemented("the leader checks the ACLs of every write"), "Check ACLs on the server that the client is connected to, before a write is forwarded to \
                 the leader.";
        DIGEST_AUTH_ENABLED: bool =
            "DigestAuthenticationProvider.enabled" "zookeeper.DigestAuthenticationProvider.enabled" BOOL, "true" "" WORKS, "Enable the digest authentication scheme.";
        DIGEST_AUTH_SUPER_DIGEST: Secret =
            "DigestAuthenticationProvider.superDigest" "zookeeper.DigestAuthenticationProvider.superDigest" SECRET, "" "" WORKS, "The digest identity of the super user, as `user:base64`.";
        DIGEST_AUTH_DIGEST_ALG: String =
            "DigestAuthenticationProvider.digestAlg" "zookeeper.DigestAuthenticationProvider.digestAlg" ConfigValueKind::Digest, "SHA1" "" WORKS, "Hash algorithm of the digest scheme. It must be the same on all servers. Case is ignored, \
                 and the JDK's aliases (SHA1, SHA256, object identifiers) are accepted.";
        DIGEST_AUTH_PASSWORD_CHARSET: String =
            "DigestAuthenticationProvider.passwordCharset" "zookeeper.DigestAuthenticationProvider.passwordCharset" CHARSET, "UTF-8" "" WORKS, oxkeeper_only, "Character set in which the credentials of the digest scheme are read. ZooKeeper uses its \
                 JVM's default. It matters only for credentials that are not ASCII. See migration.md.";
        DIGEST_AUTH_HASH_CHARSET: String =
            "DigestAuthenticationProvider.hashCharset" "zookeeper.DigestAuthenticationProvider.hashCharset" CHARSET, "UTF-8" "" WORKS, oxkeeper_only, "Character set in which those credentials are hashed. ZooKeeper uses its JVM's default up \
                 to version 3.6, and UTF-8 after that.";
        IP_AUTH_USE_X_FORWARDED_FOR: bool =
            "IPAuthenticationProvider.usexforwardedfor" "zookeeper.IPAuthenticationProvider.usexforwardedfor" BOOL, "false" "" no_effect("the client address of an admin request is always taken from the socket, never from an HTTP \
                 header"), "Take the client address of an admin request from the X-Forwarded-For header.";
        X509_AUTH_SUPER_USER: String =
            "X509AuthenticationProvider.superUser" "zookeeper.X509AuthenticationProvider.superUser" TEXT, "" "" WORKS, "A client whose certificate has this X.500 name is the super user.";
        LET_ANY_SASL_USER_DO_X: String =
            "letAnySaslUserDoX" "zookeeper.letAnySaslUserDoX" TEXT, "" "" WORKS, "ACL entries with this id match every SASL-authenticated user.";
        ENSEMBLE_AUTH_NAME: Vec<String> =
            "ensembleAuthName" "zookeeper.ensembleAuthName" LIST, "" "" WORKS, "Ensemble names that a client may present with the ensemble scheme. Applies only if that \
                 provider is registered.";
        AUTH_PROVIDERS: Family =
            "authProvider.<n>" "zookeeper.authProvider.<n>" PROVIDERS, "" "" WORKS, "Registers an authentication provider by its Java class name. Only ZooKeeper's built-in \
                 providers are available.";
        ACL_EXISTS_NEEDS_READ: bool =
            "acl.existsNeedsRead" "zookeeper.acl.existsNeedsRead" BOOL, "true" "" WORKS, oxkeeper_only, "With false, exists returns the stat of a znode whatever its ACL says, as in ZooKeeper up \
                 to 3.7.2, 3.8.3 and 3.9.1. Policies still apply. See rules.md.";
        ACL_COMPARE_SHORT_NAME: bool =
            "acl.compare.shortName" "zookeeper.acl.compare.shortName" BOOL, "false" "" WORKS, oxkeeper_only, "Compare SASL ids in ACLs by their first component only, for principals in the default \
                 realm. This key comes from FusionInsight MRS.";
    }
    Area::SaslClient => {
        SUPER_USER: String =
            "superUser" "zookeeper.superUser" TEXT, "" "" WORKS, reloadable, "The super user, as a SASL id or a full Kerberos principal. The name of a DIGEST-MD5 user \
                 matches only that user.";
        EXTRA_SUPER_USERS: Family =
            "superUser.<suffix>" "zookeeper.superUser.<suffix>" TEXT, "" "" WORKS, reloadable, "Additional super users, in the same format as superUser.";
        SASL_AUTH_SUPER_PASSWORD: Secret =
            "SASLAuthenticationProvider.superPassword" "zookeeper.SASLAuthenticationProvider.superPassword" SECRET, "" "" WORKS, "DIGEST-MD5 password of the user `super`.";
        SESSION_REQUIRE_CLIENT_SASL_AUTH: bool =
            "sessionRequireClientSASLAuth" "zookeeper.sessionRequireClientSASLAuth" BOOL, "false" "" WORKS, "Require a session to authenticate with SASL before its requests are served.";
        ENFORCE_AUTH_ENABLED: bool =
            "enforce.auth.enabled" "zookeeper.enforce.auth.enabled" BOOL, "false" "" WORKS, "Require a session to authenticate with one of enforce.auth.schemes before its requests are \
                 served.";
        ENFORCE_AUTH_SCHEMES: Vec<String> =
            "enforce.auth.schemes" "zookeeper.enforce.auth.schemes" LIST, "" "" WORKS, "Authentication schemes that satisfy enforce.auth.enabled.";
        ALLOW_SASL_FAILED_CLIENTS: bool =
            "allowSaslFailedClients" "zookeeper.allowSaslFailedClients" BOOL, "false" "" WORKS, "Keep a connection open after its SASL authentication has failed. Has no effect when SASL \
                 authentication is required.";
        SASL_SERVERCONFIG: String =
            "sasl.serverconfig" "zookeeper.sasl.serverconfig" TEXT, "Server" "" WORKS, "Name of the JAAS section that the server uses to authenticate clients.";
        KERBEROS_REMOVE_HOST_FROM_PRINCIPAL: bool =
            "kerberos.removeHostFromPrincipal" "zookeeper.kerberos.removeHostFromPrincipal" BOOL, "false" "" WORKS, "Remove the /host part of a principal when deriving its SASL id.";
        KERBEROS_REMOVE_REALM_FROM_PRINCIPAL: bool =
            "kerberos.removeRealmFromPrincipal" "zookeeper.kerberos.removeRealmFromPrincipal" BOOL, "false" "" WORKS, "Remove the @REALM part of a principal when deriving its SASL id.";
        KERBEROS_MIN_RE_LOGIN_TIME_MS: i64 =
            "kerberos.minReLoginTimeMs" "zookeeper.kerberos.minReLoginTimeMs" long(0), "60000" "ms" KeySupport::NotImplemented("the interval between attempts is not configurable"), "Minimum time between two attempts to authenticate to the KDC.";
        "kerberos.shutdownTimeoutMs" "zookeeper.kerberos.shutdownTimeoutMs" long(0), "5000" "ms" no_effect("a shutdown does not wait for the renewal of tickets"), "Time that ZooKeeper waits at shutdown for the thread that renews its ticket.";
        SECURITY_AUTH_TO_LOCAL: String =
            "security.auth_to_local" "zookeeper.security.auth_to_local" TEXT, "DEFAULT" "" WORKS, "Rules that map a Kerberos principal to a short name, in the syntax used by MIT Kerberos \
                 and Hadoop. A principal that matches no rule keeps its full name.";
        KERBEROS_KEYTAB: PathBuf =
            "kerberos.keytab" "zookeeper.kerberos.keytab" PATH, "" "" WORKS, oxkeeper_only, "The server's Kerberos keytab, as an alternative to a JAAS file. It is reloaded when it \
                 changes, so you can replace it without a restart.";
        KERBEROS_PRINCIPAL: String =
            "kerberos.principal" "zookeeper.kerberos.principal" TEXT, "zookeeper" "" WORKS, oxkeeper_only, "The server's principal in kerberos.keytab. Give either a full principal, or only the \
                 service name to accept any key of that service.";
        SESSIONS_WITHOUT_LOGIN_MAX_PER_SOURCE: i64 =
            "sessionsWithoutLogin.maxPerSource" "zookeeper.sessionsWithoutLogin.maxPerSource" from(1), "64" "sessions" WORKS, oxkeeper_only, "When SASL authentication is required, the maximum number of unauthenticated sessions from \
                 one IP address. A connection that has used half of its timeout is closed to make room. \
                 See rules.md.";
        SESSIONS_WITHOUT_LOGIN_MAX: i64 =
            "sessionsWithoutLogin.max" "zookeeper.sessionsWithoutLogin.max" from(1), "1000" "sessions" WORKS, oxkeeper_only, "When SASL authentication is required, the maximum number of unauthenticated sessions from \
                 all addresses combined.";
        SESSIONS_WITHOUT_LOGIN_TIMEOUT_MS: i64 =
            "sessionsWithoutLogin.timeoutMs" "zookeeper.sessionsWithoutLogin.timeoutMs" from(100), "10000" "ms" WORKS, oxkeeper_only, "When SASL authentication is required, a connection that has not authenticated within this \
                 time is closed.";
        SESSIONS_WITHOUT_LOGIN_MAX_BYTES: i64 =
            "sessionsWithoutLogin.maxBytes" "zookeeper.sessionsWithoutLogin.maxBytes" int(1024, 1 << 20), "163840" "bytes" WORKS, oxkeeper_only, "When SASL authentication is required, the maximum number of bytes that a connection may \
                 send before it has authenticated. At most 1 MiB. The default is enough for two large \
                 Active Directory tickets.";
        CLOSE_EXPIRED_CREDENTIALS: bool =
            "closeExpiredCredentials" "zookeeper.closeExpiredCredentials" BOOL, "false" "" WORKS, oxkeeper_only, reloadable, "Close a client's connection within about a minute after its Kerberos ticket or \
                 certificate has expired. The client authenticates again and keeps its session.";
        SESSION_SECRET_FILE: PathBuf =
            "sessionSecret.file" "zookeeper.sessionSecret.file" PATH, "" "" WORKS, oxkeeper_only, reloadable, "File with the secrets from which session passwords are derived, one on each \
                 line. It must be the same on all members. See security.md before you change it.";
        SESSION_SECRET_DELAY_MS: i64 =
            "sessionSecret.delayMs" "zookeeper.sessionSecret.delayMs" from(0), "3600000" "ms" WORKS, oxkeeper_only, "How long all members of an existing ensemble must have \
                 supported the automatic session secret before it is made. Until then, a member can go back to \
                 ZooKeeper or an earlier release without preparation.";
        KERBEROS_ALLOWED_REALMS: Vec<String> =
            "kerberos.allowedRealms" "zookeeper.kerberos.allowedRealms" LIST, "" "" WORKS, oxkeeper_only, "Realms whose principals may authenticate. The list must include the server's own realm. If \
                 unset, principals from every trusted realm may authenticate. See security.md.";
        REQUIRE_KERBEROS_CONFIG: bool =
            "requireKerberosConfig" "zookeeper.requireKerberosConfig" BOOL, "false" "" WORKS, "Fail if no default Kerberos realm is configured.";
        "kinit" "zookeeper.kinit" PATH, "/usr/bin/kinit" "" no_effect("Oxkeeper renews tickets itself and runs no external command"), "Command that ZooKeeper runs to renew a ticket cache.";
        JAAS_CONFIG: PathBuf =
            "" "java.security.auth.login.config" PATH, "" "" WORKS, "Path of the JAAS file.";
        KRB5_CONF: PathBuf =
            "" "java.security.krb5.conf" PATH, "= the system's krb5.conf" "" WORKS, "Path of the Kerberos configuration file.";
        KRB5_REALM: String =
            "" "java.security.krb5.realm" TEXT, "= default_realm in krb5.conf" "" WORKS, "The default Kerberos realm.";
        KRB5_KDC: String =
            "" "java.security.krb5.kdc" TEXT, "" "" WORKS, "The KDCs of java.security.krb5.realm, separated by colons. They are tried before those in \
                 krb5.conf.";
    }
}
