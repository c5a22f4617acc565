//! Generates `docs/errors.md`, the list of error messages and their remedies, and tests that the committed
//! page is up to date.
//!
//! Exit codes, error codes and reason codes come from their tables in the code. Messages are extracted from
//! the source text, by searching for calls that take both a message and a remedy. A template such as
//! `{path:?}` appears on the page as `<path>`, or as `…` if the source has no useful name for the value.
//!
//! The search only follows string literals and plain `let` bindings. It misses a message that is passed to
//! the call through a tuple.

use super::doctor::codes::Doc;
use crate::auth::reason::Reason;
use crate::error::{self, ExitCode};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// The calls that take a message and a remedy. Each entry has the text to search for, the index of the
/// message argument, and the index of the remedy argument.
const MESSAGE_CALLS: &[(&str, usize, usize)] = &[
    ("StorageError::directory(", 0, 1),
    ("StorageError::epochs(", 0, 1),
    ("findings.error(", 2, 3),
    ("findings.warn(", 2, 3),
];

/// General classes of messages, each with the remedy that applies to the whole class.
const KINDS: &[(&str, &str)] = &[
    (
        "`cannot <do something>`, followed by a path and an error from the operating system",
        "free some disk space, grant access, correct the path, or check the disk (`dmesg`)",
    ),
    (
        "`disk:`, followed by a description of the damage and the file that it is in",
        "[a damaged member](damaged-members.md) can fetch the data from the leader again; otherwise \
         restore [a backup](backup.md)",
    ),
    ("`refused:` with `reason=`", "see [Reasons for refusals](#reasons-for-refusals)"),
    ("`bug:`", "report the bug, and include the server's log"),
    ("anything else", "the message itself says what to do, after a colon or a semicolon"),
];

/// Variable names that would mean nothing to an operator.
const VAGUE_NAMES: &[&str] = &[
    "by", "it", "known", "missing", "near", "needs", "odd", "of_zxid", "off", "other", "self", "text",
    "usual", "what", "why",
];

/// Returns the complete page as Markdown.
fn page() -> String {
    let mut out = String::from(
        "# Errors and their remedies\n\n<!-- Generated. To update: OXKEEPER_WRITE_DOCS=1 cargo test --lib \
         errors_page -->\n\nLook up an exit code, an error code or a message here to find out what it means \
         and what to do. Many messages begin with a prefix that names the source of the problem: client, \
         peer, disk, config, refused or bug. `oxkeeper doctor` can diagnose most authentication failures \
         automatically.\n\nIn the message tables, `…` and names in angle brackets, such as `<path>`, stand \
         for values that the actual message fills in. Alternative remedies are separated by a slash. These \
         tables are not exhaustive and may not show every remedy; the actual message gives the remedy that \
         applies.\n",
    );
    let row = |out: &mut String, cells: &[&str]| {
        let cells: Vec<String> = cells.iter().map(|text| cell(text)).collect();
        let _ = writeln!(out, "| {} |", cells.join(" | "));
    };
    out += "\n## Exit codes\n\n| code | meaning | remedy |\n|---|---|---|\n";
    for code in ExitCode::ALL {
        let (meaning, remedy) = code.explained();
        row(&mut out, &[&code.number().to_string(), meaning, remedy]);
    }
    out += "\nThese are the exit codes of `serve`. For those of `check` and `doctor`, see their `--help`.\n";
    out += "\n## Error codes returned to clients\n\n| code | name | meaning | remedy |\n|---|---|---|---|\n";
    for code in error::ALL {
        let (meaning, remedy) = code.explained();
        row(&mut out, &[&code.number().to_string(), &format!("{code:?}"), meaning, remedy]);
    }
    out += "\n## Reasons for refusals\n\nThese codes appear in the log as `reason=`. For client ports, \
         they also appear in the audit log and in metrics. Only `doctor` reports `ACL_DENIED`.\n\n";
    out += "| reason | cause | remedy |\n|---|---|---|\n";
    for reason in Reason::ALL {
        row(&mut out, &[&format!("`{}`", reason.code()), reason.cause(), reason.remedy()]);
    }
    out += "\n## Doctor findings\n\n| code | cause | remedy |\n|---|---|---|\n";
    for doc in Doc::ALL {
        let (code, cause, remedy) = doc.text();
        row(&mut out, &[&format!("`{code}`"), cause, remedy]);
    }
    out += "\n## Kinds of messages\n\n| message | remedy |\n|---|---|\n";
    KINDS.iter().for_each(|(message, remedy)| row(&mut out, &[message, remedy]));
    for (module, messages) in messages() {
        let topic = match module.as_str() {
            "cli" => "Command-line",
            "config" => "Configuration",
            "storage" => "Storage",
            other => other,
        };
        let _ = write!(out, "\n## {topic} messages\n\n| message | remedy |\n|---|---|\n");
        for (message, remedy) in messages {
            row(&mut out, &[&message, &remedy]);
        }
    }
    out
}

