//! Validation rules that involve several keys. These are the checks that ZooKeeper performs after parsing,
//! plus additional errors and warnings.
//!
//! # Invariants
//!
//! * A combination of settings that prevents ZooKeeper from starting is an error here too.

use std::path::Path;

use super::finding::{ConfigLocation, Findings, clip};
use super::jaas::{Jaas, LoginModuleKind};
use super::keys::{self, ConfigValueKind};
use super::parsed_values::ParsedValues;
use super::quorum::MemberKind;
use super::settings::{AuthSettings, FOUR_LETTER_WORDS, Settings};
use super::value_lints;

/// Runs all rules. Some of them also update `settings`: for example, this server's own server line determines
/// its role and client address.
pub(crate) fn check_all(given: &ParsedValues, settings: &mut Settings, findings: &mut Findings) {
    check_basic(given, settings, findings);
    // The rules below have to know whether there is a TLS port.
    apply_own_secure_address(given, settings, findings);
    check_ports(given, settings, findings);
    check_access(given, settings, findings);
    check_audit(given, settings, findings);
    check_four_letter_words(given, findings);
    check_members(given, settings, findings);
    check_leases(given, settings, findings);
    super::fair_share::check(given, findings);
    super::access::check(given, findings);
    super::second_site::check(given, &settings.quorum, findings);
    // This may take the client port from the server line, so it must precede the check for a missing client
    // port.
    apply_own_server_line(given, settings, findings);
    check_loopback(given, settings, findings);
    super::tls_rules::check(given, settings, findings);
    if settings.client.client_port.is_none() && settings.client.secure_client_port.is_none() {
        let what = "neither clientPort nor secureClientPort is set, so no client can connect";
        findings.warn_for(given, keys::CLIENT_PORT, what, "add clientPort=2181");
    }
}

fn check_basic(given: &ParsedValues, settings: &Settings, findings: &mut Findings) {
    if !given.has(keys::DATA_DIR) {
        let remedy = "add dataDir=/var/lib/zookeeper, or another directory of your choice";
        findings.error_for(given, keys::DATA_DIR, "this required key is not set", remedy);
    }
    for key in [keys::DATA_DIR, keys::DATA_LOG_DIR] {
        let Some(path) = given.path(key) else { continue };
        // A quoted path also looks relative, but the quotes are the real problem and have already been
        // reported.
        let quoted = value_lints::lint(ConfigValueKind::Path, &path.to_string_lossy()).is_some();
        if !path.is_absolute() && !path.starts_with(".") && !quoted {
            let what = format!(
                "{} is a relative path, so it depends on the server's working directory",
                path.display()
            );
            findings.warn_for(
                given,
                key,
                what,
                "use an absolute path, or prefix it with ./ if this is intended",
            );
        }
    }
    let s = &settings.session;
    if s.min_session_timeout > s.max_session_timeout {
        let key = if given.has(keys::MIN_SESSION_TIMEOUT) {
            keys::MIN_SESSION_TIMEOUT
        } else {
            keys::MAX_SESSION_TIMEOUT
        };
        let what = format!(
            "minSessionTimeout {} is larger than maxSessionTimeout {}",
            s.min_session_timeout, s.max_session_timeout
        );
        findings.error_for(given, key, what, "lower the minimum or raise the maximum");
    }
    if settings.auth.skip_acl {
        let what = "ACL checks are disabled, so every client can read and modify every znode";
        findings.warn_for(given, keys::SKIP_ACL, what, "remove this setting once the ACLs are repaired");
    }
    if !settings.storage.force_sync {
        let what =
            "the transaction log is not synced to disk, so a power failure can lose acknowledged writes";
        findings.warn_for(given, keys::FORCE_SYNC, what, "remove this setting");
    }
}

