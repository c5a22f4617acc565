//! Tests Oxkeeper's `zkServer.sh`, and compares its output word for word with that of ZooKeeper's script.
//!
//! The reference is Debian's copy of the script, which differs from upstream only in a few lines for Cygwin
//! and AIX. Here it starts ZooKeeper 3.9.6.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::need;
use crate::support::dirs::{Dir, copy_into};
use crate::support::server::Kind;
use crate::support::skip::Missing;
use crate::support::{fourlw, java, ox, ports, process};

/// The path of ZooKeeper's script, as installed by Debian.
const REFERENCE_SCRIPT: &str = "/usr/share/zookeeper/bin/zkServer.sh";
/// The time limit for one run of a script, in seconds.
const LIMIT: &str = "60";

/// A temporary installation with its own scripts, configuration, data and logs.
struct Installation {
    dir: Dir,
    kind: Kind,
    port: u16,
}

/// The exit code and output of a script, with the values that vary between runs replaced by placeholders.
#[derive(Debug, PartialEq, Eq)]
struct Transcript {
    code: Option<i32>,
    out: String,
    err: String,
}

pub(crate) fn wrappers() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/wrappers")
}

impl Installation {
    fn new(kind: Kind) -> Result<Installation, Missing> {
        let dir = Dir::new("wrappers");
        let port = ports::free();
        let home = Installation { dir, kind, port };
        let data = home.dir.path().join("data");
        let zoo = format!(
            "tickTime=2000\n  dataDir = {}  \nclientPort={port}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n\
             4lw.commands.whitelist=srvr\n",
            data.display()
        );
        home.dir.write("conf/zoo.cfg", &zoo);
        if kind == Kind::Java396 {
            let script = fs::read_to_string(REFERENCE_SCRIPT)
                .map_err(|e| Missing::new(format!("{REFERENCE_SCRIPT}: {e}")))?;
            let path = home.dir.write("bin/zkServer.sh", &script);
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("executable");
            // Set the same variables as a release's `zkEnv.sh`, but with the jars from the test cache.
            let environment = format!(
                "if [ $# -gt 1 ] && [ \"--config\" = \"$1\" ]; then shift; ZOOCFGDIR=$1; shift; fi\n\
                 ZOOCFG=\"$ZOOCFGDIR/zoo.cfg\"\nJAVA=java\nCLASSPATH='{}'\nSERVER_JVMFLAGS='-Xmx128m -XX:TieredStopAtLevel=1'\n",
                java::classpath(kind)?
            );
            home.dir.write("bin/zkEnv.sh", &environment);
        }
        Ok(home)
    }

    fn script(&self) -> PathBuf {
        match self.kind {
            Kind::Java396 => self.dir.path().join("bin/zkServer.sh"),
            _ => wrappers().join("zkServer.sh"),
        }
    }

    fn run(&self, args: &[&str], env: &[(&str, &str)]) -> Transcript {
        let mut command = Command::new("timeout");
        command.args(["-k", "5", LIMIT, "bash"]).arg(self.script()).args(args);
        command.env("ZOOCFGDIR", self.dir.path().join("conf")).env("OXKEEPER", ox::binary());
        command.env("ZOO_LOG_DIR", self.dir.path().join("logs")).env("USER", "me").env("LC_ALL", "C");
        for name in ["JMXDISABLE", "JMXPORT", "JVMFLAGS", "SERVER_JVMFLAGS", "CLIENT_JVMFLAGS", "ZOOCFG"] {
            command.env_remove(name);
        }
        let done = command.envs(env.iter().copied()).output().expect("the script runs");
        let text = |bytes: &[u8]| self.normalize(&String::from_utf8_lossy(bytes));
        Transcript { code: done.status.code(), out: text(&done.stdout), err: text(&done.stderr) }
    }

    /// Replaces paths, ports and process ids with placeholders.
    fn normalize(&self, text: &str) -> String {
        let script = self.script().display().to_string();
        let home = self.dir.path().display().to_string();
        let text = text.replace(&script, "SCRIPT").replace(&home, "HOME");
        let text = text.replace(&self.port.to_string(), "PORT");
        match self.pid() {
            Some(pid) => text.replace(&format!("process {pid}."), "process PID."),
            None => text,
        }
    }

    fn pid(&self) -> Option<u32> {
        fs::read_to_string(self.dir.path().join("data/zookeeper_server.pid")).ok()?.trim().parse().ok()
    }

