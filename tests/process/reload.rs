//! Tests reloads that take access away or change the session secrets.

use rustix::process::Signal;

use crate::support::dirs::Dir;
use crate::support::pki::eventually;
use crate::support::raw_client::Wire;
use crate::support::{Server, Spec, fourlw, ox};

const TIMEOUT_MS: i32 = 30_000;

/// Replaces the configuration, and waits until the server has reloaded it.
fn reload(server: &mut Server, config: &str) {
    let before = server.log().matches("reloaded").count();
    std::fs::write(server.config(), config).unwrap();
    server.process().signal(Signal::HUP);
    eventually("the reload", || server.log().matches("reloaded").count() > before);
}

fn resume(server: &Server, client: &Wire) -> Wire {
    Wire::resume(server.port(), TIMEOUT_MS, client.session, client.password).unwrap()
}

#[test]
fn a_denied_address_loses_its_session_and_its_four_letter_words() {
    let dir = Dir::new("reload");
    let audit = dir.path().join("audit.log");
    let spec = Spec::new().cfg("audit.enable=true").cfg(&format!("audit.file={}", audit.display()));
    let mut server = ox::start(&spec).unwrap();
    let config = std::fs::read_to_string(server.config()).unwrap();
    let mut client = Wire::connect(server.port(), TIMEOUT_MS).unwrap();
    reload(
        &mut server,
        &format!("{config}\naccess.deny.host=ip:127.0.0.1\nsuperUser.2=ann\nsnapCount=777\n"),
    );
    assert!(client.create("/n", b"", 0).is_err());
    assert!(Wire::connect(server.port(), TIMEOUT_MS).is_err());
    assert!(!fourlw::serves(server.port()));
    let record = "changed keys: [access.deny.host, superUser.2]; need a restart: [snapCount]";
    eventually(record, || std::fs::read_to_string(&audit).unwrap().contains(record));
    reload(&mut server, &config);
    assert!(fourlw::serves(server.port()));
    assert_eq!(resume(&server, &client).session, 0);
}

#[test]
fn a_session_survives_the_introduction_rotation_and_removal_of_a_secret() {
    let dir = Dir::new("reload");
    let file = dir.path().join("secrets");
    let mut server = ox::start(&Spec::new()).unwrap();
    let without = std::fs::read_to_string(server.config()).unwrap();
    let with = format!("{without}\nsessionSecret.file={}\n", file.display());
    let install = |server: &mut Server, lines: &str| {
        std::fs::write(&file, lines).unwrap();
        reload(server, &with);
    };
    let mut client = Wire::connect(server.port(), TIMEOUT_MS).unwrap();
    let session = client.session;
    let mut old = "zookeeper".to_owned();
    for new in ["a".repeat(32), "b".repeat(32), "zookeeper".to_owned()] {
        install(&mut server, &format!("{new}\n{old}\n"));
        eventually("the old secret is in use", || server.ask("hlth").contains("old_session_secret"));
        let renewed = resume(&server, &client);
        eventually("the old secret is unused", || !server.ask("hlth").contains("old_session_secret"));
        install(&mut server, &new);
        assert_eq!(resume(&server, &client).session, 0, "the old password is refused");
        install(&mut server, "too short");
        client = resume(&server, &renewed);
        assert_eq!(client.session, session, "an invalid file changes nothing");
        old = new;
    }
    reload(&mut server, &without);
    assert_eq!(resume(&server, &client).session, session);
    assert!(!server.log().contains(&"a".repeat(32)));
}
