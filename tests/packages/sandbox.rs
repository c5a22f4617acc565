//! Runs the server in the sandbox that its systemd unit defines: a system call filter, no capabilities, and a
//! file system that is read-only except for three directories.
//!
//! systemd is not running in the test environment, so bubblewrap builds the sandbox, with a filter that
//! [`super::seccomp`] generates from the unit. Each test verifies that the restrictions are in effect before
//! it starts the server.

use std::fs;
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::Signal;

use crate::need;
use crate::support::dirs::Dir;
use crate::support::ensemble::group::SETTLE;
use crate::support::ensemble::{Group, Plan, Security, site};
use crate::support::kdc::Realm;
use crate::support::pki::require_tool;
use crate::support::pki::{PASSWORD, Pki};
use crate::support::process::{self, Process};
use crate::support::raw_client::Wire;
use crate::support::skip::Missing;
use crate::support::{Kind, fourlw, ox, ports, wait};

const LIMIT: Duration = Duration::from_secs(60);

/// A bubblewrap sandbox, with its directories and its seccomp filter.
struct Sandbox {
    dir: Dir,
    filter: fs::File,
}

impl Sandbox {
    /// A sandbox with the system call filter of a file in `systemd/`.
    fn new(unit: &str) -> Result<Sandbox, Missing> {
        let filter = super::seccomp::filter(&super::seccomp::lines_of(unit)).map_err(Missing::new)?;
        let dir = Dir::new("sandbox");
        for name in ["state", "logs", "run", "etc"] {
            fs::create_dir(dir.path().join(name)).expect("a directory");
        }
        fs::write(dir.path().join("filter"), filter).expect("written");
        let filter = fs::File::open(dir.path().join("filter")).expect("opened");
        let sandbox = Sandbox { dir, filter };
        process::probe(sandbox.command("true", &[]).unwrap()).map(|_| sandbox)
    }