    /// Asserts that the command line of the process ends with ZooKeeper's main class and the path of
    /// `zoo.cfg`. Ambari looks for these two arguments.
    fn assert_listed_as_zookeeper(&self, pid: u32) {
        let words = fs::read_to_string(format!("/proc/{pid}/cmdline")).expect("a process");
        let expected = "\0org.apache.zookeeper.server.quorum.QuorumPeerMain\0HOME/conf/zoo.cfg\0";
        assert!(self.normalize(&words).ends_with(expected), "{words:?}");
    }

    /// Returns the concatenated contents of all files in a log directory.
    fn logs(&self, directory: &str) -> String {
        let files = fs::read_dir(self.dir.path().join(directory)).expect("logs").flatten();
        files.map(|file| fs::read_to_string(file.path()).expect("text")).collect()
    }

    /// Copies the wrappers and the binary to `bin`, as in the tarball.
    fn unpack_tarball(&self) {
        let bin = self.dir.path().join("bin");
        copy_into(&wrappers(), &bin).expect("copied");
        symlink(ox::binary(), bin.join("oxkeeper")).expect("linked");
    }

    /// Runs a script of this installation without any of ZooKeeper's environment variables, and returns its
    /// standard output and standard error.
    fn run_without_variables(&self, script: &str, args: &[&str]) -> String {
        let mut command = Command::new("bash");
        command.arg(self.dir.path().join(script)).args(args);
        command.env_clear().env("PATH", "/usr/bin:/bin").current_dir("/");
        let (_, output) = process::run(command, None, Duration::from_secs(60)).expect("the script ends");
        self.normalize(&output)
    }

    /// Waits until the server is serving or, if `serves` is false, until it has stopped and released its
    /// port.
    fn wait_for_serving_state(&self, serves: bool) {
        let deadline = Instant::now() + Duration::from_secs(60);
        while fourlw::serves(self.port) != serves {
            assert!(Instant::now() < deadline, "{:?} serves: {}", self.kind, !serves);
            sleep(Duration::from_millis(50));
        }
        while !serves && TcpListener::bind(("127.0.0.1", self.port)).is_err() {
            assert!(Instant::now() < deadline, "{:?} holds its port", self.kind);
            sleep(Duration::from_millis(50));
        }
    }

    /// Takes a server through its whole life cycle with `zkServer.sh`, and returns the transcript of each
    /// step.
    fn run_life_cycle(&self) -> Vec<(&'static str, Transcript)> {
        let mut printed = Vec::new();
        let mut run = |what: &'static str, args: &[&str], env: &[(&str, &str)]| {
            printed.push((what, self.run(args, env)));
        };
        run("nothing asked", &[], &[]);
        run("nonsense asked", &["begin"], &[("JMXDISABLE", "true")]);
        run("no data yet", &["start"], &[("ZOO_DATADIR_AUTOCREATE_DISABLE", "1")]);
        run("stop of nothing", &["stop"], &[]);
        run("status of nothing", &["status"], &[]);
        run("start", &["start"], &[]);
        self.wait_for_serving_state(true);
        run("start of what runs", &["start"], &[]);
        run("status", &["status"], &[]);
        run("status without JMX", &["status"], &[("JMXDISABLE", "true")]);
        run("restart", &["restart"], &[]);
        self.wait_for_serving_state(true);
        run("stop", &["stop"], &[]);
        self.wait_for_serving_state(false);
        run("status after the end", &["status"], &[]);
        printed
    }
}

impl Drop for Installation {
    fn drop(&mut self) {
        if self.pid().is_some() {
            self.run(&["stop"], &[]);
        }
    }
}

#[test]
fn zk_server_sh_prints_the_same_as_zookeepers_script() {
    let javas = need!("transcripts of zkServer.sh", Installation::new(Kind::Java396));
    let expected = javas.run_life_cycle();
    let said = |what: &str| &expected.iter().find(|(name, _)| *name == what).expect("a step").1;
    // As a control, check that the reference transcripts contain the lines that other scripts parse.
    assert_eq!(said("start").out, "Starting zookeeper ... STARTED\n");
    assert_eq!(said("start of what runs").out, "Starting zookeeper ... already running as process PID.\n");
    assert!(said("status").out.ends_with("Mode: standalone\n"), "{:?}", said("status"));
    assert_eq!(said("status of nothing").code, Some(1));
    drop(javas);
    let ours = Installation::new(Kind::Oxkeeper).expect("an installation");
    for ((what, expected), (_, got)) in expected.iter().zip(ours.run_life_cycle()) {
        // When `status` fails, Oxkeeper prints the reason on an additional line. Ignore that line.
        let got = match got.code {
            Some(1) if what.starts_with("status") => {
                let kept = got.err.lines().filter(|line| expected.err.contains(line));
                Transcript { err: kept.map(|line| format!("{line}\n")).collect(), ..got }
            }
            _ => got,
        };
        assert_eq!(got, *expected, "{what}");
    }
}

