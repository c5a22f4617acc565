//! The tree browser: one znode with its data, ACL and children.
//!
//! # Invariants
//!
//! * What the ACL does not let the caller see is not in [`Znode`]; this module decides nothing about rights.

use super::html::{Cell, encode, escape, facts, heading, note, table};
use crate::limits::{CONSOLE_ANCESTOR_BYTES, CONSOLE_JSON_DEPTH, CONSOLE_ROWS};
use crate::types::decision::RecordsOfZnode;
use crate::types::java::java_iso8601;
use crate::types::{Acl, Stat, perms};

/// A znode, as far as the caller may see it.
#[derive(Debug, Clone)]
pub enum Znode {
    /// There is none.
    Missing,
    /// Its ACL does not let the caller read it.
    Forbidden {
        /// Its ACL, where the caller may see that.
        acl: Option<Vec<Acl>>,
    },
    Shown {
        /// What is known about it.
        stat: Stat,
        /// The first bytes of its data; `None` without data.
        data: Option<Vec<u8>>,
        acl: Vec<Acl>,
        /// Names of children, the first ones.
        children: Vec<String>,
    },
}

/// What was searched for below a znode.
#[derive(Debug)]
pub struct Search<'a> {
    /// A part of the name.
    pub part: &'a str,
    /// Where it is in a name.
    pub paths: Vec<String>,
    /// There may be more.
    pub cut: bool,
}

/// The audit log's records of a znode.
pub fn audit_trail(records: &RecordsOfZnode) -> String {
    let rows = records.newest.iter().map(|record| {
        let columns = [&record.time, &record.who, &record.address, &record.operation, &record.result];
        columns.map(|text| Cell::text(&**text)).to_vec()
    });
    let mut html = heading("Audit trail");
    html.push_str(&table(&["Time", "Who", "From", "Operation", "Result"], &rows.collect::<Vec<_>>()));
    if records.cut {
        html.push_str(&note("There may be older records in the audit files."));
    }
    html
}

/// The page; data `as_hex`, or as it can be read best.
pub fn tree(path: &str, znode: &Znode, as_hex: bool, found: Option<&Search<'_>>) -> String {
    let mut html = form(path, found.map_or("", |found| found.part));
    if let Some(found) = found {
        html.push_str(&heading(&format!("Found below {path}")));
        let rows =
            found.paths.iter().map(|path| vec![Cell::Znode { path: path.clone(), text: path.clone() }]);
        html.push_str(&table(&["Znode"], &rows.collect::<Vec<_>>()));
        if found.cut {
            html.push_str(&note("There may be more: search further down, or for more of the name."));
        }
    }
    match znode {
        Znode::Missing => html.push_str(&note("There is no such znode.")),
        Znode::Forbidden { acl } => {
            html.push_str(&note(
                "Its ACL does not let you read it. Who you are here: admin.auth in zoo.cfg; or use oxkeeper shell.",
            ));
            if let Some(acl) = acl {
                html.push_str(&heading("ACL"));
                html.push_str(&acl_table(acl));
            }
        }
        Znode::Shown { stat, data, acl, children } => {
            html.push_str(&heading("Children"));
            let rows = children.iter().map(|name| {
                let path = if path == "/" { format!("/{name}") } else { format!("{path}/{name}") };
                vec![Cell::Znode { path, text: name.clone() }]
            });
            html.push_str(&table(&["Name"], &rows.collect::<Vec<_>>()));
            let total = usize::try_from(stat.num_children).unwrap_or(0);
            if total > children.len() {
                html.push_str(&note(&format!("{} of {total} are shown", children.len())));
            }
            html.push_str(&heading("Data"));
            html.push_str(&data_html(path, data.as_deref(), stat.data_length, as_hex));
            html.push_str(&heading("ACL"));
            html.push_str(&acl_table(acl));
            html.push_str(&heading("Stat"));
            html.push_str(&stat_facts(stat));
        }
    }
    html
}

/// The path with links to its ancestors: to the first ones, as far as [`CONSOLE_ANCESTOR_BYTES`] go, and to its parent.
fn breadcrumbs(path: &str) -> String {
    let mut html = String::from("<a href=\"/console/tree?path=/\">/</a>");
    let mut ancestor = String::new();
    let mut linked_bytes = 0;
    let names = || path.split('/').filter(|name| !name.is_empty());
    let depth = names().count();
    for (level, name) in names().enumerate() {
        html.push_str(if level == 0 { " " } else { " / " });
        ancestor.push('/');
        ancestor.push_str(name);
        linked_bytes += ancestor.len();
        if linked_bytes <= CONSOLE_ANCESTOR_BYTES || level + 2 == depth {
            html.push_str(&Cell::Znode { path: ancestor.clone(), text: name.to_owned() }.html());
        } else {
            html.push_str(&escape(name));
        }
    }
    html
}