    /// Builds a command that runs `program` in the sandbox.
    fn command(&self, program: &str, args: &[&str]) -> Result<Command, String> {
        // bwrap reads the BPF program from the current file offset, so rewind the file.
        let filter = self.filter.try_clone().map_err(|e| e.to_string())?;
        rustix::fs::seek(&filter, rustix::fs::SeekFrom::Start(0)).map_err(|e| e.to_string())?;
        fcntl_setfd(&filter, FdFlags::empty()).map_err(|e| e.to_string())?;
        let number = filter.as_raw_fd().to_string();
        // The child inherits this descriptor, so leave it open until the test process exits.
        std::mem::forget(filter);
        let mut command = Command::new("bwrap");
        command.args([
            "--unshare-user",
            "--unshare-ipc",
            "--unshare-pid",
            "--unshare-uts",
            "--unshare-cgroup-try",
        ]);
        command.args([
            "--uid",
            "990",
            "--gid",
            "990",
            "--cap-drop",
            "ALL",
            "--die-with-parent",
            "--new-session",
        ]);
        command.args(["--ro-bind", "/", "/", "--dev", "/dev", "--proc", "/proc", "--tmpfs", "/home"]);
        // The checkout may be below /home.
        command.arg("--ro-bind").arg(ox::binary()).arg(ox::binary());
        for name in ["state", "logs", "run"] {
            let path = self.path(name);
            command.arg("--bind").arg(&path).arg(&path);
        }
        command.args(["--seccomp", &number, "--", program]).args(args);
        Ok(command)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Runs a program in the sandbox, and returns whether it succeeded and its output.
    fn run(&self, program: &str, args: &[&str]) -> (bool, String) {
        let command = self.command(program, args).expect("a command");
        let (status, said) = process::run(command, None, LIMIT).expect("an end");
        (status.success(), said)
    }
}

/// Asserts that the sandbox refuses the operations that the unit forbids. A permitted write serves as the
/// control.
fn assert_restricted(sandbox: &Sandbox) {
    let inside = sandbox.path("state").join("x").display().to_string();
    let outside = sandbox.path("etc").join("x").display().to_string();
    assert!(sandbox.run("touch", &[&inside]).0, "the state directory can be written");
    for (program, args) in [
        ("touch", vec![outside.as_str()]),
        ("touch", vec!["/usr/x"]),
        ("chmod", vec!["u+s", &inside]),
        ("unshare", vec!["--user", "true"]),
        ("mount", vec!["-t", "tmpfs", "none", "/mnt"]),
        ("nice", vec!["-n", "-5", "true"]),
    ] {
        let (done, said) = sandbox.run(program, &args);
        // `nice` still runs the command if it may not raise the priority, and only prints a warning.
        assert!(!done || said.contains("cannot set niceness"), "{program} {args:?} worked: {said}");
    }
    let (_, status) = sandbox.run("cat", &["/proc/self/status"]);
    let of = |key: &str| status.lines().find_map(|l| l.strip_prefix(key)).map(str::trim).unwrap_or_default();
    assert_eq!((of("NoNewPrivs:"), of("Seccomp:")), ("1", "2"), "{status}");
    for set in ["CapEff:", "CapPrm:", "CapBnd:", "CapAmb:", "CapInh:"] {
        assert_eq!(of(set).trim_matches('0'), "", "{set} {status}");
    }
    let python = "import mmap; mmap.mmap(-1, 4096, prot=mmap.PROT_READ|mmap.PROT_WRITE|mmap.PROT_EXEC)";
    assert!(!sandbox.run("python3", &["-c", python]).0, "memory is never writable and executable");
    let python = "import socket; socket.socket(socket.AF_NETLINK, socket.SOCK_RAW)";
    assert!(sandbox.run("python3", &["-c", python]).0, "name lookups need netlink");
    let python = "import socket; socket.socket(socket.AF_PACKET, socket.SOCK_RAW)";
    let (_, said) = sandbox.run("python3", &["-c", python]);
    assert!(said.contains("Address family not supported"), "no other address family: {said}");
}

/// Writes `zoo.cfg`, a keytab, a JAAS file and JKS stores to the sandbox's read-only configuration directory.
/// Returns the path of `zoo.cfg`.
fn configuration(sandbox: &Sandbox, realm: &Realm, pki: &Pki, plain: u16, secure: u16) -> PathBuf {
    let etc = sandbox.path("etc");
    let keytab = realm.keytab(&["zookeeper/localhost", "alice"]).expect("a keytab");
    fs::copy(keytab, etc.join("zk.keytab")).expect("copied");
    for name in ["server.jks", "ca.jks"] {
        fs::copy(pki.path(name), etc.join(name)).expect("copied");
    }
    let etc = etc.display();
    let section = |name: &str, principal: &str| {
        format!(
            "{name} {{ com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true \
             keyTab=\"{etc}/zk.keytab\" principal=\"{principal}@{}\"; }};\n",
            realm.name()
        )
    };
    let jaas = section("Server", "zookeeper/localhost") + &section("Client", "alice");
    fs::write(sandbox.path("etc/jaas.conf"), jaas).expect("written");
    let zoo = format!(
        "dataDir={}\nclientPort={plain}\nclientPortAddress=127.0.0.1\nsecureClientPort={secure}\n\
         secureClientPortAddress=127.0.0.1\nssl.keyStore.location={etc}/server.jks\nssl.keyStore.password={PASSWORD}\n\
         ssl.trustStore.location={etc}/ca.jks\nssl.trustStore.password={PASSWORD}\nadmin.enableServer=false\n\
         authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n\
         sessionRequireClientSASLAuth=true\njava.security.auth.login.config={etc}/jaas.conf\n\
         java.security.krb5.conf={}\naudit.enable=true\naudit.file={}/audit.log\nrescue.socket={}/rescue\n\
         4lw.commands.whitelist=*\nautopurge.purgeInterval=1\n",
        sandbox.path("state").display(),
        realm.krb5_conf().display(),
        sandbox.path("logs").display(),
        sandbox.path("run").display(),
    );
    let path = sandbox.path("etc/zoo.cfg");
    fs::write(&path, zoo).expect("written");
    path
}

/// Runs `oxkeeper shell` outside the sandbox as the user alice.
fn shell(sandbox: &Sandbox, realm: &Realm, port: u16, line: &[&str]) -> (bool, String) {
    let jaas = format!("-Djava.security.auth.login.config={}", sandbox.path("etc/jaas.conf").display());
    let krb5 = format!("-Djava.security.krb5.conf={}", realm.krb5_conf().display());
    let server = format!("localhost:{port}");
    let mut command = ox::command(&["shell", &jaas, &krb5, "-server", &server]);
    command.args(line).envs(realm.env());
    let (status, said) = process::run(command, None, LIMIT).expect("an end");
    (status.success(), said)
}

fn wait_until_serving(port: u16, server: &mut Process) {
    let deadline = Instant::now() + LIMIT;
    while !fourlw::serves(port) {
        assert!(
            server.ended().is_none() && Instant::now() < deadline,
            "it does not serve:\n{}",
            server.log()
        );
        sleep(Duration::from_millis(30));
    }
}

#[test]
fn the_server_does_all_its_work_in_the_sandbox_of_the_unit() {
    exercise_server_in_sandbox("oxkeeper.service");
}

#[test]
fn the_server_does_all_its_work_with_the_filter_for_old_systemd() {
    exercise_server_in_sandbox("old-systemd.conf");
}

/// A member silently does without some calls if they fail, so this test traces it instead of filtering them.
#[test]
fn the_filter_for_old_systemd_allows_every_call_of_a_secured_member() {
    need!("the calls of a member", require_tool("strace").and(site::available()));
    let mut plan = Plan::of(&[Kind::Oxkeeper; 3]).secured(Security { clients: false, ..Security::FULL });
    plan.lines.push("snapCount=20".to_owned());
    let mut group = Group::start(&plan).unwrap();
    let traced = group.follower().unwrap();
    let dir = Dir::new("calls");
    let summary = dir.path().join("summary");
    let mut strace = Command::new("strace");
    strace.args(["-f", "-c", "-o"]).arg(&summary);
    strace.args(["-p", &group.member(traced).pid().unwrap().to_string()]);
    let mut strace = Process::start_on_real_kernel(strace, &dir.path().join("log")).unwrap();
    assert!(wait::within(LIMIT, || strace.log().contains("attach")), "{}", strace.log());
    let attached = if strace.log().contains("attached") { Ok(()) } else { Err(Missing::new(strace.log())) };
    need!("the calls of a member", attached);

    for other in group.ids().into_iter().filter(|id| *id != traced) {
        group.member(other).kill();
        group.leader(SETTLE).unwrap();
        group.join(other).unwrap();
    }
    let mut client = Wire::connect(group.member(traced).port(), 30_000).unwrap();
    for number in 0..50 {
        assert_eq!(client.create(&format!("/{number}"), b"", 0).unwrap(), 0);
    }
    group.member(traced).stop();
    strace.wait(LIMIT).expect("strace ends with the member");

    let summary = fs::read_to_string(summary).unwrap();
    let rows = summary.lines().filter(|line| line.trim_start().starts_with(|c: char| c.is_ascii_digit()));
    let mut used: Vec<&str> = rows.filter_map(|line| line.split_whitespace().last()).collect();
    assert!(used.contains(&"fdatasync") && used.contains(&"connect"), "{summary}");
    let allowed = super::seccomp::allowed(&super::seccomp::lines_of("old-systemd.conf")).unwrap();
    // Both units refuse `setpriority` on purpose.
    used.retain(|call| !allowed.contains(*call) && !["total", "setpriority"].contains(call));
    assert_eq!(used, [""; 0]);
}

fn exercise_server_in_sandbox(unit: &str) {
    let sandbox = need!("the unit's sandbox", Sandbox::new(unit));
    assert_restricted(&sandbox);
    let realm = need!("Kerberos in the sandbox", Realm::start("SANDBOX.TEST"));
    let pki = Pki::new();
    need!("JKS in the sandbox", require_tool("keytool").and(require_tool("openssl")));
    pki.key_stores("server").and_then(|()| pki.trust_stores()).unwrap();
    let plain = ports::free();
    let secure = ports::free();
    let config = configuration(&sandbox, &realm, &pki, plain, secure);
    let binary = ox::binary().to_str().expect("a path");
    let args = ["serve", config.to_str().expect("a path")];
    for round in 0..2 {
        let mut command = sandbox.command(binary, &args).expect("a command");
        command.envs(realm.env());
        let mut server = Process::start(command, &sandbox.path("log")).expect("started");
        wait_until_serving(plain, &mut server);
        let path = format!("/round{round}");
        let (done, said) =
            shell(&sandbox, &realm, plain, &["create", &path, "x", "sasl:alice@SANDBOX.TEST:cdrwa"]);
        assert!(done, "a Kerberos client writes: {said}\n{}", server.log());
        let (_, said) = shell(&sandbox, &realm, plain, &["ls", "/"]);
        assert!((0..=round).all(|n| said.contains(&format!("round{n}"))), "what was written stays: {said}");
        let mut handshake = Command::new("openssl");
        handshake.args(["s_client", "-brief", "-connect", &format!("127.0.0.1:{secure}")]);
        let (_, said) = process::run(handshake, None, LIMIT).expect("an end");
        assert!(said.contains("CONNECTION ESTABLISHED"), "TLS by JKS: {said}");
        // The process that was started is bwrap. The signal must go to the server, which is its descendant.
        let child = child_of(server.pid());
        signal(child, Signal::HUP);
        assert!(wait::within(LIMIT, || server.log().contains("reloaded")), "{}", server.log());
        assert_eq!(terminate(&mut server), Some(0), "{}", server.log());
        for refused in ["Operation not permitted", "EPERM", "Read-only file system", "os error 1)"] {
            assert!(
                !server.log().contains(refused),
                "something needed more than the sandbox allows:\n{}",
                server.log()
            );
        }
    }
    assert!(fs::metadata(sandbox.path("logs/audit.log")).is_ok_and(|meta| meta.len() > 0));
}

/// Sends SIGTERM to the server that runs under bwrap, and returns its exit code.
pub(super) fn terminate(server: &mut Process) -> Option<i32> {
    signal(child_of(server.pid()), Signal::TERM);
    server.wait(LIMIT).and_then(|status| status.code())
}

/// Returns the pid of the server that runs under bwrap, which is bwrap's deepest descendant.
fn child_of(pid: u32) -> u32 {
    let children =
        |pid: u32| fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    let mut last = pid;
    while let Some(child) = children(last).split_whitespace().next().and_then(|child| child.parse().ok()) {
        last = child;
    }
    last
}

fn signal(pid: u32, signal: Signal) {
    let pid = i32::try_from(pid).ok().and_then(rustix::process::Pid::from_raw).expect("a process");
    rustix::process::kill_process(pid, signal).expect("sent");
}