fn check_ports(given: &ParsedValues, settings: &mut Settings, findings: &mut Findings) {
    for (port, address) in [
        (keys::CLIENT_PORT, keys::CLIENT_PORT_ADDRESS),
        (keys::SECURE_CLIENT_PORT, keys::SECURE_CLIENT_PORT_ADDRESS),
    ] {
        if given.has(address) && !given.has(port) {
            let what = format!("this key is set, but {port} is not");
            findings.error_for(given, address, what, format!("set {port} as well, or remove this key"));
        }
    }
    let client = &mut settings.client;
    let no_keys = client.secure_client_port.is_none() && settings.tls.client.key_store.location.is_none();
    if client.port_unification && no_keys {
        client.port_unification = false;
        let key = keys::CLIENT_PORT_UNIFICATION;
        let what = "no key store is configured, so the client port accepts only plaintext connections, as in \
             ZooKeeper";
        findings.warn_for(given, key, what, "set ssl.keyStore.location, or remove this setting");
    }
    // Port 0 selects any free port, so it may be used for both listeners.
    let same_port = client.client_port.is_some_and(|p| p != 0 && Some(p) == client.secure_client_port);
    if same_port && client.client_port_address == client.secure_client_port_address {
        let what = "the secure client port is the same as clientPort";
        findings.error_for(given, keys::SECURE_CLIENT_PORT, what, "use two different ports");
    }
}

/// Warns about unknown commands in `4lw.commands.whitelist`, which would otherwise be ignored silently.
fn check_four_letter_words(given: &ParsedValues, findings: &mut Findings) {
    let key = keys::FOUR_LETTER_WHITELIST;
    let known = |word: &&String| *word == "*" || FOUR_LETTER_WORDS.contains(&word.as_str());
    for word in given.list(key).iter().filter(|word| !known(word)) {
        let what = format!("{} is not a known four-letter command", clip(word));
        findings.warn_for(given, key, what, "list commands separated by commas, such as srvr,mntr");
    }
}

/// Checks that `audit.required` and `audit.whenFlooded` have the settings that they depend on.
fn check_audit(given: &ParsedValues, settings: &Settings, findings: &mut Findings) {
    let audit = &settings.audit;
    let can_retain = audit.enable && audit.file.is_some() && audit.file_max_count > 1;
    if audit.throttle_floods && !(can_retain && audit.min_retention_hours > 0) {
        findings.error_for(given, keys::AUDIT_WHEN_FLOODED,
            "throttling cannot preserve any audit records with these settings",
            "set audit.enable=true, audit.file, audit.file.maxCount above 1 and audit.minRetentionHours above 0",
        );
    }
    let key = keys::AUDIT_REQUIRED;
    let missing = match (audit.enable, &audit.file) {
        (false, _) => keys::AUDIT_ENABLE.id(),
        (true, None) => keys::AUDIT_FILE.id(),
        (true, Some(_)) => return,
    };
    if audit.required {
        let what = format!("this key is true, but {missing} is not set");
        findings.error_for(
            given,
            key,
            what,
            "set audit.enable=true and audit.file=<path>, or remove this key",
        );
    }
}

