//! Tests what ZooKeeper's users expect on a host in China, and from the keys that ease a migration.

use std::fs::{self, Permissions};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use oxkeeper_core::jute::records::{read_acls, write_acls};
use oxkeeper_core::jute::{Reader, Writer};
use oxkeeper_core::proto::OpCode;
use oxkeeper_core::types::java::java_iso8601;
use oxkeeper_core::types::{Acl, Id};

use crate::need;
use crate::support::dirs::Dir;
use crate::support::raw_client::Wire;
use crate::support::{Kind, Server, Spec, java, ox, platform, process};

const LIMIT: Duration = Duration::from_secs(60);

/// Pipes `input` into the shell. Returns its exit status, and its standard output followed by its standard error.
fn shell(server: &Server, environment: &[(&str, &str)], options: &[&str], input: &[u8]) -> (i32, Vec<u8>) {
    let mut command = ox::command(&[&["shell", "-server", &server.address()], options].concat());
    command.env_remove("LC_ALL").env_remove("LC_CTYPE").envs(environment.iter().copied());
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // A shell that refuses its options does not read the input.
    let _ = child.stdin.take().unwrap().write_all(input);
    let output = child.wait_with_output().unwrap();
    (output.status.code().unwrap(), [output.stdout, output.stderr].concat())
}

fn text_of(server: &Server, input: &str) -> String {
    String::from_utf8(shell(server, &[("LANG", "C")], &[], input.as_bytes()).1).unwrap()
}

#[test]
fn the_log_and_the_audit_file_have_local_times() {
    let audit = Dir::new("audit");
    let file = audit.path().join("audit.log");
    let spec = Spec::new().flag("-Duser.timezone=GMT+8").cfg("audit.enable=true");
    let before = oxkeeper::os::clock::wall_ms();
    let mut server = ox::start(&spec.cfg(&format!("audit.file={}", file.display()))).unwrap();
    assert_eq!(Wire::connect(server.port(), 10_000).unwrap().create("/a", b"", 0).unwrap(), 0);
    server.stop();
    let after = oxkeeper::os::clock::wall_ms();
    let is_now = |line: &str, hours: i64| {
        let [from, to] = [before, after].map(|ms| java_iso8601(ms + hours * 3_600_000));
        (from..=to).contains(&line[..23].replace('T', " ").replace('.', ","))
    };
    for text in [server.log(), fs::read_to_string(&file).unwrap()] {
        assert!(is_now(text.lines().last().unwrap(), 8), "{text}");
    }
    let search = ox::command(&["audit", "znode", "/a", &file.display().to_string()]);
    let (_, found) = process::run(search, None, LIMIT).unwrap();
    assert!(is_now(found.lines().find(|line| line.contains("create")).unwrap(), 0), "{found}");
}

#[test]
fn the_shell_uses_the_character_set_of_a_chinese_locale() {
    const BEIJING: &[u8] = b"\xb1\xb1\xbe\xa9";
    let server = ox::start(&Spec::new()).unwrap();
    let input =
        [b"create /", BEIJING, b" ", BEIJING, b"\nget /", BEIJING, b"\nexit\ncreate /late\n"].concat();
    let (status, output) = shell(&server, &[("LANG", "zh_CN.GBK")], &[], &input);
    assert_eq!((status, output.windows(4).filter(|bytes| *bytes == BEIJING).count()), (0, 2));
    let mut client = Wire::connect(server.port(), 10_000).unwrap();
    assert_eq!(client.get("/北京").unwrap().as_deref(), Some("北京".as_bytes()));
    assert_eq!(client.get("/late").unwrap(), None);

    let input = [b"create /", BEIJING, b"\ncreate /next\n"].concat();
    let (status, output) = shell(&server, &[("LANG", "C")], &[], &input);
    assert_eq!(status, 1, "a later success does not hide a skipped line");
    let output = String::from_utf8(output).unwrap();
    assert!(output.contains("not valid UTF-8") && output.contains("Created /next"), "{output}");
}

