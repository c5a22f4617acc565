//! Collects the data for each page of the console, restricted to what the user is allowed to see.
//!
//! # Invariants
//!
//! * ACLs and policies are evaluated only against identities that the user has authenticated as. The user's IP address
//!   does not count as an identity.
//! * Every list is bounded, and the shared state is locked only for one znode or one bounded step at a time.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use maud::{Markup, html};

use super::actions;
use super::browse;
use super::context::AdminContext;
use super::ensemble_view::{MemberReports, SiteMap, ensemble_problems, member_lines};
use super::identity::{AuthenticatedUser, grants_of, is_basic};
use super::limit_use::limit_lines;
use super::members::{MemberAnswers, MemberQuerier, NoAnswer};
use super::reports;
use super::search::search;
use super::session_lists;
use super::source::LiveSource;
use crate::admin::console::action::Action;
use crate::admin::console::overview::{EnsembleView, Overview, UpcomingExpiry};
use crate::admin::console::sessions::{SessionsPage, list_named};
use crate::admin::console::tree::{SearchResults, ZnodeView, audit_trail, tree};
use crate::admin::console::usage::{ClientLoad, WatchLine, usage, watches};
use crate::admin::console::{self, Cell, Frame};
use crate::admin::facts::MemberFacts;
use crate::admin::{AdminSource as _, ListItem, SessionsStatus, StatusSource as _};
use crate::audit::records::of_znode;
use crate::auth::rules::AdminRole;
use crate::auth::{AclCaller, Identities, Providers};
use crate::config::Settings;
use crate::config::quorum::MemberKind;
use crate::control::member_report::{
    ConsoleResponse, PageCursor, ReportRequest, ReportedProblem, SessionList, SessionQuery, Viewer,
};
use crate::history::query::{LogQuery, Subject};
use crate::history::session::SessionRecords;
use crate::history::timeline::Timeline;
use crate::limits::{CONSOLE_LIST_BYTES, CONSOLE_NAME_CHARS, CONSOLE_ROWS, CONSOLE_USAGE};
use crate::net::election::Inquiries;
use crate::net::http::{HttpRequest, Method, Reply, ReplyBody, StatusCode, header};
use crate::os::clock;
use crate::replica::Shared;
use crate::server::auth::tree_reader::TreeReader;
use crate::server::telemetry::load::load_report;
use crate::types::audit_event::ZnodeAuditRecords;
use crate::types::{ServerRole, SessionId};

/// Time after which the console's search stops, because a segment can have several gigabytes.
const TIMELINE_CONSOLE_MS: u64 = 2000;

/// The newest log segments that the console searches. Its page is refreshed periodically, so it must be cheap.
const TIMELINE_CONSOLE_SEGMENTS: usize = 4;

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
pub(crate) struct Console {
    members: MemberQuerier,
    sites: SiteMap,
    /// Whether inquiries are encrypted and the other member's host name is verified. Only then may an inquiry
    /// contain a password hash.
    has_confidential_links: bool,
}

impl Console {
    pub(crate) fn new(settings: &Settings, inquiries: &Arc<Inquiries>) -> Console {
        Console {
            members: MemberQuerier::new(Arc::clone(inquiries)),
            sites: SiteMap::new(&settings.quorum.ensemble, &settings.quorum.second_site),
            has_confidential_links: settings.quorum.ssl_quorum && settings.tls.quorum.hostname_verification,
        }
    }
}

/// The context for handling one request to the console.
pub(crate) struct ConsoleRequest<'a> {
    pub console: &'a Console,
    pub context: &'a AdminContext,
    pub source: &'a LiveSource<'a>,
    pub request: &'a HttpRequest,
    /// The user, if the request is authenticated.
    pub user: Option<&'a AuthenticatedUser>,
    /// The authentication providers, for evaluating ACLs.
    pub providers: &'a Providers,
    /// The URL path of the admin commands.
    pub commands: &'a str,
}