#[test]
fn a_failed_start_is_reported_immediately() {
    let home = Installation::new(Kind::Oxkeeper).expect("an installation");
    home.dir.write("conf/zoo.cfg", &format!("dataDir={}/data\nclientPort=x\n", home.dir.path().display()));
    let begun = Instant::now();
    let printed = home.run(&["start"], &[]);
    assert_eq!((printed.code, printed.out.as_str()), (Some(1), "Starting zookeeper ... FAILED TO START\n"));
    assert!(begun.elapsed() < Duration::from_secs(30));
    let log = home.logs("logs");
    assert!(log.contains("clientPort"), "the reason is in the logs: {log}");
    let printed = home.run(&["stop"], &[]);
    assert!(printed.code == Some(0) && printed.out.contains("no zookeeper to stop"), "{printed:?}");
}

#[test]
fn each_server_is_stopped_by_its_own_configuration_however_the_key_is_written() {
    let homes = [Installation::new(Kind::Oxkeeper), Installation::new(Kind::Oxkeeper)]
        .map(|home| home.expect("an installation"));
    for (home, key) in homes.iter().zip(["dataDir ", "data\\\n  Dir:"]) {
        let zoo = fs::read_to_string(home.dir.path().join("conf/zoo.cfg")).expect("a file");
        home.dir.write("conf/zoo.cfg", &zoo.replace("  dataDir = ", key));
        assert_eq!(home.run(&["start"], &[]).out, "Starting zookeeper ... STARTED\n");
        home.wait_for_serving_state(true);
    }
    assert_eq!(homes[1].run(&["stop"], &[]).out, "Stopping zookeeper ... STOPPED\n");
    homes[1].wait_for_serving_state(false);
    assert!(fourlw::serves(homes[0].port), "the other server keeps running");
    let nameless = Installation::new(Kind::Oxkeeper).expect("an installation");
    nameless.dir.write("conf/zoo.cfg", "clientPort=2181\n");
    for action in ["start", "stop"] {
        let printed = nameless.run(&[action], &[]);
        assert_eq!(printed.code, Some(1));
        assert!(printed.out.ends_with("FAILED: no data directory is known\n"), "{printed:?}");
        assert!(printed.err.contains("dataDir: this required key is not set"), "{printed:?}");
    }
}

#[test]
fn the_printed_command_starts_the_server_and_config_names_a_directory() {
    let home = Installation::new(Kind::Oxkeeper).expect("an installation");
    home.dir.write("conf/logging", "level=debug\n");
    fs::create_dir_all(home.dir.path().join("logs")).expect("a directory");
    let conf = home.dir.path().join("conf").display().to_string();
    let printed = home.run(&["--config", &conf, "print-cmd"], &[("ZOOCFGDIR", "/nowhere")]);
    assert_eq!(printed.code, Some(0));
    assert_eq!(printed.err, "ZooKeeper JMX enabled by default\nUsing config: HOME/conf/zoo.cfg\n");
    assert!(printed.out.ends_with(".out\" 2>&1 < /dev/null\n"), "{}", printed.out);
    let line = printed.out.replace("HOME", &home.dir.path().display().to_string());
    let mut command = Command::new("bash");
    command.arg("-c").arg(format!("exec {line}"));
    let mut server = process::Process::start(command, &home.dir.path().join("sh")).expect("the command runs");
    home.wait_for_serving_state(true);
    server.stop();
    let log = home.logs("logs");
    assert!(log.contains("serving") && log.contains("DEBUG"), "level of conf/logging: {log}");
    // The configuration file can also be given as a name in that directory, or as an absolute path.
    let named = home.run(&["print-cmd", "other.cfg"], &[]);
    assert!(named.out.contains("HOME/conf/other.cfg"), "{}", named.out);
    let absolute = home.run(&["print-cmd", "/etc/other.cfg"], &[]);
    assert!(absolute.out.contains(" \"/etc/other.cfg\""), "{}", absolute.out);
    let version = home.run(&["version"], &[]);
    assert!(version.out.starts_with("Apache ZooKeeper, version 3.9.6-oxkeeper-"), "{}", version.out);
}

