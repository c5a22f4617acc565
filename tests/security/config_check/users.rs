//! Tests that the ACL identity that `check` predicts for the users of each realm is the one that they get
//! when they authenticate.

use std::process::Command;
use std::time::Duration;

use crate::login::site::{Site, start};
use crate::need;
use crate::support::server::{Kind, Server};
use crate::support::{ox, process};

/// Timeout for one run of the shell.
const TIMEOUT: Duration = Duration::from_secs(60);

const USERS: [&str; 2] = ["alice@CORP.TEST", "alice@USERS.TEST"];

/// Authenticates as `user` and returns the resulting SASL id, or `None` if the user is refused.
fn login(site: &Site, server: &Server, user: &str) -> Option<String> {
    let tickets = site.realm.kinit_keytab(user, site.keytab(), &[]).expect("a ticket");
    let script = site.realm.path("whoami");
    std::fs::write(&script, "whoami\nquit\n").expect("a file");
    let address = format!("localhost:{}", server.port());
    let mut shell: Command = ox::command(&["shell", "-server", &address, "-waitforconnection"]);
    shell.arg("--ccache").arg(format!("FILE:{}", tickets.display())).envs(site.realm.env());
    let (_, output) = process::run(shell, Some(&script), TIMEOUT).expect("it ends");
    output.lines().find_map(|line| line.trim().strip_prefix("sasl: ")).map(str::to_owned)
}

#[test]
fn check_predicts_the_identity_of_users_from_each_realm() {
    let site = need!("what check says of users", Site::active_directory(&["alice"]));
    for (line, ids) in [
        ("", [Some("alice@CORP.TEST"), Some("alice@USERS.TEST")]),
        ("kerberos.removeRealmFromPrincipal=true", [Some("alice"), Some("alice@USERS.TEST")]),
        ("kerberos.allowedRealms=CORP.TEST", [Some("alice@CORP.TEST"), None]),
        (
            "security.auth_to_local=RULE:[1:$1@$0](.*@USERS\\.TEST)s/@.*/-far/ DEFAULT",
            [Some("alice@CORP.TEST"), Some("alice-far@USERS.TEST")],
        ),
    ] {
        let server = start(Kind::Oxkeeper, &site.spec().cfg(line));
        for (user, id) in USERS.into_iter().zip(ids) {
            let (_, realm) = user.split_once('@').expect("a principal");
            let reported = match id {
                Some(id) => format!("users of {realm} can authenticate: {user} is sasl:{id} in ACLs"),
                None => format!("users of {realm} are refused"),
            };
            assert!(
                server.check_output().contains(&reported),
                "{line}: {reported} is not in\n{}",
                server.check_output()
            );
            assert_eq!(login(&site, &server, user).as_deref(), id, "{line}: {user}\n{}", server.log());
        }
    }
}

#[test]
fn users_get_short_names_from_every_source_of_the_realm() {
    let site = need!("sources of the realm", Site::new("OWN.TEST", &["alice"]));
    let usual = std::fs::read_to_string(site.realm.krb5_conf()).expect("krb5.conf");
    let foreign = usual.replace("default_realm = OWN", "default_realm = CORP");
    for (conf, line, is_copied) in [
        (foreign.clone(), "security.auth_to_local=RULE:[1:$1]", false),
        (foreign, "java.security.krb5.realm=OWN.TEST", false),
        (format!(" {usual}"), "", true),
        (usual.replace("rdns = false", "rdns ="), "", true),
    ] {
        let path = site.realm.path("server.conf");
        std::fs::write(&path, &conf).expect("a file");
        let mut spec = site.spec().cfg(line).cfg("kerberos.removeRealmFromPrincipal=true");
        spec.flags.retain(|flag| !flag.contains("krb5.conf"));
        let server =
            start(Kind::Oxkeeper, &spec.flag(&format!("-Djava.security.krb5.conf={}", path.display())));
        let report = server.check_output();
        assert!(report.contains("alice@OWN.TEST is sasl:alice in ACLs"), "{conf}\n{report}");
        assert_eq!(report.contains("uses a corrected copy"), is_copied, "{conf}\n{report}");
        assert_eq!(login(&site, &server, "alice@OWN.TEST").as_deref(), Some("alice"), "{}", server.log());
    }
}
