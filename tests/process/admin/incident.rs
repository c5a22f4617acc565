//! Uses the console in Chromium as an operator does during an incident: with three members, with one stopped, and
//! without a quorum.

use oxkeeper_core::proto::OpCode;
use oxkeeper_core::types::SessionId;
use serde_json::json;

use crate::admin::ensemble::Consoles;
use crate::admin::http::start;
use crate::admin::identity::https_spec;
use crate::admin::tab::Tab;
use crate::need;
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::site::Security;
use crate::support::pki::{Pki, require_tool};
use crate::support::raw_client::Wire;
use crate::support::{Kind, Server, Spec, ports};

/// The browser may keep the members from running for a while, which must not cause an election.
const LINES: [&str; 5] = [
    "audit.enable=true",
    "audit.file={home}/audit.log",
    "maxSessionTimeout=900000",
    "peerSilenceMs=30000",
    "syncLimit=200",
];

/// Opens a session that outlasts the test without pings.
pub fn client(port: u16, user: &str) -> Wire {
    let mut wire = Wire::connect(port, 900_000).expect("a session");
    wire.add_auth("digest", format!("{user}:pw").as_bytes()).expect("authenticated");
    wire
}

pub fn watch(wire: &mut Wire, op: OpCode, path: &str) {
    let reply = wire.ask(op, |w| {
        w.string(Some(path));
        w.bool(true);
    });
    reply.expect("a reply");
}

/// Creates an ephemeral znode that only its creator may read.
pub fn lock(wire: &mut Wire, path: &str) {
    let reply = wire.ask(OpCode::Create, |w| {
        w.string(Some(path));
        w.buffer(Some(b"private"));
        w.i32(1);
        w.i32(31);
        w.string(Some("auth"));
        w.string(Some(""));
        w.i32(1);
    });
    assert_eq!(reply.expect("a reply").err, 0);
}

fn id(wire: &Wire) -> String {
    SessionId(wire.session).to_string()
}

fn url(consoles: &Consoles, member: u64, target: &str) -> String {
    format!("http://ops:pw@127.0.0.1:{}{target}", consoles.ports[member as usize - 1])
}

