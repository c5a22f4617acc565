//! Collects the data for each page of the console, restricted to what the user is allowed to see.
//!
//! # Invariants
//!
//! * ACLs are evaluated only against identities that the user has authenticated as. The user's IP address
//!   does not count as an identity.
//! * Every list is bounded, and the shared state is locked only for one znode or one bounded step at a time.

use std::ops::ControlFlow;

use maud::{Markup, html};

use super::actions;
use super::browse;
use super::ensemble_view::{Reports, SiteMap, ensemble_problems, member_lines};
use super::identity::{Known, is_basic};
use super::limit_use::limit_lines;
use super::members::{Answers, Members, NoAnswer};
use super::problems::problems;
use super::reports;
use super::search::search;
use super::session_lists;
use super::source::LiveSource;
use crate::admin::console::action::Action;
use crate::admin::console::overview::{EnsembleView, Expiry, Overview};
use crate::admin::console::report::{Answer, Position, Problem, Question, SessionList, SessionQuery, Viewer};
use crate::admin::console::sessions::{SessionsPage, list_named};
use crate::admin::console::tree::{Search, Znode, audit_trail, tree};
use crate::admin::console::usage::{Demand, WatchLine, usage, watches};
use crate::admin::console::{self, Cell, Frame};
use crate::admin::facts::MemberFacts;
use crate::admin::{AdminSource as _, Item, SessionsStatus, Source as _};
use crate::audit::records::of_znode;
use crate::auth::rules::AdminRole;
use crate::auth::{Caller, Identities, Providers};
use crate::config::Settings;
use crate::config::quorum::MemberKind;
use crate::limits::{CONSOLE_LIST_BYTES, CONSOLE_NAME_CHARS, CONSOLE_ROWS, CONSOLE_USAGE};
use crate::net::http::{HttpRequest, Method, Reply, ReplyBody, StatusCode, header};
use crate::os::clock;
use crate::server::clients::front::Front;
use crate::types::decision::RecordsOfZnode;
use crate::types::{ServerRole, SessionId};

/// Refresh interval, in seconds, for pages that are cheap to build.
const REFRESH_OFTEN: u32 = 5;
/// Refresh interval, in seconds, for pages that may have to examine a million znodes.
const REFRESH_SELDOM: u32 = 30;

/// A page or static asset of the console.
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
    /// Returns the page with this URL path, if there is one.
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

/// The console state that is kept between requests.
pub struct Console {
    members: Members,
    sites: SiteMap,
    /// Whether inquiries are encrypted and the other member's host name is verified. Only then may an inquiry
    /// contain a password hash.
    has_confidential_links: bool,
}

impl Console {
    pub fn new(settings: &Settings, front: &Front) -> Console {
        Console {
            members: Members::new(front.inquiries.clone()),
            sites: SiteMap::new(&settings.quorum.ensemble, &settings.quorum.second_site),
            has_confidential_links: settings.quorum.ssl_quorum && settings.tls.quorum.hostname_verification,
        }
    }
}

/// The context for handling one request to the console.
pub struct Visit<'a> {
    pub console: &'a Console,
    pub front: &'a Front,
    pub source: &'a LiveSource<'a>,
    pub request: &'a HttpRequest,
    /// The user, if the request is authenticated.
    pub user: Option<&'a Known>,
    /// The authentication providers, for evaluating ACLs.
    pub providers: &'a Providers,
    /// The URL path of the admin commands.
    pub commands: &'a str,
}

