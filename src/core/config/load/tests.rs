//! Tests for the loader: precedence of sources, findings and validation rules.

use proptest::prelude::*;

use super::super::finding::Severity;
use super::super::settings::Compression;
use super::*;

/// An in-memory file system. Reading a file whose content is `unreadable` fails.
#[derive(Default)]
pub(super) struct InMemoryFiles(BTreeMap<PathBuf, Vec<u8>>);

impl ConfigFileReader for InMemoryFiles {
    fn read(&self, path: &Path, _limit: usize) -> Result<Option<Vec<u8>>, String> {
        match self.0.get(path) {
            Some(bytes) if bytes == b"unreadable" => Err("permission denied".to_owned()),
            bytes => Ok(bytes.cloned()),
        }
    }
}

pub(super) fn memory(files: &[(&str, &str)]) -> InMemoryFiles {
    let pairs = files.iter().map(|(path, text)| (PathBuf::from(path), text.as_bytes().to_vec()));
    InMemoryFiles(pairs.collect())
}

fn load_text(text: &str) -> LoadedConfig {
    load(&LoadRequest::file("/c/zoo.cfg"), &memory(&[("/c/zoo.cfg", text)]))
}

pub(super) fn load_files(
    files: &[(&str, &str)],
    environment: &[(&str, &str)],
    properties: &[&str],
) -> LoadedConfig {
    let mut request = LoadRequest::file("/c/zoo.cfg");
    request.environment = environment.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    request.properties = properties.iter().map(|p| (*p).to_owned()).collect();
    load(&request, &memory(files))
}

fn texts(loaded: &LoadedConfig, severity: Severity) -> Vec<String> {
    let wanted = loaded.findings.iter().filter(|f| f.severity == severity);
    wanted.map(ToString::to_string).collect()
}

fn errors(text: &str) -> Vec<String> {
    let loaded = load_text(text);
    assert_eq!(loaded.settings.is_some(), !loaded.findings.has_errors());
    texts(&loaded, Severity::Error)
}

const BASE: &str = "dataDir=/d\nclientPort=2181\n";

fn with(lines: &str) -> String {
    format!("{BASE}{lines}\n")
}

#[test]
fn a_comment_after_a_name_gets_one_warning() {
    for line in ["superUser.ops=ann", "superUser=ann", "sasl.serverconfig=Server", "kerberos.principal=zk"] {
        let warnings = |text: &str| texts(&load_text(&with(text)), Severity::Warning);
        let commented = warnings(&format!("{line} # on call"));
        assert_eq!(commented.len(), warnings(line).len() + 1, "{commented:?}");
        assert!(commented.concat().contains("comments"), "{commented:?}");
    }
}

#[test]
fn separate_stores_for_the_two_roles_of_tls_are_read_and_a_mistyped_key_prevents_a_start() {
    // The admin server uses the members' stores.
    let tls = with(
        "secureClientPort=2281\nssl.keyStore.location=/k.pem\nssl.server.trustStore.location=/in.pem\n\
         ssl.client.keyStore.location=/out.pem\nadmin.forceHttps=true\nssl.quorum.keyStore.location=/k.pem\n\
         ssl.quorum.trustStore.location=/t.pem\nssl.quorum.client.keyStore.location=/member.pem",
    );
    let read = load_text(&tls).settings.expect("valid").tls;
    assert_eq!(read.client.server_trust_store.location, Some("/in.pem".into()));
    assert_eq!(read.client.client_key_store.location, None);
    assert_eq!(read.command_key_store.location, Some("/out.pem".into()));
    assert_eq!(read.quorum.for_client().key_store.location, Some("/member.pem".into()));
    for store in
        ["server.trustStore", "client.keyStore", "quorum.server.trustStore", "quorum.client.keyStore"]
    {
        for (field, starts) in [("password", true), ("pasword", false)] {
            let line = format!("ssl.{store}.{field}=hunter2");
            let as_property = load_files(&[("/c/zoo.cfg", &tls)], &[], &[&format!("-Dzookeeper.{line}")]);
            assert_eq!(errors(&with(&line)), [""; 0], "without TLS");
            for loaded in [load_text(&format!("{tls}{line}")), as_property] {
                assert_eq!(loaded.settings.is_some(), starts, "{line}");
                assert!(!format!("{:?} {:?}", loaded.keys, loaded.findings).contains("hunter2"), "{line}");
            }
        }
    }
}

#[test]
fn a_required_audit_record_is_never_dropped() {
    for required in [false, true] {
        let lines =
            format!("audit.enable=true\naudit.file=/a\naudit.whenFull=drop\naudit.required={required}");
        assert_eq!(load_text(&with(&lines)).settings.expect("it starts").audit.drop_when_full, !required);
    }
}

#[test]
fn leases_can_be_turned_off_only_without_fast_failover() {
    assert!(
        errors(&with("sessionLeases=false")).concat().contains("first set peerSilenceMs=0 on all members")
    );
    let loaded = load_text(&with("sessionLeases=false\npeerSilenceMs=0"));
    assert!(!loaded.settings.expect("it starts").quorum.session_leases);
}

