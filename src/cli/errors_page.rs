//! Generates `docs/reference/errors.md`, the list of error messages and their remedies, and tests that the committed
//! page is up to date.
//!
//! Exit codes, error codes and reason codes come from their tables in the code. The messages that stop a
//! server are listed here by hand.

use super::commands::acl::diagnosis::Cause;
use super::commands::doctor::codes::Doc;
use crate::auth::reason::Reason;
use crate::error::{self, ExitCode};
use std::fmt::Write as _;

const DAMAGE_REMEDY: &str =
    "restore the data from another member or [a backup](../guide/backup.md), or run `oxkeeper resolve`";

/// The messages that stop a server, by the module that produces them: a literal part of each, and the remedy.
const FATAL_MESSAGES: &[(&str, &[(&str, &str)])] = &[
    (
        "core/storage/recover/mod",
        &[
            (
                "no valid snapshot",
                "check dataDir and dataLogDir, or restore a snapshot; only when upgrading from \
                 ZooKeeper 3.4, set snapshot.trust.empty=true for one start",
            ),
            ("snapshot is damaged", DAMAGE_REMEDY),
        ],
    ),
    (
        "core/storage/recover/replay",
        &[
            ("transactions are missing or out of order", DAMAGE_REMEDY),
            ("part of the log is missing or corrupt", DAMAGE_REMEDY),
            ("but the valid transaction", DAMAGE_REMEDY),
            ("the file is not a transaction log", DAMAGE_REMEDY),
        ],
    ),
    (
        "core/storage/epoch",
        &[
            (
                "but the last transaction",
                "restore the whole data directory from a single source, or empty it so that the member \
                 fetches all data from the leader",
            ),
            (
                "which is less than currentEpoch",
                "restore acceptedEpoch and currentEpoch from the same source",
            ),
            ("does not contain a valid epoch", DAMAGE_REMEDY),
        ],
    ),
    ("core/storage/set_aside", &[("does not name a valid set of damaged files", DAMAGE_REMEDY)]),
    (
        "core/storage/recover/check",
        &[
            (
                "the replacement of this server's data was interrupted",
                "run the interrupted `oxkeeper restore` or `oxkeeper resolve` again, with `--force`",
            ),
            (
                "another oxkeeper process is using",
                "stop that process, or give each server its own directories",
            ),
            ("datadir.autocreate is false", "create the directory, or correct dataDir or dataLogDir"),
            (
                "is not writable",
                "make the server's user the owner of the directory, or mount the file system \
                 read-write",
            ),
            ("that do not belong there", "check whether dataDir and dataLogDir have been swapped or changed"),
        ],
    ),
    (
        "io/server/runtime/core_loop",
        &[(
            "writes can no longer be made durable",
            "the line before it gives the cause; if that is the disk, repair it (see `dmesg`) and \
                 restart the server",
        )],
    ),
    (
        "io/server/lifecycle/start",
        &[
            ("neither clientPort nor secureClientPort is set", "set one, such as clientPort=2181"),
            ("cannot start a thread", "raise the service's limit on tasks or memory"),
        ],
    ),
    (
        "io/server/ensemble/setup",
        &[
            ("the file myid is missing", "create it in dataDir, with the N of this server's server.N line"),
            ("there is no line server.", "add the line, or correct myid"),
        ],
    ),
    (
        "io/server/clients/ports",
        &[("cannot listen on", "free the port, or configure another port or an address of this machine")],
    ),
    (
        "io/server/telemetry/scrape/port",
        &[(
            "free the port, or set metricsProvider.",
            "stop the process that uses the metrics port, or choose another port",
        )],
    ),
    (
        "io/server/admin/mod",
        &[
            ("cannot set up TLS for the admin server", "run `oxkeeper doctor tls`"),
            (
                "cannot set up Kerberos for the admin server",
                "check admin.auth.kerberos.keytab and admin.auth.kerberos.principal",
            ),
            ("admin.auth.kerberos requires a keytab", "set admin.auth.kerberos.keytab"),
        ],
    ),
    (
        "io/kerberos/acceptor_credentials",
        &[(
            "the Kerberos library cannot use the keytab",
            "check krb5.conf, and run `oxkeeper doctor keytab`",
        )],
    ),
    (
        "io/server/admin/rescue",
        &[("config: rescue.socket:", "choose a path in a directory that the server's user can write to")],
    ),
    (
        "io/server/lifecycle/preflight",
        &[
            ("is not a directory", "choose another path"),
            ("config: audit.file:", "create the file's directory, and make the server's user its owner"),
            ("cannot resolve", "use an address or host name of this machine"),
        ],
    ),
    (
        "io/server/lifecycle/private_tmp",
        &[("private temporary directory", "move the data to /var/lib/oxkeeper")],
    ),
    (
        "io/server/lifecycle/session_secrets",
        &[("config: sessionSecret.file:", "make the file readable, or correct it as the message says")],
    ),
    (
        "io/server/lifecycle/warnings",
        &[(
            "(secrets.strictPermissions=true)",
            "other users can read files with secrets: run the commands in the message",
        )],
    ),
];

