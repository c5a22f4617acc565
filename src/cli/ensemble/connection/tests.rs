//! Tests for how options, properties and `zoo.cfg` are combined into a connection configuration.

use std::net::TcpListener;

use super::probe::{ProbeFailure, Prober, parse_members};
use super::*;
use crate::config::settings::ClientAuth;

const THREE: &str = "server.1=zk1:2888:3888\nserver.2=zk2:2888:3888\nserver.3=zk3:2888:3888";

fn settings(members: &str, plain: Option<u16>, secure: Option<u16>) -> Settings {
    let mut settings = Settings::default();
    settings.quorum.ensemble = parse_members(members).unwrap();
    settings.quorum.my_id = Some(2);
    settings.client.client_port = plain;
    settings.client.secure_client_port = secure;
    settings
}

fn connection(options: &[&str], settings: &Settings) -> ConnectionConfig {
    let command = ConnectionArgs::augment_args(clap::Command::new("test").no_binary_name(true));
    let args: ConnectionArgs =
        clap::FromArgMatches::from_arg_matches(&command.get_matches_from(options)).unwrap();
    args.with_settings(Some(settings.clone()), &[])
}

fn servers(text: &str) -> Vec<HostPort> {
    ConnectString::parse(text).unwrap().servers
}

#[test]
fn the_configuration_names_the_members_and_the_transport() {
    let tls_only = connection(&[], &settings(THREE, None, Some(2281)));
    assert_eq!(tls_only.connect_string(), "zk2:2281,zk1:2281,zk3:2281");
    assert_eq!(tls_only.transport(&servers("other:1")), Transport::Tls);

    let both = settings(THREE, Some(2181), Some(2281));
    assert_eq!(connection(&[], &both).connect_string(), "zk2:2181,zk1:2181,zk3:2181");
    assert_eq!(connection(&["--tls"], &both).connect_string(), "zk2:2281,zk1:2281,zk3:2281");
    assert_eq!(connection(&[], &both).transport(&servers("zk1:2181")), Transport::Plain);
    assert_eq!(connection(&[], &both).transport(&servers("zk1:2281")), Transport::Tls);
    assert_eq!(connection(&["--no-tls"], &both).transport(&servers("zk1:2281")), Transport::Plain);
    assert_eq!(connection(&["--server", "a:1/x"], &both).connect_string(), "a:1/x");
}

#[test]
fn a_transport_without_a_port_does_not_select_the_default_server() {
    for (option, plain, secure) in [("--no-tls", None, Some(2300)), ("--tls", Some(2300), None)] {
        let connection = connection(&[option], &settings(THREE, plain, secure));
        assert_eq!(connection.connect_string(), "zk2:2300,zk1:2300,zk3:2300");
    }
}

#[test]
fn ports_of_members_that_share_a_host_are_not_guessed() {
    let members = "server.1=h:1:2;2191\nserver.2=h:3:4\nserver.3=h:5:6";
    let settings = settings(members, Some(2182), Some(2282));
    assert_eq!(connection(&[], &settings).connect_string(), "h:2182,h:2191");
    assert_eq!(connection(&["--tls"], &settings).connect_string(), "h:2282");
    assert_eq!(identify(&settings.quorum.ensemble, &servers("h:2191")[0]), Some(1));
    assert_eq!(identify(&settings.quorum.ensemble, &servers("h:2183")[0]), None);
}

#[test]
fn the_servers_key_is_presented_only_where_a_certificate_is_required() {
    let mut settings = settings(THREE, None, Some(2281));
    settings.tls.client.key_store.location = Some("/server.pem".into());
    settings.tls.quorum.trust_store.location = Some("/ca.pem".into());
    let stores = |options: &[&str], settings: &Settings| {
        let connection = connection(options, settings);
        let side = connection.tls.client_settings(&connection.login, Some(settings), &[]).unwrap();
        (side.trust_store.location, side.key_store.location)
    };
    assert_eq!(stores(&[], &settings), (Some("/ca.pem".into()), Some("/server.pem".into())));
    settings.tls.client.client_auth = ClientAuth::Want;
    assert_eq!(stores(&[], &settings), (Some("/ca.pem".into()), None));
    let own = ["--tls-ca", "/a.pem", "--tls-cert", "/b.pem"];
    assert_eq!(stores(&own, &settings), (Some("/a.pem".into()), Some("/b.pem".into())));
}