fn check_access(given: &ParsedValues, settings: &mut Settings, findings: &mut Findings) {
    const X509: &str = "org.apache.zookeeper.server.auth.X509AuthenticationProvider";
    let auth = &mut settings.auth;
    let has_sasl_provider =
        auth.auth_providers.values().any(|class| class.ends_with("SASLAuthenticationProvider"));
    if has_sasl_provider && auth.login_config.is_none() && auth.kerberos_keytab.is_none() {
        findings.note(
            &ConfigLocation::unspecified(),
            keys::JAAS_CONFIG.id(),
            "the SASL provider is registered, but without a JAAS file or a keytab no client can authenticate",
            "if ZooKeeper's launcher passed this flag, as in KAFKA_OPTS, set it in zoo.cfg",
        );
    }
    let tls = settings.client.secure_client_port.is_some() || settings.client.port_unification;
    // TLS clients are identified by their certificates. If `ssl.authProvider` is `x509`, that provider is
    // registered automatically. Any other provider must be configured.
    if tls && !auth.auth_providers.contains_key(&auth.ssl_auth_provider) {
        if auth.ssl_auth_provider == "x509" {
            auth.auth_providers.insert("x509".to_owned(), X509.to_owned());
        } else {
            let what = format!("no authentication provider is registered for {}", auth.ssl_auth_provider);
            let remedy = format!("add authProvider.{}, or remove this key", auth.ssl_auth_provider);
            findings.error_for(given, keys::SSL_AUTH_PROVIDER, what, remedy);
        }
    }
    check_enforced(given, auth, findings);
    check_required_login(given, auth, findings);
    if auth.super_digest.as_ref().is_some_and(|d| !d.reveal().contains(':')) {
        let key = keys::DIGEST_AUTH_SUPER_DIGEST;
        findings.warn_for(
            given,
            key,
            "the value is not of the form user:base64, so no client can match it",
            "use the form user:base64",
        );
    }
    let sasl = &settings.quorum.sasl;
    for (key, on, needs, there) in [
        (
            keys::QUORUM_AUTH_SERVER_REQUIRE_SASL,
            sasl.server_require,
            keys::QUORUM_AUTH_ENABLE_SASL,
            sasl.enable,
        ),
        (
            keys::QUORUM_AUTH_LEARNER_REQUIRE_SASL,
            sasl.learner_require,
            keys::QUORUM_AUTH_ENABLE_SASL,
            sasl.enable,
        ),
        (
            keys::QUORUM_AUTH_SERVER_REQUIRE_SASL,
            sasl.server_require,
            keys::QUORUM_AUTH_LEARNER_REQUIRE_SASL,
            sasl.learner_require,
        ),
    ] {
        if on && !there {
            let what = format!("this key is true, but {needs} is false");
            findings.error_for(given, key, what, format!("set {needs}=true as well"));
        }
    }
}

/// If SASL authentication is required, checks that the server has credentials for it.
fn check_required_login(given: &ParsedValues, auth: &AuthSettings, findings: &mut Findings) {
    let required = if auth.session_require_client_sasl_auth {
        keys::SESSION_REQUIRE_CLIENT_SASL_AUTH
    } else if auth.enforce_auth_enabled && auth.enforce_auth_schemes.iter().any(|s| s == "sasl") {
        keys::ENFORCE_AUTH_ENABLED
    } else {
        return;
    };
    if auth.login_config.is_none() && auth.kerberos_keytab.is_none() {
        let remedy = "set java.security.auth.login.config to a JAAS file with a Server section, or set \
             kerberos.keytab";
        findings.error_for(
            given,
            required,
            "clients must authenticate with SASL, but the server has no SASL credentials",
            remedy,
        );
    }
    if auth.allow_sasl_failed_clients {
        let key = keys::ALLOW_SASL_FAILED_CLIENTS;
        let what =
            format!("this setting has no effect, because {required} requires every client to authenticate");
        findings.warn_for(given, key, what, "remove one of the two");
    }
}

/// Checks that every scheme in `enforce.auth.schemes` has a provider, as ZooKeeper's `AuthenticationHelper`
/// does.
fn check_enforced(given: &ParsedValues, auth: &AuthSettings, findings: &mut Findings) {
    if !auth.enforce_auth_enabled || auth.session_require_client_sasl_auth {
        return;
    }
    if auth.enforce_auth_schemes.is_empty() {
        let key = keys::ENFORCE_AUTH_ENABLED;
        let remedy = "add enforce.auth.schemes with at least one scheme, such as sasl";
        findings.error_for(given, key, "this key is true, but enforce.auth.schemes is not set", remedy);
    }
    let has = |class: &str| auth.auth_providers.values().any(|c| c.ends_with(class));
    for scheme in &auth.enforce_auth_schemes {
        let there = match scheme.as_str() {
            "ip" => true,
            "digest" => auth.digest_enabled || has("DigestAuthenticationProvider"),
            "x509" => has("X509AuthenticationProvider"),
            // The scheme is registered either by ZooKeeper's `authProvider` key or by Oxkeeper's
            // `kerberos.keytab`.
            "sasl" => has("SASLAuthenticationProvider") || auth.kerberos_keytab.is_some(),
            _ => false,
        };
        if !there {
            let key = keys::ENFORCE_AUTH_SCHEMES;
            let what = format!("no authentication provider is registered for the scheme {}", clip(scheme));
            findings.error_for(given, key, what, "register one with authProvider.<n>, or remove the scheme");
        }
    }
}