/// The way up, to any path, and the search below this one.
fn form(path: &str, part: &str) -> String {
    let crumbs = breadcrumbs(path);
    format!(
        "<p>{crumbs}</p>\n<form action=\"/console/tree\" method=\"get\"><input name=\"path\" value=\"{0}\" \
         aria-label=\"Path\"><button>Go</button></form>\n<form action=\"/console/tree\" method=\"get\">\
         <input type=\"hidden\" name=\"path\" value=\"{0}\"><input name=\"find\" value=\"{1}\" \
         placeholder=\"part of a name\" aria-label=\"Part of a name\"><button>Find below</button></form>\n",
        escape(path),
        escape(part)
    )
}

fn data_html(path: &str, data: Option<&[u8]>, length: i32, as_hex: bool) -> String {
    let Some(data) = data else { return note("none") };
    let shown = match std::str::from_utf8(data) {
        _ if as_hex => hex(data),
        Ok(text) => escape(&indented(text).unwrap_or_else(|| text.to_owned())),
        // The cut may have gone through a character.
        Err(e) if e.error_len().is_none() => {
            escape(&String::from_utf8_lossy(data.get(..e.valid_up_to()).unwrap_or(&[])))
        }
        Err(_) => hex(data),
    };
    let cut = i32::try_from(data.len()).is_ok_and(|shown| shown < length);
    let mut html = format!("<pre>{shown}</pre>\n");
    html.push_str(&note(&if cut {
        format!("the first {} of {length} bytes", data.len())
    } else {
        format!("{length} bytes")
    }));
    let (other, name) = if as_hex { ("", "as text") } else { ("&as=hex", "as bytes") };
    html.push_str(&format!(
        "<p><a href=\"/console/tree?path={}{}\">{name}</a></p>\n",
        encode(path),
        escape(other)
    ));
    html
}

/// JSON with a line for each value, every token as it was written; `None` for any other text, and for JSON that
/// is nested too deeply.
fn indented(text: &str) -> Option<String> {
    let text = text.trim();
    if !text.starts_with(['{', '[']) || serde_json::from_str::<serde::de::IgnoredAny>(text).is_err() {
        return None;
    }
    let (mut out, mut depth, mut quoted, mut escaped) =
        (String::with_capacity(text.len() * 2), 0, false, false);
    let line = |out: &mut String, depth: usize| {
        out.push('\n');
        (0..depth).for_each(|_| out.push_str("  "));
    };
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        if quoted {
            out.push(c);
            quoted = escaped || c != '"';
            escaped = !escaped && c == '\\';
            continue;
        }
        match c {
            c if c.is_whitespace() => {}
            '{' | '[' => {
                out.push(c);
                while chars.next_if(|c| c.is_whitespace()).is_some() {}
                if !matches!(chars.peek(), Some('}' | ']')) {
                    depth += 1;
                    if depth > CONSOLE_JSON_DEPTH {
                        return None;
                    }
                    line(&mut out, depth);
                } else {
                    out.extend(chars.next());
                }
            }
            '}' | ']' => {
                depth -= 1;
                line(&mut out, depth);
                out.push(c);
            }
            ',' => {
                out.push(c);
                line(&mut out, depth);
            }
            ':' => out.push_str(": "),
            c => {
                quoted = c == '"';
                out.push(c);
            }
        }
    }
    Some(out)
}

fn hex(data: &[u8]) -> String {
    let lines = data.chunks(16).enumerate().map(|(n, chunk)| {
        let bytes: Vec<String> = chunk.iter().map(|b| format!("{b:02x}")).collect();
        let text: String =
            chunk.iter().map(|b| if b.is_ascii_graphic() { char::from(*b) } else { '.' }).collect();
        format!("{:08x}  {:<47}  {}\n", n * 16, bytes.join(" "), escape(&text))
    });
    lines.collect()
}

fn acl_table(acl: &[Acl]) -> String {
    let rows = acl.iter().take(CONSOLE_ROWS).map(|entry| {
        let open = entry.id.scheme == "world" && entry.perms & !perms::READ != 0;
        let id = format!("{}:{}", entry.id.scheme, entry.id.id);
        let who = if open { Cell::State(false, id) } else { Cell::text(id) };
        vec![who, Cell::text(letters(entry.perms)), Cell::text(in_words(entry))]
    });
    let mut html = table(&["Identity", "Rights", "In words"], &rows.collect::<Vec<_>>());
    if acl.len() > CONSOLE_ROWS {
        html.push_str(&note(&format!("{CONSOLE_ROWS} of {} entries are shown", acl.len())));
    }
    html
}

/// What an entry allows, as one would say it.
fn in_words(entry: &Acl) -> String {
    let who = match (entry.id.scheme.as_str(), entry.id.id.as_str()) {
        ("world", _) => "everybody".to_owned(),
        ("auth", _) => "whoever made it".to_owned(),
        ("ip", address) => format!("whoever comes from {address}"),
        ("digest", id) => id.split(':').next().unwrap_or(id).to_owned(),
        (_, id) => id.to_owned(),
    };
    if entry.perms & perms::ALL == perms::ALL {
        return format!("{who} may do everything");
    }
    let all = [
        (perms::READ, "read"),
        (perms::WRITE, "write"),
        (perms::CREATE, "create children"),
        (perms::DELETE, "delete children"),
        (perms::ADMIN, "change the ACL"),
    ];
    let may: Vec<&str> = all.iter().filter(|(bit, _)| entry.perms & bit != 0).map(|(_, may)| *may).collect();
    match may.split_last() {
        None => format!("{who} may do nothing"),
        Some((last, [])) => format!("{who} may {last}"),
        Some((last, others)) => format!("{who} may {} and {last}", others.join(", ")),
    }
}