#[test]
fn slow_failover_with_leases_is_only_a_step() {
    let warns = |lines: &str| {
        let members = "initLimit=5\nsyncLimit=2\nserver.1=a:1:2\nserver.2=b:1:2";
        let loaded =
            load_files(&[("/c/zoo.cfg", &with(&format!("{members}\n{lines}"))), ("/d/myid", "1")], &[], &[]);
        assert!(loaded.settings.is_some());
        loaded.findings.iter().any(|finding| finding.to_string().contains("sessionLeases=false"))
    };
    assert_eq!(
        ["", "peerSilenceMs=0", "peerSilenceMs=0\nsessionLeases=false"].map(warns),
        [false, true, false]
    );
}

#[test]
fn a_second_site_is_made_of_observers() {
    let site = |lines: &str| {
        let members = "initLimit=5\nsyncLimit=2\nserver.1=a:1:2\nserver.2=b:1:2\nserver.4=d:1:2:observer\nserver.5=e:1:2:observer";
        load_files(&[("/c/zoo.cfg", &with(&format!("{members}\n{lines}"))), ("/d/myid", "1")], &[], &[])
    };
    let loaded = site("secondSite.servers = 4, 5,\nsecondSite.bandwidth=80");
    assert!(texts(&loaded, Severity::Warning).concat().contains("do not authenticate each other"));
    let quorum = loaded.settings.unwrap().quorum;
    assert_eq!((quorum.second_site, quorum.site_bandwidth), ([4, 5].into(), Some(10_000_000)));
    for (lines, error) in [
        ("2,4", "server 2 is a voter"),
        ("4,9", "no server.9 line"),
        ("4:5", "is not a server id"),
        ("4\nreconfigEnabled=true", "reconfigEnabled=false"),
        ("4\ngroup.1=1:2", "remove the group"),
        ("4\nsecondSite.bandwidth=1G", "secondSite.bandwidth"),
    ] {
        let said = texts(&site(&format!("secondSite.servers={lines}")), Severity::Error).concat();
        assert!(said.contains(error), "{lines}: {said}");
    }
}

#[test]
fn a_plain_zoo_cfg_becomes_settings() {
    let loaded = load_text(&with(
        "tickTime=2000\ninitLimit=10\nsyncLimit=5\nmaxClientCnxns=0\nsnapshot.compression.method=GZ",
    ));
    assert_eq!(loaded.findings.0, []);
    let s = loaded.settings.unwrap();
    assert_eq!(s.storage.data_dir, PathBuf::from("/d"));
    assert_eq!(s.storage.data_log_dir, PathBuf::from("/d"));
    assert_eq!((s.client.client_port, s.client.max_client_cnxns), (Some(2181), None));
    assert_eq!((s.session.tick_time, s.session.min_session_timeout), (2000, 4000));
    assert_eq!(s.session.max_session_timeout, 40_000);
    assert_eq!(s.storage.snapshot_compression, Compression::Gzip);
    assert!(!s.quorum.is_distributed());
}

#[test]
fn the_command_line_beats_the_environment_beats_java_env_beats_the_file() {
    let files = [
        (
            "/c/zoo.cfg",
            "dataDir=/d\nclientPort=1\nsnapCount=10\npreAllocSize=10\nmaxCnxns=10\nflushDelay=10\n",
        ),
        (
            "/c/java.env",
            "SERVER_JVMFLAGS='-Dzookeeper.preAllocSize=20 -Dzookeeper.maxCnxns=20 -Xmx1g'\n\
             JVMFLAGS=-Dzookeeper.flushDelay=20",
        ),
    ];
    let environment = [
        ("SERVER_JVMFLAGS", "-Dzookeeper.maxCnxns=30 -Dzookeeper.flushDelay=30"),
        ("JVMFLAGS", "-Dzookeeper.flushDelay=31 -agentlib:jdwp=x"),
    ];
    let loaded = load_files(&files, &environment, &["-Dzookeeper.flushDelay=40"]);
    let s = loaded.settings.as_ref().unwrap();
    assert_eq!((s.storage.snap_count, s.storage.pre_alloc_size), (10, 20 << 10));
    assert_eq!((s.client.max_cnxns, s.storage.flush_delay), (Some(30), 40));
    assert_eq!(s.storage.max_write_queue_poll_time, 13);
    let ignored: Vec<_> = loaded.ignored_flags.iter().map(|f| (f.source.as_str(), f.flag.as_str())).collect();
    assert_eq!(ignored, [("/c/java.env:1", "-Xmx1g"), ("JVMFLAGS", "-agentlib:jdwp=...")]);
    assert_eq!(texts(&loaded, Severity::Warning), Vec::<String>::new());
    let note = "/c/zoo.cfg:6: flushDelay: this setting is overridden by command line".to_owned();
    assert!(texts(&loaded, Severity::Note).contains(&note));
}

