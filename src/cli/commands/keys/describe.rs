//! Renders the key table as plain text for `oxkeeper keys`, and as Markdown for `docs/reference/configuration.md`.
//!
//! A test checks that the committed page equals the output of `markdown`.

use std::fmt::Write as _;

use crate::config::keys::{Area, ConfigValueKind, Key, KeySupport, all};
use crate::config::settings::DigestAlgorithm;

/// Returns a short description of the values that a key of this kind accepts.
fn describe_kind(kind: ConfigValueKind) -> String {
    match kind {
        ConfigValueKind::Bool => "true or false".to_owned(),
        ConfigValueKind::Int { min, max, raise } => {
            let least = raise.unwrap_or(min);
            match (least, max) {
                (l, m) if l == m => format!("{l}"),
                (l, 65_535) if l >= 0 => format!("{l} to 65535"),
                (l, _) if l > i64::from(i32::MIN) => format!("integer, at least {l}"),
                _ => "integer".to_owned(),
            }
        }
        ConfigValueKind::Float(min, max) if min < 0.0 => format!("decimal, at most {max}"),
        ConfigValueKind::Float(min, max) => format!("decimal from {min} to {max}"),
        ConfigValueKind::Word { of, .. } => {
            let words: Vec<&str> = of.iter().filter(|w| !w.is_empty()).copied().collect();
            words.join(", ")
        }
        ConfigValueKind::Class { .. } => "Java class".to_owned(),
        ConfigValueKind::Digest => DigestAlgorithm::standard_names(),
        ConfigValueKind::Interval => "number with optional unit".to_owned(),
        ConfigValueKind::Text => "text".to_owned(),
        ConfigValueKind::Path => "path".to_owned(),
        ConfigValueKind::Host => "host or address".to_owned(),
        ConfigValueKind::List => "comma-separated list".to_owned(),
        ConfigValueKind::Secret => "secret text".to_owned(),
        ConfigValueKind::Member => "addresses".to_owned(),
        ConfigValueKind::Environment => "environment variable".to_owned(),
    }
}

/// Returns the default for display. Java class names lose their package, and a key without a default yields
/// an empty string.
fn describe_default(key: &Key) -> &str {
    let words = key.default.strip_prefix("= ").unwrap_or(key.default);
    match key.kind {
        ConfigValueKind::Class { .. } => words.rsplit('.').next().unwrap_or(words),
        _ => words,
    }
}

/// Returns the display name of a key (its zoo.cfg key, system property or environment variable), and a remark
/// if the key has no system property or one that is not named `zookeeper.<key>`.
fn names(key: &Key) -> (String, Option<String>) {
    if let Some(variable) = key.property.strip_prefix("env:") {
        return (format!("${variable}"), None);
    }
    if key.name.is_empty() {
        return (format!("-D{}", key.property), None);
    }
    let regular = key.property == format!("zookeeper.{}", key.name);
    let other = match key.property {
        "" => Some("zoo.cfg only".to_owned()),
        _ if regular => None,
        property => Some(format!("-D{property}")),
    };
    (key.name.to_owned(), other)
}

fn description(key: &Key) -> String {
    let origin = if key.is_oxkeeper_only { "Oxkeeper only. " } else { "" };
    let reload = if key.is_reloadable { "Reloadable. " } else { "" };
    format!("{origin}{reload}{}", key.doc)
}

fn describe_status(status: KeySupport) -> String {
    match status {
        KeySupport::Works => "works".to_owned(),
        KeySupport::NoMeaning(why) => format!("has no effect: {why}"),
        KeySupport::Refused(why) => format!("refused: {why}"),
        KeySupport::NotImplemented(instead) => format!("not implemented: {instead}"),
    }
}

/// Returns the heading of an area's section.
fn title(area: Area) -> &'static str {
    match area {
        Area::Basic => "Basic",
        Area::Storage => "Storage",
        Area::ClientNet => "Client connections",
        Area::Throttling => "Throttling",
        Area::Acl => "ACLs and authentication",
        Area::SaslClient => "SASL and Kerberos for clients",
        Area::TlsClient => "TLS for clients",
        Area::Quorum => "Ensemble",
        Area::Observers => "Observers",
        Area::Reconfig => "Reconfiguration",
        Area::SaslQuorum => "SASL between servers",
        Area::TlsQuorum => "TLS between servers",
        Area::Admin => "Admin server",
        Area::Metrics => "Metrics",
        Area::Audit => "Audit, secrets, rescue",
        Area::Debug => "Diagnostics",
        Area::Jvm => "Java and start scripts",
    }
}