fn check_leases(given: &ParsedValues, settings: &Settings, findings: &mut Findings) {
    if !settings.quorum.session_leases && settings.quorum.peer_silence.is_some() {
        let what = "without leases, a leader that is replaced early lets two clients hold the same lock";
        let remedy =
            "first set peerSilenceMs=0 on all members and restart them, then set sessionLeases=false";
        findings.error_for(given, keys::SESSION_LEASES, what, remedy);
    }
    let quorum = &settings.quorum;
    if quorum.session_leases && quorum.peer_silence.is_none() && quorum.is_distributed() {
        let what = "with 0, a silent leader is replaced only after syncLimit, but the other members stop answering \
                    much earlier, so their clients can lose their locks";
        let remedy =
            "once all members run with this value, also set sessionLeases=false; otherwise remove this key";
        findings.warn_for(given, keys::PEER_SILENCE_MS, what, remedy);
    }
}

/// Checks the member list, like ZooKeeper's `parseDynamicConfig` and `checkValidity`.
fn check_members(given: &ParsedValues, settings: &Settings, findings: &mut Findings) {
    let quorum = &settings.quorum;
    let location = match &quorum.dynamic_config_file {
        Some(path) => ConfigLocation::whole(&path.display().to_string()),
        None => members_location(given),
    };
    let voters = quorum.ensemble.voters();
    let observers = quorum.ensemble.members.len() - voters;
    quorum.ensemble.check_groups(&location, findings);
    match voters {
        0 if !quorum.standalone_enabled => {
            let what = "standaloneEnabled is false, but no voting server is configured";
            findings.error_for(given, keys::STANDALONE_ENABLED, what, "add a server line");
        }
        0 | 1 if observers > 0 && (voters == 0 || quorum.standalone_enabled) => {
            findings.error(
                &location,
                "server",
                "observers are configured without an ensemble of voting servers",
                "add voting servers",
            );
        }
        0 => {}
        1 if quorum.standalone_enabled => {
            let what = "there is only one server line, so the server runs in standalone mode";
            findings.note(&location, "server", what, "");
        }
        1 | 2 => {
            let what = format!(
                "the ensemble cannot tolerate a failure, because the number of voting servers is only \
                 {voters}"
            );
            findings.warn(&location, "server", what, "use at least three voting servers");
        }
        n if n % 2 == 0 => {
            let what = format!(
                "the ensemble has {n} voting servers, but tolerates no more failures than with {}",
                n - 1
            );
            findings.warn(&location, "server", what, "use an odd number of voting servers");
        }
        _ => {}
    }
    if !quorum.is_distributed() {
        return;
    }
    for (key, limit, usual) in
        [(keys::INIT_LIMIT, quorum.init_limit, 10), (keys::SYNC_LIMIT, quorum.sync_limit, 5)]
    {
        if limit == 0 {
            let location = if given.has(key) { given.location_of(key) } else { location.clone() };
            findings.error(
                &location,
                key.id(),
                "this key is required in an ensemble, but it is not set to a positive number",
                format!("set it to a positive number of ticks, for example {key}={usual}"),
            );
        }
    }
    // A `myid` file that exists but is invalid has already been reported. Do not also report it as missing.
    let is_named = findings.errors().any(|error| Path::new(&error.source).ends_with("myid"));
    match quorum.my_id {
        None if is_named => {}
        None => {
            let remedy = "write this server's id to the file myid in dataDir, or run oxkeeper init --myid";
            findings.error(
                &location,
                "server",
                "an ensemble is configured, but the myid file is missing",
                remedy,
            );
        }
        // The top byte of a session id is the server id, and a znode's `ephemeralOwner` field normally holds
        // a session id. A top byte of 0xff in that field marks a TTL znode, so TTL znodes require a server id
        // of at most 254.
        Some(id) if settings.tree.extended_types_enabled && id > 254 => {
            let key = keys::EXTENDED_TYPES_ENABLED;
            let what = format!("server id {id} is too large for TTL nodes");
            findings.error_for(given, key, what, "use an id of at most 254");
        }
        Some(_) => {}
    }
}

