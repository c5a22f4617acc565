//! Tests a running server whose krb5.conf is edited.

use std::fs;
use std::path::PathBuf;

use super::{can_authenticate, run};
use crate::login::site::{Site, start};
use crate::need;
use crate::support::{Kind, Server, ox, ports};

const DAMAGED: &str = "krb5_conf_rejected";
const PENDING: &str = "restart_pending";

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

    /// Reloads with a changed file, checks the server's problems, and returns the command's output.
    fn reload(&mut self, text: &str, problem: Option<&str>) -> String {
        fs::write(&self.file, text).unwrap();
        let (code, output) = run(ox::command(&["reload", "--pid", &self.server.process().pid().to_string()]));
        assert_eq!(code, 0, "{output}");
        let reported = self.server.ask("hlth");
        for kind in [DAMAGED, PENDING] {
            assert_eq!(reported.contains(kind), problem == Some(kind), "{output}\n{reported}");
        }
        output
    }
}

#[test]
fn no_change_affects_a_running_server_and_a_reload_reports_each() {
    let site = need!("mistakes in krb5.conf", Site::new("ZK.TEST", &["alice"]));
    let good = fs::read_to_string(site.realm.krb5_conf()).unwrap();
    let mut edited = Edited::start(&site, &good);
    let with = |line: &str| good.replace("[libdefaults]\n", &format!("[libdefaults]\n{line}\n"));
    let port = |port: u16| format!(":{port}\n");
    for (text, problem, message) in [
        (good.clone() + ".other.test OTHER.TEST\n", DAMAGED, "neither a section header"),
        (format!("includedir /nonexistent\n{good}"), DAMAGED, "/nonexistent"),
        (String::new(), DAMAGED, "has lost its default_realm"),
        (with("permitted_enctypes = camellia128-cts"), PENDING, "only after a restart"),
        (good.replace(&port(site.realm.kdc_port()), &port(ports::free())), PENDING, "server.conf"),
    ] {
        let output = edited.reload(&text, Some(problem));
        assert!(output.contains(message), "{output}");
        // libkrb5 looks at a file only once a second.
        std::thread::sleep(std::time::Duration::from_secs(1));
        assert!(can_authenticate(&site, &edited.server), "{message}");
    }
    edited.reload(&format!("# A comment changes nothing.\n{good}"), None);
}

#[test]
fn a_mistake_that_the_start_has_tolerated_does_not_count_against_a_change() {
    let site = need!("an indented krb5.conf", Site::new("ZK.TEST", &["alice"]));
    let indented = format!(" {}", fs::read_to_string(site.realm.krb5_conf()).unwrap());
    let mut edited = Edited::start(&site, &indented);
    edited.reload(&indented, None);
    edited.reload(&format!("{indented}[libdefaults]\nclockskew = 200\n"), Some(PENDING));
    assert!(can_authenticate(&site, &edited.server));
}
