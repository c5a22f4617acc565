//! Information that the operating system provides about this process, as plain values. A value that could not
//! be determined is `None`.

/// The resource usage of the process at one point in time.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct ProcessStats {
    /// Total user and system CPU time, in seconds.
    pub cpu_seconds: Option<f64>,
    /// The start time of the process, in seconds since the Unix epoch.
    pub start_time_seconds: Option<f64>,
    /// Number of open file descriptors.
    pub open_fds: Option<u64>,
    /// Maximum number of file descriptors that the process may open.
    pub max_fds: Option<u64>,
    /// Virtual memory size, in bytes.
    pub virtual_bytes: Option<u64>,
    /// Resident memory size, in bytes.
    pub resident_bytes: Option<u64>,
    pub threads: Option<u64>,
}

/// Information about the host and the user account, for the `envi` command.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EnvironmentFacts {
    /// The host name.
    pub host_name: Option<String>,
    /// The kernel release.
    pub os_version: Option<String>,
    /// The account that runs the server.
    pub user_name: Option<String>,
    /// The home directory of that account.
    pub user_home: Option<String>,
    /// The working directory.
    pub user_dir: Option<String>,
    /// The directory for temporary files.
    pub temp_dir: Option<String>,
    /// The memory available to the process, in bytes. This is the limit of its cgroup if there is one, and
    /// otherwise the host's memory.
    pub memory_limit: Option<u64>,
    /// The part of `memory_limit` that is not in use, in bytes.
    pub memory_free: Option<u64>,
    /// Resident memory size of the process, in bytes.
    pub resident: Option<u64>,
}
