//! Tests outbound authentication in a setup that resembles Active Directory, where servers use machine
//! accounts and a service may be in another realm.

use std::fs;

use crate::need;
use crate::outgoing_login::{LIMIT, child, line_value, process, run_handshake};
use crate::support::active_directory::ActiveDirectory;

const MEMBER: &str = "zkquorum/localhost@CORP.TEST";

#[test]
fn servers_authenticate_to_each_other_with_machine_account_keys() {
    let directory = need!("a site like Active Directory's", ActiveDirectory::start());
    let corp = &directory.corp;
    let keytab = directory.keytab.display().to_string();
    let ours = |task: &[&str]| {
        let mut command = child::command(task);
        command.envs(corp.env());
        command
    };
    // The JAAS file may spell the principal in a different case than the keytab does.
    for spelling in [MEMBER, "zkquorum/LocalHost@CORP.TEST"] {
        let server = ours(&["server", "keytab", &keytab, MEMBER]);
        let met = run_handshake(&corp.path(""), server, |port| {
            ours(&["learner", port, "zkquorum/_HOST", "keytab", &keytab, spelling])
        });
        assert_eq!(met.0, format!("in {MEMBER}"), "{spelling}: {met:?}");
    }
}

#[test]
fn a_service_ticket_is_requested_in_the_realm_of_its_host() {
    let directory = need!("a site like Active Directory's", ActiveDirectory::start());
    let users = &directory.users;
    let keytab = users.keytab(&["alice"]).expect("a keytab");
    let cache = users.kinit_keytab("alice", &keytab, &[]).expect("tickets");
    let text = fs::read_to_string(users.krb5_conf()).expect("krb5.conf");
    let mapped = text.replace("localhost = USERS.TEST", "localhost = CORP.TEST");
    let fallback =
        mapped.replace("dns_canonicalize_hostname = false", "dns_canonicalize_hostname = fallback");
    assert!(fallback != mapped && mapped != text);
    let asked = |conf: &str, host: &str| {
        fs::write(users.path("mapped.conf"), conf).expect("a file");
        let mut command = child::command(&["asks", host]);
        command.envs(users.env_with(&cache)).env("KRB5_CONFIG", users.path("mapped.conf"));
        let (_, output) = process::run(command, None, LIMIT).expect("it ends");
        line_value(&output, "outcome ").unwrap_or(output)
    };
    for conf in [&mapped, &fallback] {
        for host in ["localhost", "LocalHost"] {
            assert_eq!(asked(conf, host), "in zookeeper/localhost@CORP.TEST", "{host}");
        }
    }
}
