//! Tests for the JAAS parser.

use proptest::prelude::*;

use super::*;

fn read(text: &str) -> Result<Jaas, BadJaas> {
    parse_jaas(text, &|name| (name == "user.home").then(|| "/home/zk".to_owned()))
}

#[test]
fn kerberos_sections_of_both_vendors_mean_the_same() {
    let text = r#"
# first line comment
Server { // the server
  com.sun.security.auth.module.Krb5LoginModule required
    useKeyTab=true keyTab="${user.home}/zk.keytab" storeKey=true
    useTicketCache=false principal="zookeeper/h@R" debug=true;
};
/* IBM's
   form */
Ibm {
  com.ibm.security.auth.module.Krb5LoginModule REQUIRED
    credsType=both principal="zookeeper/h@R" useKeytab="file:///home/zk/zk.keytab";
};"#;
    let jaas = read(text).unwrap();
    let sun = &jaas.section("Server").unwrap().modules[0];
    let ibm = &jaas.section("Ibm").unwrap().modules[0];
    assert_eq!((sun.line, ibm.line), (4, 11));
    assert_eq!(sun.kerberos(), ibm.kerberos());
    let kerberos = sun.kerberos().unwrap();
    assert_eq!(kerberos.keytab, Some(PathBuf::from("/home/zk/zk.keytab")));
    assert_eq!(kerberos.principal.as_deref(), Some("zookeeper/h@R"));
    assert!(kerberos.accepts && kerberos.initiates && !kerberos.use_ticket_cache);
}

#[test]
fn the_star_that_opens_a_comment_does_not_close_it() {
    let names = |text| -> Vec<String> { read(text).unwrap().sections.into_iter().map(|s| s.name).collect() };
    assert_eq!(names("/*/ A { }; */ B { };"), ["B"]);
    assert_eq!(names("/**/ A { };"), ["A"]);
    assert_eq!(names("/*/ A { };"), [""; 0]);
    let warned = |text| read(text).unwrap().syntax_warnings().map(|(line, ..)| line).collect::<Vec<_>>();
    assert_eq!((warned("/**/ A { };\n/*/ B { };\n"), warned("/* A */")), (vec![2], vec![]));
}

#[test]
fn a_keytab_without_a_name_is_the_default_one() {
    let of = |options: &str| {
        let text = format!("S {{ com.sun.security.auth.module.Krb5LoginModule required {options}; }};");
        let kerberos = read(&text).unwrap().sections[0].modules[0].kerberos().unwrap();
        (kerberos.keytab, kerberos.default_keytab)
    };
    assert_eq!(of("useKeyTab=true"), (None, true));
    assert_eq!(of("useKeyTab=TRUE keyTab=\"\""), (None, true));
    assert_eq!(of("useKeyTab=true keyTab=\"/k\""), (Some(PathBuf::from("/k")), false));
    assert_eq!(of("keyTab=\"/k\""), (None, false));
}

#[test]
fn kafka_password_modules_count_as_digest_modules() {
    for class in ["plain.PlainLoginModule", "scram.ScramLoginModule"] {
        let text = format!(
            "Server {{ org.apache.kafka.common.security.{class} required
             username=\"admin\" password=\"a\" user_admin=\"a\" user_kafka=\"k\"; }};"
        );
        let jaas = read(&text).unwrap();
        let module = &jaas.sections[0].modules[0];
        assert_eq!(module.kind(), LoginModuleKind::Digest);
        assert_eq!(module.digest_users().map(|(name, _)| name).collect::<Vec<_>>(), ["admin", "kafka"]);
        assert_eq!(module.digest_login().map(|(name, _)| name), Some("admin"));
    }
}

