//! Three members whose settings come from the commands in `docs/guide/securing.md`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::actor::Actor;
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::site::{REALM, USER};
use crate::support::ensemble::{Security, Site};
use crate::support::process::Process;
use crate::support::skip::Missing;
use crate::support::{ox, ports, repository, wait};

pub const IDS: [usize; 3] = [1, 2, 3];
const KEYS: &str = "/etc/oxkeeper-keys";

/// What the site has before the first stage.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// No security, and `0.0.0.0` in each member's own server line, as many installation guides advise.
    Plain,
    KerberosForClients,
}

/// The contents of a member's files, by name.
pub type Files = BTreeMap<&'static str, Vec<u8>>;

pub struct StagedSite {
    servers: BTreeMap<usize, Process>,
    pub credentials: Site,
    origin: Origin,
    /// `site.cfg` before the first stage, and after each.
    stages: Vec<String>,
    plain_port: u16,
    tls_port: u16,
    dir: Dir,
}

fn host(id: usize) -> String {
    format!("127.0.0.{id}")
}

/// Runs the commands after `<!-- step: NAME -->`, except those that create credentials.
fn run_step(dir: &Dir, name: &str) {
    let (_, rest) =
        repository::read("docs/guide/securing.md").split_once(&format!("<!-- step: {name} -->\n\n")).unwrap();
    let lines = rest.lines().map_while(|line| line.strip_prefix("    "));
    let edits: Vec<&str> =
        lines.filter(|line| !line.starts_with("oxkeeper ") && !line.starts_with("sh ")).collect();
    assert!(
        Command::new("sh")
            .args(["-ec", &edits.join("\n")])
            .current_dir(dir.path())
            .status()
            .unwrap()
            .success()
    );
}

fn write_files(directory: &Path, files: &Files) {
    fs::create_dir_all(directory).unwrap();
    for (name, content) in files {
        if fs::read(directory.join(name)).ok().as_ref() != Some(content) {
            fs::write(directory.join(name), content).unwrap();
        }
    }
}

impl StagedSite {
    /// Starts all members without any stage. Fails if Kerberos is not installed.
    pub fn start(origin: Origin) -> Result<StagedSite, Missing> {
        let credentials = Site::new(Security::FULL, &IDS.map(host))?;
        let [plain_port, tls_port] = [ports::free(), ports::free()];
        let mut config = format!(
            "tickTime=500\ninitLimit=40\nsyncLimit=120\nmaxSessionTimeout=60000\npreAllocSize=1024\n\
             admin.enableServer=false\ndataDir={KEYS}/data\nrescue.socket={KEYS}/rescue\n\
             clientPort={plain_port}\nclientPortAddress={{host}}\n"
        );
        config
            .extend(IDS.map(|id| format!("server.{id}={}:{}:{}\n", host(id), ports::free(), ports::free())));
        if origin == Origin::KerberosForClients {
            config += "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n";
            // With reconfig, `status` must read the members from the ensemble.
            config += &format!("java.security.auth.login.config={KEYS}/jaas.conf\nreconfigEnabled=true\n");
        }
        let dir = Dir::new("stages");
        fs::create_dir(dir.path().join("ensemble")).unwrap();
        let file = dir.write("ensemble/site.cfg", &config);
        run_step(&dir, if origin == Origin::Plain { "new-kerberos" } else { "own-kerberos" });
        let mut stages = vec![config];
        for step in ["accept", "use", "require"] {
            run_step(&dir, step);
            let listener = format!("Port={tls_port}\nsecureClientPortAddress={{host}}\n");
            stages.push(fs::read_to_string(&file).unwrap().replace("Port=2281\n", &listener));
        }
        let mut site =
            StagedSite { servers: BTreeMap::new(), credentials, origin, stages, plain_port, tls_port, dir };
        for id in IDS {
            write_files(&site.home(id).join("data"), &Files::from([("myid", id.to_string().into())]));
            site.restart_with(id, &site.files(id, 0));
        }
        site.wait_until_serving();
        Ok(site)
    }

    pub fn home(&self, id: usize) -> PathBuf {
        self.dir.path().join(id.to_string())
    }