/// `cdrwa`, as zkCli prints rights.
fn letters(of: i32) -> String {
    let all = [
        (perms::CREATE, 'c'),
        (perms::DELETE, 'd'),
        (perms::READ, 'r'),
        (perms::WRITE, 'w'),
        (perms::ADMIN, 'a'),
    ];
    all.iter().filter(|(bit, _)| of & bit != 0).map(|(_, letter)| letter).collect()
}

fn stat_facts(stat: &Stat) -> String {
    let zxid = |zxid: i64| Cell::text(format!("0x{zxid:x}"));
    let time = |ms: i64| Cell::text(java_iso8601(ms));
    let owner = match stat.ephemeral_owner {
        0 => Cell::text("none"),
        id => Cell::text(format!("0x{id:x}")),
    };
    facts(&[
        ("Created", time(stat.ctime)),
        ("Changed", time(stat.mtime)),
        ("czxid", zxid(stat.czxid)),
        ("mzxid", zxid(stat.mzxid)),
        ("pzxid", zxid(stat.pzxid)),
        (
            "Versions of data / children / ACL",
            Cell::text(format!("{} / {} / {}", stat.version, stat.cversion, stat.aversion)),
        ),
        ("Ephemeral owner", owner),
        ("Children", Cell::text(stat.num_children.to_string())),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_text_or_bytes_and_never_markup() {
        let data_html = |data: Option<&[u8]>, length| data_html("/", data, length, false);
        assert!(data_html(Some(b"<script>"), 8).contains("&lt;script&gt;"));
        assert!(data_html(Some(&[0xff, b'<', 0]), 3).contains("00000000  ff 3c 00"));
        assert!(
            data_html(Some("gr\u{fc}".as_bytes().get(..3).unwrap_or_default()), 4).contains("<pre>gr</pre>")
        );
        assert!(data_html(None, 0).contains("none"));
        let html = tree("/a/<b>", &Znode::Missing, false, None);
        assert!(!html.contains("<b>") && html.contains("%3Cb%3E"), "{html}");
    }

    #[test]
    fn json_is_indented_and_anything_can_be_seen_as_bytes() {
        let json = data_html("/a", Some(b"{\"a\":[1,2]}"), 11, false);
        assert!(
            json.contains("{\n  &quot;a&quot;: [\n    1,") && json.contains("path=/a&amp;as=hex"),
            "{json}"
        );
        let text = r#" {"z":[ ] , "a" : 1.0, "q":"a\"}, {" } "#;
        let lines = "{\n  \"z\": [],\n  \"a\": 1.0,\n  \"q\": \"a\\\"}, {\"\n}";
        assert_eq!(indented(text).as_deref(), Some(lines));
        assert!(data_html("/a", Some(b"12"), 2, false).contains("<pre>12</pre>"));
        assert!(data_html("/a", Some(b"{}"), 2, true).contains("00000000  7b 7d"));
    }

    #[test]
    fn a_deep_path_links_its_first_ancestors_and_its_parent() {
        assert_eq!(breadcrumbs("/a/b/c").matches("<a ").count(), 4);
        let parent = "/a".repeat(1000);
        let html = breadcrumbs(&format!("{parent}/b"));
        assert!(
            html.contains("path=/a/a\"") && html.ends_with(&format!("path={parent}\">a</a> / b")),
            "{html}"
        );
        assert!(html.len() < 10 * parent.len(), "{}", html.len());
    }

    #[test]
    fn a_long_acl_is_cut_and_says_so() {
        let html = acl_table(&vec![Acl::open(); 5 * CONSOLE_ROWS]);
        assert_eq!(html.matches("world:anyone").count(), CONSOLE_ROWS);
        assert!(html.contains("entries are shown"));
    }

    #[test]
    fn an_acl_is_said_in_words() {
        let said =
            |scheme: &str, id: &str, perms| in_words(&Acl { perms, id: crate::types::Id::new(scheme, id) });
        assert_eq!(said("world", "anyone", perms::READ), "everybody may read");
        assert_eq!(said("sasl", "hbase", perms::ALL), "hbase may do everything");
        assert_eq!(said("digest", "bob:hash", perms::READ | perms::WRITE), "bob may read and write");
        let three = perms::READ | perms::CREATE | perms::DELETE;
        assert_eq!(
            said("ip", "10.0.0.0/8", three),
            "whoever comes from 10.0.0.0/8 may read, create children and delete children"
        );
    }

    #[test]
    fn rights_are_letters() {
        assert_eq!(letters(perms::ALL), "cdrwa");
        assert_eq!(letters(perms::READ | perms::ADMIN), "ra");
    }
}