#[test]
fn start_foreground_replaces_the_script_with_the_server() {
    let home = Installation::new(Kind::Oxkeeper).expect("an installation");
    let mut command = Command::new("bash");
    command.arg(home.script()).arg("start-foreground");
    command.env("ZOOCFGDIR", home.dir.path().join("conf")).env("OXKEEPER", ox::binary());
    let log = home.dir.path().join("log");
    let mut server = process::Process::start(command, &log).expect("started");
    home.wait_for_serving_state(true);
    let comm = fs::read_to_string(format!("/proc/{}/comm", server.pid())).expect("a process");
    assert_eq!(comm.trim(), "oxkeeper");
    home.assert_listed_as_zookeeper(server.pid());
    assert_eq!(server.stop().and_then(|status| status.code()), Some(0));
}

#[test]
fn the_tarball_uses_its_own_binary_configuration_and_logs() {
    let home = Installation::new(Kind::Oxkeeper).expect("an installation");
    home.unpack_tarball();
    let link = home.dir.path().join("else where/bin/zkServer.sh");
    fs::create_dir_all(link.parent().expect("a directory")).expect("created");
    symlink("../../bin/zkServer.sh", &link).expect("linked");

    let output = home.run_without_variables("else where/bin/zkServer.sh", &["start"]);
    assert!(output.ends_with("HOME/conf/zoo.cfg\nStarting zookeeper ... STARTED\n"), "{output}");
    home.wait_for_serving_state(true);
    home.assert_listed_as_zookeeper(home.pid().expect("a pid file"));
    let server = format!("127.0.0.1:{}", home.port);
    assert!(
        home.run_without_variables("bin/zkCli.sh", &["-server", &server, "ls", "/"]).contains("[zookeeper]")
    );
    assert!(home.run_without_variables("bin/zkServer.sh", &["stop"]).ends_with("STOPPED\n"));
    assert!(home.logs("logs").contains("serving"));

    // If the script is a symlink in ZooKeeper's own `bin` directory, as under Ambari, it uses the `conf`
    // directory next to that `bin`.
    home.dir.write("else where/conf/zoo.cfg", "");
    let output = home.run_without_variables("else where/bin/zkServer.sh", &["print-cmd"]);
    assert!(
        output.contains("Using config: HOME/else where/conf/zoo.cfg\n\"HOME/bin/oxkeeper\" "),
        "{output}"
    );
}

#[test]
fn debians_environment_file_supplies_flags_log_directory_and_level() {
    let home = Installation::new(Kind::Oxkeeper).expect("an installation");
    let environment = format!(
        "ZOOCFGDIR=/etc/zookeeper/conf\nZOOCFG=/etc/zookeeper/conf/zoo.cfg\nZOO_LOG_DIR={}/debian-logs\n\
         ZOO_LOG4J_PROP=DEBUG,ROLLINGFILE\nJAVA_OPTS=\"-Dzookeeper.4lw.commands.whitelist=ruok -javaagent:/a.jar\"\n",
        home.dir.path().display()
    );
    home.dir.write("conf/environment", &environment);
    let started = home.run(&["start"], &[("ZOO_LOG_DIR", "")]);
    assert!(started.err.ends_with("Using config: HOME/conf/zoo.cfg\n"), "{started:?}");
    home.wait_for_serving_state(true);
    home.run(&["stop"], &[]);
    let log = home.logs("debian-logs");
    assert!(log.contains("DEBUG") && log.contains("-javaagent:/a.jar is ignored"), "{log}");
    assert!(home.run(&["print-cmd"], &[]).out.contains("\"HOME/logs/"), "the caller's ZOO_LOG_DIR wins");
    let expected = home.run(&["print-cmd"], &[("ZOO_LOG_DIR", "")]);
    for line_end in ["\r\n", "\r"] {
        home.dir.write("conf/environment", &format!("\u{feff}{}", environment.replace('\n', line_end)));
        assert_eq!(home.run(&["print-cmd"], &[("ZOO_LOG_DIR", "")]), expected, "{line_end:?}");
    }

    // `environment` may also be a directory, because Python virtual environments often have that name.
    fs::remove_file(home.dir.path().join("conf/environment")).expect("removed");
    fs::create_dir(home.dir.path().join("conf/environment")).expect("created");
    assert_eq!(home.run(&["start"], &[]).code, Some(0));
}

#[test]
fn a_log_directory_that_cannot_be_written_is_named() {
    let home = Installation::new(Kind::Oxkeeper).expect("an installation");
    home.dir.write("logs", "");
    let refused = home.run(&["start"], &[]);
    assert_eq!((refused.code, refused.out.as_str()), (Some(1), "Starting zookeeper ... FAILED TO START\n"));
    assert!(refused.err.contains("cannot write to HOME/logs; set ZOO_LOG_DIR"), "{refused:?}");
    assert_eq!(home.pid(), None);
}