#[test]
fn digest_sections_have_users_or_a_login() {
    let text = r#"Server { org.apache.zookeeper.server.auth.DigestLoginModule required
            user_super="a\"b" user_bob="c"; };
            Client { org.apache.zookeeper.server.auth.DigestLoginModule required
            username="bob" password="c"; };"#;
    let jaas = read(text).unwrap();
    let server = &jaas.section("Server").unwrap().modules[0];
    let users: Vec<_> = server.digest_users().map(|(n, p)| (n, p.reveal())).collect();
    assert_eq!(users, [("bob", "c"), ("super", "a\"b")]);
    let client = &jaas.section("Client").unwrap().modules[0];
    assert_eq!(client.digest_login().map(|(n, p)| (n, p.reveal())), Some(("bob", "c")));
    assert_eq!(server.digest_login(), None);
    assert_eq!(server.kerberos(), None);
    assert!(!format!("{jaas:?}").contains("a\"b"));
}

#[test]
fn an_error_names_its_line_and_what_was_expected() {
    let error = |text: &str| read(text).map_err(|e| (e.line, e.expected)).unwrap_err();
    assert_eq!(error("A {\n x.Y required\n a=1\n}"), (4, "an option or ';'".to_owned()));
    assert_eq!(error("A {\n x.Y needed;\n};").0, 2);
    assert_eq!(error("A {\n x.Y required a=\"1\n\"; };").0, 3);
    assert_eq!(error("A { };\nA { };"), (2, "section A to appear only once".to_owned()));
    assert_eq!(error("A { x required p=${nope}; };").1, "the system property in ${nope} to be defined");
    assert_eq!(error("A { } B"), (1, "';'".to_owned()));
    assert_eq!(read("").unwrap(), Jaas::default());
}

#[test]
fn a_value_that_java_would_refuse_needs_no_quotes() {
    for value in ["/etc//a.keytab", "zk/host@R", "file:///a", "12", "it's", "a#b"] {
        let jaas = read(&format!("S {{\nm.M required a={value};\n}};")).unwrap();
        assert_eq!(jaas.sections[0].modules[0].option("a"), Some(value));
        assert_eq!(jaas.bare_slashes.contains(&2), value.contains('/'), "{value}");
    }
}

#[test]
fn a_value_that_java_cuts_short_gets_a_warning() {
    for (written, value, is_cut) in [
        ("ab//cd", "ab", true),
        ("ab/*cd*/", "ab", true),
        ("\"ab;", "ab;", true),
        ("\"", "", true),
        ("ab// why", "ab", false),
        ("ab //cd", "ab", false),
        ("true//why", "true", false),
        ("\"ab//cd\"", "ab//cd", false),
        ("\"\"", "", false),
    ] {
        let jaas = read(&format!("S {{\nm.M required a={written}\n;}};")).unwrap();
        assert_eq!(jaas.sections[0].modules[0].option("a"), Some(value), "{written}");
        assert_eq!(jaas.syntax_warnings().any(|(line, ..)| line == 2), is_cut, "{written}");
    }
}

#[test]
fn a_path_may_be_a_url() {
    for text in ["/a/b", "file:/a/b", "file:///a/b", "file://a/b", "FILE:/a/b"] {
        assert_eq!(path(text), PathBuf::from("/a/b"), "{text}");
    }
}

proptest! {
    #[test]
    fn any_text_is_read_without_panic(text in "[ \\n{};=\"\\\\$a-c#/*]{0,60}|\\PC{0,80}") {
        let _ = read(&text);
    }

    #[test]
    fn options_round_trip(options in proptest::collection::btree_map("[a-zA-Z_]{1,8}", "[^\"\\\\$\\n\\r]{0,12}", 0..6)) {
        let list: String = options.iter().map(|(k, v)| format!(" {k}=\"{v}\"")).collect();
        let jaas = read(&format!("S {{ m.M optional{list}; }};")).unwrap();
        let read = &jaas.sections[0].modules[0].options;
        let read: BTreeMap<String, String> =
            read.iter().map(|(k, v)| (k.clone(), v.reveal().to_owned())).collect();
        prop_assert_eq!(read, options);
    }
}

#[test]
fn a_comment_in_another_character_set_leaves_the_values_alone() {
    let text = decode_jaas(&[b"// f\xfcr Hadoop\n", "password=\"pässword\"".as_bytes()].concat()).unwrap();
    assert!(text.ends_with("password=\"pässword\""), "{text}");
}