/// Returns the location of a server line in zoo.cfg, for findings about the member list as a whole.
fn members_location(given: &ParsedValues) -> ConfigLocation {
    let prefix = keys::SERVER_LINES.prefix();
    match given.family(keys::SERVER_LINES).next() {
        Some((id, _)) => given.location_of_name(&format!("{prefix}{id}")),
        None => ConfigLocation::unspecified(),
    }
}

/// Takes the role and the client address from this server's own server line, and reports settings that
/// conflict with it. This corresponds to ZooKeeper's `setupClientPort` and `setupPeerType`.
fn apply_own_server_line(given: &ParsedValues, settings: &mut Settings, findings: &mut Findings) {
    let Some(id) = settings.quorum.my_id else { return };
    let own = settings.quorum.ensemble.members.get(&id).cloned();
    let role = own.as_ref().map_or(MemberKind::Participant, |m| m.role);
    if given.has(keys::PEER_TYPE) && settings.quorum.peer_type != role {
        let what = format!("this server's role in the server list is {role}, which overrides this key");
        findings.warn_for(
            given,
            keys::PEER_TYPE,
            what,
            "remove this key, or change the role in the server line",
        );
    }
    settings.quorum.peer_type = role;
    let Some(listed) = own.and_then(|m| m.client) else { return };
    if let Some(port) = settings.client.client_port {
        let what = format!(
            "the value differs from the client address {}:{} in server.{id}",
            listed.host, listed.port
        );
        let remedy = "set the client address either with this key or after the semicolon in the server line";
        let host = settings.client.client_port_address.as_deref();
        let key = keys::CLIENT_PORT_ADDRESS;
        match host.filter(|host| *host != listed.host && *host != "0.0.0.0") {
            _ if port != listed.port => findings.error_for(given, keys::CLIENT_PORT, what, remedy),
            Some(host) if may_be_same_host(host, &listed.host) => {
                findings.warn_for(
                    given,
                    key,
                    format!(
                        "the client address {} from server.{id} is used instead of this value",
                        listed.host
                    ),
                    remedy,
                );
            }
            Some(_) => findings.error_for(given, key, what, remedy),
            None => {}
        }
    }
    settings.client.client_port = Some(listed.port);
    settings.client.client_port_address = Some(listed.host).filter(|host| host != "0.0.0.0");
}

/// Takes the TLS address from this server's own server line, unless `secureClientPort` is set. A difference is not an
/// error, because a reconfiguration can cause it.
fn apply_own_secure_address(given: &ParsedValues, settings: &mut Settings, findings: &mut Findings) {
    let Some(id) = settings.quorum.my_id else { return };
    let own = settings.quorum.ensemble.members.get(&id);
    let Some(listed) = own.and_then(|member| member.secure_client.clone()) else { return };
    match settings.client.secure_client_port {
        None => {
            settings.client.secure_client_port = Some(listed.port);
            if listed.host != "0.0.0.0" {
                settings.client.secure_client_port_address = Some(listed.host);
            }
        }
        Some(port) if port == listed.port => {}
        Some(_) => {
            let what = format!("this port is used instead of the TLS address {listed} in server.{id}");
            findings.warn_for(given, keys::SECURE_CLIENT_PORT, what, "remove one of the two");
        }
    }
}

