//! Tests the web console, over plain HTTP and in a real browser: what each user can see, and that client data
//! is never rendered as markup.

use std::process::Command;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use oxkeeper::client::{Blocking, ClientConfig};
use oxkeeper_core::types::{Acl, CreateMode, Id, perms};

use crate::admin::commands::populate;
use crate::admin::http::{get, request, start};
use crate::need;
use crate::support::dirs::Dir;
use crate::support::pki::require_tool;
use crate::support::skip::Missing;
use crate::support::{Kind, Server, Spec, process};

/// Timeout for a run of the browser and for other waits.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A headless Chromium, with its profile directory.
pub struct Browser(Dir);

impl Browser {
    /// Creates a browser with a fresh profile.
    ///
    /// # Errors
    ///
    /// Fails if Chromium is not installed.
    pub fn new() -> Result<Browser, Missing> {
        require_tool("chromium").map(|()| Browser(Dir::new("chromium")))
    }

    pub fn run(&self, args: &[&str]) -> String {
        let mut command = Command::new("chromium");
        command.args([
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-quic",
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            "--hide-scrollbars",
            "--window-size=1200,1150",
        ]);
        command.arg(format!("--user-data-dir={}", self.0.path().display())).args(args);
        let (status, printed) = process::run(command, None, TIMEOUT).expect("the browser runs");
        assert!(status.success(), "{printed}");
        printed
    }

    /// Returns the DOM of the page after its scripts have run, together with the browser's log output.
    fn dom(&self, url: &str) -> String {
        self.run(&["--enable-logging=stderr", "--v=0", "--virtual-time-budget=3000", "--dump-dom", url])
    }
}

const HOSTILE: &str = "<img src=x onerror=alert(1)>";

/// Creates a small tree. It includes a znode that only one user may read, and one whose name and data are
/// HTML.
fn create_sample_tree(session: &Blocking) {
    let client = session.client();
    let own = Acl { perms: perms::ALL, id: Id::new("digest", "bob:x9WG8a5wNyOVFeZqBIGkUiHWAAc=") };
    session.wait(async {
        for (path, data, acl) in [
            ("/app", "settings of the application", Acl::open()),
            ("/app/config", "{\"tick\": 2000}", Acl::open()),
            ("/app/secret", "the secret of bob", own),
            (&*format!("/{HOSTILE}"), "</pre><script>document.title='owned'</script>", Acl::open()),
        ] {
            client
                .create(path, Some(data.as_bytes()), &[acl], CreateMode::Persistent)
                .await
                .expect("created");
        }
    });
}

#[test]
fn pages_are_escaped_access_controlled_and_read_only() {
    let (server, port) = start(Kind::Oxkeeper, Spec::new()).expect("Oxkeeper");
    let session =
        Blocking::connect(ClientConfig::new(&server.address()).expect("an address")).expect("a session").0;
    create_sample_tree(&session);
    for path in [
        "/",
        "/console/sessions",
        "/console/watches",
        "/console/usage",
        "/console/tree",
        "/console/tree?path=/%3Cb%3E",
        "/console/tree?path=/&find=%3Cimg",
        "/console/tree?path=/&find=%22%3E%3Cb%3E&as=hex",
    ] {
        let page = get(port, path);
        assert_eq!(page.status, 200, "{path}");
        let policy = page.header("content-security-policy").unwrap_or_default();
        assert!(policy.contains("default-src 'none'") && !policy.contains("unsafe"), "{path}: {policy}");
        assert!(page.head.contains("x-frame-options: deny"), "{path}: {}", page.head);
        let text = page.text();
        assert!(
            !text.contains("<img") && !text.contains("<b>") && !text.contains("onerror=alert(1)>"),
            "{path}: {text}"
        );
        assert!(!text.contains("style=\"") && !text.contains(" onclick"), "{path}: nothing inline");
        assert_eq!(request(port, "POST", path, &[], b"x=1").status, 405, "{path}");
    }
    assert!(get(port, "/console/usage").text().contains(">/app</a>"));
    assert!(get(port, "/console/tree?path=/app/config").text().contains("{\n  &quot;tick&quot;: 2000\n}"));
    assert!(get(port, "/console/tree?path=/app/config&as=hex").text().contains("7b 22 74 69 63 6b"));
    let found = get(port, "/console/tree?path=/&find=CONF").text();
    assert!(found.contains(">/app/config</a>") && !found.contains(">/app/secret</a>"), "{found}");
    let secret = get(port, "/console/tree?path=/app/secret").text();
    assert!(
        secret.contains("does not allow you to read") && !secret.contains("the secret of bob"),
        "{secret}"
    );
    assert!(get(port, "/console/tree?path=/nowhere").text().contains("no such znode"));
}

