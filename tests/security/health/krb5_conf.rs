//! Tests a running server whose krb5.conf is edited.

use std::fs;
use std::path::PathBuf;

use super::can_authenticate;
use crate::login::site::{SERVICE, Site, start};
use crate::need;
use crate::support::wait::eventually;
use crate::support::{Kind, Server, ports};

const PROBLEM: &str = "krb5_conf_rejected";
const LOADED: &str = "loaded the changed krb5.conf";

/// A server with a krb5.conf that neither the KDC nor the clients read.
struct Edited {
    server: Server,
    file: PathBuf,
}

impl Edited {
    fn start(site: &Site, text: &str) -> Edited {
        let file = site.realm.path("server.conf");
        fs::write(&file, text).unwrap();
        let mut spec = site.spec();
        spec.flags.retain(|flag| !flag.contains("krb5.conf"));
        let spec = spec.flag(&format!("-Djava.security.krb5.conf={}", file.display()));
        Edited { server: start(Kind::Oxkeeper, &spec), file }
    }

    fn write(&self, text: &str) {
        let next = self.file.with_extension("next");
        fs::write(&next, text).unwrap();
        fs::rename(next, &self.file).unwrap();
    }

    fn has_problem(&self) -> bool {
        self.server.ask("hlth").contains(PROBLEM)
    }

    fn expect_adoption(&self, text: &str) {
        let before = self.server.log().matches(LOADED).count();
        self.write(text);
        eventually(LOADED, || self.server.log().matches(LOADED).count() > before && !self.has_problem());
    }
}

#[test]
fn each_kind_of_mistake_is_refused_without_an_attempt_to_authenticate() {
    let site = need!("mistakes in krb5.conf", Site::new("ZK.TEST", &["alice"]));
    for principal in [SERVICE, "alice"] {
        site.realm.kadmin(&format!("modprinc +requires_preauth {principal}")).unwrap();
    }
    let good = fs::read_to_string(site.realm.krb5_conf()).unwrap();
    let edited = Edited::start(&site, &good);
    let with = |line: &str| good.replace("[libdefaults]\n", &format!("[libdefaults]\n{line}\n"));
    let port = |port: u16| format!(":{port}\n");
    for (text, cause) in [
        (good.clone() + ".other.test OTHER.TEST\n", "neither a section header"),
        (format!("includedir /nonexistent\n{good}"), "/nonexistent"),
        (format!(" {good}"), "the first section is indented"),
        (String::new(), "default realm is no longer ZK.TEST"),
        (with("permitted_enctypes = aes256-cts-hmac-sha1-69 aes128-cts"), "does not permit"),
        (good.replace(&port(site.realm.kdc_port()), &port(ports::free())), "no KDC"),
    ] {
        edited.write(&text);
        edited.server.logged(cause);
        eventually(cause, || edited.has_problem());
        assert!(can_authenticate(&site, &edited.server), "{cause}");
    }
    edited.expect_adoption(&with("clockskew = 200"));
    assert!(!site.realm.kdc_log().contains("PREAUTH_FAILED"));
}

#[test]
fn a_tolerated_mistake_is_no_problem_and_a_move_of_the_kdc_takes_effect() {
    let site = need!("a move of the KDC", Site::new("ZK.TEST", &["alice"]));
    let good = fs::read_to_string(site.realm.krb5_conf()).unwrap();
    let port = |port: u16| format!(":{port}\n");
    let former = good.replace(&port(site.realm.kdc_port()), &port(ports::free()));
    let edited = Edited::start(&site, &format!(" {former}"));
    assert!(can_authenticate(&site, &edited.server) && !edited.has_problem());
    // While neither version leads to a KDC, there is no reason to prefer the previous one.
    edited.expect_adoption(&former);
    let included = site.realm.path("included.conf");
    fs::write(&included, &good).unwrap();
    edited.expect_adoption(&format!("include {}\n", included.display()));
    // libkrb5 looks at a file only once a second.
    std::thread::sleep(std::time::Duration::from_secs(1));
    site.realm.bump_key(SERVICE).unwrap();
    site.realm.export(SERVICE, site.keytab()).unwrap();
    edited.server.logged("the KDC confirmed the changed keytab");
}
