//! The console: pages out of the live server, as far as whoever asks may see them.
//!
//! # Invariants
//!
//! * A znode is shown to whom a client with the same identity would be let read it; nobody's address is an
//!   identity here.
//! * The state is held for one znode, or for a list that is bounded.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use super::actions;
use super::identity::Known;
use super::members::ask_members;
use super::problems::problems;
use super::search::search;
use super::source::LiveSource;
use crate::admin::console::action::Action;
use crate::admin::console::overview::{Expiry, Follows, Overview};
use crate::admin::console::sessions::{SessionLine, WatchLine, sessions, watches};
use crate::admin::console::tree::{Search, Znode, audit_trail, tree};
use crate::admin::console::usage::{Demand, usage};
use crate::admin::console::{self, Frame};
use crate::admin::{AdminSource as _, Item, SessionsStatus, Source as _};
use crate::audit::records::of_znode;
use crate::auth::rules::{AdminRole, Rule, SEES_HASHES, rule};
use crate::auth::{Caller, Identities, Providers, any_of, masked};
use crate::limits::{CONSOLE_DATA, CONSOLE_LIST_BYTES, CONSOLE_ROWS, CONSOLE_USAGE};
use crate::net::http::{HttpRequest, Method, Reply, StatusCode, header};
use crate::os::clock;
use crate::proto::OpCode;
use crate::replica::Shared;
use crate::server::clients::front::Front;
use crate::server::telemetry::scrape::limits;
use crate::types::decision::RecordsOfZnode;
use crate::types::{Id, ServerId, SessionId};

pub use crate::admin::console::escape;

/// The pages, by their paths.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Page {
    /// `/`.
    Overview,
    /// `/console/sessions`.
    Sessions,
    /// `/console/watches`.
    Watches,
    /// `/console/tree`.
    Tree,
    /// `/console/usage`.
    Usage,
    /// `/console/style.css`.
    Style,
    /// `/console/script.js`.
    Script,
}

impl Page {
    /// The page at this path.
    pub fn of(path: &str) -> Option<Page> {
        Some(match path {
            "/" | "/console" | "/console/" => Page::Overview,
            "/console/sessions" => Page::Sessions,
            "/console/watches" => Page::Watches,
            "/console/tree" => Page::Tree,
            "/console/usage" => Page::Usage,
            "/console/style.css" => Page::Style,
            "/console/script.js" => Page::Script,
            _ => return None,
        })
    }
}

/// Who looks.
pub struct Looker<'a> {
    /// Who he is, if he has shown it.
    pub known: Option<&'a Known>,
    /// The schemes of ACLs.
    pub providers: &'a Providers,
    /// Where commands are.
    pub commands: &'a str,
}

impl Looker<'_> {
    fn name(&self) -> &str {
        self.known.map_or("without identity", |known| known.name.as_str())
    }

    fn operates(&self) -> bool {
        self.known.is_some_and(|known| known.role >= Some(AdminRole::Operate))
    }

    fn identities(&self) -> Identities {
        let ids: &[Id] = self.known.map_or(&[], |known| known.ids.as_slice());
        ids.into()
    }
}

/// Answers a page.
pub fn page(
    page: Page,
    asked: &HttpRequest,
    source: &LiveSource<'_>,
    front: &Front,
    looker: &Looker<'_>,
) -> Reply {
    if asked.method == Method::POST {
        return Reply::text(StatusCode::METHOD_NOT_ALLOWED, "pages only look\n")
            .with(header::ALLOW, "GET, HEAD");
    }
    let typed = |content_type, text: &'static str| {
        let body = crate::net::http::ReplyBody::Bytes(text.into());
        guarded(Reply::new(StatusCode::OK, content_type, body))
    };
    let path = asked.parameter("path").filter(|path| !path.is_empty()).unwrap_or("/");
    let shared = front.serving().map(|serving| &serving.shared);
    let (title, at, body) = match page {
        Page::Style => return typed("text/css; charset=utf-8", console::STYLE),
        Page::Script => return typed("text/javascript; charset=utf-8", console::SCRIPT),
        Page::Overview => ("Overview", "/", overview(source, front, looker).html()),
        Page::Sessions => ("Sessions", "/console/sessions", of_sessions(source, shared, looker)),
        Page::Watches => ("Watches", "/console/watches", of_watches(source)),
        Page::Usage => ("Usage", "/console/usage", of_usage(source, front)),
        Page::Tree => {
            let trail = records(path, front, looker).map(|records| audit_trail(&records));
            (path, "/console/tree", of_tree(path, asked, shared, looker) + &trail.unwrap_or_default())
        }
    };
    guarded(Reply::html(StatusCode::OK, frame(title, at, source, looker).page(&body)))
}

