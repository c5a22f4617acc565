//! Which directives the host's systemd applies. It starts a unit without those that it cannot apply.

use std::path::Path;
use std::process::Command;

/// The control group hierarchies that a host has mounted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hierarchy {
    Legacy,
    /// Version 2 is mounted, but the controllers are in version 1.
    Hybrid,
    Unified,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Systemd {
    pub version: u32,
    pub hierarchy: Hierarchy,
}

impl Systemd {
    /// Returns `None` if systemd is not installed.
    pub(crate) fn of_host() -> Option<Systemd> {
        let output = Command::new("systemctl").arg("--version").output().ok()?;
        let version = String::from_utf8_lossy(&output.stdout).split_whitespace().nth(1)?.parse().ok()?;
        let hierarchy = if Path::new("/sys/fs/cgroup/cgroup.controllers").exists() {
            Hierarchy::Unified
        } else if Path::new("/sys/fs/cgroup/unified/cgroup.controllers").exists() {
            Hierarchy::Hybrid
        } else {
            Hierarchy::Legacy
        };
        Some(Systemd { version, hierarchy })
    }

    /// Returns whether an assignment has an effect. This knows only the directives that `check` evaluates.
    pub(crate) fn applies(self, key: &str, value: &str) -> bool {
        match key {
            "ReadWritePaths" | "ReadOnlyPaths" | "InaccessiblePaths" | "MemoryMax" => self.version >= 231,
            "MemoryHigh" => self.version >= 231 && self.hierarchy == Hierarchy::Unified,
            "MemoryLimit" => self.version < 258,
            "ProtectSystem" => self.version >= 232 || value != "strict",
            "BindPaths" | "BindReadOnlyPaths" => self.version >= 233,
            "StateDirectory" | "LogsDirectory" | "CacheDirectory" => self.version >= 235,
            "IPAddressDeny" => self.version >= 235 && self.hierarchy != Hierarchy::Legacy,
            _ => true,
        }
    }

    /// Returns whether a start is known to fail if a directory that systemd manages is a symbolic link.
    pub(crate) fn refuses_linked_directories(self) -> bool {
        (239..=252).contains(&self.version)
    }
}

/// Returns the directive that limits the memory of a service on this host.
pub(crate) fn memory_directive() -> &'static str {
    if Systemd::of_host().is_none_or(|systemd| systemd.applies("MemoryMax", "")) {
        "MemoryMax"
    } else {
        "MemoryLimit"
    }
}
