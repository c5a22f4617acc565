//! Runs the binary under test under production-like conditions: servers as an unprivileged user, and on a
//! simulated old kernel.
//!
//! Tests often run as root, because some of them create network namespaces and mounts. Root can read and
//! write everything, which would hide permission bugs, so in that case a server is started as `nobody` and is
//! made the owner of the scratch directories in its configuration. On x86-64, a seccomp filter also makes the
//! kernel behave like Linux 3.10, the oldest supported version.

use std::collections::BTreeSet;
use std::os::unix::fs::lchown;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::{fs, io, thread};

use seccompiler::sock_filter;

use super::ox;

/// The user and group id of servers when the tests run as root.
pub const NOBODY: u32 = 65534;

/// Files up to this size are searched for the paths of other files.
const LARGEST_CONFIGURATION: u64 = 64 << 10;

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

fn reuid_flag() -> String {
    format!("--reuid={NOBODY}")
}

fn has_argument(command: &Command, argument: &str) -> bool {
    command.get_args().any(|word| word == argument)
}

/// A command that runs `program` without privileges. The process id is the program's, because `setpriv`
/// executes it in place. Start the command through [`super::process`].
pub fn as_ordinary_user(program: &Path) -> Command {
    if !is_root() {
        return Command::new(program);
    }
    let mut command = Command::new("setpriv");
    command.arg(reuid_flag()).arg(format!("--regid={NOBODY}")).arg("--clear-groups").arg(program);
    command
}

/// Spawns any command. A command that runs the binary under test gets the seccomp filter that simulates the
/// old kernel. For a command built by [`as_ordinary_user`], the ownership of its scratch directories is
/// changed first.
pub fn spawn(command: &mut Command) -> io::Result<Child> {
    let changes_user = has_argument(command, &reuid_flag());
    if changes_user {
        scratch_directories(command).iter().for_each(|directory| give_to_server(directory));
    }
    let runs_binary = changes_user || command.get_program() == ox::binary();
    // `doctor tls` needs OpenSSL's random numbers. Without the getrandom call, OpenSSL reads /dev/urandom
    // only if uname reports a kernel before 4.8, which a filter cannot arrange.
    let needs_real_kernel = has_argument(command, "doctor") && has_argument(command, "tls");
    if !cfg!(target_arch = "x86_64") || !runs_binary || needs_real_kernel {
        return command.spawn();
    }
    // A filter applies to the thread that installs it and to the processes that this thread starts, and
    // cannot be removed. It therefore gets a thread of its own.
    thread::scope(|scope| {
        let filtered = scope.spawn(|| {
            seccompiler::apply_filter(&linux_3_10()).map_err(io::Error::other)?;
            command.spawn()
        });
        filtered.join().expect("the thread does not panic")
    })
}

/// Makes the servers' user the owner of `path` and everything below it. A test calls this for a private file
/// that it creates after the server has started.
pub fn give_to_server(path: &Path) {
    // Ignore errors, because a running server may remove files concurrently. If an error matters, the server
    // will fail.
    if !is_root() || lchown(path, Some(NOBODY), Some(NOBODY)).is_err() || path.is_symlink() {
        return;
    }
    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        give_to_server(&entry.path());
    }
}

/// Returns the temporary test directories that a command refers to, either in its arguments and environment
/// or indirectly through the files named there. For example, zoo.cfg can name a JAAS file, which names a
/// keytab.
fn scratch_directories(command: &Command) -> BTreeSet<PathBuf> {
    let temporary = std::env::temp_dir();
    let words = command.get_args().chain(command.get_envs().filter_map(|(_, value)| value));
    let words = words.chain(command.get_current_dir().map(Path::as_os_str));
    let mut texts: Vec<String> = words.map(|word| word.to_string_lossy().into_owned()).collect();
    let mut paths = BTreeSet::new();
    while let Some(text) = texts.pop() {
        // The prefixes of `Dir::new` and of `tempfile::tempdir`.
        for prefix in ["oxkeeper-", ".tmp"].map(|name| temporary.join(name).display().to_string()) {
            for (start, _) in text.match_indices(&prefix) {
                let rest = &text[start..];
                let end = rest.find(|c: char| c.is_whitespace() || "\"';,".contains(c)).unwrap_or(rest.len());
                let path = PathBuf::from(&rest[..end]);
                if paths.insert(path.clone()) {
                    texts.extend(small_text_file(&path));
                }
            }
        }
    }
    let top = |path: &PathBuf| Some(path.ancestors().find(|up| up.parent() == Some(&temporary))?.to_owned());
    paths.iter().filter_map(top).collect()
}

fn small_text_file(path: &Path) -> Option<String> {
    fs::metadata(path).ok().filter(|file| file.is_file() && file.len() <= LARGEST_CONFIGURATION)?;
    fs::read_to_string(path).ok()
}

/// Builds a seccomp filter that fails the x86-64 system calls added after Linux 3.10, `prctl(PR_GET_AUXV)`,
/// which was added in Linux 6.4, and `mmap(MAP_DROPPABLE)`, which was added in Linux 6.11.
///
/// With such a mapping, glibc 2.41 and later would use the `getrandom` of the vDSO, which no filter can
/// remove. That function answers a request for no bytes without a system call, so a program that probes in
/// this way would not fall back to `/dev/urandom`, and its later requests would fail.
fn linux_3_10() -> [sock_filter; 13] {
    const LOAD: u16 = 0x20;
    const AND: u16 = 0x54;
    const IF_ABOVE: u16 = 0x25;
    const IF_EQUAL: u16 = 0x15;
    const RETURN: u16 = 0x06;
    /// Offsets in `struct seccomp_data`.
    const CALL: u32 = 0;
    const FIRST_ARGUMENT: u32 = 16;
    const FOURTH_ARGUMENT: u32 = 40;
    const ALLOW: u32 = 0x7FFF_0000;
    const ENOSYS: u32 = 0x0005_0000 | 38;
    const EINVAL: u32 = 0x0005_0000 | 22;
    const LAST_CALL: u32 = 313;
    const PRCTL: u32 = 157;
    const PR_GET_AUXV: u32 = 0x4155_5856;
    const MMAP: u32 = 9;
    const MAP_TYPE: u32 = 0x0F;
    const MAP_DROPPABLE: u32 = 0x08;
    // `jf` is the number of instructions that are skipped if a comparison fails.
    let instruction = |code, k, jf| sock_filter { code, jt: 0, jf, k };
    [
        instruction(LOAD, CALL, 0),
        instruction(IF_ABOVE, LAST_CALL, 1),
        instruction(RETURN, ENOSYS, 0),
        instruction(IF_EQUAL, PRCTL, 3),
        instruction(LOAD, FIRST_ARGUMENT, 0),
        instruction(IF_EQUAL, PR_GET_AUXV, 6),
        instruction(RETURN, EINVAL, 0),
        instruction(IF_EQUAL, MMAP, 4),
        instruction(LOAD, FOURTH_ARGUMENT, 0),
        instruction(AND, MAP_TYPE, 0),
        instruction(IF_EQUAL, MAP_DROPPABLE, 1),
        instruction(RETURN, EINVAL, 0),
        instruction(RETURN, ALLOW, 0),
    ]
}
