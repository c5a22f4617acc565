//! Tests that the console paginates long lists and shows the usage of each limit.

use oxkeeper::limits::CONSOLE_PAGE_ROWS;
use oxkeeper_core::types::SessionId;

use crate::admin::http::{get, start};
use crate::support::raw_client::Wire;
use crate::support::wait::eventually;
use crate::support::{Kind, Spec};

const ROWS: usize = 2 * CONSOLE_PAGE_ROWS + 7;

/// Collects the `label` cell of every row, following the links from page to page.
fn first_cells(port: u16, first_page: &str, label: &str) -> Vec<String> {
    let mut cells = Vec::new();
    let mut target = Some(first_page.to_owned());
    while let Some(page) = target.map(|target| get(port, &target).text()) {
        let before = cells.len();
        for cell in page.split(&format!("data-label=\"{label}\">")).skip(1) {
            cells.extend(cell.split(['<', '>']).nth(2).map(str::to_owned));
        }
        assert!((1..=CONSOLE_PAGE_ROWS).contains(&(cells.len() - before)) && cells.len() <= ROWS, "{page}");
        let link =
            page.split_once("rel=\"next\" href=\"").and_then(|(_, rest)| rest.split(['"', '#']).next());
        target = link.map(|link| link.replace("&amp;", "&"));
    }
    cells
}

#[test]
fn children_and_sessions_come_in_sorted_pages() {
    let (server, port) =
        start(Kind::Oxkeeper, Spec::new().cfg("forceSync=no").cfg("maxClientCnxns=0")).expect("Oxkeeper");
    let mut wires: Vec<Wire> =
        (0..ROWS).map(|_| Wire::connect(server.port(), 40_000).expect("a session")).collect();
    let names: Vec<String> = (0..ROWS).map(|n| format!("c{n:03}")).collect();
    assert_eq!(wires[0].create("/p", b"the data", 0).expect("a reply"), 0);
    for name in names.iter().rev() {
        assert_eq!(wires[0].create(&format!("/p/{name}"), &[0; 1100], 1).expect("a reply"), 0);
    }
    assert_eq!(first_cells(port, "/console/tree?path=/p", "Name"), names);
    let page = get(port, "/console/tree?path=/p").text();
    let order = ["the data", "world:anyone", ">c000<", ">1.1 kB<", ">ephemeral<"].map(|part| page.find(part));
    assert!(order[0].is_some() && order.is_sorted(), "{page}");

    let ids: Vec<String> = wires.iter().map(|wire| SessionId(wire.session).to_string()).collect();
    assert_eq!(first_cells(port, "/console/sessions", "Session"), ids);
    wires.into_iter().for_each(|wire| wire.close().expect("closed"));
    let mut closed = first_cells(port, "/console/sessions?show=closed", "Session");
    closed.sort();
    assert_eq!(closed, ids);
}

#[test]
fn limits_show_their_value_and_their_use() {
    let lines = [
        "limit.a.path=/a",
        "limit.a.stored=2000000",
        "limit.b.who=ip:*",
        "limit.b.sessions=4",
        "limit.b.reads=99999",
    ];
    let (server, port) =
        start(Kind::Oxkeeper, lines.into_iter().fold(Spec::new(), Spec::cfg)).expect("Oxkeeper");
    let mut wire = Wire::connect(server.port(), 40_000).expect("a session");
    assert_eq!(wire.create("/a", &vec![0; 900_000], 0).expect("a reply"), 0);
    let page = get(port, "/console/usage").text();
    for (key, parts) in
        [("limit.a.stored", [">2.0 MB<", ">900.0 kB<", "45 %"]), ("limit.b.sessions", [">4<", ">1<", "25 %"])]
    {
        let row = page.split("<tr>").find(|row| row.contains(key)).unwrap_or_default();
        assert!(parts.iter().all(|part| row.contains(part)), "{key}: {page}");
    }
    assert!(page.contains(">99,999/s<"), "{page}");
    wire.close().expect("closed");
    eventually("the connection no longer counts", || !get(port, "/console/usage").text().contains("25 %"));
}
