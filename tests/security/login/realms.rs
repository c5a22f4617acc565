//! Logs in with every supported client in a setup that resembles Active Directory, with one user from the
//! server's realm and one from a trusted realm.
//!
//! Both users are called alice, so only the realm distinguishes them. Each client creates a znode that only
//! its user may access. The tickets are as large as those that Active Directory issues to members of many
//! groups.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::login::site::{SERVICE, Site, start};
use crate::need;
use crate::support::active_directory::CANONICAL;
use crate::support::server::{Kind, Server};
use crate::support::{cache, java, ox, process, skip};

/// The time limit for one run of a client.
const LIMIT: Duration = Duration::from_secs(60);

/// The size of the authorization data in a ticket, in bytes. It corresponds to several hundred groups.
const AUTHORIZATION_DATA_BYTES: usize = 40_000;

/// Each user's principal, and the id that it maps to in ACLs.
const USERS: [(&str, &str); 2] = [("alice@CORP.TEST", "alice"), ("alice@USERS.TEST", "alice@USERS.TEST")];

/// Logs in with one kind of client, and returns the identity that the client printed.
type Login = fn(&Site, &Server, &User) -> Result<String, String>;

const CLIENTS: [(&str, Login); 6] = [
    ("Java 3.9.6", |site, server, user| by_java(Kind::Java396, site, server, user)),
    ("Java 3.8.6", |site, server, user| by_java(Kind::Java386, site, server, user)),
    ("C client", |site, server, user| by_program(&cache::c_sasl()?, site, server, user)),
    ("Rust client", |site, server, user| by_program(&cache::rust_client()?, site, server, user)),
    ("kazoo", by_kazoo),
    ("oxkeeper shell", by_shell),
];

/// A user and their Kerberos credential cache.
struct User {
    principal: &'static str,
    tickets: PathBuf,
    /// The size of the user's service ticket, in bytes.
    ticket: usize,
}

/// The script for ZooKeeper's command-line client and for `oxkeeper shell`, which accept the same commands.
const SCRIPT: &str = "whoami\ncreate /NAME x auth::cdrwa\nquit\n";

/// Converts the output of `whoami` to the format in which the other clients report the result of a login.
fn login_outcome(output: &str) -> String {
    let id = output.lines().find_map(|line| line.trim().strip_prefix("sasl: "));
    id.map_or_else(|| format!("refused ({output})"), |id| format!("in as {id}"))
}

/// Writes a copy of `SCRIPT` with a znode name that is unique to this client and user, and returns its path.
fn script(site: &Site, client: &str, user: &User) -> PathBuf {
    let name = format!("{client}-{}", user.principal);
    let path = site.realm.path(&format!("{name}.script"));
    std::fs::write(&path, SCRIPT.replace("NAME", &name)).expect("a file");
    path
}

/// Logs in with a Java client, which connects to the short host name and requests a ticket for the canonical
/// name.
fn by_java(kind: Kind, site: &Site, server: &Server, user: &User) -> Result<String, String> {
    let write = |name: &str, text: &str| {
        let path = site.realm.path(name);
        std::fs::write(&path, text).map(|()| path.display().to_string()).map_err(|e| e.to_string())
    };
    let hosts = write("hosts", &format!("127.0.0.1 {CANONICAL} zk1\n"))?;
    let module = "com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true doNotPrompt=true";
    let tickets = user.tickets.display();
    let jaas = write("tickets.jaas", &format!("Client {{ {module} ticketCache=\"{tickets}\"; }};\n"))?;
    let mut command = java::zkcli_plain(kind, &format!("zk1:{}", server.port()))?;
    let mut flags = site.realm.java_flags();
    flags.push(format!("-Djava.security.auth.login.config={jaas} -Djdk.net.hosts.file={hosts}"));
    flags.push("-Dsun.security.krb5.debug=true".to_owned());
    command.env("JAVA_TOOL_OPTIONS", flags.join(" "));
    let script = script(site, &format!("{kind:?}"), user);
    let (_, output) = process::run(command, Some(&script), LIMIT)?;
    let answers = output.lines().filter_map(|line| line.split_once("#bytes read=")?.1.trim().parse().ok());
    let largest = answers.max().unwrap_or(0);
    assert!(largest >= user.ticket, "Java got a ticket of {largest} bytes: {output}");
    Ok(login_outcome(&output))
}

/// Logs in with a small program that authenticates once (`login.c` or `rust/login.rs` in
/// `tests/interop/clients/sasl`).
fn by_program(program: &Path, site: &Site, server: &Server, user: &User) -> Result<String, String> {
    let mut command = Command::new(program);
    command.args([
        &format!("localhost:{}", server.port()),
        "GSSAPI",
        "zookeeper",
        "localhost",
        "-",
        "/dev/null",
    ]);
    command.envs(site.realm.env_with(&user.tickets));
    let (_, output) = process::run(command, None, LIMIT)?;
    Ok(output.lines().last().unwrap_or_default().to_owned())
}

fn by_kazoo(site: &Site, server: &Server, user: &User) -> Result<String, String> {
    let case = serde_json::json!({
        "env": { "KRB5CCNAME": format!("FILE:{}", user.tickets.display()) },
        "options": { "mechanism": "GSSAPI", "service": "zookeeper" },
    });
    let server = format!("localhost:{}", server.port());
    let work = serde_json::json!({ "servers": { "ours": server }, "cases": { "ticket": case } });
    let mut command = Command::new(cache::kazoo_python()?);
    command
        .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/interop/clients/sasl/drive.py"))
        .arg(work.to_string());
    command.envs(site.realm.env()).env("PYTHONDONTWRITEBYTECODE", "1");
    let (_, output) = process::run(command, None, LIMIT)?;
    let outcome = output.lines().find_map(|line| line.strip_prefix("ticket\tours\t"));
    outcome.map(str::to_owned).ok_or(output)
}

