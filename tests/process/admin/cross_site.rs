//! Tests the protection against cross-site request forgery. A page on another site must not be able to change
//! anything through the user's browser, while scripts and the server's own pages still can.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use oxkeeper::admin::Command;
use oxkeeper_core::auth::rules::AdminRole;

use crate::admin::console::{Browser, digest};
use crate::admin::http::{get, request, start};
use crate::need;
use crate::support::{Kind, Spec};

const BROWSER: (&str, &str) = ("user-agent", "Mozilla/5.0 (X11; Linux x86_64) Chrome/126.0");
/// Basic credentials for `ops:pw`, which a browser resends automatically once the user has logged in.
const REMEMBERED_LOGIN: (&str, &str) = ("authorization", "Basic b3BzOnB3");

/// Returns the method and target of every request that changes the server's state.
fn changing_routes() -> Vec<(&'static str, String)> {
    let mut routes = vec![
        ("POST", "/console/end-session?session=0x1".to_owned()),
        ("POST", "/console/transfer?to=2".to_owned()),
    ];
    for command in Command::ALL.iter().filter(|command| command.role() > AdminRole::Read) {
        let methods: &[&str] = if command.is_post() { &["POST"] } else { &["GET", "HEAD"] };
        for name in command.names() {
            routes.extend(methods.iter().map(|method| (*method, format!("/commands/{name}?traceMask=7"))));
        }
    }
    routes
}

#[test]
fn a_browser_changes_something_only_from_the_servers_own_pages() {
    let spec = Spec::new().cfg(&format!("admin.auth.restore.1=digest:{}", digest("ops:pw")));
    let (_server, port) = start(Kind::Oxkeeper, spec).expect("Oxkeeper");
    for (method, target) in changing_routes() {
        let status = |headers: &[(&str, &str)]| {
            request(port, method, &target, &[&[REMEMBERED_LOGIN], headers].concat(), &[]).status
        };
        for headers in [
            &[BROWSER][..],
            &[("accept", "image/*")],
            &[BROWSER, ("sec-fetch-site", "none")],
            &[BROWSER, ("sec-fetch-site", "same-site")],
            &[BROWSER, ("origin", "null")],
            &[BROWSER, ("referer", "http://localhost:81/")],
        ] {
            assert_eq!(status(headers), 403, "{method} {target} with {headers:?}");
        }
        for headers in [
            &[("user-agent", "curl/8.5.0"), ("accept", "*/*")][..],
            &[BROWSER, ("x-requested-with", "script")],
            &[BROWSER, ("sec-fetch-site", "same-origin")],
            &[BROWSER, ("referer", "http://localhost/commands/")],
        ] {
            assert!(![401, 403].contains(&status(headers)), "{method} {target} with {headers:?}");
        }
    }
    let typed = |target| request(port, "GET", target, &[BROWSER, REMEMBERED_LOGIN], &[]);
    assert_eq!(typed("/commands/conf").status, 200);
    assert_eq!(
        typed("/console/end-session?session=0x1").status,
        200,
        "the confirmation page changes nothing"
    );
    assert_eq!(typed("/commands/").header("x-frame-options"), Some("deny"), "its links change things");
    let preflight = request(port, "OPTIONS", "/commands/stmk", &[("origin", "http://other.example")], &[]);
    assert!(preflight.status == 405 && !preflight.head.contains("access-control"), "{}", preflight.head);
}

/// Answers every request with `page`, until `done` is set.
fn serve_page(listener: &TcpListener, page: &str, done: &AtomicBool) {
    listener.set_nonblocking(true).expect("non-blocking");
    // The loop is bounded so that a failing test does not wait forever for this scoped thread.
    for _ in 0..15_000 {
        if done.load(Ordering::Relaxed) {
            return;
        }
        let Ok((mut stream, _)) = listener.accept() else {
            std::thread::sleep(Duration::from_millis(10));
            continue;
        };
        stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a bound");
        BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
        let _ = write!(stream, "HTTP/1.0 200 OK\r\ncontent-type: text/html\r\n\r\n{page}");
    }
}

#[test]
fn a_real_browser_that_names_no_origin_changes_nothing() {
    let browser = need!("admin: another site in Chromium", Browser::new());
    let spec = Spec::new().cfg("audit.enable=true");
    let (server, port) = start(Kind::Oxkeeper, spec).expect("Oxkeeper");
    let before = get(port, "/commands/gtmk").text();
    // The browser treats this documentation address as a remote host on plain HTTP, and therefore omits
    // `Sec-Fetch-Site`. The resolver rule below keeps the connection on loopback.
    let page = format!(
        "<meta name=referrer content=no-referrer><img src='http://192.0.2.1:{port}/commands/stmk?traceMask=7'>"
    );
    let other_site = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let url = format!("http://{}/", other_site.local_addr().expect("an address"));
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| serve_page(&other_site, &page, &done));
        browser.run(&["--no-proxy-server", "--host-resolver-rules=MAP * 127.0.0.1", "--dump-dom", &url]);
        done.store(true, Ordering::Relaxed);
    });
    server.logged("set_trace_mask");
    assert_eq!(get(port, "/commands/gtmk").text(), before);
}