#[test]
fn one_console_answers_for_three_members_for_two_and_without_a_quorum() {
    need!("admin: the console in Chromium", require_tool("chromium"));
    let mut tab = Tab::start(Dir::new("chromium"));
    let mut consoles = Consoles::start(Security::TLS, &LINES);
    let [mut hbase, mut hive, mut namenode] = [(1, "hbase"), (2, "hive"), (3, "namenode")]
        .map(|(id, user)| client(consoles.group.member(id).port(), user));
    for path in ["/w", "/w/config", "/w/members", "/ha"] {
        assert_eq!(namenode.create(path, b"", 0).expect("a reply"), 0);
    }
    lock(&mut namenode, "/ha/lock");
    consoles.group.wait_in_sync().expect("in sync");
    watch(&mut hbase, OpCode::GetData, "/w/config");
    watch(&mut hive, OpCode::GetData, "/w/config");
    watch(&mut namenode, OpCode::GetChildren, "/w/members");
    (0..60).for_each(|n| watch(&mut hbase, OpCode::Exists, &format!("/x/{n:02}")));

    tab.open(&url(&consoles, 2, "/console/watches"));
    tab.shows(&[&id(&hbase), &id(&hive), &id(&namenode), "digest:hive", "/w/members\tchildren"]);
    tab.click("Next page");
    assert!(!tab.shows(&["/x/47", "/x/59"]).contains("/x/46"));
    tab.type_into("find", "/w/");
    tab.click("Find");
    assert!(!tab.shows(&["/w/config", "digest:hbase"]).contains("/x/"));
    tab.check_layout("watches");

    (0..500).for_each(|_| _ = hbase.get("/w").expect("a reply"));
    tab.click("Usage");
    assert!(
        tab.shows(&["Busiest sessions"]).contains(&format!("Watches\n{}\tdigest:hbase", id(&hbase))),
        "{}",
        tab.text()
    );
    tab.check_layout("usage");
    tab.click(&id(&hbase));
    tab.shows(&["digest:hbase", "Its watches"]);

    // The holder of a lock crashes. The ACL still hides the lock's data from the operator.
    let holder = id(&namenode);
    let address = namenode.stream().local_addr().expect("an address").to_string();
    drop(namenode);
    tab.open(&url(&consoles, 2, "/console/tree?path=/ha/lock"));
    let text = tab.shows(&[
        "Held by",
        &holder,
        "digest:namenode",
        &address,
        "not connected",
        "create\t/ha/lock\tsuccess",
    ]);
    assert!(!text.contains("private"), "{text}");
    tab.check_layout("lock");
    tab.open(&url(&consoles, 2, "/console/tree?path=/w"));
    assert!(!tab.text().contains("created\t/w/config"), "the log is searched only on request");
    tab.click("Search the log");
    tab.shows(&["created\t/w/config"]);
    tab.check_layout("history");
    tab.click("Audit");
    tab.type_into("identity", "namenode");
    tab.click("Search");
    assert!(!tab.shows(&["/w/config", "/ha/lock"]).contains("hive"));
    tab.check_layout("audit");
    tab.click("Sessions");
    tab.type_into("find", "HIVE");
    tab.click("Find");
    assert!(!tab.shows(&[&id(&hive)]).contains(&holder));
    tab.type_into("find", "/ha");
    tab.click("Find");
    tab.shows(&[&holder, "/ha/lock"]);
    tab.check_layout("sessions");
    tab.click("end…");
    tab.shows(&["digest:namenode", &address, "/ha/lock"]);
    tab.check_layout("confirmation");
    tab.click("End session");
    tab.shows(&["Done."]);
    tab.open(&url(&consoles, 2, &format!("/console/end-session?session={holder}")));
    tab.shows(&["does not exist"]);

    let follower = consoles.group.follower().expect("a follower");
    tab.open(&url(&consoles, follower, "/"));
    tab.shows(&["make leader"]);
    tab.open(&url(&consoles, follower, &format!("/console/transfer?to={follower}")));
    tab.click("Transfer leadership");
    assert!(tab.text().contains("Done."), "{}", tab.text());
    assert_eq!(consoles.group.leader(SETTLE), Ok(follower));

    // The member that ended the session forgets why, except in its journal.
    consoles.restart(2);
    tab.open(&url(&consoles, 1, "/console/sessions?show=ended"));
    tab.shows(&[&holder, "ended by an operator"]);
    tab.check_layout("ended");

    // A page that does not refresh because of a selection says so.
    tab.click("Overview");
    tab.shows(&["3 of 3 serving"]);
    tab.evaluate("getSelection().selectAllChildren(document.querySelector('h1'))");
    consoles.group.member(3).kill();
    tab.wait_until("document.body.innerText.includes('paused while text is selected')");
    tab.evaluate("getSelection().removeAllRanges()");
    tab.wait_until(
        "document.body.innerText.includes('2 of 3 serving') && document.querySelector('#stale').hidden",
    );
    tab.check_layout("overview");
    consoles.group.wait_all().expect("two serve");
    for page in ["watches?find=/none", "audit?path=/w", "sessions?find=nobody"] {
        tab.open(&url(&consoles, 1, &format!("/console/{page}")));
        assert!(!tab.shows(&["Member 3 did not", "Unknown: nothing was found"]).contains("\nnone"), "{page}");
    }
    tab.check_layout("missing");

    consoles.group.member(2).kill();
    tab.open(&url(&consoles, 1, "/console/tree?path=/w"));
    assert!(!tab.shows(&["does not know whether this znode exists"]).contains("no such znode"));
    tab.check_layout("no-quorum");
    for page in ["Overview", "Usage", "Sessions", "Watches"] {
        tab.click(page);
        let text = tab.shows(&["not serving"]);
        assert!(
            !["0x0", "0 B", "(0)", "0 znodes", "Znodes\n0", "\nnone"].iter().any(|zero| text.contains(zero)),
            "{text}"
        );
        tab.check_layout(&format!("no-quorum-{page}"));
    }
    consoles.group.member(1).kill();
    tab.refresh();
    assert!(tab.text().contains("The server is not responding. This page is out of date"), "{}", tab.text());
}

#[test]
fn a_page_links_to_the_consoles_of_members_that_do_not_authenticate_each_other() {
    need!("admin: the console in Chromium", require_tool("chromium"));
    let mut tab = Tab::start(Dir::new("chromium"));
    let mut consoles = Consoles::start(Security::PLAIN, &LINES);
    let mut hive = client(consoles.group.member(2).port(), "hive");
    watch(&mut hive, OpCode::Exists, "/w");
    let link = |member: u64, target: &str| {
        let end = json!(format!(":{}{target}", consoles.ports[member as usize - 1]));
        format!("[...document.links].some((link) => link.getAttribute('href').endsWith({end}))")
    };
    for page in ["/console/watches?find=/w", "/console/usage", "/console/audit", "/console/sessions"] {
        tab.open(&url(&consoles, 1, page));
        assert!(!tab.shows(&["Member 2 did not", "not authenticated"]).contains("hive"), "{page}");
        assert_eq!(tab.evaluate(&link(2, page)), true, "{page}");
    }
    tab.check_layout("unauthenticated");
    let leader = consoles.group.leader(SETTLE).expect("a leader");
    let follower = leader % 3 + 1;
    tab.open(&url(&consoles, follower, "/"));
    tab.shows(&["make leader"]);
    tab.click("make leader");
    tab.shows(&["not possible here", &format!("Open the console of member {leader}")]);
    assert_eq!(tab.evaluate("document.forms.length"), 0);
}