fn by_shell(site: &Site, server: &Server, user: &User) -> Result<String, String> {
    let command = shell(site, server, user, &[]);
    process::run(command, Some(&script(site, "shell", user)), LIMIT).map(|(_, output)| login_outcome(&output))
}

/// Builds an `oxkeeper shell` command that uses the user's credential cache.
fn shell(site: &Site, server: &Server, user: &User, words: &[&str]) -> Command {
    let address = format!("localhost:{}", server.port());
    let mut command = ox::command(&["shell", "-server", &address, "-waitforconnection"]);
    command.arg("--ccache").arg(format!("FILE:{}", user.tickets.display())).args(words);
    command.envs(site.realm.env());
    command
}

/// Gives each user a service ticket that is as large as that of a member of many groups.
fn enlarge(site: &Site, users: &mut [User]) -> Result<(), String> {
    let program = site.realm.path("ticket");
    let mut compiler = Command::new("cc");
    compiler.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/security/login/ticket.c"));
    compiler.args(["-lkrb5", "-o"]).arg(&program);
    let (status, output) = process::run(compiler, None, LIMIT)?;
    if !status.success() {
        return Err(format!("cc (with the headers of MIT Kerberos): {output}"));
    }
    for user in users {
        let mut command = Command::new(&program);
        command.args([&format!("{SERVICE}@{}", site.realm.name()), &AUTHORIZATION_DATA_BYTES.to_string()]);
        command.envs(site.realm.env_with(&user.tickets));
        let (_, output) = process::run(command, None, LIMIT)?;
        user.ticket = output.trim().parse().unwrap_or_else(|_| panic!("{output}"));
        println!("ticket of {}: {} bytes", user.principal, user.ticket);
        assert!(user.ticket > AUTHORIZATION_DATA_BYTES, "the KDC left the data out");
    }
    Ok(())
}

/// Returns the principals of the `users` who may read `znode`.
fn readers(site: &Site, server: &Server, users: &[User], znode: &str) -> Vec<&'static str> {
    let may = |user: &&User| {
        let (status, output) =
            process::run(shell(site, server, user, &["get", znode]), None, LIMIT).expect("it ends");
        assert!(status.success() || output.contains("Insufficient permission"), "{output}");
        status.success()
    };
    users.iter().filter(may).map(|user| user.principal).collect()
}

#[test]
fn users_of_both_realms_log_in_with_every_client_and_own_what_they_make() {
    let part = "users of two realms with every client";
    let site = need!(part, Site::active_directory(&["alice"]));
    // When authentication is required, the server limits how much a client may send before it has logged in.
    // The large tickets must fit within that limit.
    let spec =
        site.spec().cfg("kerberos.removeRealmFromPrincipal=true").cfg("sessionRequireClientSASLAuth=true");
    let ours = start(Kind::Oxkeeper, &spec);
    let mut users = USERS.map(|(principal, _)| User {
        principal,
        tickets: site.realm.kinit_keytab(principal, site.keytab(), &[]).expect("a ticket"),
        ticket: 0,
    });
    if let Err(why) = enlarge(&site, &mut users) {
        skip::not_run("logins with large tickets", &why);
        users.iter().for_each(|user| site.realm.service_ticket(&user.tickets, SERVICE).expect("a ticket"));
    }
    let issued =
        |host: &str| site.realm.kdc_log().matches(&format!("for zookeeper/{host}@CORP.TEST")).count();
    let held = issued("localhost");
    let mut wrong = Vec::new();
    let mut logins = 0;
    for (client, login) in CLIENTS {
        for (user, (principal, id)) in users.iter().zip(USERS) {
            match login(&site, &ours, user) {
                Ok(outcome) => {
                    println!("{client:<15} {principal:<18} {outcome}");
                    logins += 1;
                    if outcome != format!("in as {id}") {
                        wrong.push(format!("{client}, {principal}: {outcome}"));
                    }
                }
                Err(why) => skip::not_run(&format!("{part}: {client}, {principal}"), &why),
            }
        }
    }
    assert!(wrong.is_empty(), "{}\n{}", wrong.join("\n"), ours.log());
    assert_eq!(issued("localhost"), held, "the tickets that the users hold are used");
    assert!(
        issued(CANONICAL) > 0 || java::classpath(Kind::Java396).is_err(),
        "Java asks for the canonical name"
    );
    let (_, listed) =
        process::run(shell(&site, &ours, &users[0], &["ls", "/"]), None, LIMIT).expect("it ends");
    let list =
        listed.lines().find_map(|line| line.trim().strip_prefix('[')?.strip_suffix(']')).expect("a list");
    let znodes: Vec<&str> = list.split(", ").filter(|name| *name != "zookeeper").collect();
    assert_eq!(znodes.len(), logins, "each login leaves a znode: {list}");
    let mut owned = [0, 0];
    for znode in znodes {
        let readers = readers(&site, &ours, &users, &format!("/{znode}"));
        println!("/{znode}: read by {readers:?}");
        assert_eq!(readers.len(), 1, "/{znode}: {readers:?}");
        owned[usize::from(readers[0] == USERS[1].0)] += 1;
    }
    assert_eq!(owned, [logins / 2; 2], "as many of each user");
}