#[test]
fn the_autocreate_disable_variable_is_honoured() {
    let files = [("/c/zoo.cfg", BASE)];
    let on = load_files(&files, &[("ZOO_DATADIR_AUTOCREATE_DISABLE", "")], &[]);
    assert!(on.settings.unwrap().storage.datadir_autocreate);
    let off = load_files(&files, &[("ZOO_DATADIR_AUTOCREATE_DISABLE", "1")], &[]);
    assert!(!off.settings.unwrap().storage.datadir_autocreate);
}

#[test]
fn property_only_keys_are_also_accepted_in_zoo_cfg() {
    let s = load_text(&with(
        "jute.maxbuffer=0x400000\nreadonlymode.enabled=true\nznode.container.maxPerMinute=5\n\
         java.security.krb5.conf=/k\nobserver.syncEnabled=false",
    ));
    let s = s.settings.unwrap();
    assert_eq!((s.limits.jute_maxbuffer, s.limits.jute_maxbuffer_extrasize), (4 << 20, 4 << 20));
    assert!(s.session.readonlymode_enabled && s.fourlw.allows("isro") && !s.quorum.sync_enabled);
    assert_eq!(s.tree.container_max_per_minute, 5);
    assert_eq!(s.auth.krb5_conf, Some(PathBuf::from("/k")));
}

#[test]
fn a_prefixed_property_overrides_its_fallback_from_any_source() {
    let zoo = with("fsync.warningthresholdms=5");
    let loaded = load_files(&[("/c/zoo.cfg", &zoo)], &[], &["fsync.warningthresholdms=7"]);
    assert_eq!(loaded.settings.unwrap().storage.fsync_warning_threshold_ms, 5);
    let loaded = load_files(&[("/c/zoo.cfg", BASE)], &[], &["fsync.warningthresholdms=7"]);
    assert_eq!(loaded.settings.unwrap().storage.fsync_warning_threshold_ms, 7);
}

#[test]
fn an_invalid_value_is_reported_with_line_key_and_remedy() {
    assert_eq!(
        errors(&with("tickTime=fast")),
        ["/c/zoo.cfg:3: tickTime: \"fast\" is not a whole number (use a number such as 3000)"]
    );
    let factory = "serverCnxnFactory=NettyServerCnxnFactory";
    assert!(
        errors(&with(factory))[0]
            .contains("fully qualified name org.apache.zookeeper.server.NettyServerCnxnFactory")
    );
    let digits = errors(&with("maxClientCnxns=\\uff13\\uff15"));
    assert!(digits[0].contains("the text contains a full-width character"), "{digits:?}");
}

#[test]
fn a_value_that_zookeeper_replaces_is_replaced_with_one_warning() {
    let loaded = load_text(&with("skipACL=true"));
    let what = "/c/zoo.cfg:3: skipACL: \"true\" is treated as no, as in ZooKeeper: ACLs are checked (use no)";
    assert_eq!(texts(&loaded, Severity::Warning), [what]);
    assert_eq!(loaded.keys[2].used.as_deref(), Some("no"));
    assert!(!loaded.settings.unwrap().auth.skip_acl);
    let loaded = load_files(&[("/c/zoo.cfg", BASE)], &[], &["zookeeper.snapCount=x"]);
    assert_eq!(texts(&loaded, Severity::Warning).len(), 1);
    assert_eq!(loaded.settings.unwrap().storage.snap_count, 100_000);
    let text =
        with("admin.serverPort=\nclientPortAddress=\npreAllocSize=64M\nforceSync=false\nleaderServes=true");
    let loaded = load_text(&text);
    assert_eq!(texts(&loaded, Severity::Warning).len(), 5, "{:?}", loaded.findings);
    let s = loaded.settings.unwrap();
    assert_eq!(
        (s.admin.server_port, s.admin.address_is_explicit, s.storage.pre_alloc_size),
        (8080, false, 64 << 20)
    );
    assert_eq!(s.client.client_port_address.as_deref(), Some("127.0.0.1"));
    assert!(s.storage.force_sync && s.quorum.leader_serves);
}

#[test]
fn invalid_tls_keys_are_tolerated_while_tls_is_disabled() {
    let wrong =
        "ssl.clientAuth=yes\nssl.quorum.ocsp=true\nssl.enabledProtocols=TLSv1\nclient.portUnification=true";
    let loaded = load_text(&with(wrong));
    assert_eq!(errors(&with(wrong)), Vec::<String>::new());
    assert!(!loaded.settings.unwrap().client.port_unification, "no certificate, no TLS");
    let spoken = errors(&with(&format!("{wrong}\nsecureClientPort=2281")));
    assert!(spoken.iter().any(|e| e.contains("ssl.clientAuth")), "{spoken:?}");
}