#[test]
fn the_shell_fails_if_it_replaces_a_character_in_a_pipe() {
    let server = ox::start(&Spec::new()).unwrap();
    text_of(&server, "create /a 版权©\ncreate /a/©\n");
    for input in ["get /a\nls /\n", "ls /a\nquit\n"] {
        for (locale, status) in [("zh_CN.GBK", 1), ("zh_CN.GB18030", 0), ("C", 0)] {
            assert_eq!(
                shell(&server, &[("LANG", locale)], &[], input.as_bytes()).0,
                status,
                "{locale}: {input}"
            );
        }
    }
}

#[test]
fn the_shell_continues_without_a_ticket_unless_an_option_asks_for_one() {
    let server = ox::start(&Spec::new()).unwrap();
    let jaas = server.home().join("client.jaas");
    fs::write(
        &jaas,
        "Client { com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true; };",
    )
    .unwrap();
    let flag = format!("-Djava.security.auth.login.config={}", jaas.display());
    let cache = format!("FILE:{}/no-ticket", server.home().display());
    for (variable, options, is_created) in [
        ("CLIENT_JVMFLAGS", &[][..], true),
        ("JAVA_TOOL_OPTIONS", &[], true),
        ("CLIENT_JVMFLAGS", &["--kerberos"], false),
        ("CLIENT_JVMFLAGS", &[flag.as_str()], false),
    ] {
        let environment = [(variable, flag.as_str()), ("KRB5CCNAME", &cache)];
        let (status, output) = shell(&server, &environment, options, b"create -s /a\n");
        let output = String::from_utf8(output).unwrap();
        let seen = [status == 0, output.contains("Created /a"), output.contains("without authentication")];
        assert_eq!(seen, [is_created; 3], "{variable} {options:?}: {output}");
    }
}

#[test]
fn exists_can_ignore_the_acl_but_not_a_policy() {
    let spec = Spec::new().cfg("policy.p.path=/closed").cfg("policy.p.all=ip:192.0.2.1");
    for (line, is_answered) in [("acl.existsNeedsRead=true", false), ("acl.existsNeedsRead=false", true)] {
        let server = ox::start(&spec.clone().cfg(line)).unwrap();
        text_of(&server, "create /a secret world:anyone:c\n");
        assert_eq!(text_of(&server, "stat /a\n").contains("dataLength = 6"), is_answered);
        for refused in ["get /a\n", "ls /a\n", "stat /closed\n"] {
            assert!(text_of(&server, refused).contains("Insufficient permission"), "{line}: {refused}");
        }
    }
}

/// Returns the ACL that a client gives a znode with `auth`, for credentials in UTF-8 and in GBK.
fn digest_ids(server: &Server) -> String {
    let mut client = Wire::connect(server.port(), 10_000).unwrap();
    for credentials in ["张三:密码安a".as_bytes(), "a:曉剋:".as_bytes(), b"b:\xc3\xdc\xc2\xeb\x80\xc8\xff"]
    {
        client.add_auth("digest", credentials).unwrap();
    }
    let acl = vec![Acl { perms: 31, id: Id::new("auth", "") }];
    let set = |w: &mut Writer<'_, Vec<u8>>| {
        w.string(Some("/"));
        write_acls(w, &acl);
        w.i32(-1);
    };
    client.ask(OpCode::SetAcl, set).unwrap();
    let reply = client.ask(OpCode::GetAcl, |w| w.string(Some("/"))).unwrap();
    let list = read_acls(&mut Reader::new(&reply.body)).unwrap();
    let mut ids: Vec<String> = list.into_iter().map(|entry| entry.id.id).collect();
    assert_eq!(ids.len(), 3);
    ids.sort();
    ids.join(" ")
}