#[test]
fn disabled_host_verification_applies_only_to_the_configured_servers_and_ca() {
    let mut settings = settings(THREE, None, Some(2281));
    settings.tls.client.trust_store.location = Some("/ca.pem".into());
    settings.tls.client.hostname_verification = false;
    let verifies = |options: &[&str]| {
        let connection = connection(options, &settings);
        let servers = connection.named_servers().unwrap();
        connection
            .tls
            .client_settings(&connection.login, Some(&settings), &servers)
            .unwrap()
            .hostname_verification
    };
    assert!(!verifies(&[]));
    assert!(!verifies(&["--server", "zk3:2281,127.0.0.1:2281"]));
    assert!(verifies(&["--server", "zk3:2281,other:2281"]));
    assert!(verifies(&["--tls-ca", "/ca.pem"]));
}

#[test]
fn tls_without_a_trusted_ca_is_an_error() {
    let result = connection(&["--tls"], &settings(THREE, Some(2181), None)).client_config("zk1:2181");
    assert!(result.err().unwrap().to_string().contains("--tls-ca"));
}

#[test]
fn the_configuration_supplies_credentials_only_if_it_requires_them() {
    let mut settings = settings(THREE, Some(2181), None);
    settings.auth.kerberos_keytab = Some("/no/such.keytab".into());
    settings.auth.kerberos_principal = Some("zk".to_owned());
    let outward = |settings: &Settings| {
        credentials::sasl_credentials(&LoginOptions::default(), Some(settings)).unwrap()
    };
    assert!(outward(&settings).is_none());
    settings.auth.session_require_client_sasl_auth = true;
    assert_eq!(outward(&settings).unwrap().service.username, "zk");
    assert!(!credentials::is_shared("zk/zk2.example.com@R", &settings));
    assert!(!credentials::is_shared("zk/ZK2.example.com@R", &settings));
    assert!(credentials::is_shared("zookeeper/hadoop.hadoop.com@HADOOP.COM", &settings));
}

#[test]
fn credentials_select_the_installed_configuration_of_the_default_port() {
    let mut installed = settings(THREE, Some(DEFAULT_PORT), None);
    let needs = |options: &[&str], installed: &Settings| connection(options, installed).needs(installed);
    assert!(!needs(&[], &installed));
    for options in [&["--kerberos"][..], &["--keytab", "k", "--principal", "a"]] {
        assert!(needs(options, &installed), "{options:?}");
        assert!(!needs(options, &settings(THREE, Some(2182), None)), "{options:?}");
    }
    installed.tls.client.key_store.location = Some("server.pem".into());
    assert!(!needs(&["--kerberos", "--tls"], &installed), "the server's certificate must not be added");
    assert!(needs(&["--kerberos", "--tls-cert", "own.pem"], &installed));
    installed.auth.session_require_client_sasl_auth = true;
    assert!(needs(&[], &installed) && needs(&["--kerberos"], &installed));
    assert!(!needs(&["--auth-file", "f"], &installed), "the server's keytab must not be added");
}

#[test]
fn silent_servers_time_out() {
    let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let addresses = listeners.each_ref().map(|listener| listener.local_addr().unwrap().to_string());
    let probes =
        Prober::new(Arc::new(Tcp), Duration::from_millis(200)).details(&servers(&addresses.join(",")));
    assert_eq!(probes.len(), 3);
    assert!(
        probes.iter().all(|probe| matches!(probe.trouble, Some(ProbeFailure::Unreachable(_)))),
        "{probes:?}"
    );
}
