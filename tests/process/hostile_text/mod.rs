//! Tests that text chosen by clients is escaped in every output.
//!
//! A [`Scene`] is a server whose clients have put terminal control sequences, line breaks and markup into
//! every string field of the protocol. Each test reads one family of outputs and compares its own table of
//! outputs with the list that the product offers. A new four-letter word, page, layout or command is
//! therefore either covered automatically or fails the test until it is added to the table.
//!
//! Outputs that are known to show client text must contain [`MARK`], which proves that the text reached them.

mod commands;
mod scene;
mod terminal;

use std::collections::BTreeSet;

use clap::ValueEnum as _;
use oxkeeper::admin::{Command, Word};
use oxkeeper::os::log::LogFormat;

use crate::support::ox;
use scene::Scene;

/// A marker that follows the line breaks and separators in the hostile texts.
const MARK: &str = "FORGED";

/// Hostile text for fields that may contain anything: watched paths, ids and data.
const HOSTILE: &str =
    "\u{1b}[31m\nFORGED\rFORGED\tFORGED\0\u{7}\u{7f}\u{9b}2J\u{85}\u{2028}FORGED\u{202e}<script>\"";

/// A znode whose name is as hostile as path validation allows.
const ZNODE: &str = "/n\u{2028}FORGED\u{202e}<script>\"";

/// Whether an output is expected to contain text of the scene's clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Shows {
    ClientText,
    Other,
}

/// Collects faults, so that a single run reports every faulty output.
#[derive(Default)]
struct Findings(Vec<String>);

impl Findings {
    /// Checks an output in which line breaks and tabs are significant.
    fn check_text(&mut self, name: &str, output: &str, shows: Shows) {
        for separator in ['\n', '\r', '\t'] {
            if output.contains(&format!("{separator}{MARK}")) {
                self.0.push(format!("{name}: a client's {separator:?} starts a line or a column"));
            }
        }
        self.check_characters(name, output, shows);
    }

    fn check_html(&mut self, name: &str, output: &str, shows: Shows) {
        if output.contains("<script>") {
            self.0.push(format!("{name}: a client's markup is not escaped"));
        }
        self.check_characters(name, output, shows);
    }

    fn check_characters(&mut self, name: &str, output: &str, shows: Shows) {
        let is_layout = |c: &char| matches!(c, '\n' | '\r' | '\t');
        let is_control = |c: &char| c.is_control() || matches!(c, '\u{2028}' | '\u{202e}');
        let controls: BTreeSet<char> = output.chars().filter(|c| is_control(c) && !is_layout(c)).collect();
        if !controls.is_empty() {
            self.0.push(format!("{name}: contains {controls:?}"));
        }
        if shows == Shows::ClientText && !output.contains(MARK) {
            self.0.push(format!("{name}: the clients' text did not reach it: {output:.400}"));
        }
    }

    /// Reports each output that the product offers but the test's table lacks.
    fn check_table(&mut self, offered: impl IntoIterator<Item = String>, is_in_table: impl Fn(&str) -> bool) {
        let offered: BTreeSet<String> = offered.into_iter().collect();
        assert!(offered.len() > 1, "the list of outputs was not found: {offered:?}");
        let missing = offered.iter().filter(|name| !is_in_table(name));
        self.0.extend(missing.map(|name| format!("{name}: this output has no row in the table")));
    }

    fn assert_none(self) {
        assert!(self.0.is_empty(), "{}", self.0.join("\n"));
    }
}

fn shows_if(condition: bool) -> Shows {
    if condition { Shows::ClientText } else { Shows::Other }
}

#[test]
fn in_four_letter_words_and_metrics() {
    let mut findings = Findings::default();
    for provider in ["impl.DefaultMetricsProvider", "prometheus.PrometheusMetricsProvider"] {
        let scene = Scene::start(
            &[&format!("metricsProvider.className=org.apache.zookeeper.metrics.{provider}")],
            &[],
        );
        if provider.starts_with("prometheus") {
            findings.check_text("/metrics", &scene.metrics(), Shows::ClientText);
        }
        for word in Word::ALL.iter().filter(|word| **word != Word::TelnetClose) {
            let request = word.name().to_owned() + &"\0".repeat(word.argument_len());
            let shows = shows_if(matches!(word, Word::Dump | Word::Mntr | Word::Wchc | Word::Wchp));
            findings.check_text(word.name(), &scene.ask(&request), shows);
        }
    }
    findings.assert_none();
}