#[test]
fn names_and_data_appear_exactly_and_a_refresh_keeps_the_operators_place() {
    need!("admin: the console in Chromium", require_tool("chromium"));
    let (server, port) =
        start(Kind::Oxkeeper, Spec::new().cfg(LINES[2]).cfg("forceSync=no")).expect("Oxkeeper");
    let mut tab = Tab::start(Dir::new("chromium"));
    let mut wire = client(server.port(), "app");
    let mut create = |path: &str, data: &[u8]| assert_eq!(wire.create(path, data, 0).expect("a reply"), 0);
    ["/n", "/big", "/a\u{200c}b", "/a\u{200c}b/inner"].iter().for_each(|path| create(path, b""));
    let long = "long".repeat(60);
    for name in ["a b", "a  b", "trail", "trail ", " lead", " ", "z\u{a0}", &long] {
        create(&format!("/n/{name}"), b"");
    }
    (0..120).for_each(|n| create(&format!("/big/c{n:03}"), b""));
    create("/binary", &[0, 0, 0, 0xc8]);
    create("/lines", b"\nsecond");
    let tree = |path: &str| format!("http://127.0.0.1:{port}/console/tree?path={path}");

    tab.open(&tree("/n"));
    let widths = tab.evaluate("Object.fromEntries([...document.querySelectorAll('.compact a')].map((a) => [a.textContent, a.offsetWidth]))");
    let width = |name: &str| widths[name].as_u64().unwrap_or_else(|| panic!("{name:?}: {widths}"));
    assert!(width(" ") > 0 && width("a  b") > width("a b") && width("trail ") > width("trail"), "{widths}");
    assert!(width(" lead") > 0 && width("z\\u{a0}") > 0);
    tab.check_layout("names");
    tab.open(&tree("/binary"));
    tab.shows(&["00 00 00 c8"]);
    tab.open(&tree("/lines"));
    assert_eq!(tab.evaluate("document.querySelector('pre').textContent"), "\nsecond");
    tab.open(&tree("/a%E2%80%8Cb"));
    tab.type_into("find", "inn");
    tab.click("Search subtree");
    tab.shows(&["/a\\u{200c}b/inner"]);
    for (typed, verdict) in
        [("/big/", "must not end with /"), ("big", "must start with /"), ("/big ", "no such znode")]
    {
        tab.type_into("path", typed);
        tab.click("Go");
        tab.shows(&[verdict, "Did you mean /big?"]);
    }
    tab.open(&tree("/big"));
    tab.type_into("from", "c077");
    tab.click("Skip to");
    assert_eq!(tab.evaluate("document.querySelector('.compact a').textContent"), "c077");

    tab.type_into("find", "half a na");
    let place = "[document.activeElement.name ?? document.activeElement.textContent, document.forms[1].find.value, scrollY]";
    for script in ["scrollTo(0, 40)", "document.querySelectorAll('.compact a')[30].focus()"] {
        tab.evaluate(&format!("{script}; window.oldBody = document.body"));
        let before = tab.evaluate(place);
        tab.refresh();
        assert_eq!(tab.evaluate("window.oldBody === document.body"), false, "the page was not refreshed");
        assert_eq!((&tab.evaluate(place), &before[1]), (&before, &json!("half a na")));
    }

    tab.click("Commands");
    tab.shows(&["watches_by_path", "Sessions"]);
    tab.check_layout("commands");
    tab.click("Usage");
    let usage = tab.shows(&[" znodes with "]);
    let size =
        usage.split(" znodes with ").nth(1).and_then(|rest| rest.split(" of data").next()).expect("a size");
    tab.click("Overview");
    tab.shows(&[&format!("Data\n{size}")]);
}

#[test]
fn a_certificate_logs_the_browser_in() {
    need!("admin: a certificate in Chromium", require_tool("chromium").and(require_tool("pk12util")));
    let pki = Pki::new();
    let port = ports::free();
    let spec = https_spec(&pki, port).cfg("admin.auth.x509=true").cfg("admin.auth.operate.1=x509:CN=client");
    let _server = Server::start(Kind::Oxkeeper, &spec).expect("Oxkeeper");
    let home = Dir::new("chromium");
    for folder in [".pki/nssdb", "profile/Default"] {
        std::fs::create_dir_all(home.path().join(folder)).expect("a directory");
    }
    let database = format!("sql:{}/.pki/nssdb", home.path().display());
    let export = ["pkcs12", "-export", "-in", "client.pem", "-out", "client.p12", "-passout", "pass:pw"];
    pki.tool("openssl", &export).expect("exported");
    pki.tool("certutil", &["-N", "--empty-password", "-d", &database]).expect("a database");
    pki.tool("pk12util", &["-i", "client.p12", "-W", "pw", "-d", &database]).expect("imported");
    // A headless browser cannot ask which certificate to send.
    let choice = json!({ format!("https://localhost:{port},*"): { "setting": { "filters": [{}] } } });
    let preferences =
        json!({ "profile": { "content_settings": { "exceptions": { "auto_select_certificate": choice } } } });
    home.write("profile/Default/Preferences", &preferences.to_string());
    let mut tab = Tab::start(home);
    tab.open(&format!("https://localhost:{port}/"));
    assert!(!tab.shows(&["CN=client", "Audit"]).contains("Log out"));
    tab.refresh();
    assert_eq!(tab.evaluate("document.querySelector('#stale').hidden"), true);
}