impl ConsoleRequest<'_> {
    /// Renders a page, or returns a static asset.
    pub(crate) fn page(&self, page: Page) -> Reply {
        if self.request.method == Method::POST {
            return Reply::text(
                StatusCode::METHOD_NOT_ALLOWED,
                "console pages accept only GET and HEAD requests\n",
            )
            .with(header::ALLOW, "GET, HEAD");
        }
        let asset = |content_type, text: &'static str| {
            with_security_headers(Reply::new(StatusCode::OK, content_type, ReplyBody::Bytes(text.into())))
        };
        let path = self.parameter("path").unwrap_or("/");
        let (title, at, refresh, content) = match page {
            Page::Style => return asset("text/css; charset=utf-8", console::STYLE),
            Page::Script => return asset("text/javascript; charset=utf-8", console::SCRIPT),
            Page::Overview => ("Overview", "/", Some(REFRESH_OFTEN), self.overview().html()),
            Page::Sessions => ("Sessions", "/console/sessions", Some(REFRESH_OFTEN), self.sessions().html()),
            Page::Watches => ("Watches", "/console/watches", Some(REFRESH_SELDOM), watches_page(self.source)),
            Page::Usage => ("Usage", "/console/usage", Some(REFRESH_SELDOM), self.usage()),
            Page::Tree => (
                path,
                "/console/tree",
                self.parameter("find").is_none().then_some(REFRESH_SELDOM),
                self.tree(path),
            ),
        };
        with_security_headers(Reply::html(
            StatusCode::OK,
            Frame { refresh, ..self.frame(title, at) }.page(&content),
        ))
    }

    /// Performs the action if the request is a POST, and otherwise renders a page that asks for confirmation.
    /// Returns the page, together with the outcome if the action was attempted.
    pub(crate) fn action(&self, action: Action) -> (Reply, Option<Result<(), actions::ActionError>>) {
        let outcome = (self.request.method == Method::POST).then(|| match action {
            Action::EndSession(id) => actions::end_session(self.context.state(), id),
            Action::Transfer(to) => actions::transfer(self.context.state(), Some(to)).map(drop),
        });
        let content =
            outcome.as_ref().map_or_else(|| action.confirmation(), |outcome| action.outcome(outcome));
        let status = if matches!(outcome, Some(Err(_))) { StatusCode::CONFLICT } else { StatusCode::OK };
        (
            with_security_headers(Reply::html(
                status,
                self.frame(&action.title(), action.origin()).page(&content),
            )),
            outcome,
        )
    }

    fn parameter(&self, name: &str) -> Option<&str> {
        self.request.parameter(name).filter(|value| !value.trim().is_empty())
    }

    fn is_operator(&self) -> bool {
        self.user.is_some_and(|user| user.role >= Some(AdminRole::Operate))
    }

    fn frame<'a>(&'a self, title: &'a str, at: &'a str) -> Frame<'a> {
        let mode = self.source.serving().then(|| self.source.server().mode);
        let role = mode.map_or("not serving", ServerRole::as_str);
        let server = match self.context.state().ensemble_status() {
            Some(status) => format!("member {}, {role}", status.me.0),
            None => role.to_owned(),
        };
        Frame {
            title,
            current_path: at,
            user: self.user.map(|user| user.name.as_str()),
            can_log_out: is_basic(self.request),
            server: Some(Cell::state(mode.is_some_and(|mode| mode != ServerRole::ReadOnly), server)),
            commands: self.commands,
            refresh: None,
            now_ms: clock::wall_ms(),
        }
    }

    fn ask_members(&self, facts: &MemberFacts, question: &ReportRequest) -> MemberAnswers {
        let port = u16::try_from(self.context.facts().client_port()).ok().filter(|port| *port > 0);
        self.console.members.ask(facts, port, question)
    }

    fn overview(&self) -> Overview {
        let (ensemble, problems) = match self.source.member() {
            Some(facts) => {
                let (view, problems) = self.ensemble(&facts);
                (Some(view), problems)
            }
            None => (None, self.context.problems()),
        };
        Overview {
            now: clock::now(),
            problems,
            ensemble,
            history: self.context.metrics().history.points(),
            server: self.source.server(),
            gauges: self.source.gauges(),
            expiries: self.expiries(),
        }
    }

    /// Queries all members, and returns the view of the ensemble together with its problems.
    fn ensemble(&self, facts: &MemberFacts) -> (EnsembleView, Vec<ReportedProblem>) {
        let me = facts.me.0.cast_unsigned();
        // Take this member's report first. An unresponsive member delays the queries, and a report taken
        // afterwards would make this member appear to be ahead of the others.
        let own = reports::status(self.context);
        let votes = |id: &u64| {
            facts.ensemble.members.get(id).is_some_and(|member| member.role == MemberKind::Participant)
        };
        // Operators are offered a leadership transfer to each voter that is a learner of this member.
        let successors =
            own.learners.iter().map(|(id, _)| *id).filter(|id| self.is_operator() && votes(id)).collect();
        let mut reports = MemberReports::from([(me, Ok(own))]);
        for (id, answer) in self.ask_members(facts, &ReportRequest::Status) {
            let report = answer.and_then(|answer| match answer {
                ConsoleResponse::Status(report) => Ok(report),
                ConsoleResponse::Sessions(_) | ConsoleResponse::Journal(_) | ConsoleResponse::Withheld(_) => {
                    Err(NoAnswer::Unsupported)
                }
            });
            reports.insert(id, report);
        }
        let members = member_lines(&facts.ensemble, &self.console.sites, &reports);
        let problems = ensemble_problems(&facts.ensemble, &members);
        (EnsembleView { me, config_version: facts.ensemble.version, members, successors }, problems)
    }

    fn expiries(&self) -> Vec<UpcomingExpiry> {
        let now = clock::wall_ms();
        let certificate = |(port, ends): (&str, i64)| UpcomingExpiry {
            description: format!("Certificate of the {port} port"),
            left_ms: ends.saturating_mul(1000) - now,
        };
        let mut expiries: Vec<UpcomingExpiry> =
            self.context.keys().certificate_expiries().into_iter().map(certificate).collect();
        if let SessionsStatus::Tracker { global, .. } = self.source.sessions()
            && let Some((at, _)) = global.buckets.first()
        {
            let what =
                format!("Next of {} sessions to expire, unless its client sends something", global.len());
            expiries.push(UpcomingExpiry { description: what, left_ms: at - now });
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
            after: self.parameter("after").and_then(PageCursor::parse),
            ids: Vec::new(),
        };
        let mut page = SessionsPage { can_end_sessions: self.is_operator(), ..SessionsPage::default() };
        let Some(shared) = self.context.state().shared() else { return page };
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
    fn session_reports(&self, query: &SessionQuery) -> (session_lists::SessionReports, Vec<(u64, String)>) {
        let facts = self.source.member();
        let me = facts.as_ref().map(|facts| facts.me.0.cast_unsigned());
        let mut reports = vec![(me, reports::sessions(self.context, query))];
        let mut missing = Vec::new();
        let question = ReportRequest::Sessions { viewer: self.viewer(), query: query.clone() };
        for (id, answer) in facts.iter().flat_map(|facts| self.ask_members(facts, &question)) {
            match answer {
                Ok(ConsoleResponse::Sessions(report)) => reports.push((Some(id), report)),
                Ok(ConsoleResponse::Withheld(why)) => missing.push((id, why.to_string())),
                Ok(ConsoleResponse::Status(_) | ConsoleResponse::Journal(_)) => {
                    missing.push((id, NoAnswer::Unsupported.to_string()))
                }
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
        let rules = self.context.fair_share().rules();
        let demand = ClientLoad {
            report: load_report(self.context.monitor()),
            limits: self
                .context
                .state()
                .shared()
                .map(|shared| limit_lines(&rules, shared, self.providers))
                .unwrap_or_default(),
        };
        usage(&self.source.usage("/", 2, CONSOLE_USAGE).unwrap_or_default(), &demand)
    }

    /// Renders one znode and, if the user searched for a name, the matches below that znode.
    fn tree(&self, path: &str) -> Markup {
        let identities: Identities = self.user.map_or(&[][..], |user| &user.ids).into();
        let caller = AclCaller { providers: self.providers, identities: &identities };
        let shared = self.context.state().serving().map(|serving| &serving.shared);
        let reader = |shared: &Shared| TreeReader { caller, grants: grants_of(self.user, shared) };
        let found = self.parameter("find").map(str::trim).zip(shared).map(|(part, shared)| {
            let found = search(shared, &reader(shared), path, part);
            SearchResults { substring: part, paths: found.paths, truncated: found.is_truncated }
        });
        let after = self.request.parameter("after").unwrap_or_default();
        let znode =
            shared.map_or(ZnodeView::Missing, |shared| browse::znode(shared, &reader(shared), path, after));
        let history =
            shared.filter(|_| self.is_operator()).map(|shared| self.history(shared, &reader(shared), path));
        html! {
            (tree(path, &znode, self.parameter("as") == Some("hex"), found.as_ref()))
            @if let Some(history) = history { (history) }
            @if let Some(records) = self.audit_records(path) { (audit_trail(&records)) }
        }
    }

    /// Renders the newest events of a subtree from this member's log, with all members' records of their sessions.
    fn history(&self, shared: &Shared, reader: &TreeReader<'_>, path: &str) -> Markup {
        let query = LogQuery {
            subject: Subject::Subtree(path.to_owned()),
            since_ms: None,
            until_ms: None,
            limit: CONSOLE_USAGE,
            segments: Some(TIMELINE_CONSOLE_SEGMENTS),
        };
        let deadline = clock::mono() + Duration::from_millis(TIMELINE_CONSOLE_MS);
        let log = match self.context.history().log(shared, reader, &query, &mut |_| clock::mono() < deadline)
        {
            Ok(log) => log,
            Err(error) => return console::html::note(&format!("The history is not shown: {error}.")),
        };
        let ids = log.sessions(&query.subject);
        let facts = self.source.member();
        let mut answers = MemberAnswers::new();
        if !ids.is_empty() {
            let me = facts.as_ref().map_or(0, |facts| facts.me.0.cast_unsigned());
            answers.insert(me, Ok(reports::journal(self.context, &ids)));
            let question = ReportRequest::Journal { viewer: self.viewer(), ids };
            answers.extend(facts.iter().flat_map(|facts| self.ask_members(facts, &question)));
        }
        let mut records = SessionRecords::default();
        let mut problems = Vec::new();
        for (id, answer) in answers {
            let found = match answer {
                Ok(ConsoleResponse::Journal(found)) => found,
                Ok(ConsoleResponse::Withheld(why)) => Err(why.to_string()),
                Ok(_) => Err(NoAnswer::Unsupported.to_string()),
                Err(why) => Err(why.to_string()),
            };
            match found {
                Ok(found) => records.add(facts.is_some().then_some(id), found),
                Err(why) => problems.push(format!("member {id}: its records of sessions are missing: {why}")),
            }
        }
        console::history::history(&Timeline::new(&query.subject, &log, records, problems))
    }

    /// Returns the audit records of a znode. They name users regardless of the znode's ACL, so only operators
    /// may see them.
    fn audit_records(&self, path: &str) -> Option<ZnodeAuditRecords> {
        let file = self.context.audit().filter(|_| self.is_operator())?.trail().file()?;
        of_znode(file, path, CONSOLE_USAGE).ok()
    }
}

/// Renders the page that is shown after a logout. It reveals nothing about the server.
pub(crate) fn logged_out(status: StatusCode) -> Reply {
    let content = html! { p { "The browser has forgotten your password. " a href="/" { "Log in again" } } };
    let frame = Frame { title: "Logged out", now_ms: clock::wall_ms(), ..Frame::default() };
    with_security_headers(Reply::html(status, frame.page(&content)))
}

/// Adds the security headers that every console response carries.
pub(crate) fn with_security_headers(reply: Reply) -> Reply {
    reply
        .with(header::CONTENT_SECURITY_POLICY, console::POLICY)
        .with(header::X_FRAME_OPTIONS, "DENY")
        // With `no-referrer`, browsers would hide the origin of the console's own forms, and the check
        // against request forgery would reject them.
        .with(header::REFERRER_POLICY, "same-origin")
}

/// Renders the Watches page: the watched paths, each with the number of sessions that watch it.
fn watches_page(source: &LiveSource<'_>) -> Markup {
    let mut lines: Vec<WatchLine> = Vec::new();
    let mut bytes = 0;
    source.watches_by_path(&mut |item| {
        match item {
            ListItem::Path(_) if lines.len() == CONSOLE_ROWS || bytes > CONSOLE_LIST_BYTES => {
                return ControlFlow::Break(());
            }
            ListItem::Path(path) => {
                bytes += path.len();
                lines.push(WatchLine { path: path.to_owned(), sessions: 0 });
            }
            ListItem::Session(SessionId(_)) => {
                if let Some(line) = lines.last_mut() {
                    line.sessions += 1;
                }
            }
        }
        ControlFlow::Continue(())
    });
    watches(source.watch_summary(), &lines)
}