#[test]
fn an_unknown_key_gets_one_warning_with_a_suggestion_and_becomes_a_property() {
    let text = with("tickTme=1\nconnectionMaxTokens=5\nmy.own=hunter2\nzookeeper.snapCount=5\nweird");
    let loaded = load_text(&text);
    let s = loaded.settings.as_ref().unwrap();
    assert_eq!(s.unknown_properties["zookeeper.my.own"].reveal(), "hunter2");
    assert_eq!(s.storage.snap_count, 100_000);
    let unknown = |line, key: &str, remedy: &str| {
        format!("/c/zoo.cfg:{line}: {key}: this key is unknown and has no effect ({remedy})")
    };
    assert_eq!(
        texts(&loaded, Severity::Warning),
        [
            unknown(3, "tickTme", "did you mean tickTime?"),
            unknown(4, "connectionMaxTokens", "did you mean connection_throttle_tokens?"),
            unknown(5, "my.own", "remove it"),
            unknown(6, "zookeeper.snapCount", "did you mean snapCount?"),
            unknown(7, "weird", "remove it"),
        ]
    );
    assert!(!format!("{loaded:?}").contains("hunter2"));
}

#[test]
fn misspelled_properties_are_distinguished_from_jvm_properties() {
    let properties = ["zookeeper.clientPort=1", "jute.maxbufer=1", "java.security.egd=k", "a.b"];
    let loaded = load_files(&[("/c/zoo.cfg", BASE)], &[], &properties);
    let unknown = |key: &str, near: &str| {
        format!("command line: {key}: this key is unknown and has no effect (did you mean {near}?)")
    };
    assert_eq!(
        texts(&loaded, Severity::Warning),
        [
            unknown("zookeeper.clientPort", "clientPort in zoo.cfg"),
            unknown("jute.maxbufer", "jute.maxbuffer")
        ]
    );
    assert_eq!(loaded.ignored_flags, []);
}

#[test]
fn no_family_of_keys_works_with_an_empty_name() {
    let families = keys::all().filter_map(Key::family).filter(|prefix| !prefix.is_empty());
    for name in families.chain(["access.group."]) {
        let value = match name {
            "authProvider." => "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
            _ => "sasl:ops",
        };
        let in_file = load_text(&with(&format!("{name}={value}")));
        let as_property = load_files(&[("/c/zoo.cfg", BASE)], &[], &[&format!("zookeeper.{name}={value}")]);
        for loaded in [&in_file, &as_property] {
            let report = loaded.keys.iter().find(|report| report.key.ends_with(name)).unwrap();
            assert_ne!(report.verdict, KeyVerdict::Works, "{name}");
        }
        // ZooKeeper does not start with a line about the members that has no id.
        if quorum::kind_of(name).is_none() {
            assert!(in_file.settings.is_some(), "{name}: {:?}", in_file.findings);
        }
    }
    let warnings = |line: &str| texts(&load_text(&with(line)), Severity::Warning).concat();
    assert!(warnings("admin.auth.read.=sasl:ops").contains("is empty, so this line has no effect"));
    for effective in ["admin.auth.read.1=sasl:ops", "access.deny.=sasl:ops", "policy..path=/a"] {
        assert_eq!(warnings(effective), "", "{effective}");
    }
}

#[test]
fn the_last_duplicate_takes_effect_and_the_other_is_reported() {
    let loaded = load_text(&with("tickTime=1000\ntickTime=2000"));
    assert_eq!(loaded.settings.as_ref().unwrap().session.tick_time, 2000);
    assert_eq!(
        texts(&loaded, Severity::Warning),
        ["/c/zoo.cfg:3: tickTime: this setting is overridden by /c/zoo.cfg:4 (remove one of the two)"]
    );
}

#[test]
fn zookeepers_rules_are_errors() {
    let stops = |text: &str, expected: &str| {
        let found = errors(text);
        assert!(found.iter().any(|e| e.contains(expected)), "{text:?}: {found:?}");
    };
    stops("clientPort=2181", "dataDir: this required key is not set");
    stops(&with("tickTime=0"), "tickTime: \"0\" is out of range");
    stops(&with("minSessionTimeout=10\nmaxSessionTimeout=5"), "minSessionTimeout 10 is larger than");
    stops("dataDir=/d\nclientPortAddress=::1", "clientPortAddress: this key is set, but clientPort is not");
    stops(&with("secureClientPortAddress=h"), "set, but secureClientPort is not");
    stops(&with("electionAlg=0"), "electionAlg: \"0\" is out of range");
    stops(&with("quorum.auth.serverRequireSasl=true"), "true, but quorum.auth.enableSasl is false");
    stops(&with("standaloneEnabled=false"), "no voting server is configured");
    stops(&with("server.1=a:1:2:observer"), "observers are configured without an ensemble of voting servers");
    stops(
        &with("server.1=a:1:2\nserver.2=b:1:2\nsyncLimit=5"),
        "initLimit: this key is required in an ensemble, but it is not set",
    );
    stops(&with("server.1=a:1:2\nserver.2=b:1:2"), "the myid file is missing");
    stops(&with("server.1=a:1"), "/c/zoo.cfg:3: server.1: a:1 is not a valid server address");
    stops(&with("dataLogDir=C:\\temp"), "the path contains control characters");
    stops(&with("metricsProvider.className=a.B"), "cannot be loaded");
    stops(&with("test.allowDiscontinuousProposals=true"), "the key is meant only for ZooKeeper's own tests");
    stops(&with("enforce.auth.enabled=true"), "enforce.auth.schemes is not set");
    stops(
        &with("enforce.auth.enabled=true\nenforce.auth.schemes=digest,sasl"),
        "no authentication provider is registered for the scheme sasl",
    );
    stops(&with("sessionRequireClientSASLAuth=true"), "the server has no SASL credentials");
    let required = "kerberos.keytab=/k\nenforce.auth.enabled=true\nenforce.auth.schemes=sasl\n";
    for accepted in ["", "allowSaslFailedClients=true", "letAnySaslUserDoX=x"] {
        assert_eq!(errors(&with(&format!("{required}{accepted}"))), Vec::<String>::new());
    }
    stops(
        &with("secureClientPort=2281"),
        "ssl.keyStore.location: TLS is enabled, but no key store is configured",
    );
    stops(&with("a=\\u12"), "an invalid \\u escape");
}

