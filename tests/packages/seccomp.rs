//! Compiles the unit's system call filter into a BPF program for `bwrap --seccomp`, because systemd is not
//! available to install it during tests.
//!
//! The program is built from the directives in the unit and from systemd's own lists of system calls
//! (`systemd-analyze syscall-filter`). A call that the unit does not allow fails with the unit's error
//! number, and a call for another architecture kills the process.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;
use std::time::Duration;

use crate::support::process;

/// `AUDIT_ARCH_X86_64`.
const X86_64: u32 = 0xC000_003E;
/// The first system call number of the x32 ABI.
const X32: u32 = 0x4000_0000;
const ALLOW: u32 = 0x7FFF_0000;
const KILL: u32 = 0x8000_0000;
const ERROR: u32 = 0x0005_0000;
const EPERM: u32 = 1;
const ENOSYS: u32 = 38;
const EAFNOSUPPORT: u32 = 97;

/// The classic BPF opcodes that the filter uses start here.
const LOAD: u16 = 0x20;
const EQUAL: u16 = 0x15;
const AT_LEAST: u16 = 0x35;
const AND: u16 = 0x54;
const RETURN: u16 = 0x06;

/// The `CLONE_NEW*` flags, which `clone` and `unshare` use to create namespaces.
const NAMESPACES: u32 = 0x7E02_0080;
const WRITE_AND_EXECUTE: u32 = 6;
const EXECUTE: u32 = 4;
const SHM_EXECUTE: u32 = 0o100_000;
const SET_ID: u32 = 0o6000;

/// Reads the system call numbers from the kernel's header file.
fn numbers() -> Result<BTreeMap<String, u32>, String> {
    let path = "/usr/include/x86_64-linux-gnu/asm/unistd_64.h";
    let path = if fs::metadata(path).is_ok() { path } else { "/usr/include/asm/unistd_64.h" };
    let text = fs::read_to_string(path).map_err(|e| format!("{path}: {e}"))?;
    let define = |line: &str| {
        let (name, number) = line.strip_prefix("#define __NR_")?.split_once(' ')?;
        Some((name.to_owned(), number.trim().parse().ok()?))
    };
    Ok(text.lines().filter_map(define).collect())
}

/// Adds the system calls of a systemd group, including its nested groups, to `into`.
fn group(name: &str, into: &mut BTreeSet<String>) -> Result<(), String> {
    let mut command = Command::new("systemd-analyze");
    command.args(["syscall-filter", "--no-pager", name]);
    let (status, text) = process::run(command, None, Duration::from_secs(30))?;
    if !status.success() {
        return Err(format!("systemd-analyze syscall-filter {name}: {text}"));
    }
    for word in text.lines().filter(|line| line.starts_with(' ')).map(str::trim) {
        match word.strip_prefix('@') {
            Some(_) => group(word, into)?,
            None if word.starts_with('#') => {}
            None => drop(into.insert(word.to_owned())),
        }
    }
    Ok(())
}

/// Returns the values of the `SystemCallFilter=` lines of a file in `systemd/`.
pub fn lines_of(file: &str) -> Vec<String> {
    let text = fs::read_to_string(format!("{}/systemd/{file}", env!("CARGO_MANIFEST_DIR"))).expect(file);
    text.lines().filter_map(|line| line.strip_prefix("SystemCallFilter=")).map(str::to_owned).collect()
}

/// Returns the system calls that these `SystemCallFilter=` lines allow.
pub fn allowed(lines: &[String]) -> Result<BTreeSet<String>, String> {
    let mut calls = BTreeSet::new();
    for line in lines {
        let (taken, names) = match line.strip_prefix('~') {
            Some(names) => (true, names),
            None => (false, line.as_str()),
        };
        let mut named = BTreeSet::new();
        for name in names.split_whitespace() {
            match name.starts_with('@') {
                true => group(name, &mut named)?,
                false => drop(named.insert(name.to_owned())),
            }
        }
        match taken {
            true => calls.retain(|call| !named.contains(call)),
            false => calls.extend(named),
        }
    }
    Ok(calls)
}

/// A BPF program under construction.
#[derive(Default)]
struct Program(Vec<u8>);

