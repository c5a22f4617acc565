//! Formats the results and errors of shell commands, as `zkCli.sh` text or as JSON.
//!
//! # Invariants
//!
//! * The text is exactly that of `zkCli.sh` and goes to the same stream, because scripts depend on it. The
//!   only difference is that control characters are escaped. Znode data that is piped to another program is
//!   written byte for byte, unless it is text and the locale has a Chinese character set. If that set lacks
//!   a character, the shell fails.
//! * JSON output is one object per line, and goes only to standard output.

use crate::client::{ClientError, WatchedEvent};
use crate::common::exit::ExitStatus;
use crate::common::output::{self, Destination};
use crate::error::Code;
use crate::os::zone::LocalTime;
use crate::types::text::{escape, escape_lines};
use crate::types::{Acl, Stat, perms};
use base64::Engine as _;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::fmt::Write as _;
use std::io::Write as _;

/// The format in which znode data is printed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DataFormat {
    /// UTF-8 text.
    Plain,
    Base64,
    /// A hex dump.
    Hex,
}

/// One item of a command's output.
#[derive(Clone, Debug)]
pub(crate) enum ShellOutput {
    /// A line on standard output. The first field is its key in JSON.
    Line(&'static str, String),
    /// A number on its own line of standard output. The first field is its key in JSON.
    Number(&'static str, i64),
    /// A line on standard error.
    Note(String),
    /// The path of a znode that was created. Like `zkCli.sh`, the text format prints it on standard error.
    Created(String),
    /// One path of a recursive listing.
    Path(String),
    /// The children of a znode and, if requested, its stat.
    Children(Vec<String>, Option<Stat>),
    /// The data of a znode and, if requested, its stat.
    Data(Option<Vec<u8>>, DataFormat, Option<Stat>),
    Stat(Stat),
    /// The ACL of a znode and, if requested, its stat.
    Acl(Vec<Acl>, Option<Stat>),
    /// A list of paths, printed in brackets. The first field is its key in JSON.
    List(&'static str, Vec<String>),
    /// The scheme and user of each identity of the session.
    Identities(Vec<(String, String)>),
    Event(WatchedEvent),
}

/// Prints the output of commands as text or as JSON.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ShellPrinter {
    /// Whether to print JSON instead of text.
    pub json: bool,
}

impl ShellPrinter {
    /// Prints one item. Write errors are ignored.
    pub(crate) fn print(self, answer: &ShellOutput) {
        let _ = self.try_print(answer);
    }

    /// Prints one item, and fails if standard output cannot be written.
    pub(crate) fn try_print(self, answer: &ShellOutput) -> std::io::Result<()> {
        // Data that is piped to a program must arrive unchanged, so it bypasses `render`. That method escapes
        // control characters, and returns a `String`, which cannot hold invalid UTF-8.
        if let ShellOutput::Data(Some(data), DataFormat::Plain, stat) = answer
            && !self.json
            && Destination::of_stdout() == Destination::Program
        {
            let mut out = Destination::Program.stdout();
            let text = std::str::from_utf8(data).inspect(|text| output::check_encodable(text));
            let data = text.map_or(Cow::Borrowed(&data[..]), output::encode);
            return out.write_all(&data).and_then(|()| write!(out, "\n{}", stat_text(stat.as_ref())));
        }
        let (out, err) = self.render(answer);
        let _ = output::stderr().write_all(err.as_bytes());
        output::check_encodable(&out);
        output::stdout().write_all(out.as_bytes())
    }

    /// Returns the text for standard output and the text for standard error.
    pub(crate) fn render(self, answer: &ShellOutput) -> (String, String) {
        if self.json {
            return (format!("{}\n", escape_lines(&to_json(answer).to_string())), String::new());
        }
        match answer {
            ShellOutput::Note(text) => (String::new(), format!("{text}\n")),
            ShellOutput::Created(path) => (String::new(), format!("Created {}\n", escape(path))),
            other => (to_text(other), String::new()),
        }
    }
}

fn to_text(answer: &ShellOutput) -> String {
    match answer {
        ShellOutput::Line(_, text) | ShellOutput::Note(text) => format!("{text}\n"),
        ShellOutput::Number(_, number) => format!("{number}\n"),
        ShellOutput::Created(path) | ShellOutput::Path(path) => format!("{}\n", escape(path)),
        ShellOutput::Children(names, stat) => {
            format!("[{}]\n{}", escape(&names.join(", ")), stat_text(stat.as_ref()))
        }
        ShellOutput::Data(data, format, stat) => {
            let bytes = data.as_deref().unwrap_or(b"null");
            format!("{}\n{}", format_data(bytes, *format), stat_text(stat.as_ref()))
        }
        ShellOutput::Stat(stat) => stat_text(Some(stat)),
        ShellOutput::Acl(list, stat) => {
            let mut text = String::new();
            for acl in list {
                let _ = writeln!(text, "{}\n: {}", id_text(acl), perms_text(acl.perms));
            }
            text + &stat_text(stat.as_ref())
        }
        ShellOutput::List(_, items) => format!("[{}]\n", escape(&items.join(", "))),
        ShellOutput::Identities(list) => {
            list.iter().fold("Auth scheme: User\n".to_owned(), |text, (scheme, user)| {
                format!("{text}{}: {}\n", escape(scheme), escape(user))
            })
        }
        ShellOutput::Event(event) => format!("\nWATCHER::\n\n{}\n", escape(&event.to_string())),
    }
}

fn to_json(answer: &ShellOutput) -> Value {
    match answer {
        ShellOutput::Line(name, text) => json!({ *name: text }),
        ShellOutput::Number(name, number) => json!({ *name: number }),
        ShellOutput::Note(text) => json!({ "note": text }),
        ShellOutput::Created(path) => json!({ "created": path }),
        ShellOutput::Path(path) => json!({ "path": path }),
        ShellOutput::Children(names, stat) => with_stat(json!({ "children": names }), stat.as_ref()),
        ShellOutput::Data(data, format, stat) => {
            with_stat(data_json(data.as_deref(), *format), stat.as_ref())
        }
        ShellOutput::Stat(stat) => with_stat(json!({}), Some(stat)),
        ShellOutput::Acl(list, stat) => {
            let entry =
                |a: &Acl| json!({ "scheme": a.id.scheme, "id": a.id.id, "perms": perms_text(a.perms) });
            with_stat(json!({ "acl": list.iter().map(entry).collect::<Vec<_>>() }), stat.as_ref())
        }
        ShellOutput::List(name, items) => json!({ *name: items }),
        ShellOutput::Identities(list) => {
            let entry = |(scheme, user): &(String, String)| json!({ "scheme": scheme, "user": user });
            json!({ "identities": list.iter().map(entry).collect::<Vec<_>>() })
        }
        ShellOutput::Event(e) => json!({ "event": {
            "state": format!("{:?}", e.state), "type": format!("{:?}", e.kind), "path": e.path, "zxid": e.zxid,
        } }),
    }
}

/// Converts znode data to JSON. Data that is not valid UTF-8 is encoded in Base64 so that nothing is lost.
fn data_json(data: Option<&[u8]>, format: DataFormat) -> Value {
    let Some(bytes) = data else { return json!({ "data": null, "encoding": "utf-8" }) };
    match (format, std::str::from_utf8(bytes)) {
        (DataFormat::Plain, Ok(text)) => json!({ "data": text, "encoding": "utf-8" }),
        _ => json!({ "data": format_data(bytes, DataFormat::Base64), "encoding": "base64" }),
    }
}

fn with_stat(mut object: Value, stat: Option<&Stat>) -> Value {
    if let (Some(map), Some(s)) = (object.as_object_mut(), stat) {
        let stat = json!({
            "czxid": s.czxid, "mzxid": s.mzxid, "ctime": s.ctime, "mtime": s.mtime, "version": s.version,
            "cversion": s.cversion, "aversion": s.aversion, "ephemeralOwner": s.ephemeral_owner,
            "dataLength": s.data_length, "numChildren": s.num_children, "pzxid": s.pzxid,
        });
        map.insert("stat".to_owned(), stat);
    }
    object
}

fn format_data(bytes: &[u8], format: DataFormat) -> String {
    match format {
        DataFormat::Plain => Destination::Terminal.data_text(bytes),
        DataFormat::Base64 => base64::engine::general_purpose::STANDARD.encode(bytes),
        DataFormat::Hex => hex_dump(bytes),
    }
}

/// Formats bytes like Netty's hex dump, without a trailing newline.
fn hex_dump(bytes: &[u8]) -> String {
    const RULE: &str = "+--------+-------------------------------------------------+----------------+";
    let mut text = String::new();
    if bytes.is_empty() {
        return text;
    }
    let _ = writeln!(text, "         +-------------------------------------------------+");
    let _ = writeln!(text, "         |  0  1  2  3  4  5  6  7  8  9  a  b  c  d  e  f |");
    let _ = writeln!(text, "{RULE}");
    for (row, chunk) in bytes.chunks(16).enumerate() {
        let hex: String = chunk.iter().map(|b| format!(" {b:02x}")).collect();
        let plain: String =
            chunk.iter().map(|b| if (0x20..0x7f).contains(b) { char::from(*b) } else { '.' }).collect();
        let _ = writeln!(text, "|{:08x}|{hex:48} |{plain:16}|", row * 16);
    }
    text + RULE
}

/// Formats a stat with one field per line. Returns an empty string for `None`.
fn stat_text(stat: Option<&Stat>) -> String {
    let Some(s) = stat else { return String::new() };
    let mut t = String::new();
    let _ = writeln!(t, "cZxid = 0x{:x}", s.czxid);
    let _ = writeln!(t, "ctime = {}", LocalTime::of(s.ctime).date());
    let _ = writeln!(t, "mZxid = 0x{:x}", s.mzxid);
    let _ = writeln!(t, "mtime = {}", LocalTime::of(s.mtime).date());
    let _ = writeln!(t, "pZxid = 0x{:x}", s.pzxid);
    let _ = writeln!(t, "cversion = {}", s.cversion);
    let _ = writeln!(t, "dataVersion = {}", s.version);
    let _ = writeln!(t, "aclVersion = {}", s.aversion);
    let _ = writeln!(t, "ephemeralOwner = 0x{:x}", s.ephemeral_owner);
    let _ = writeln!(t, "dataLength = {}", s.data_length);
    let _ = writeln!(t, "numChildren = {}", s.num_children);
    t
}

/// Formats the ID of an ACL entry in Jute's text form, as `zkCli.sh` prints it.
fn id_text(acl: &Acl) -> String {
    let quote = |text: &str| {
        let mut out = String::with_capacity(text.len());
        for c in text.chars() {
            match c {
                '\0' => out.push_str("%00"),
                '\n' => out.push_str("%0A"),
                '\r' => out.push_str("%0D"),
                ',' => out.push_str("%2C"),
                '}' => out.push_str("%7D"),
                '%' => out.push_str("%25"),
                c => out.push(c),
            }
        }
        escape(&out).into_owned()
    };
    format!("'{},'{}", quote(&acl.id.scheme), quote(&acl.id.id))
}

/// Formats permission bits as letters, in the order `cdrwa`.
pub(crate) fn perms_text(bits: i32) -> String {
    [(perms::CREATE, 'c'), (perms::DELETE, 'd'), (perms::READ, 'r'), (perms::WRITE, 'w'), (perms::ADMIN, 'a')]
        .iter()
        .filter(|(bit, _)| bits & bit != 0)
        .map(|(_, letter)| *letter)
        .collect()
}

/// The failure of a shell command: the message to print and the exit code.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ShellError {
    /// The message to print. An error created by `bad_arguments` has an empty message until `or_usage` fills
    /// in the usage text.
    pub message: String,
    /// The exit code of the shell if this was its last command.
    pub exit: ExitStatus,
    /// The ZooKeeper error code, if the error came from a server or from the session.
    pub code: Option<Code>,
}

impl ShellError {
    /// Creates an error for an invalid command line.
    pub(crate) fn usage(message: impl Into<String>) -> ShellError {
        ShellError { message: message.into(), exit: ExitStatus::Failure, code: None }
    }