#[test]
fn overview_lists_problems_first_with_their_remedies() {
    let spec = Spec::new().cfg("skipACL=yes").cfg("limit.batch.who=ip:*").cfg("limit.batch.reads=1000");
    let (_server, port) = start(Kind::Oxkeeper, spec).expect("Oxkeeper");
    let overview = get(port, "/").text();
    let wrong = overview.find("ACLs are not checked");
    let server = overview.find("Last transaction");
    assert!(wrong.is_some() && wrong < server && overview.contains("remove skipACL"), "{overview}");
    assert!(get(port, "/console/usage").text().contains(">limit.batch.reads<"));
}

pub fn digest(text: &str) -> String {
    oxkeeper_core::auth::generate_digest(oxkeeper_core::config::settings::DigestAlgorithm::Sha1, text)
}

/// Starts a server on which `bob` and `eve` have the `read` role. Returns the server, its admin port and a
/// client session.
fn start_with_two_readers() -> (Server, u16, Blocking) {
    let spec = Spec::new()
        .cfg(&format!("admin.auth.read.1=digest:{}", digest("bob:bobsecret")))
        .cfg(&format!("admin.auth.read.2=digest:{}", digest("eve:eve")));
    let (server, port) = start(Kind::Oxkeeper, spec).expect("Oxkeeper");
    let config = ClientConfig::new(&server.address()).expect("an address");
    let session = Blocking::connect(config).expect("a session").0;
    (server, port, session)
}

#[test]
fn a_search_finds_only_what_one_may_list() {
    let (_server, port, session) = start_with_two_readers();
    let client = session.client();
    let own = [Acl { perms: perms::ALL, id: Id::new("digest", digest("bob:bobsecret")) }];
    session.wait(client.create("/own", None, &own, CreateMode::Persistent)).expect("created");
    session.wait(client.add_auth("digest", b"bob:bobsecret")).expect("logged in");
    session.wait(client.create("/own/plan", None, &own, CreateMode::Persistent)).expect("created");
    let found_by = |who: &str| {
        let page = request(port, "GET", "/console/tree?path=/&find=plan", &[("authorization", who)], &[]);
        page.text().contains(">/own/plan</a>")
    };
    assert!(found_by("digest bob:bobsecret") && !found_by("digest eve:eve"));
}

#[test]
fn tree_page_shows_only_what_the_user_may_read() {
    let (_server, port, session) = start_with_two_readers();
    let client = session.client();
    let own = Acl { perms: perms::ALL, id: Id::new("digest", digest("bob:bobsecret")) };
    session.wait(client.create("/secret", Some(b"of bob"), &[own], CreateMode::Persistent)).expect("created");
    let seen_by = |who: &str| {
        request(
            port,
            "GET",
            "/console/tree?path=/secret",
            &[("authorization", &format!("digest {who}"))],
            &[],
        )
    };
    let bob = seen_by("bob:bobsecret");
    assert!(bob.text().contains("of bob") && bob.text().contains("cdrwa"), "{}", bob.text());
    let eve = seen_by("eve:eve");
    assert_eq!(eve.status, 200);
    assert!(!eve.text().contains("of bob") && !eve.text().contains("digest:bob"), "{}", eve.text());
    assert_eq!(seen_by("bob:wrong").status, 403);
}

#[test]
fn a_mistyped_password_is_asked_for_again_and_a_logout_replaces_it() {
    let (_server, port, _session) = start_with_two_readers();
    let basic = |target: &str, credentials: &str| {
        let login = format!("Basic {}", STANDARD.encode(credentials));
        request(port, "GET", target, &[("authorization", &login)], &[])
    };
    assert!(basic("/", "eve:eve").text().contains("href=\"/console/logout\""));
    for (target, credentials) in
        [("/", "eve:typo"), ("/console/logout", "eve:eve"), ("/", "logged-out:logged-out")]
    {
        let answer = basic(target, credentials);
        assert_eq!(answer.status, 401, "{target} {credentials}");
        assert!(answer.header("www-authenticate").is_some(), "{}", answer.head);
    }
    assert_eq!(basic("/console/logout", "logged-out:logged-out").status, 200);
    assert_eq!(basic("/commands/crst", "eve:eve").status, 403, "the password is right, and the role too low");
}