/// Asks whether an action is meant, or does it if that is `confirmed`. Returns the page, and the outcome if it was tried.
pub fn action(
    action: Action,
    confirmed: bool,
    source: &LiveSource<'_>,
    front: &Front,
    looker: &Looker<'_>,
) -> (Reply, Option<Result<(), String>>) {
    let outcome = confirmed.then(|| match action {
        Action::EndSession(id) => actions::end_session(front, id),
        Action::Transfer(to) => actions::transfer(front, Some(to)),
    });
    let body = outcome.as_ref().map_or_else(|| action.question(), |outcome| action.outcome(outcome));
    let status = if matches!(outcome, Some(Err(_))) { StatusCode::CONFLICT } else { StatusCode::OK };
    (
        guarded(Reply::html(status, frame(&action.title(), action.origin(), source, looker).page(&body))),
        outcome,
    )
}

fn frame<'a>(title: &'a str, at: &'a str, source: &LiveSource<'_>, looker: &'a Looker<'_>) -> Frame<'a> {
    let mode = source.serving().then(|| source.server().mode);
    Frame { title, at, who: looker.name(), mode, commands: looker.commands }
}

/// What browsers are told about every page.
pub fn guarded(reply: Reply) -> Reply {
    reply
        .with(header::CONTENT_SECURITY_POLICY, console::POLICY)
        .with(header::X_FRAME_OPTIONS, "DENY")
        // With `no-referrer` a browser would name no origin for the console's own forms.
        .with(header::REFERRER_POLICY, "same-origin")
}

fn overview(source: &LiveSource<'_>, front: &Front, looker: &Looker<'_>) -> Overview {
    let now = clock::wall_ms();
    let mut expiries = Vec::new();
    for (port, ends) in front.certificates() {
        let what = format!("Certificate of the {port} port");
        expiries.push(Expiry { what, left_ms: ends.saturating_mul(1000) - now });
    }
    if let SessionsStatus::Tracker { global, .. } = source.sessions()
        && let Some((at, _)) = global.buckets.first()
    {
        expiries.push(Expiry {
            what: format!("The next of {} sessions, unless its client is heard", global.len()),
            left_ms: at - now,
        });
    }
    let learners =
        front.ensemble_status().map(|ensemble_status| ensemble_status.learners()).unwrap_or_default();
    let member = source.member();
    let in_step: Vec<ServerId> = learners.iter().map(|learner| learner.server).collect();
    let port = u16::try_from(front.facts.client_port()).ok().filter(|port| *port > 0);
    Overview {
        problems: problems(front, member.as_ref(), &in_step, now / 1000),
        history: front.metrics.history.points(),
        serving: source.serving(),
        server: source.server(),
        gauges: source.gauges(),
        told: member.as_ref().map(|member| ask_members(member, port)).unwrap_or_default(),
        member,
        followers: learners.into_iter().map(|l| Follows { server: l.server, acked: l.acked }).collect(),
        expiries,
        operates: looker.operates(),
    }
}

fn of_sessions(source: &LiveSource<'_>, shared: Option<&Arc<Shared>>, looker: &Looker<'_>) -> String {
    let Some(shared) = shared else { return sessions(&[], 0, false) };
    let now = clock::wall_ms();
    let mut lines = BTreeMap::new();
    let mut total = 0;
    let empty = |id| SessionLine {
        id,
        client: String::new(),
        who: String::new(),
        timeout_ms: 0,
        ephemerals: 0,
        watches: None,
        left_ms: None,
    };
    match source.sessions() {
        SessionsStatus::Tracker { global, .. } => {
            total += global.len();
            let each = global.buckets.iter().flat_map(|(at, ids)| ids.iter().map(move |id| (*id, *at)));
            for (id, at) in each.take(CONSOLE_ROWS) {
                let timeout = shared.with_sessions(|all| all.get(id).map_or(0, |session| session.timeout_ms));
                lines.insert(
                    id,
                    SessionLine { timeout_ms: timeout.into(), left_ms: Some(at - now), ..empty(id) },
                );
            }
        }
        SessionsStatus::Learner { global, .. } => {
            total += global.len();
            for (id, timeout) in global.into_iter().take(CONSOLE_ROWS) {
                lines.insert(id, SessionLine { timeout_ms: timeout.into(), ..empty(id) });
            }
        }
    }
    for conn in shared.connections() {
        let Some(line) = lines.get_mut(&conn.session_id()) else { continue };
        line.client = conn.peer.to_string();
        line.watches = Some(shared.with_watches(|watches| watches.count_of(conn.id)));
        line.timeout_ms = conn.session().map_or(0, |session| i64::from(session.timeout_ms()));
        line.who = conn.login().map(|login| login.principal.clone()).unwrap_or_default();
    }
    for line in lines.values_mut() {
        line.ephemerals = shared.store().tree.ephemerals_of(line.id.0);
    }
    sessions(&lines.into_values().collect::<Vec<_>>(), total, looker.operates())
}