#[test]
fn doubtful_settings_are_warnings() {
    let warns = |text: &str, expected: &str| {
        let loaded = load_text(text);
        assert!(loaded.settings.is_some(), "{:?}", loaded.findings);
        let found = texts(&loaded, Severity::Warning);
        assert!(found.iter().any(|e| e.contains(expected)), "{text:?}: {found:?}");
    };
    warns("clientPort=1\ndataDir=d", "d is a relative path");
    warns("dataDir=/d", "no client can connect");
    warns("clientPort=1\ndataDir=C:\\data", "a backslash in the path was read as an escape character");
    warns(&with("skipACL=yes"), "ACL checks are disabled");
    warns(&with("forceSync=no"), "a power failure can lose");
    warns(&with("autopurge.snapRetainCount=1"), "1 is too small, so 3 is used");
    warns(&with("authProvider.1=my.Own"), "cannot be loaded, so it is ignored");
    warns(&with("DigestAuthenticationProvider.superDigest=abc"), "not of the form user:base64");
}

#[test]
fn positional_arguments_work_as_in_zookeeper() {
    let run = |arguments: &[&str]| {
        let arguments = arguments.iter().map(|a| (*a).to_owned()).collect();
        let request = LoadRequest { invocation: Invocation::Arguments(arguments), ..LoadRequest::file("") };
        load(&request, &InMemoryFiles::default())
    };
    let s = run(&["2181", "/d"]).settings.unwrap();
    assert_eq!((s.client.client_port, s.client.max_client_cnxns), (Some(2181), None));
    let full = run(&["2181", "/d", "2000", "5"]);
    assert!(full.findings.0.is_empty());
    let s = full.settings.unwrap();
    assert_eq!((s.session.tick_time, s.client.max_client_cnxns), (2000, Some(5)));
    for wrong in [&["2181"][..], &["a", "/d"], &["1", "/d", "0"], &["1", "/d", "1", "1", "1"]] {
        assert!(run(wrong).settings.is_none(), "{wrong:?}");
    }
}

fn load_member(own_line: &str, more: &str) -> LoadedConfig {
    let text = format!(
        "dataDir=/d\ninitLimit=5\nsyncLimit=2\nserver.1={own_line}\nserver.2=b:1:2\nserver.3=c:1:2\n{more}"
    );
    load_files(&[("/c/zoo.cfg", &text), ("/d/myid", "1")], &[], &[])
}

#[test]
fn a_server_line_can_give_the_tls_port() {
    let stores = "ssl.keyStore.location=/k.pem\nssl.trustStore.location=/t.pem\n";
    for (line, more, ports) in [
        ("a:1:2;2181;2281", "", (Some(2181), Some(2281))),
        ("a:1:2;;2281", "", (None, Some(2281))),
        ("a:1:2;2181;2281", "secureClientPort=3", (Some(2181), Some(3))),
    ] {
        let settings = load_member(line, &format!("{stores}{more}")).settings.unwrap();
        assert_eq!((settings.client.client_port, settings.client.secure_client_port), ports);
        assert!(settings.auth.auth_providers.contains_key("x509"));
    }
}

#[test]
fn a_member_that_only_its_own_host_can_reach_gets_a_warning() {
    let local = "clientPort=2181\nclientPortAddress=127.0.0.1\n";
    let warns =
        |loaded: LoadedConfig| texts(&loaded, Severity::Warning).concat().contains("only on loopback");
    assert!(warns(load_member("a:1:2", local)));
    assert!(!warns(load_member("a:1:2", &format!("{local}secureClientPort=2281"))));
    assert!(!warns(load_text(&format!("dataDir=/d\n{local}"))));
}

#[test]
fn several_voters_are_read_in_full() {
    let text = "dataDir=/d\nclientPort=2182\ninitLimit=5\nsyncLimit=2\n\
                server.1=a:1:2;2182\nserver.2=b:1:2\nserver.3=c:1:2";
    let run = |my_id| load_files(&[("/c/zoo.cfg", text), ("/d/myid", my_id)], &[], &[]);
    let s = run("1\n").settings.unwrap();
    assert_eq!((s.quorum.my_id, s.quorum.ensemble.voters()), (Some(1), 3));
    assert_eq!(s.client.client_port, Some(2182));
    assert!(s.quorum.is_distributed());
    let what =
        "/d/myid: the file does not contain a valid server id (put a number such as 1 on its first line)";
    assert_eq!(texts(&run("one"), Severity::Error), [what]);
    // Files saved on Windows: UTF-8 with a byte order mark is accepted, and UTF-16 is rejected.
    assert_eq!(run("\u{feff}1\r\n").settings.unwrap().quorum.my_id, Some(1));
    let messages = texts(&run("1\0\r\0\n\0"), Severity::Error);
    assert_eq!(messages, ["/d/myid: the file is encoded as UTF-16 (save it as UTF-8)"]);
    let single = load_files(&[("/c/zoo.cfg", BASE), ("/d/myid", "replace me")], &[], &[]);
    assert_eq!(texts(&single, Severity::Warning), [what]);
    assert_eq!(single.settings.unwrap().quorum.my_id, None);
}