impl Visit<'_> {
    /// Renders a page, or returns a static asset.
    pub fn page(&self, page: Page) -> Reply {
        if self.request.method == Method::POST {
            return Reply::text(StatusCode::METHOD_NOT_ALLOWED, "console pages accept only GET and HEAD requests\n")
                .with(header::ALLOW, "GET, HEAD");
        }
        let asset = |content_type, text: &'static str| {
            guarded(Reply::new(StatusCode::OK, content_type, ReplyBody::Bytes(text.into())))
        };
        let path = self.parameter("path").unwrap_or("/");
        let (title, at, refresh, content) = match page {
            Page::Style => return asset("text/css; charset=utf-8", console::STYLE),
            Page::Script => return asset("text/javascript; charset=utf-8", console::SCRIPT),
            Page::Overview => ("Overview", "/", Some(REFRESH_OFTEN), self.overview().html()),
            Page::Sessions => ("Sessions", "/console/sessions", Some(REFRESH_OFTEN), self.sessions().html()),
            Page::Watches => ("Watches", "/console/watches", Some(REFRESH_SELDOM), of_watches(self.source)),
            Page::Usage => ("Usage", "/console/usage", Some(REFRESH_SELDOM), self.usage()),
            Page::Tree => (
                path,
                "/console/tree",
                self.parameter("find").is_none().then_some(REFRESH_SELDOM),
                self.tree(path),
            ),
        };
        guarded(Reply::html(StatusCode::OK, Frame { refresh, ..self.frame(title, at) }.page(&content)))
    }

    /// Performs the action if the request is a POST, and otherwise renders a page that asks for confirmation.
    /// Returns the page, together with the outcome if the action was attempted.
    pub fn action(&self, action: Action) -> (Reply, Option<Result<(), String>>) {
        let outcome = (self.request.method == Method::POST).then(|| match action {
            Action::EndSession(id) => actions::end_session(self.front, id),
            Action::Transfer(to) => actions::transfer(self.front, Some(to)),
        });
        let content = outcome.as_ref().map_or_else(|| action.question(), |outcome| action.outcome(outcome));
        let status = if matches!(outcome, Some(Err(_))) { StatusCode::CONFLICT } else { StatusCode::OK };
        (guarded(Reply::html(status, self.frame(&action.title(), action.origin()).page(&content))), outcome)
    }

    fn parameter(&self, name: &str) -> Option<&str> {
        self.request.parameter(name).filter(|value| !value.trim().is_empty())
    }

    fn operates(&self) -> bool {
        self.user.is_some_and(|user| user.role >= Some(AdminRole::Operate))
    }

    fn frame<'a>(&'a self, title: &'a str, at: &'a str) -> Frame<'a> {
        let mode = self.source.serving().then(|| self.source.server().mode);
        let role = mode.map_or("not serving", ServerRole::as_str);
        let server = match self.front.ensemble_status() {
            Some(status) => format!("member {}, {role}", status.me.0),
            None => role.to_owned(),
        };
        Frame {
            title,
            at,
            user: self.user.map(|user| user.name.as_str()),
            can_log_out: is_basic(self.request),
            server: Some(Cell::state(mode.is_some_and(|mode| mode != ServerRole::ReadOnly), server)),
            commands: self.commands,
            refresh: None,
            now_ms: clock::wall_ms(),
        }
    }

    fn ask_members(&self, facts: &MemberFacts, question: &Question) -> Answers {
        let port = u16::try_from(self.front.facts.client_port()).ok().filter(|port| *port > 0);
        self.console.members.ask(facts, port, question)
    }

    fn overview(&self) -> Overview {
        let (ensemble, problems) = match self.source.member() {
            Some(facts) => {
                let (view, problems) = self.ensemble(&facts);
                (Some(view), problems)
            }
            None => (None, problems(self.front, clock::wall_ms() / 1000)),
        };
        Overview {
            now: clock::now(),
            problems,
            ensemble,
            history: self.front.metrics.history.points(),
            server: self.source.server(),
            gauges: self.source.gauges(),
            expiries: self.expiries(),
        }
    }

    /// Queries all members, and returns the view of the ensemble together with its problems.
    fn ensemble(&self, facts: &MemberFacts) -> (EnsembleView, Vec<Problem>) {
        let me = facts.me.0.cast_unsigned();
        // Take this member's report first. An unresponsive member delays the queries, and a report taken
        // afterwards would make this member appear to be ahead of the others.
        let own = reports::status(self.front);
        let votes = |id: &u64| {
            facts.ensemble.members.get(id).is_some_and(|member| member.role == MemberKind::Participant)
        };
        // Operators are offered a leadership transfer to each voter that is a learner of this member.
        let successors =
            own.learners.iter().map(|(id, _)| *id).filter(|id| self.operates() && votes(id)).collect();
        let mut reports = Reports::from([(me, Ok(own))]);
        for (id, answer) in self.ask_members(facts, &Question::Status) {
            let report = answer.and_then(|answer| match answer {
                Answer::Status(report) => Ok(report),
                Answer::Sessions(_) | Answer::Withheld(_) => Err(NoAnswer::Unsupported),
            });
            reports.insert(id, report);
        }
        let members = member_lines(&facts.ensemble, &self.console.sites, &reports);
        let problems = ensemble_problems(&facts.ensemble, &members);
        (EnsembleView { me, config_version: facts.ensemble.version, members, successors }, problems)
    }

    fn expiries(&self) -> Vec<Expiry> {
        let now = clock::wall_ms();
        let certificate = |(port, ends): (&str, i64)| Expiry {
            what: format!("Certificate of the {port} port"),
            left_ms: ends.saturating_mul(1000) - now,
        };
        let mut expiries: Vec<Expiry> = self.front.certificates().into_iter().map(certificate).collect();
        if let SessionsStatus::Tracker { global, .. } = self.source.sessions()
            && let Some((at, _)) = global.buckets.first()
        {
            let what = format!("Next of {} sessions to expire, unless its client sends something", global.len());
            expiries.push(Expiry { what, left_ms: at - now });
        }
        expiries
    }

    fn sessions(&self) -> SessionsPage {
        let query = SessionQuery {
            list: self.parameter("show").and_then(list_named).unwrap_or_default(),
            find: self
                .parameter("find")
                .unwrap_or_default()
                .trim()
                .chars()
                .take(CONSOLE_NAME_CHARS)
                .collect(),
            after: self.parameter("after").and_then(Position::parse),
            ids: Vec::new(),
        };
        let mut page = SessionsPage { operates: self.operates(), ..SessionsPage::default() };
        let Some(shared) = self.front.shared() else { return page };
        page.total = shared.store().sessions.len() as u64;
        let mut reports;
        (reports, page.missing) = self.session_reports(&query);
        if query.list == SessionList::Live {
            (page.live, page.next) = session_lists::live(shared, &query, reports);
        } else {
            // Only the member that the client was connected to can match a session by its client's address or
            // identity, but another member may know why the session ended. Query all members again, by
            // session id, to complete the rows.
            let ids = session_lists::ended_ids(&reports);
            if !query.find.is_empty() && !ids.is_empty() {
                reports.extend(self.session_reports(&SessionQuery { ids, ..query.clone() }).0);
            }
            (page.ended, page.next) = session_lists::ended(reports);
        }
        SessionsPage { query, ..page }
    }

    /// Returns the session reports of all members that sent one, and for each other member the reason why it
    /// did not.
    fn session_reports(&self, query: &SessionQuery) -> (session_lists::Reports, Vec<(u64, String)>) {
        let facts = self.source.member();
        let me = facts.as_ref().map(|facts| facts.me.0.cast_unsigned());
        let mut reports = vec![(me, reports::sessions(self.front, query))];
        let mut missing = Vec::new();
        let question = Question::Sessions { viewer: self.viewer(), query: query.clone() };
        for (id, answer) in facts.iter().flat_map(|facts| self.ask_members(facts, &question)) {
            match answer {
                Ok(Answer::Sessions(report)) => reports.push((Some(id), report)),
                Ok(Answer::Withheld(why)) => missing.push((id, why.to_string())),
                Ok(Answer::Status(_)) => missing.push((id, NoAnswer::Unsupported.to_string())),
                Err(why) => missing.push((id, why.to_string())),
            }
        }
        (reports, missing)
    }

    /// Describes the user to the other members, which decide for themselves whether this user may see their
    /// clients.
    fn viewer(&self) -> Viewer {
        let ids = self.user.iter().flat_map(|user| user.ids.iter().chain(&user.principal));
        // A digest id contains a password hash, so it is sent only over confidential links.
        let ids = ids.filter(|id| id.scheme != "digest" || self.console.has_confidential_links);
        Viewer {
            ids: ids.map(|id| (id.scheme.clone(), id.id.clone())).collect(),
            uses_https: self.request.secure,
            has_certificate: self.request.certificate.is_some(),
        }
    }

    fn usage(&self) -> Markup {
        let rules = self.front.fair_share.rules();
        let demand = Demand {
            clients: self.front.metrics.principals.first(CONSOLE_USAGE),
            prefixes: self.front.metrics.prefixes.first(CONSOLE_USAGE),
            limits: self
                .front
                .shared()
                .map(|shared| limit_lines(&rules, shared, self.providers))
                .unwrap_or_default(),
        };
        usage(&self.source.usage("/", 2, CONSOLE_USAGE).unwrap_or_default(), &demand)
    }

    /// Renders one znode and, if the user searched for a name, the matches below that znode.
    fn tree(&self, path: &str) -> Markup {
        let identities: Identities = self.user.map_or(&[][..], |user| &user.ids).into();
        let caller = Caller { providers: self.providers, identities: &identities };
        let shared = self.front.serving().map(|serving| &serving.shared);
        let found = self.parameter("find").map(str::trim).zip(shared).map(|(part, shared)| {
            let found = search(shared, caller, path, part);
            Search { part, paths: found.paths, cut: found.cut }
        });
        let after = self.request.parameter("after").unwrap_or_default();
        let znode = shared.map_or(Znode::Missing, |shared| browse::znode(shared, caller, path, after));
        html! {
            (tree(path, &znode, self.parameter("as") == Some("hex"), found.as_ref()))
            @if let Some(records) = self.audit_records(path) { (audit_trail(&records)) }
        }
    }

    /// Returns the audit records of a znode. They name users regardless of the znode's ACL, so only operators
    /// may see them.
    fn audit_records(&self, path: &str) -> Option<RecordsOfZnode> {
        let file = self.front.audit().filter(|_| self.operates())?.trail().file()?;
        of_znode(file, path, CONSOLE_USAGE).ok()
    }
}

/// Renders the page that is shown after a logout. It reveals nothing about the server.
pub fn logged_out(status: StatusCode) -> Reply {
    let content = html! { p { "The browser has forgotten your password. " a href="/" { "Log in again" } } };
    let frame = Frame { title: "Logged out", now_ms: clock::wall_ms(), ..Frame::default() };
    guarded(Reply::html(status, frame.page(&content)))
}

/// Adds the security headers that every console response carries.
pub fn guarded(reply: Reply) -> Reply {
    reply
        .with(header::CONTENT_SECURITY_POLICY, console::POLICY)
        .with(header::X_FRAME_OPTIONS, "DENY")
        // With `no-referrer`, browsers would hide the origin of the console's own forms, and the check
        // against request forgery would reject them.
        .with(header::REFERRER_POLICY, "same-origin")
}

/// Renders the Watches page: the watched paths, each with the number of sessions that watch it.
fn of_watches(source: &LiveSource<'_>) -> Markup {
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