    /// Returns the files that a member needs in `stage`.
    pub fn files(&self, id: usize, stage: usize) -> Files {
        let host = host(id);
        let home = self.home(id).display().to_string();
        let mut config = self.stages[stage].replace(KEYS, &home).replace("{host}", &host);
        if self.origin == Origin::Plain {
            config = config.replace(&format!("server.{id}={host}"), &format!("server.{id}=0.0.0.0"));
        }
        let mut files = Files::from([("zoo.cfg", config.into())]);
        let sections: &[&str] = match self.origin {
            Origin::Plain if stage == 0 => return files,
            Origin::Plain => &["Server", "QuorumServer", "QuorumLearner"],
            Origin::KerberosForClients => &["Server"],
        };
        let login = format!(
            " {{ com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true \
             keyTab=\"{home}/zookeeper.keytab\" principal=\"zookeeper/{host}@{REALM}\"; }};\n"
        );
        files.insert("jaas.conf", (sections.join(&login) + &login).into());
        files.insert("zookeeper.keytab", fs::read(self.credentials.host_keytab(&host)).unwrap());
        if stage > 0 {
            let pki = self.credentials.pki().unwrap();
            files.insert("server.pem", fs::read(pki.path(&format!("{host}.pem"))).unwrap());
            files.insert("ca.pem", fs::read(pki.path("ca.pem")).unwrap());
        }
        files
    }

    fn command(&self, id: usize, args: &[&str]) -> Command {
        let mut command = ox::command(&args[..1]);
        command
            .arg("--config")
            .arg(self.home(id).join("zoo.cfg"))
            .args(&args[1..])
            .envs(self.credentials.env());
        command
    }

    /// Runs a command with the configuration of member `id`, and returns its exit status and output.
    pub fn run(&self, id: usize, args: &[&str]) -> (Option<i32>, String) {
        let output = self.command(id, args).output().unwrap();
        (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    }

    /// Repeats a command until it succeeds, because the members may still be settling.
    pub fn succeed(&self, id: usize, args: &[&str]) {
        let outcome = wait::retry(SETTLE, || match self.run(id, args) {
            (Some(0), _) => Ok(()),
            (_, text) => Err(text),
        });
        outcome
            .unwrap_or_else(|text| panic!("{args:?} on member {id}:\n{text}\n{}", self.servers[&id].log()));
    }

    pub fn check_rolling(&self, id: usize, files: &Files) -> (Option<i32>, String) {
        let draft = Dir::new("draft");
        write_files(&draft.path().join(self.home(id).strip_prefix("/").unwrap()), files);
        self.run(id, &["check", "--rolling-to", draft.path().to_str().unwrap()])
    }

    /// Does not wait for the member to serve.
    pub fn restart_with(&mut self, id: usize, files: &Files) {
        if let Some(mut server) = self.servers.remove(&id) {
            server.stop();
        }
        write_files(&self.home(id), files);
        let server = Process::start(self.command(id, &["serve"]), &self.home(id).join("log")).unwrap();
        self.servers.insert(id, server);
    }

    pub fn kill(&mut self, id: usize) {
        self.servers.remove(&id).unwrap().kill();
    }

    pub fn wait_until_serving(&self) {
        self.servers.keys().for_each(|id| self.succeed(*id, &["status"]));
    }

    pub fn leader(&self) -> usize {
        let leads = |id: &usize| self.run(*id, &["status"]).1.contains("Mode: leader");
        wait::retry(SETTLE, || self.servers.keys().copied().find(leads).ok_or("no leader")).unwrap()
    }

    pub fn plain_servers(&self) -> String {
        IDS.map(|id| format!("{}:{}", host(id), self.plain_port)).join(",")
    }

    /// Starts a client without credentials, which takes the lock `path`.
    pub fn old_client(&self, python: &Path, path: &str) -> Actor {
        Actor::start("old", holder(python, &self.plain_servers(), path), self.dir.path())
    }

    /// Starts a client with TLS and Kerberos, which takes a lock.
    pub fn secured_client(&self, python: &Path) -> Actor {
        let realm = self.credentials.realm().unwrap();
        let cache = realm.kinit_keytab(USER, &self.credentials.client_keytab().unwrap(), &[]).unwrap();
        let servers = IDS.map(|id| format!("{}:{}", host(id), self.tls_port)).join(",");
        let mut command = holder(python, &servers, "/secured");
        command.arg(self.home(1).join("ca.pem")).envs(realm.env_with(&cache));
        Actor::start("secured", command, self.dir.path())
    }
}

fn holder(python: &Path, servers: &str, path: &str) -> Command {
    let mut command = Command::new(python);
    command.args(["-c", repository::read("tests/process/ensemble/securing/holder.py"), servers, path]);
    command
}