/// Escapes text for a Markdown table cell. Outside of backticks, Markdown would otherwise treat `<path>` as
/// an HTML tag.
fn cell(text: &str) -> String {
    let escaped = |(n, part): (usize, &str)| match n % 2 {
        0 => part.replace('\\', "\\\\").replace('<', "\\<"),
        _ => part.to_owned(),
    };
    let parts: Vec<String> = text.split('`').enumerate().map(escaped).collect();
    parts.join("`").replace('|', "\\|").replace('\n', " ")
}

/// Returns the messages and their remedies, grouped by top-level module.
fn messages() -> BTreeMap<String, BTreeMap<String, String>> {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut files = Vec::new();
    collect_sources(&src, &mut files);
    files.sort();
    let mut modules: BTreeMap<String, BTreeMap<String, String>> = BTreeMap::new();
    for file in files {
        let text = std::fs::read_to_string(&file).unwrap();
        let text = text.split("#[cfg(test)]\nmod tests").next().unwrap_or_default();
        let inside = file.strip_prefix(&src).unwrap();
        let module = inside.iter().next().unwrap().to_string_lossy().trim_end_matches(".rs").to_owned();
        let found = modules.entry(module).or_default();
        for (maker, what, remedy) in MESSAGE_CALLS {
            for (at, _) in text.match_indices(maker) {
                // Skip matches that are only the end of a longer name or path.
                if text[..at].ends_with(|c: char| c.is_alphanumeric() || c == '_' || c == ':') {
                    continue;
                }
                extract_messages(text, at, maker, *what, *remedy, found);
            }
        }
    }
    modules.retain(|_, messages| !messages.is_empty());
    modules
}

/// Adds the source files under `dir` to `files`, except for tests and this file.
fn collect_sources(dir: &Path, files: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() && name != "tests" && name != "golden" {
            collect_sources(&path, files);
        } else if name.ends_with(".rs") && !name.contains("tests") && name != "errors_page.rs" {
            files.push(path);
        }
    }
}

/// Extracts the messages and the remedy from the call at offset `at` of `text`, and adds them to `found`.
/// `what` and `remedy` are the indexes of those arguments.
fn extract_messages(
    text: &str,
    at: usize,
    maker: &str,
    what: usize,
    remedy: usize,
    found: &mut BTreeMap<String, String>,
) {
    let args = arguments(&text[at + maker.len()..]);
    let texts_of = |i: usize| args.get(i).map(|arg| resolve(text, at, arg)).unwrap_or_default();
    let remedy = texts_of(remedy).join(" / ");
    if remedy.is_empty() {
        return;
    }
    for message in texts_of(what).into_iter().filter(|m| has_own_words(m)) {
        found.entry(message).or_insert_with(|| remedy.clone());
    }
}

/// Whether a message has enough fixed text to be recognized, unlike `<path>: …`.
fn has_own_words(message: &str) -> bool {
    message.split_whitespace().filter(|word| word.starts_with(char::is_alphabetic)).count() > 1
}