    /// Creates an error without a message, for arguments that do not fit the command. The shell prints the
    /// command's usage text instead.
    pub(crate) fn bad_arguments() -> ShellError {
        ShellError::usage("")
    }

    /// Fills in the usage text if the error was created by `bad_arguments`. Other errors are returned
    /// unchanged.
    pub(crate) fn or_usage(self, usage: impl FnOnce() -> String) -> ShellError {
        if self.message.is_empty() { ShellError::usage(usage()) } else { self }
    }

    /// Prints the error, as JSON on standard output or as text on standard error.
    pub(crate) fn print(&self, voice: ShellPrinter) {
        if voice.json {
            let code = self.code.map(|c| format!("{c:?}"));
            let line =
                json!({ "error": { "message": self.message, "code": code, "exit": self.exit.number() } });
            let _ = writeln!(output::stdout(), "{line}");
        } else {
            let _ = writeln!(output::stderr(), "{}", self.message);
        }
    }
}

impl ShellError {
    /// Creates an error for a failed operation on `path`, which is empty if the operation has no path.
    pub(crate) fn from_client_error(e: &ClientError, path: &str) -> ShellError {
        ShellError {
            message: super::messages::error_message(e, path),
            exit: ExitStatus::Failure,
            code: Some(e.code()),
        }
    }
}

impl From<ClientError> for ShellError {
    fn from(e: ClientError) -> ShellError {
        ShellError::from_client_error(&e, "")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_dump_matches_netty() {
        let want = "         +-------------------------------------------------+\n         \
                    |  0  1  2  3  4  5  6  7  8  9  a  b  c  d  e  f |\n\
                    +--------+-------------------------------------------------+----------------+\n\
                    |00000000| 74 77 6f 20 77 6f 72 64 73                      |two words       |\n\
                    +--------+-------------------------------------------------+----------------+";
        assert_eq!(hex_dump(b"two words"), want);
        assert_eq!(hex_dump(&[0u8; 17]).lines().count(), 6);
    }

    #[test]
    fn text_and_json_are_written_to_the_right_streams() {
        let text = ShellPrinter { json: false };
        let json = ShellPrinter { json: true };
        assert_eq!(text.render(&ShellOutput::Created("/a".into())), (String::new(), "Created /a\n".into()));
        assert_eq!(json.render(&ShellOutput::Created("/a".into())).0, "{\"created\":\"/a\"}\n");
        let children = ShellOutput::Children(vec!["a".into(), "b".into()], None);
        assert_eq!(text.render(&children).0, "[a, b]\n");
        assert_eq!(json.render(&children).0, "{\"children\":[\"a\",\"b\"]}\n");
        assert_eq!(text.render(&ShellOutput::Data(None, DataFormat::Plain, None)).0, "null\n");
        let odd = ShellOutput::Data(Some(vec![0xff]), DataFormat::Plain, None);
        assert_eq!(json.render(&odd).0, "{\"data\":\"/w==\",\"encoding\":\"base64\"}\n");
        let acl = ShellOutput::Acl(vec![Acl::open()], None);
        assert_eq!(text.render(&acl).0, "'world,'anyone\n: cdrwa\n");
    }

    #[test]
    fn a_stat_has_its_eleven_lines() {
        let text = stat_text(Some(&Stat { czxid: 26, ephemeral_owner: -1, ..Stat::default() }));
        assert_eq!(text.lines().count(), 11);
        assert!(text.starts_with("cZxid = 0x1a\nctime = "));
        assert!(text.contains("ephemeralOwner = 0xffffffffffffffff\n"));
    }
}