/// Warns if an ensemble spans several hosts, but this member accepts clients only from its own. That is what
/// remains of a sample for a standalone server after server lines have been added to it.
fn check_loopback(given: &ParsedValues, settings: &Settings, findings: &mut Findings) {
    let is_loopback = |host: &str| {
        host.parse().map_or(host.eq_ignore_ascii_case("localhost"), |ip: std::net::IpAddr| ip.is_loopback())
    };
    let client = &settings.client;
    let ports = [
        (client.client_port, &client.client_port_address, keys::CLIENT_PORT_ADDRESS),
        (client.secure_client_port, &client.secure_client_port_address, keys::SECURE_CLIENT_PORT_ADDRESS),
    ];
    let mut open = ports.into_iter().filter(|(port, ..)| port.is_some());
    let mut hosts = settings.quorum.ensemble.members.values().flat_map(|member| &member.addresses);
    if settings.quorum.is_distributed()
        && hosts.any(|address| !is_loopback(&address.host))
        && open.clone().all(|(_, address, _)| address.as_deref().is_some_and(is_loopback))
        && let Some((_, _, key)) = open.find(|(_, _, key)| given.has(*key))
    {
        let what = "this member listens only on loopback, so clients on other hosts cannot reach it";
        findings.warn_for(given, key, what, "remove this line, or set it to the address of this host");
    }
}

/// Returns whether `host` might refer to the same address as `listed`, the host in the server line. ZooKeeper
/// compares the resolved addresses. This module does not resolve names, so it assumes that a host name may
/// match.
fn may_be_same_host(host: &str, listed: &str) -> bool {
    match (host.parse::<std::net::IpAddr>(), listed.parse::<std::net::IpAddr>()) {
        (Ok(host), Ok(listed)) => host == listed || host.is_unspecified(),
        (Err(_), Ok(listed)) => !listed.is_unspecified(),
        (_, Err(_)) => true,
    }
}

/// Warns about problems in the JAAS section that is used to authenticate clients.
pub(crate) fn check_jaas(
    jaas: &Jaas,
    settings: &Settings,
    location: &ConfigLocation,
    findings: &mut Findings,
) {
    let name = &settings.auth.sasl_serverconfig;
    let Some(section) = jaas.section(name) else {
        let what = format!("the JAAS file has no {name} section, so clients cannot authenticate with SASL");
        findings.warn(
            location,
            "",
            what,
            format!("add a {name} section, or set sasl.serverconfig to the name of an existing one"),
        );
        return;
    };
    let mut location = location.clone();
    for module in &section.modules {
        location.line = Some(module.line);
        match module.kind() {
            LoginModuleKind::Other => {
                let what = "this login module is not supported";
                findings.warn(
                    &location,
                    name,
                    what,
                    "use a Kerberos login module or ZooKeeper's DigestLoginModule",
                );
            }
            LoginModuleKind::Digest if module.digest_users().next().is_none() => {
                findings.warn(
                    &location,
                    name,
                    "the digest login module has no user_<name> option, so no client can authenticate",
                    "add an option user_<name>=\"<password>\"",
                );
            }
            LoginModuleKind::Digest => {}
            LoginModuleKind::Kerberos | LoginModuleKind::IbmKerberos => {
                let kerberos = module.kerberos().unwrap_or_default();
                if kerberos.principal.is_none() {
                    findings.warn(
                        &location,
                        name,
                        "the Kerberos login module has no principal",
                        "add principal=\"zookeeper/host@REALM\"",
                    );
                }
                if kerberos.keytab.as_deref().is_some_and(|k| !Path::new(k).is_absolute()) {
                    findings.warn(&location, name, "the keytab path is relative", "use an absolute path");
                }
            }
        }
    }
}
