//! Runs the Java clients of `Sessions.java` and reads their events.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::ensemble::Ensemble;
use crate::fault::Members;
use crate::outcome::{Event, now};
use crate::support::dirs::Dir;
use crate::support::ensemble::member::Member;
use crate::support::process::Process;
use crate::{Result, jvm};

/// The sessions that start on each member, with their timeouts in seconds.
const SESSIONS: [(&str, u32); 3] = [("writer", 10), ("writer", 30), ("reader", 10)];
const EVENTS: &str = "events.log";
const LOG: &str = "clients.log";

pub struct Clients {
    process: Process,
    count: usize,
    dir: Dir,
}

impl Clients {
    pub fn start(ensemble: &Ensemble) -> Result<Clients> {
        let dir = Dir::new("clients");
        let servers: Vec<String> = ensemble.select(Members::All).map(Member::address).collect();
        let hosts: Vec<String> = ensemble.hosts().iter().map(|(ip, name)| format!("{ip} {name}\n")).collect();
        let hosts = dir.write("hosts", &format!("127.0.0.1 localhost\n{}", hosts.concat()));
        let jaas = ensemble.site().client_jaas().ok_or("the clients have no credentials")?;
        let mut command = jvm::command()?;
        // The clients have their own hosts file, so that DNS faults affect only the servers.
        command.arg(format!("-Djdk.net.hosts.file={}", hosts.display()));
        command.arg(format!("-Djava.security.auth.login.config={}", jaas.display()));
        command.args(ensemble.realm().java_flags()).arg("-Doxkeeper.log=WARN");
        command.arg("org.apache.zookeeper.Sessions").arg(dir.write(EVENTS, "")).arg(servers.join(","));
        for index in 0..servers.len() {
            command.args(SESSIONS.map(|(kind, timeout)| format!("{kind}-{index}-{timeout}")));
        }
        let process = Process::start(command, &dir.path().join(LOG))?;
        Ok(Clients { process, count: servers.len() * SESSIONS.len(), dir })
    }

    pub fn events(&self) -> Result<Vec<Event>> {
        let text = fs::read_to_string(self.dir.path().join(EVENTS))?;
        text.split_inclusive('\n').filter(|line| line.ends_with('\n')).map(Event::parse).collect()
    }

    /// Waits until every client has completed another request. Returns whether they did so within `limit`.
    pub fn wait_served(&mut self, limit: Duration) -> Result<bool> {
        let since = now();
        let deadline = Instant::now() + limit;
        while Instant::now() < deadline {
            sleep(Duration::from_secs(1));
            if let Some(status) = self.process.ended() {
                return Err(format!("the clients exited: {status}").into());
            }
            let served = self.events()?.into_iter().filter(|event| event.time > since && event.is_success());
            if served.map(|event| event.session).collect::<BTreeSet<_>>().len() == self.count {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Kills the clients, and copies their logs to `dir`.
    pub fn finish(mut self, dir: &Path) -> Result<()> {
        self.process.kill();
        for file in [EVENTS, LOG] {
            fs::copy(self.dir.path().join(file), dir.join(file))?;
        }
        Ok(())
    }
}