/// Returns the length in bytes of the string literal at the start of `text`, including its quotes.
fn literal_len(text: &str) -> usize {
    let mut escaped = false;
    for (i, c) in text.char_indices().skip(1) {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => return i + 1,
            _ => {}
        }
    }
    text.len()
}

/// Splits the arguments of a call. `text` starts directly after the opening parenthesis.
fn arguments(text: &str) -> Vec<String> {
    let mut args = Vec::new();
    let mut arg = String::new();
    let mut depth = 0usize;
    let mut i = 0;
    while let Some(c) = text[i..].chars().next() {
        let len = if c == '"' { literal_len(&text[i..]) } else { c.len_utf8() };
        match c {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' if depth == 0 => break,
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
        match c {
            ',' if depth == 0 => args.push(std::mem::take(&mut arg)),
            _ => arg += &text[i..i + len],
        }
        i += len;
    }
    args.push(arg);
    args
}

/// Returns the string literals in an expression, unescaped as they would be printed, and with placeholders
/// instead of templates.
fn literals(expression: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut i = 0;
    while let Some(at) = expression[i..].find('"') {
        let len = literal_len(&expression[i + at..]);
        let body = &expression[i + at + 1..i + at + len.max(2) - 1];
        let mut text = String::new();
        // A backslash at the end of a line continues the literal on the next line, without its indentation.
        for part in body.split("\\\n") {
            text += if text.is_empty() { part } else { part.trim_start() };
        }
        i += at + len;
        // The first element is the empty text between the literal and the comma after it.
        let values = arguments(&expression[i..]);
        found.push(fill_templates(&text.replace("\\\"", "\"").replace("\\\\", "\\"), &values[1..]));
    }
    found
}

/// Replaces each template in a format string by a placeholder. `values` are the arguments that follow the
/// string, as source text.
fn fill_templates(format: &str, values: &[String]) -> String {
    let mut out = String::new();
    let mut positional = values.iter();
    let mut rest = format;
    while let Some(c) = rest.chars().next() {
        if rest.starts_with("{{") || rest.starts_with("}}") {
            out.push(c);
            rest = &rest[2..];
        } else if let Some((template, after)) = rest.strip_prefix('{').and_then(|r| r.split_once('}')) {
            let capture = template.split(':').next().unwrap_or_default();
            let value = match capture.parse::<usize>() {
                Ok(index) => values.get(index).map(String::as_str),
                Err(_) if capture.is_empty() => positional.next().map(String::as_str),
                Err(_) => Some(capture),
            };
            out += &value.and_then(value_name).map_or_else(|| "…".to_owned(), |name| format!("<{name}>"));
            rest = after;
        } else {
            out.push(c);
            rest = &rest[c.len_utf8()..];
        }
    }
    out
}

/// Derives a name for an operator from an expression: its last variable or field, such as `path` for
/// `self.path.display()`. Returns `None` if the expression computes something, or if the name is vague.
fn value_name(expression: &str) -> Option<String> {
    let expression = expression.split('"').next()?.trim().trim_start_matches(['&', '*']);
    if expression.ends_with(".len()") {
        return Some("count".to_owned());
    }
    if expression.contains(['+', '-', '*', '/', '|', '{', '[', ',']) {
        return None;
    }
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let name = expression
        .split_inclusive(|c| !is_word(c))
        .filter(|token| !token.ends_with(['(', '!', ':']))
        .map(|token| token.trim_end_matches(|c| !is_word(c)))
        .rfind(|word| word.starts_with(|c: char| c.is_ascii_alphabetic()))?
        .to_lowercase();
    (name.len() > 1 && !VAGUE_NAMES.contains(&name.as_str())).then(|| name.replace('_', "-"))
}

/// Returns the string literals in an argument. If the argument is a variable, returns those in the last `let`
/// that binds it before offset `at`.
fn resolve(text: &str, at: usize, arg: &str) -> Vec<String> {
    let direct = literals(arg);
    if !direct.is_empty() {
        return direct;
    }
    if arg.contains(".to_string()") {
        return Vec::new(); // The text of another error, which has no literal here.
    }
    let name: String = arg
        .trim()
        .trim_start_matches(['&', '*'])
        .chars()
        .take_while(|c| c.is_ascii_alphanumeric() || *c == '_')
        .collect();
    // Search only the enclosing function. The same name in another function is a different variable.
    let function = [" fn ", "\nfn "].iter().filter_map(|f| text[..at].rfind(f)).max().unwrap_or(0);
    let before = &text[function..at];
    let binds_name = |position: &usize| {
        let pattern = before[*position..].split(['=', ':']).next().unwrap_or_default();
        pattern.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').any(|word| word == name)
    };
    match before.rmatch_indices("let ").map(|(position, _)| position).find(binds_name) {
        // A destructuring `let` shadows earlier bindings, but its literals cannot be attributed to one name.
        Some(position) if !name.is_empty() && before[position..].starts_with(&format!("let {name}")) => {
            let rest = &before[position..];
            // Find the semicolon that ends the statement, skipping any inside string literals.
            let mut i = 0;
            while let Some(c) = rest[i..].chars().next().filter(|c| *c != ';') {
                i += if c == '"' { literal_len(&rest[i..]) } else { c.len_utf8() };
            }
            literals(&rest[..i])
        }
        _ => Vec::new(),
    }
}

#[test]
fn the_committed_page_is_up_to_date() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/errors.md");
    let want = page();
    if std::env::var_os("OXKEEPER_WRITE_DOCS").is_some() {
        std::fs::write(path, &want).unwrap();
    }
    let have = std::fs::read_to_string(path).unwrap_or_default();
    assert!(have == want, "run the tests once with OXKEEPER_WRITE_DOCS=1 and commit docs/errors.md");
}