/// Groups the keys by area, in the order in which the areas are declared.
fn areas() -> Vec<(Area, Vec<&'static Key>)> {
    let mut areas: Vec<(Area, Vec<&Key>)> = Vec::new();
    for key in all() {
        match areas.iter_mut().find(|(area, _)| *area == key.area) {
            Some((_, keys)) => keys.push(key),
            None => areas.push((key.area, vec![key])),
        }
    }
    areas.sort_by_key(|(area, _)| *area);
    areas
}

/// Formats the keys whose name or property contains `part`, ignoring case, as plain text wrapped at about 100
/// columns.
pub(super) fn text(part: &str) -> String {
    let part = part.to_lowercase();
    let mut out = String::new();
    for (area, mut keys) in areas() {
        keys.retain(|key| [key.name, key.property].iter().any(|name| name.to_lowercase().contains(&part)));
        if keys.is_empty() {
            continue;
        }
        let _ = writeln!(out, "{}\n", title(area).to_uppercase());
        for key in keys {
            let (name, property) = names(key);
            let property = property.map(|p| format!(" ({p})")).unwrap_or_default();
            let mut facts = vec![describe_kind(key.kind)];
            if !key.unit.is_empty() {
                facts.push(key.unit.to_owned());
            }
            if !key.default.is_empty() {
                facts.push(format!("default {}", describe_default(key)));
            }
            let _ = writeln!(out, "  {name}{property}\n      {}", facts.join("; "));
            for line in wrap(&description(key), 92) {
                let _ = writeln!(out, "      {line}");
            }
            if key.status != KeySupport::Works {
                for line in wrap(&format!("[{}]", describe_status(key.status)), 92) {
                    let _ = writeln!(out, "      {line}");
                }
            }
        }
        out.push('\n');
    }
    out
}

#[cfg(test)]
const INTRODUCTION: &str = "# Configuration keys

<!-- Generated from the tables in src/core/config/keys. Do not edit. -->

These are the keys of Apache ZooKeeper 3.9 and 3.10, and those that Oxkeeper adds, which `oxkeeper keys` also
prints. A change to a key that is marked
\"Reloadable\" takes effect on `systemctl reload oxkeeper` or SIGHUP. All other keys need a restart.

Set a key in zoo.cfg under the name shown below. Unless it is marked \"zoo.cfg only\", you can also set it as the
system property `-Dzookeeper.<key>=...`: on the command line, in `JVMFLAGS` or `SERVER_JVMFLAGS`, or in a `java.env`
file next to zoo.cfg. If the property has a different name, that name is shown in parentheses. Properties that have no
zoo.cfg key in ZooKeeper, such as `-Djute.maxbuffer`, can also be set in zoo.cfg, without the `-D`.

The command line overrides the environment, the environment overrides `java.env`, and `java.env` overrides zoo.cfg.
However, `zkServer.sh` runs `java.env` as a shell script, so if you start the server with `zkServer.sh`, a variable that
`java.env` assigns replaces the environment variable of the same name. `zookeeper-env.sh` and Debian's `environment`
file are read in the same way as `java.env`, and before it.
Oxkeeper also reads the variable `JAVA_OPTS` from that Debian file. If zoo.cfg is in `/etc/zookeeper/conf`, it
reads `JAVA_OPTS` from `/etc/default/zookeeper` as well.

ZooKeeper starts despite many invalid values, such as `skipACL=true`, `preAllocSize=64M` or an empty
`admin.serverPort=`. In those cases Oxkeeper starts with the value that ZooKeeper would use, and names that value in a
warning. The last table on this page lists the exceptions.

Most values that ZooKeeper rejects also prevent Oxkeeper from starting, and so do settings that would lose data or
open up access. The error gives the line and a remedy. An unknown key causes only a warning. If TLS is
disabled for clients or between servers, the corresponding `ssl.` keys also cause only a warning when they
have an invalid value or are marked *refused* below.
`oxkeeper check zoo.cfg` shows how each line is treated and which value is used.
";