#[test]
fn a_dynamic_file_without_members_is_an_error() {
    let zoo = with("dynamicConfigFile=/c/d");
    for text in ["", "\n", "# server.1=a:1:2\n"] {
        let loaded = load_files(&[("/c/zoo.cfg", &zoo), ("/c/d", text), ("/d/myid", "1")], &[], &[]);
        let messages = texts(&loaded, Severity::Error);
        assert!(
            messages.len() == 1
                && messages[0].starts_with("/c/d: the dynamic configuration file has no server lines"),
            "{messages:?}"
        );
    }
}

#[test]
fn a_java_env_with_carriage_returns_is_read_as_it_was_meant() {
    let unix = "# flags\nexport SERVER_JVMFLAGS=\"-Dzookeeper.snapCount=20 \\\n -Dzookeeper.maxCnxns=30\"\n\
                JVMFLAGS=-Dzookeeper.flushDelay=40\n";
    for (end, warnings) in [("\n", 0), ("\r\n", 1), ("\r", 1)] {
        let env = unix.replace('\n', end);
        let loaded = load_files(&[("/c/zoo.cfg", BASE), ("/c/java.env", &env)], &[], &[]);
        let messages = texts(&loaded, Severity::Warning);
        assert!(
            messages.len() == warnings && messages.iter().all(|w| w.contains("/c/java.env")),
            "{messages:?}"
        );
        let s = loaded.settings.unwrap();
        let read = (s.storage.snap_count, s.client.max_cnxns, s.storage.flush_delay);
        assert_eq!(read, (20, Some(30), 40), "{end:?}");
        assert_eq!(loaded.ignored_flags, []);
    }
}

#[test]
fn the_dynamic_file_holds_members_only() {
    let run = |more: &str, dynamic: &str| {
        let zoo = with(&format!("dynamicConfigFile=/c/zoo.cfg.dynamic.1f\n{more}"));
        let files = [
            ("/c/zoo.cfg", zoo.as_str()),
            ("/c/zoo.cfg.dynamic.1f", dynamic),
            ("/c/zoo.cfg.dynamic.next", "server.1=a:1:2\nversion=20"),
            ("/d/myid", "1"),
        ];
        load_files(&files, &[], &[])
    };
    let members = "server.1=a:1:2:participant;0.0.0.0:2181\nserver.2=b:1:2\nserver.3=c:1:2:observer";
    let quorum = run("initLimit=5\nsyncLimit=2", members).settings.unwrap().quorum;
    assert_eq!((quorum.ensemble.members.len(), quorum.ensemble.version), (3, 0x1f));
    assert_eq!(quorum.last_seen.unwrap().version, 0x20);
    let loaded = run("server.1=a:1:2", "version=1\nx=1");
    assert_eq!(
        texts(&loaded, Severity::Error),
        [
            "/c/zoo.cfg:4: server.1: this line belongs in the dynamic configuration file, because \
             dynamicConfigFile is set (move it to /c/zoo.cfg.dynamic.1f)",
            "/c/zoo.cfg.dynamic.1f:1: version: a dynamic configuration file must not contain a version line \
             (remove the line; the version is taken from the file name)",
            "/c/zoo.cfg.dynamic.1f:2: x: this key is not allowed in a dynamic configuration file (keep only \
             server, group and weight lines in this file)",
        ]
    );
}

#[test]
fn this_servers_line_determines_its_client_address() {
    let run = |text: &str| load_files(&[("/c/zoo.cfg", text), ("/d/myid", "1")], &[], &[]);
    let s = run("dataDir=/d\npeerType=observer\nserver.1=h:1:2;10.0.0.1:2182").settings.unwrap();
    assert_eq!(s.client.client_port, Some(2182));
    assert_eq!(s.client.client_port_address.as_deref(), Some("10.0.0.1"));
    assert_eq!(s.quorum.peer_type, super::super::quorum::MemberKind::Participant);
    let loaded = run("dataDir=/d\nclientPort=2181\nserver.1=h:1:2;2182");
    assert!(
        texts(&loaded, Severity::Error)[0]
            .contains("differs from the client address 0.0.0.0:2182 in server.1")
    );
    let starts = |host: &str, listed: &str| {
        let text =
            format!("dataDir=/d\nclientPort=2182\nclientPortAddress={host}\nserver.1=h:1:2;{listed}:2182");
        texts(&run(&text), Severity::Error).is_empty()
    };
    assert!(starts("127.0.0.1", "localhost") && starts("localhost", "127.0.0.1"));
    assert!(!starts("10.0.0.1", "10.0.0.2") && !starts("localhost", "0.0.0.0"));
}