#[test]
fn digest_ids_are_those_of_zookeeper_in_each_character_set() {
    for (kind, hashes_in_utf8) in [(Kind::Java364, false), (Kind::Java396, true)] {
        need!("digest ids", java::classpath(kind));
        for charset in ["US-ASCII", "GBK"] {
            let theirs =
                Server::start(kind, &Spec::new().flag(&format!("-Dfile.encoding={charset}"))).unwrap();
            let hash = if hashes_in_utf8 { "UTF-8" } else { charset };
            let spec = Spec::new()
                .cfg(&format!("DigestAuthenticationProvider.passwordCharset={charset}"))
                .cfg(&format!("DigestAuthenticationProvider.hashCharset={hash}"));
            assert_eq!(digest_ids(&ox::start(&spec).unwrap()), digest_ids(&theirs), "{kind:?}, {charset}");
        }
    }
}

#[test]
fn a_garbled_directory_is_used_only_if_it_is_oxkeepers_and_idle() {
    need!("a garbled dataDir", java::classpath(Kind::Java396));
    let base = Dir::new("garbled");
    let spec = Spec::new().cfg(&format!("dataDir={}/data # 数据目录", base.path().display()));
    let mut theirs = java::start(&spec).unwrap();
    assert_eq!(Wire::connect(theirs.port(), 10_000).unwrap().create("/kept", b"x", 0).unwrap(), 0);
    let garbled = fs::read_dir(base.path()).unwrap().next().unwrap().unwrap().path();
    let check =
        || process::run(ox::command(&["check", theirs.config().to_str().unwrap()]), None, LIMIT).unwrap().1;
    let refusal = check();
    assert!(ox::start(&spec).is_err_and(|log| log.contains("may be another server's")));

    // This is what remains after a site has gone back to ZooKeeper.
    fs::create_dir(garbled.join("oxkeeper")).unwrap();
    fs::write(garbled.join("oxkeeper/lock"), "").unwrap();
    assert!(check().contains("a running ZooKeeper is using this directory"));
    theirs.stop();
    let serve = || {
        let ours = ox::start(&spec).unwrap();
        assert_eq!(Wire::connect(ours.port(), 10_000).unwrap().get("/kept").unwrap(), Some(b"x".to_vec()));
        ours
    };
    serve().logged("ZooKeeper reads this path as");

    let command = refusal.lines().find_map(|line| line.split_once("and run: ")?.1.strip_suffix(')')).unwrap();
    assert!(Command::new("bash").args(["-c", command]).status().unwrap().success(), "{command}");
    assert!(!serve().log().contains("ZooKeeper reads this path as"));
}

#[test]
fn a_garbled_directory_without_logs_is_found_by_other_users_and_after_a_restore() {
    let base = Dir::new("garbled");
    let home = base.path().display();
    let spec = |name: &str| {
        Spec::new().cfg(&format!("dataDir={home}/{name}")).cfg(&format!("dataLogDir={home}/logs"))
    };
    let mut server = ox::start(&spec("???")).unwrap();
    assert_eq!(Wire::connect(server.port(), 10_000).unwrap().create("/kept", b"x", 0).unwrap(), 0);
    server.stop();
    let config = base.write("zoo.cfg", &spec("数").zoo_cfg(base.path(), server.port()));
    let succeed = |mut command: Command| {
        command.arg("--config").arg(&config);
        let (status, output) = process::run(command, None, LIMIT).unwrap();
        assert!(status.success(), "{output}");
    };

    let witness = base.path().join("???/version-2/oxkeeper.has-log-dir");
    fs::set_permissions(&witness, Permissions::from_mode(0o000)).unwrap();
    let mut check = platform::as_ordinary_user(ox::binary());
    check.args(["check", "--directories"]);
    succeed(check);
    fs::set_permissions(&witness, Permissions::from_mode(0o600)).unwrap();

    ox::start(&spec("数")).unwrap().stop();
    let backup = format!("{home}/backup");
    succeed(ox::command(&["backup", "--to", &backup]));
    succeed(ox::command(&["restore", "--from", &backup, "--force"]));
    let server = ox::start(&spec("数")).unwrap();
    assert_eq!(Wire::connect(server.port(), 10_000).unwrap().get("/kept").unwrap(), Some(b"x".to_vec()));
}