fn of_watches(source: &LiveSource<'_>) -> String {
    let mut lines: Vec<WatchLine> = Vec::new();
    let mut bytes = 0;
    source.watches_by_path(&mut |item| {
        match item {
            Item::Path(_) if lines.len() == CONSOLE_ROWS || bytes > CONSOLE_LIST_BYTES => {
                return ControlFlow::Break(());
            }
            Item::Path(path) => {
                bytes += path.len();
                lines.push(WatchLine { path: path.to_owned(), sessions: 0 });
            }
            Item::Session(SessionId(_)) => {
                if let Some(line) = lines.last_mut() {
                    line.sessions += 1;
                }
            }
        }
        ControlFlow::Continue(())
    });
    watches(source.watch_summary(), &lines)
}

fn of_usage(source: &LiveSource<'_>, front: &Front) -> String {
    let demand = Demand {
        clients: front.metrics.principals.first(CONSOLE_USAGE),
        prefixes: front.metrics.prefixes.first(CONSOLE_USAGE),
        limits: limits(&front.fair_share),
    };
    usage(&source.usage("/", 2, CONSOLE_USAGE).unwrap_or_default(), &demand)
}

/// What the audit files tell of a znode, for whom may operate the server: they name users whatever the ACL says.
fn records(path: &str, front: &Front, looker: &Looker<'_>) -> Option<RecordsOfZnode> {
    let file = front.audit().filter(|_| looker.operates())?.trail().file()?;
    of_znode(file, path, CONSOLE_USAGE).ok()
}

/// One znode, and what was searched for below it.
fn of_tree(path: &str, asked: &HttpRequest, shared: Option<&Arc<Shared>>, looker: &Looker<'_>) -> String {
    let part = asked.parameter("find").map(str::trim).filter(|part| !part.is_empty());
    let found = part.zip(shared).map(|(part, shared)| {
        let identities = looker.identities();
        let caller = Caller { providers: looker.providers, identities: &identities };
        let found = search(shared, caller, path, part);
        Search { part, paths: found.paths, cut: found.cut }
    });
    tree(path, &znode(path, shared, looker), asked.parameter("as") == Some("hex"), found.as_ref())
}

/// The znode, as far as its ACL lets the looker see it.
fn znode(path: &str, shared: Option<&Arc<Shared>>, looker: &Looker<'_>) -> Znode {
    let Some(shared) = shared else { return Znode::Missing };
    let identities = looker.identities();
    let caller = Caller { providers: looker.providers, identities: &identities };
    let may = |acl: &[crate::types::Acl], op: OpCode| match rule(op) {
        Rule::Node(bits) => any_of(acl, bits, caller),
        _ => false,
    };
    let store = shared.store();
    let Some(node) = store.tree.get(path) else { return Znode::Missing };
    let acl = node.acl();
    let told = may(acl, OpCode::GetAcl).then(|| match any_of(acl, SEES_HASHES, caller) {
        true => acl.to_vec(),
        false => masked(acl),
    });
    if !may(acl, OpCode::GetData) || !may(acl, OpCode::GetChildren2) {
        return Znode::Forbidden { acl: told };
    }
    let mut children = Vec::new();
    let mut bytes = 0;
    for name in node.children().take(CONSOLE_ROWS) {
        children.push(name.to_owned());
        // The link of each child has the whole path.
        bytes += path.len() + name.len();
        if bytes > CONSOLE_LIST_BYTES {
            break;
        }
    }
    let data = node.data().map(|data| data.get(..CONSOLE_DATA).unwrap_or(data).to_vec());
    let stat = node.stat();
    drop(store);
    children.sort_unstable();
    Znode::Shown { stat, data, acl: told.unwrap_or_default(), children }
}