/// The known differences from ZooKeeper in how values are interpreted, as verified by
/// `tests/interop/config_values`. Each line has four tab-separated fields: the key, the values concerned, the
/// value that Oxkeeper uses, and the reason.
#[cfg(test)]
const DIFFERENCES: &str = include_str!("../../../../tests/data/config-differences.txt");

/// Renders the differences as a Markdown table. Keys whose other three fields are identical share a row.
#[cfg(test)]
fn differences_table() -> String {
    let mut rows: Vec<(Vec<&str>, &str)> = Vec::new();
    for line in DIFFERENCES.lines().filter(|line| !line.starts_with('#')) {
        let Some((key, rest)) = line.split_once('\t') else { continue };
        match rows.iter_mut().find(|(_, other)| *other == rest) {
            Some((keys, _)) => keys.push(key),
            None => rows.push((vec![key], rest)),
        }
    }
    let mut out = "\n## Values that Oxkeeper interprets differently from ZooKeeper\n\n\
                   | key | value | Oxkeeper uses | reason |\n|---|---|---|---|\n"
        .to_owned();
    for (keys, rest) in rows {
        let rest: Vec<&str> = rest.split('\t').collect();
        let [values, used, why] = rest[..] else { continue };
        // These differences show only in the comparison test, not in the server's behavior.
        if why.starts_with("Both servers use the same") || why.starts_with("The key has no effect") {
            continue;
        }
        let values = match values {
            "" => "empty".to_owned(),
            "*" => "various; see the reason".to_owned(),
            file if file.starts_with('(') => file.trim_matches(['(', ')']).to_owned(),
            listed => listed.split(',').map(|v| format!("`{v}`")).collect::<Vec<_>>().join(", "),
        };
        let _ = writeln!(out, "| `{}` | {values} | {used} | {why} |", keys.join("`, `"));
    }
    out
}

/// Renders the key table as Markdown, which is the content of `docs/reference/configuration.md`.
#[cfg(test)]
fn markdown() -> String {
    let mut out = INTRODUCTION.to_owned();
    for (area, keys) in areas() {
        let _ = write!(
            out,
            "\n## {}\n\n| key | value | default | description |\n|---|---|---|---|\n",
            title(area)
        );
        let (shared, own): (Vec<&Key>, Vec<&Key>) = keys
            .into_iter()
            .filter(|key| !matches!(key.status, KeySupport::NoMeaning(_)))
            .partition(|key| is_like_client_key(key));
        for key in own {
            let unit = if key.unit.is_empty() { String::new() } else { format!(", {}", key.unit) };
            let status = match key.status {
                KeySupport::Works => String::new(),
                other => format!(" *{}*", describe_status(other)),
            };
            let row = format!(
                "{} | {}{unit} | {} | {}{status}",
                markdown_name(key),
                describe_kind(key.kind),
                describe_default(key),
                description(key),
            );
            // Escape the bars inside cells. To keep the column separators unescaped, replace them temporarily
            // with a control character.
            let _ = writeln!(
                out,
                "| {} |",
                row.replace(" | ", "\u{1}").replace('|', "\\|").replace('\u{1}', " | ")
            );
        }
        if !shared.is_empty() {
            let shared: Vec<String> = shared.into_iter().map(markdown_name).collect();
            let _ = writeln!(
                out,
                "\nThe following keys have the same values, defaults and meaning as the corresponding\n\
                 [keys for clients](#tls-for-clients): {}.",
                shared.join(", ")
            );
        }
    }
    out.push_str(&no_effect_list());
    out.push_str(&differences_table());
    out
}

/// Returns whether this is an `ssl.quorum.` key whose row would repeat that of the `ssl.` key.
#[cfg(test)]
fn is_like_client_key(key: &Key) -> bool {
    let Some(suffix) = key.name.strip_prefix("ssl.quorum.") else { return false };
    let row = |key: &Key| (key.kind, key.unit, key.default, key.status, description(key));
    all().any(|client| client.name.strip_prefix("ssl.") == Some(suffix) && row(client) == row(key))
}