impl Program {
    fn emit(&mut self, code: u16, yes: u8, no: u8, value: u32) {
        self.0.extend(code.to_le_bytes());
        self.0.extend([yes, no]);
        self.0.extend(value.to_le_bytes());
    }

    /// Loads the low 32 bits of the system call argument with index `number`.
    fn load_argument(&mut self, number: u32) {
        self.emit(LOAD, 0, 0, 16 + 8 * number);
    }

    fn load_call_number(&mut self) {
        self.emit(LOAD, 0, 0, 0);
    }

    /// Makes `call` fail with `EPERM` if the given argument, masked with `mask`, equals `bits`. If `bits` is
    /// 0, the call instead fails when any bit of `mask` is set.
    fn refuse(&mut self, call: u32, argument: u32, mask: u32, bits: u32) {
        self.emit(EQUAL, 0, 5, call);
        self.load_argument(argument);
        self.emit(AND, 0, 0, mask);
        let (yes, no) = if bits == 0 { (1, 0) } else { (0, 1) };
        self.emit(EQUAL, yes, no, bits);
        self.emit(RETURN, 0, 0, ERROR | EPERM);
        self.load_call_number();
    }
}

/// Builds the filter for these `SystemCallFilter=` lines, including the restrictions that
/// `MemoryDenyWriteExecute=`, `RestrictNamespaces=`, `RestrictAddressFamilies=`, `RestrictSUIDSGID=` and
/// `LockPersonality=` add.
///
/// # Errors
/// Fails if this machine is not x86-64, or lacks `systemd-analyze` or the kernel headers.
pub fn filter(lines: &[String]) -> Result<Vec<u8>, String> {
    if !cfg!(target_arch = "x86_64") {
        return Err("the filter is written for x86-64".to_owned());
    }
    let numbers = numbers()?;
    let call = |name: &str| numbers.get(name).copied().ok_or_else(|| format!("no number of {name}"));
    let mut program = Program::default();
    program.emit(LOAD, 0, 0, 4);
    program.emit(EQUAL, 1, 0, X86_64);
    program.emit(RETURN, 0, 0, KILL);
    program.load_call_number();
    program.emit(AT_LEAST, 0, 1, X32);
    program.emit(RETURN, 0, 0, KILL);
    // Allow only the address families `AF_UNIX`, `AF_INET`, `AF_INET6` and `AF_NETLINK`.
    program.emit(EQUAL, 0, 7, call("socket")?);
    program.load_argument(0);
    program.emit(EQUAL, 4, 0, 1);
    program.emit(EQUAL, 3, 0, 2);
    program.emit(EQUAL, 2, 0, 10);
    program.emit(EQUAL, 1, 0, 16);
    program.emit(RETURN, 0, 0, ERROR | EAFNOSUPPORT);
    program.load_call_number();
    program.refuse(call("mmap")?, 2, WRITE_AND_EXECUTE, WRITE_AND_EXECUTE);
    program.refuse(call("mprotect")?, 2, EXECUTE, EXECUTE);
    program.refuse(call("pkey_mprotect")?, 2, EXECUTE, EXECUTE);
    program.refuse(call("shmat")?, 2, SHM_EXECUTE, SHM_EXECUTE);
    program.refuse(call("clone")?, 0, NAMESPACES, 0);
    program.refuse(call("unshare")?, 0, NAMESPACES, 0);
    for (name, mode) in [("chmod", 1), ("fchmod", 1), ("fchmodat", 2)] {
        program.refuse(call(name)?, mode, SET_ID, 0);
    }
    for (name, error) in [("clone3", ENOSYS), ("setns", EPERM), ("personality", EPERM)] {
        program.emit(EQUAL, 0, 1, call(name)?);
        program.emit(RETURN, 0, 0, ERROR | error);
    }
    // Skip the system calls that have no number in this machine's kernel header.
    for number in allowed(lines)?.iter().filter_map(|name| numbers.get(name)) {
        program.emit(EQUAL, 0, 1, *number);
        program.emit(RETURN, 0, 0, ALLOW);
    }
    program.emit(RETURN, 0, 0, ERROR | EPERM);
    Ok(program.0)
}