#[test]
fn the_jaas_file_is_read_and_checked() {
    let zoo = with("java.security.auth.login.config=/c/jaas.conf");
    let run = |jaas: &str| {
        load_files(&[("/c/zoo.cfg", &zoo), ("/c/jaas.conf", jaas)], &[], &["-Dkt=/etc/zk.keytab"])
    };
    let module = "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true";
    let loaded = run(&format!("Server {{ {module} keyTab=\"${{kt}}\" principal=\"zookeeper/h@R\"; }};"));
    assert_eq!(texts(&loaded, Severity::Warning), Vec::<String>::new());
    let server = &loaded.jaas.as_ref().unwrap().sections[0].modules[0];
    assert_eq!(server.kerberos().unwrap().keytab, Some(PathBuf::from("/etc/zk.keytab")));
    let warned = |jaas: &str| texts(&run(jaas), Severity::Warning).join("\n");
    assert!(warned("Client { a.B required; };").contains("no Server section"));
    assert!(warned("Server { a.B required; };").contains("this login module is not supported"));
    assert!(warned(&format!("Server {{ {module}; }};")).contains("no principal"));
    assert_eq!(
        warned(&format!("Server {{ {module} principal=\"zk\"; }};")),
        "",
        "a principal without a host part is valid too"
    );
    let what = "/c/jaas.conf:1: the JAAS file is invalid: expected a login module or '}' (correct the JAAS \
        file at this line)";
    assert_eq!(texts(&run("Server {"), Severity::Error), [what]);
    assert!(texts(&load_text(&zoo), Severity::Error)[0].contains("the file /c/jaas.conf does not exist"));
}

#[test]
fn an_unreadable_file_causes_a_single_error() {
    let missing = load(&LoadRequest::file("/c/zoo.cfg"), &InMemoryFiles::default());
    let what = "/c/zoo.cfg: the file does not exist (check the path of the configuration file)";
    assert_eq!(texts(&missing, Severity::Error), [what]);
    let what = "/c/zoo.cfg: permission denied (make the file readable by the server's user)";
    assert_eq!(texts(&load_text("unreadable"), Severity::Error), [what]);
    assert_eq!(errors("").len(), 1);
}

#[test]
fn secrets_are_in_settings_and_nowhere_else() {
    let text = with(
        "DigestAuthenticationProvider.superDigest=super:hunter2\n\
         SASLAuthenticationProvider.superPassword=hunter2\nssl.keyStore.password=hunter2\n\
         ssl.quorum.trustStore.password=hunter2\nmetricsProvider.own=hunter2\nown=hunter2",
    );
    let java_env = "JVMFLAGS='-Dhunter3=hunter2 -javaagent:a=hunter2'";
    let files = [("/c/zoo.cfg", text.as_str()), ("/c/java.env", java_env)];
    let loaded = load_files(&files, &[], &["-Dzookeeper.ssl.trustStore.password=hunter2"]);
    let s = loaded.settings.as_ref().unwrap();
    assert_eq!(s.auth.super_digest.as_ref().unwrap().reveal(), "super:hunter2");
    assert_eq!(s.tls.client.key_store.password.reveal(), "hunter2");
    assert_eq!(s.tls.client.trust_store.password.reveal(), "hunter2");
    assert_eq!(s.metrics.other["own"].reveal(), "hunter2");
    let json = serde_json::to_string(&(&loaded.keys, &loaded.findings, &loaded.ignored_flags)).unwrap();
    let shown = format!("{loaded:?} {json}");
    assert!(!shown.contains("hunter2"), "{shown}");
}

#[test]
fn every_setting_is_reported_with_its_verdict() {
    let text = "nio.numWorkerThreads=4\nmessageTracker.Enabled=true\nnope=1\nmaxClientCnxns=x\ntickTime=1\ntickTime=2";
    let loaded = load_text(&with(text));
    let verdict = |k| serde_json::to_value(k).unwrap()["verdict"].as_str().unwrap().to_owned();
    let verdicts: Vec<String> = loaded.keys.iter().map(verdict).collect();
    assert_eq!(
        verdicts,
        ["works", "works", "no-meaning", "later", "unknown", "wrong", "overridden", "works"]
    );
}

#[test]
fn a_rule_between_keys_marks_the_line_it_is_about() {
    let loaded = load_text("dataDir=/d\nclientPortAddress=h\nserver.1=h:1");
    let wrong: Vec<_> =
        loaded.keys.iter().filter(|k| matches!(k.verdict, KeyVerdict::Wrong { .. })).collect();
    assert_eq!(wrong.iter().map(|k| k.line).collect::<Vec<_>>(), [Some(2), Some(3)]);
}