/// Audit records name users regardless of any ACL, so the console shows them only to users with the `operate`
/// role.
#[test]
fn the_audit_trail_of_a_znode_is_shown_to_operators() {
    let home = Dir::new("trail");
    let file = home.path().join("audit.log");
    let spec = Spec::new()
        .cfg(&format!("admin.auth.read.1=digest:{}", digest("bob:pw")))
        .cfg(&format!("admin.auth.operate.1=digest:{}", digest("ops:pw")))
        .cfg("audit.enable=true")
        .cfg(&format!("audit.file={}", file.display()));
    let (server, port) = start(Kind::Oxkeeper, spec).expect("Oxkeeper");
    let config = ClientConfig::new(&server.address()).expect("an address");
    let session = Blocking::connect(config).expect("a session").0;
    let open = [Acl::open()];
    let create = session.client().create("/a <b>", None, &open, CreateMode::Persistent);
    session.wait(create).expect("created");
    session.wait(session.client().delete("/a <b>", -1)).expect("deleted");
    let seen_by = |who: &str| {
        let target = "/console/tree?path=/a%20%3Cb%3E";
        request(port, "GET", target, &[("authorization", who)], &[]).text()
    };
    // Audit records are written asynchronously.
    let deadline = Instant::now() + TIMEOUT;
    while !seen_by("digest ops:pw").contains(">delete</td>") {
        assert!(Instant::now() < deadline, "{}", seen_by("digest ops:pw"));
    }
    assert!(seen_by("digest ops:pw").contains(">create</td>"), "a znode that is gone has its trail");
    assert!(!seen_by("digest bob:pw").contains("Audit trail"));

    let mut command = crate::support::ox::command(&["audit", "znode", "/a <b>"]);
    command.arg(&file);
    let (status, said) = process::run(command, None, TIMEOUT).expect("an end");
    let operations: Vec<_> = said.lines().filter_map(|line| line.split('\t').nth(3)).collect();
    assert_eq!((status.code(), operations), (Some(0), vec!["delete", "create"]), "{said}");
}

#[test]
fn a_real_browser_shows_the_console() {
    let browser = need!("admin: the console in Chromium", Browser::new());
    let (server, port) = start(Kind::Oxkeeper, Spec::new()).expect("Oxkeeper");
    let session = populate(&server.address());
    create_sample_tree(&session);
    let large = format!("/{HOSTILE}/{HOSTILE}");
    session
        .wait(session.client().create(&large, Some(&[b'<'; 5000]), &[Acl::open()], CreateMode::Ephemeral))
        .expect("created");
    session.wait(session.client().exists(&large, true)).expect("watched");
    let url = |path: &str| format!("http://127.0.0.1:{port}{path}");
    let overview = browser.dom(&url("/"));
    assert!(overview.contains("<h1>Overview</h1>") && overview.contains("standalone"), "{overview}");
    assert!(overview.contains("Next session to expire"), "the next expiry is shown: {overview}");
    let sessions = browser.dom(&url("/console/sessions"));
    assert!(sessions.contains("data-left=") && sessions.contains("127.0.0.1:"), "{sessions}");
    // The server and the page's script format a countdown in the same words, and the script keeps it running
    // in the browser.
    assert!(sessions.contains(">in ") || sessions.contains(">over<"), "{sessions}");
    let watches = browser.dom(&url("/console/watches"));
    assert!(watches.contains("/e</a>"), "{watches}");
    let hostile = "%3Cimg%20src%3Dx%20onerror%3Dalert(1)%3E";
    let tree = browser.dom(&url(&format!("/console/tree?path=/{hostile}")));
    assert!(!tree.contains("<title>owned") && !tree.contains("<img"), "{tree}");
    assert!(tree.contains("&lt;/pre&gt;&lt;script&gt;"), "{tree}");
    let [usage, found] =
        ["/console/usage", "/console/tree?path=/&find=%3Cimg"].map(|path| browser.dom(&url(path)));
    assert!([&watches, &usage, &found].iter().all(|page| page.contains("&lt;img src=x")));
    for page in [&overview, &sessions, &watches, &tree, &usage, &found] {
        let errors = ["Content Security Policy", "Refused to", "Uncaught", "<img src=\"x\""];
        assert!(!errors.iter().any(|error| page.contains(error)), "{page}");
    }
}
