//! Observes the four-letter words of a leader and a follower as a monitoring script parses them: which fields
//! they have, and whether a value is an integer, a decimal or text.

use oxkeeper_core::proto::{OpCode, Request};

use super::survey::{Observations, Subject, Survey};
use crate::support::ensemble::{Group, Plan};
use crate::support::fourlw;
use crate::support::raw_client::Wire;

/// `Group::start_led_by` makes the member with the highest id the leader.
const MEMBERS: [(&str, u64); 2] = [("leader", 3), ("follower", 2)];

/// Each of ZooKeeper's two followers reports a new session as active once. That moves the session to another expiry
/// set, and a `dump` that the leader is printing at that moment can miss it. One of three answers must list it.
const EXTRA_DUMPS: [&str; 2] = ["dump"; 2];

pub fn survey(subject: &Subject) -> Result<Survey, String> {
    let mut plan = Plan::of(&[subject.kind; 3]);
    plan.lines.clone_from(&subject.added);
    let mut group = Group::start_led_by(&plan, subject.kind)?;
    let mut observations = Observations::new();
    for (role, id) in MEMBERS {
        let port = group.member(id).port();
        let _session = busy_session(port, id).map_err(|e| format!("{role}: {e}"))?;
        for word in EXTRA_DUMPS.into_iter().chain(fourlw::WORDS) {
            let answer = fourlw::ask_any(port, word).map_err(|e| format!("{word} of the {role}: {e}"))?;
            for (field, value) in answer.lines().filter(|line| !line.is_empty()).map(field) {
                observations.insert(format!("{word} of the {role}: {field}"), value);
            }
        }
    }
    let config = group.member(3).config();
    Ok(Survey { observations, report: subject.report(&config, &group.addresses()) })
}

/// Opens a session with an ephemeral and a watch, so that the lists in the answers are not empty.
fn busy_session(port: u16, id: u64) -> std::io::Result<Wire> {
    let mut wire = Wire::connect(port, 60_000)?;
    let path = format!("/ephemeral{id}");
    wire.create(&path, b"data", 1)?;
    wire.request(OpCode::GetData, &Request::GetData { path: path.into(), watch: true })?;
    Ok(wire)
}

/// Splits a line into the name of its field and the form of its value. A line of another kind is a field whose
/// name is the form of the line.
fn field(line: &str) -> (String, String) {
    let is_name = |name: &str| name.starts_with(char::is_alphabetic) && !name.contains(['(', '\t', '=', ':']);
    let mut splits = ["\t", "=", ": "].into_iter().filter_map(|separator| line.split_once(separator));
    match splits.find(|(name, _)| is_name(name)) {
        Some((name, value)) if value.chars().all(|c| c.is_ascii_digit() || "-./".contains(c)) => {
            (name.to_owned(), form(&value.replace('-', "")))
        }
        Some((name, _)) => (name.to_owned(), "text".to_owned()),
        // The rest of a line of `dump` is a date.
        None => (form(line.split("expire at").next().unwrap_or(line)), "present".to_owned()),
    }
}

/// Replaces each decimal or hexadecimal number with `N`.
fn form(text: &str) -> String {
    let mut form = String::new();
    let mut rest = text;
    while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
        form.push_str(&rest[..start]);
        form.push('N');
        rest = match rest[start..].strip_prefix("0x") {
            Some(hex) => hex.trim_start_matches(|c: char| c.is_ascii_hexdigit()),
            None => rest[start..].trim_start_matches(|c: char| c.is_ascii_digit()),
        };
    }
    form + rest
}