proptest! {
    #[test]
    fn any_zoo_cfg_is_loaded_without_panic(
        lines in proptest::collection::vec(
            (0..keys::all().count(), "\\PC{0,20}|[0-9.:;|-]{0,12}|true|yes"),
            0..12,
        ),
        tail in "\\PC{0,60}",
    ) {
        let all: Vec<&Key> = keys::all().collect();
        let line = |(i, value): &(usize, String)| format!("{}={value}\n", all[*i].id().replace(['<', '>'], ""));
        let loaded = load_text(&(lines.iter().map(line).collect::<String>() + &tail));
        prop_assert_eq!(loaded.settings.is_some(), !loaded.findings.has_errors());
    }
}

#[test]
fn small_frames_and_purge_intervals_with_units_are_accepted() {
    let text = "dataDir=/d\nclientPort=2181\njute.maxbuffer=512\nautopurge.purgeInterval=30m\n";
    let settings = load_files(&[("/c/zoo.cfg", text)], &[], &[]).settings.unwrap();
    assert_eq!(settings.limits.jute_maxbuffer, 512);
    assert_eq!(settings.storage.purge_interval, Some(std::time::Duration::from_secs(1800)));
}

const DEBIAN: &str = "/etc/zookeeper/conf";

/// Loads `folder/zoo.cfg` with the given files.
fn load_in(folder: &str, others: &[(&str, &str)]) -> LoadedConfig {
    let config = format!("{folder}/zoo.cfg");
    load(&LoadRequest::file(&config), &memory(&[&[(config.as_str(), BASE)], others].concat()))
}

#[test]
fn debians_environment_file_names_the_jaas_file() {
    let jaas = "Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_bob=\"x\"; };";
    for variable in ["JAVA_OPTS", "SERVER_JVMFLAGS", "JVMFLAGS"] {
        let environment = format!(
            "NAME=zookeeper\nZOOCFGDIR=/etc/$NAME/conf\nZOO_LOG4J_PROP=\"WARN,ROLLINGFILE\"\n\
             {variable}=\"-Xmx1g -Djava.security.auth.login.config=$ZOOCFGDIR/jaas.conf\"\n"
        );
        let files = [
            ("/etc/zookeeper/conf/environment", environment.as_str()),
            ("/etc/zookeeper/conf/jaas.conf", jaas),
        ];
        let loaded = load_in(DEBIAN, &files);
        assert!(loaded.jaas.is_some(), "{variable}: {:?}", loaded.findings);
        assert_eq!(loaded.log_level.as_deref(), Some("WARN"));
    }
}

#[test]
fn java_env_sees_the_variables_of_debians_environment_file() {
    let files = [
        ("/etc/zookeeper/conf/environment", "HEAP=2g"),
        ("/etc/zookeeper/conf/java.env", "JVMFLAGS=-Xmx$HEAP"),
    ];
    assert_eq!(load_in(DEBIAN, &files).ignored_flags[0].flag, "-Xmx2g");
}

#[test]
fn debians_defaults_file_overrides_its_environment_file_and_no_other() {
    let flags = |folder: &str, defaults: &str| {
        let environment = format!("{folder}/environment");
        let files = [(environment.as_str(), "JAVA_OPTS=-Xms1g"), ("/etc/default/zookeeper", defaults)];
        load_in(folder, &files).ignored_flags.into_iter().map(|ignored| ignored.flag).collect::<Vec<_>>()
    };
    assert_eq!(flags(DEBIAN, "#JAVA_OPTS=\"\""), ["-Xms1g"]);
    assert_eq!(flags(DEBIAN, "JAVA_OPTS=-Xmx2g"), ["-Xmx2g"]);
    assert_eq!(flags(DEBIAN, "JAVA_OPTS=\"$JAVA_OPTS -Xmx2g\""), ["-Xms1g", "-Xmx2g"]);
    assert_eq!(flags("/srv/second", "JAVA_OPTS=-Xmx2g"), ["-Xms1g"]);
    assert!(flags("/etc", "").is_empty(), "/etc/environment belongs to PAM");
}

#[test]
fn lost_jvm_monitoring_gets_one_warning_that_names_the_prometheus_provider() {
    for (variable, value, named) in [
        ("SERVER_JVMFLAGS", "-Xmx1g -javaagent:/a.jar=7070:hunter2", "-javaagent:/a.jar=..."),
        ("JAVA_TOOL_OPTIONS", "-javaagent:/a.jar", "-javaagent:/a.jar"),
        ("JVMFLAGS", "-Dcom.sun.management.jmxremote.port=9010", "jmxremote.port"),
        ("JMXPORT", "9010", "JMXPORT"),
    ] {
        // zkServer.sh exports what the file assigns, so the server sees both.
        let file = format!("{variable}='{value}'");
        let loaded = load_files(&[("/c/zoo.cfg", BASE), ("/c/java.env", &file)], &[(variable, value)], &[]);
        let mut warnings = texts(&loaded, Severity::Warning);
        warnings.retain(|warning| warning.contains("prometheus.PrometheusMetricsProvider"));
        assert!(
            matches!(&warnings[..], [one] if one.contains(named) && !one.contains("hunter2")),
            "{warnings:?}"
        );
        assert!(loaded.settings.is_some());
    }
}
