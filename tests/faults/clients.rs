//! Runs the Java clients of `Sessions.java` and reads their events.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader, PipeWriter, Write};
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use crate::cases::Case;
use crate::ensemble::Ensemble;
use crate::fault::{Members, Millis};
use crate::outcome::{Event, now};
use crate::setup::DEAD_CLIENT_TIMEOUT;
use crate::support::dirs::Dir;
use crate::support::ensemble::member::Member;
use crate::support::process::Process;
use crate::{Result, zookeeper};

const EVENTS: &str = "events.log";
const LOG: &str = "clients.log";

pub struct Clients {
    process: Process,
    commands: PipeWriter,
    count: usize,
    event_file: BufReader<File>,
    partial_line: String,
    events: Vec<Event>,
    dir: Dir,
}

impl Clients {
    pub fn start(case: &Case, ensemble: &Ensemble) -> Result<Clients> {
        let dir = Dir::new("clients");
        let servers: Vec<String> = ensemble.select(Members::All).map(Member::address).collect();
        let hosts: Vec<String> = ensemble.hosts().iter().map(|(ip, name)| format!("{ip} {name}\n")).collect();
        let hosts = dir.write("hosts", &format!("127.0.0.1 localhost\n{}", hosts.concat()));
        let mut command = zookeeper::client_command()?;
        // The clients have their own hosts file, so that DNS faults affect only the servers.
        command.arg(format!("-Djdk.net.hosts.file={}", hosts.display()));
        if let Some(jaas) = ensemble.site().client_jaas() {
            command.arg(format!("-Djava.security.auth.login.config={}", jaas.display()));
            command.args(ensemble.realm().java_flags());
        }
        let event_path = dir.write(EVENTS, "");
        let sessions = sessions(case);
        command.args(["-Doxkeeper.log=ERROR", "org.apache.zookeeper.Sessions"]).arg(&event_path);
        command.arg(servers.join(",")).arg(case.scenario.setup.interval.to_string()).args(&sessions);
        let (input, commands) = io::pipe()?;
        command.stdin(input);
        Ok(Clients {
            process: Process::start_with_input(command, &dir.path().join(LOG))?,
            commands,
            count: sessions.len(),
            event_file: BufReader::new(File::open(event_path)?),
            partial_line: String::new(),
            events: Vec::new(),
            dir,
        })
    }

    /// Makes the victims disappear without closing their sessions.
    pub fn kill_victims(&mut self) -> Result<()> {
        Ok(writeln!(self.commands, "die")?)
    }

    /// Sends a new `server.N` line to the leader, without waiting for the reply.
    pub fn reconfigure(&mut self, server_line: &str) -> Result<()> {
        Ok(writeln!(self.commands, "{server_line}")?)
    }

    pub fn events(&mut self) -> Result<&[Event]> {
        while self.event_file.read_line(&mut self.partial_line)? > 0 && self.partial_line.ends_with('\n') {
            self.events.push(Event::parse(&std::mem::take(&mut self.partial_line))?);
        }
        Ok(&self.events)
    }

    /// Waits until every live client has written, or has read a new write. Returns whether they did so in time.
    pub fn wait_served(&mut self, deadline: Millis) -> Result<bool> {
        let since = now();
        let count = self.count;
        self.wait_until(deadline, |events| {
            let served = events.iter().filter(|event| event.ends_wait_for_service(since));
            served.map(|event| &event.session).collect::<BTreeSet<_>>().len() == count
        })
    }

    pub fn wait_until(&mut self, deadline: Millis, is_done: impl Fn(&[Event]) -> bool) -> Result<bool> {
        while !is_done(self.events()?) {
            if let Some(status) = self.process.ended() {
                return Err(format!("the clients exited: {status}").into());
            }
            if now() > deadline {
                return Ok(false);
            }
            sleep(Duration::from_millis(500));
        }
        Ok(true)
    }

    /// Kills the clients, and copies their logs to `dir`.
    pub fn finish(mut self, dir: &Path) -> Result<()> {
        self.process.kill();
        for file in [EVENTS, LOG] {
            std::fs::copy(self.dir.path().join(file), dir.join(file))?;
        }
        Ok(())
    }
}

/// Describes the sessions as `Sessions.java` expects.
fn sessions(case: &Case) -> Vec<String> {
    let setup = case.scenario.setup;
    let [short, long] = setup.timeouts;
    let mut sessions = Vec::new();
    for index in 0..case.size() {
        let mut roles = vec![("WRITER", short), ("WRITER", long), ("READER", short), ("CURATOR", short)];
        if setup.has_read_only_mode && !case.kills(index) {
            roles.push(("PINNED", short));
        }
        if index == 0 || index == case.size() - 1 {
            roles.push(("VICTIM", DEAD_CLIENT_TIMEOUT));
        }
        sessions.extend(roles.iter().map(|(role, timeout)| format!("{role}-{index}-{timeout}")));
    }
    sessions
}