#[test]
fn messages_and_remedies_are_extracted_from_source_text() {
    let code = r#"let what = format!("{} is; not {key}", 1);
        let remedy = "do \
            this";
        Err(StorageError::directory(what, remedy))"#;
    let mut found = BTreeMap::new();
    let at = code.find("StorageError").unwrap();
    extract_messages(code, at, "StorageError::directory(", 0, 1, &mut found);
    assert_eq!(found.into_iter().collect::<Vec<_>>(), [("… is; not <key>".to_owned(), "do this".to_owned())]);
    assert_eq!(arguments(r#"a(b, c), "x, \")", d) rest"#), ["a(b, c)", r#" "x, \")""#, " d"]);
}

#[test]
fn a_variable_resolves_to_its_latest_binding() {
    let code = "let what = \"old\"; let remedy = \"old\"; let (what, _) = explain(); let remedy =\n \"new\";";
    assert_eq!(resolve(code, code.len(), "remedy"), ["new"]);
    assert!(resolve(code, code.len(), "what").is_empty());
}

#[test]
fn templates_become_placeholders() {
    for (code, text) in [
        (r#"format!("{} in {data_dir:?}", self.path.display())"#, "<path> in <data-dir>"),
        (r#"format!("{:#x} of {}: {why}", zxid.0, files.len())"#, "<zxid> of <count>: …"),
        (r#"format!("{1} or {0:>8}", clip(&name), n - 1)"#, "… or <name>"),
        (r#"format!("${{{}}} {e}", key)"#, "${<key>} …"),
    ] {
        assert_eq!(literals(code), [text]);
    }
}

#[test]
fn the_page_has_no_raw_templates() {
    let page = page();
    let raw: Vec<&str> = page.lines().filter(|line| line.contains(['{', '}'])).collect();
    assert!(raw.is_empty(), "{raw:#?}");
}

#[test]
fn storage_and_config_messages_are_found() {
    let modules = messages();
    for module in ["storage", "config"] {
        assert!(modules.get(module).is_some_and(|m| m.len() > 2), "{module}");
    }
}