/// The pages of the console. `{znode}` and `{session}` are placeholders.
const PAGES: &[(&str, Shows)] = &[
    ("/", Shows::Other),
    ("/commands/", Shows::Other),
    ("/console/audit", Shows::ClientText),
    ("/console/end-session?session={session}", Shows::Other),
    ("/console/script.js", Shows::Other),
    ("/console/sessions", Shows::Other),
    ("/console/sessions?show=ended", Shows::Other),
    ("/console/style.css", Shows::Other),
    ("/console/tree?path=/", Shows::ClientText),
    ("/console/tree?path=/&find=FORGED", Shows::ClientText),
    ("/console/tree?path={znode}", Shows::ClientText),
    ("/console/tree?path={znode}&as=hex", Shows::ClientText),
    ("/console/tree?path={znode}&history=1", Shows::ClientText),
    ("/console/usage", Shows::ClientText),
    ("/console/watches", Shows::ClientText),
];

#[test]
fn in_admin_commands_and_pages() {
    let scene = Scene::start(&[], &[]);
    let mut findings = Findings::default();
    // Skip the snapshot command, which returns a binary file, and the POST commands, which return only a
    // status.
    for command in Command::ALL.iter().filter(|command| !command.is_post() && **command != Command::Snapshot)
    {
        let shows =
            matches!(command, Command::Dump | Command::Usage | Command::Watches | Command::WatchesByPath);
        let target = format!("/commands/{}", command.name());
        let json = scene.admin(&target);
        findings.check_text(&target, &json, shows_if(shows));
        serde_json::from_str::<serde_json::Value>(&json).unwrap_or_else(|e| panic!("{target}: {e}: {json}"));
    }
    let znode: String = ZNODE.bytes().map(|byte| format!("%{byte:02X}")).collect();
    let mut linked = Vec::new();
    for (page, shows) in PAGES {
        let html = scene.admin(&page.replace("{znode}", &znode).replace("{session}", &scene.session()));
        findings.check_html(page, &html, *shows);
        for attribute in ["href=\"/", "src=\"/", "action=\"/"] {
            let links = html.split(attribute).skip(1).filter_map(|rest| rest.split(['"', '?']).next());
            linked.extend(links.filter(|link| !link.starts_with("commands/")).map(|link| format!("/{link}")));
        }
    }
    findings.check_table(linked, |link| PAGES.iter().any(|(page, _)| page.split('?').next() == Some(link)));
    findings.assert_none();
}

#[test]
fn in_every_log_format() {
    let mut findings = Findings::default();
    for format in LogFormat::value_variants() {
        let flag = format!("--log-format={}", format.to_possible_value().unwrap().get_name());
        let mut scene = Scene::start(&[], &[&flag, "--log-level=trace"]);
        scene.stop();
        findings.check_text(&flag, &scene.log(), Shows::ClientText);
    }
    findings.assert_none();
}

const AUDIT_LAYOUTS: [&str; 3] = ["java", "mrs", "json"];

#[test]
fn in_every_audit_layout() {
    let mut findings = Findings::default();
    for layout in AUDIT_LAYOUTS {
        let mut scene = Scene::start(&[&format!("audit.layout={layout}")], &[]);
        scene.stop();
        let file = scene.file("audit.log");
        findings.check_text(layout, &std::fs::read_to_string(&file).unwrap(), Shows::ClientText);
        let records = terminal::run(ox::command(&["audit", "znode", ZNODE, &file]));
        findings.check_text(&format!("audit znode ({layout})"), &records, Shows::ClientText);
    }
    findings.check_table(offered_audit_layouts(), |layout| AUDIT_LAYOUTS.contains(&layout));
    findings.assert_none();
}

/// Reads the allowed values of `audit.layout` from the reference page, which is generated from the table of
/// configuration keys.
fn offered_audit_layouts() -> Vec<String> {
    let reference = crate::support::repository::read("docs/reference/configuration.md");
    let row = reference.lines().find(|line| line.starts_with("| `audit.layout`")).expect("a row");
    row.split(" | ").nth(1).expect("a list of values").split(", ").map(str::to_owned).collect()
}