/// General classes of messages, each with the remedy that applies to the whole class.
const KINDS: &[(&str, &str)] = &[
    (
        "`cannot <do something>`, followed by a path and an error from the operating system",
        "free some disk space, grant access, correct the path, or check the disk (`dmesg`)",
    ),
    (
        "`disk:`, followed by a description of the damage and the file that it is in",
        "[a damaged member](../guide/damaged-members.md) can fetch the data from the leader again; otherwise \
         restore [a backup](../guide/backup.md)",
    ),
    ("`refused:` with `reason=`", "see [Reasons for refusals](#reasons-for-refusals)"),
    ("`bug:`", "report the bug, and include the server's log"),
    ("anything else", "the message itself says what to do, after a colon or a semicolon"),
];

fn fatal_messages_by_remedy() -> Vec<(Vec<&'static str>, &'static str)> {
    let mut rows: Vec<(Vec<&str>, &str)> = Vec::new();
    for &(message, remedy) in FATAL_MESSAGES.iter().flat_map(|(_, messages)| *messages) {
        match rows.iter_mut().find(|(_, other)| *other == remedy) {
            Some((messages, _)) => messages.push(message),
            None => rows.push((vec![message], remedy)),
        }
    }
    rows
}

/// Returns the complete page as Markdown.
fn page() -> String {
    let mut out = String::from(
        "# Errors and their remedies\n\n<!-- Generated. To update: OXKEEPER_WRITE_DOCS=1 cargo test --lib \
         errors_page -->\n\nMany messages begin with a prefix that names the source of the problem: client, \
         peer, disk, config, refused or bug. `oxkeeper doctor` can diagnose most authentication failures \
         automatically.\n",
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
    out += "\n## Messages that stop a server\n\nA member with damaged files first tries to \
         [repair itself](../guide/damaged-members.md), so wait for that before you restore its data. For errors in \
         zoo.cfg, the JAAS file, keytabs and key stores, `oxkeeper check` gives the cause and the remedy.\n\n\
         | the message contains | remedy |\n|---|---|\n";
    for (messages, remedy) in fatal_messages_by_remedy() {
        row(&mut out, &[&format!("`{}`", messages.join("`, `")), remedy]);
    }
    out += "\n## Error codes returned to clients\n\n| code | name | meaning | remedy |\n|---|---|---|---|\n";
    for code in error::ALL {
        let (meaning, remedy) = code.explained();
        row(&mut out, &[&code.number().to_string(), &format!("{code:?}"), meaning, remedy]);
    }
    out += "\n## Reasons for refusals\n\nThese codes appear in the log as `reason=`. For client ports, \
         they also appear in the audit log and in metrics. Only `acl can` reports `ACL_DENIED`.\n\n";
    out += "| reason | cause | remedy |\n|---|---|---|\n";
    for reason in Reason::ALL {
        row(&mut out, &[&format!("`{}`", reason.code()), reason.cause(), reason.remedy()]);
    }
    out += "\n## Doctor findings\n\n| code | cause | remedy |\n|---|---|---|\n";
    for doc in Doc::ALL {
        let (code, cause, remedy) = doc.text();
        row(&mut out, &[&format!("`{code}`"), cause, remedy]);
    }
    out += "\n## Findings of `acl can`\n\n| code | cause | remedy |\n|---|---|---|\n";
    for finding in [Cause::IdShape, Cause::Fencing, Cause::NoAdmin, Cause::SuperSet] {
        let (code, cause, remedy) = finding.text();
        row(&mut out, &[&format!("`{code}`"), cause, remedy]);
    }
    out += "\n## Kinds of messages\n\n| message | remedy |\n|---|---|\n";
    KINDS.iter().for_each(|(message, remedy)| row(&mut out, &[message, remedy]));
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

#[test]
fn the_committed_page_is_up_to_date() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/errors.md");
    let want = page();
    if std::env::var_os("OXKEEPER_WRITE_DOCS").is_some() {
        std::fs::write(path, &want).unwrap();
    }
    let have = std::fs::read_to_string(path).unwrap_or_default();
    assert!(
        have == want,
        "run the tests once with OXKEEPER_WRITE_DOCS=1 and commit docs/reference/errors.md"
    );
}

#[test]
fn the_listed_messages_are_those_of_the_server() {
    for (module, messages) in FATAL_MESSAGES {
        let source =
            std::fs::read_to_string(format!("{}/src/{module}.rs", env!("CARGO_MANIFEST_DIR"))).expect(module);
        for (message, _) in *messages {
            let key = message.strip_prefix("config: ").and_then(|rest| rest.strip_suffix(':'));
            let is_built = key.is_some_and(|key| source.contains(&format!("config(Some({key:?})")));
            assert!(is_built || source.contains(message), "{module} does not contain {message:?}");
        }
    }
}

#[test]
fn the_table_of_symptoms_names_codes_that_exist() {
    let manual = include_str!("../../docs/reference/authentication.md");
    let table = manual.lines().skip_while(|line| !line.starts_with("| Message or symptom |"));
    let rows: Vec<&str> = table.skip(2).take_while(|line| line.starts_with('|')).collect();
    assert_eq!(rows.len(), 26);
    let page = page();
    for row in rows {
        let column = row.split('|').nth(3).unwrap();
        for name in column.split('`').skip(1).step_by(2) {
            assert!(page.contains(&format!("| `{name}` |")), "{name}");
        }
    }
}