/// Formats the name of a key for the first column of a Markdown table.
#[cfg(test)]
fn markdown_name(key: &Key) -> String {
    let (name, property) = names(key);
    format!("`{name}`{}", property.map(|p| format!(" ({})", p.replace('<', "\\<"))).unwrap_or_default())
}

/// Renders the list of ZooKeeper keys that have no effect in Oxkeeper, grouped by reason.
#[cfg(test)]
fn no_effect_list() -> String {
    let mut rows: Vec<(&str, Vec<String>)> = Vec::new();
    for key in all() {
        let KeySupport::NoMeaning(why) = key.status else { continue };
        match rows.iter_mut().find(|(other, _)| *other == why) {
            Some((_, keys)) => keys.push(markdown_name(key)),
            None => rows.push((why, vec![markdown_name(key)])),
        }
    }
    let mut out = "\n## ZooKeeper's keys without effect in Oxkeeper\n\n\
                   You can leave these keys in your configuration, unless they name a Java class that is not \
                   built in or have a value that ZooKeeper rejects.\n\n\
                   `oxkeeper check` and `oxkeeper keys NAME` say why a key has no effect.\n\n"
        .to_owned();
    for (_, keys) in rows {
        let _ = writeln!(out, "- {}", keys.join(", "));
    }
    out
}

/// Wraps `text` at spaces into lines of at most `width` bytes. A longer word gets a line of its own.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < width => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_committed_page_is_up_to_date() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/configuration.md");
        let want = markdown();
        if std::env::var_os("OXKEEPER_WRITE_DOCS").is_some() {
            std::fs::write(path, &want).unwrap();
        }
        let have = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            have == want,
            "run the tests once with OXKEEPER_WRITE_DOCS=1 and commit docs/reference/configuration.md"
        );
    }

    #[test]
    fn every_key_is_in_text_and_markdown() {
        let text = text("");
        let markdown = markdown();
        for key in all() {
            let (name, _) = names(key);
            assert!(text.contains(&name), "{name}");
            assert!(markdown.contains(&format!("`{name}`")), "{name}");
        }
        assert!(
            super::text("TICKtime").starts_with("BASIC\n\n  tickTime")
                && super::text("no such key").is_empty()
        );
        assert!(text.lines().all(|line| line.len() <= 180), "a line is too long");
        let (keys, others) = markdown.split_once("## ZooKeeper's keys without").expect("all tables");
        let (_, differences) = others.split_once("## Values that Oxkeeper interprets").expect("all tables");
        let with_row = all()
            .filter(|key| !matches!(key.status, KeySupport::NoMeaning(_)) && !is_like_client_key(key))
            .count();
        assert_eq!(keys.lines().filter(|line| line.starts_with("| `")).count(), with_row);
        assert!(differences.contains("| `admin.enableServer` | `False` | False | Oxkeeper ignores case"));
    }

    #[test]
    fn the_marks_of_a_key_are_shown() {
        let page = markdown();
        for (name, marks) in [
            ("tickTime", [false, false]),
            ("maxClientCnxns", [false, true]),
            ("ssl.crlPath", [true, false]),
            ("memory.maxDataMb", [true, true]),
        ] {
            let row = page.lines().find(|row| row.starts_with(&format!("| `{name}`"))).expect(name);
            for shown in [row, text(name).as_str()] {
                assert_eq!(
                    ["Oxkeeper only.", "Reloadable."].map(|mark| shown.contains(mark)),
                    marks,
                    "{shown}"
                );
            }
        }
    }

    #[test]
    fn a_row_reads_as_a_sentence() {
        let page = markdown();
        for row in [
            "| `tickTime` (zoo.cfg only) | integer, at least 1, ms | 3000 | Length of a tick,",
            "| `<any other key>` (-Dzookeeper.\\<key>) | text |  | Unknown keys are kept",
            "- `syncEnabled` (-Dzookeeper.observer.syncEnabled)\n",
            "| `$JVMFLAGS` | environment variable |  | JVM flags for the server",
            "| `autopurge.snapRetainCount` (zoo.cfg only) | integer, at least 3, snapshots | 3 |",
        ] {
            assert!(page.contains(row), "{row}");
        }
    }
}
