//! Finds out how much memory the process may use, and how much it uses.
//!
//! The limit is the smallest of the host's memory, the limits of the process's control group and of all its
//! visible ancestors, and the resource limits. Swap space does not count, because a server that swaps loses
//! its sessions.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::{Resource, getrlimit};

/// A resource limit divided by this value is treated as used. The allocator maps memory in large steps and never
/// unmaps it, so the stack of a new thread or a large buffer can fail to fit while freed memory is available.
const MAPPING_MARGIN_DIVISOR: u64 = 8;

/// A limit on the memory of the process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemoryLimit {
    pub bytes: u64,
    pub source: LimitSource,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LimitSource {
    Host,
    ControlGroup,
    DataSegment,
    AddressSpace,
}

impl fmt::Display for LimitSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            LimitSource::Host => "the memory of the host",
            LimitSource::ControlGroup => "a control group",
            LimitSource::DataSegment => "RLIMIT_DATA",
            LimitSource::AddressSpace => "RLIMIT_AS",
        })
    }
}

/// Returns the current limit.
pub fn limit() -> MemoryLimit {
    MemoryLimits::discover().smallest()
}

/// Returns the limit of a service whose control group has the limit `group`.
pub fn limit_of_service(group: Option<u64>) -> MemoryLimit {
    let host = host_memory();
    let group = group.filter(|bytes| *bytes < host.bytes);
    group.map_or(host, |bytes| MemoryLimit { bytes, source: LimitSource::ControlGroup })
}

fn host_memory() -> MemoryLimit {
    let info = rustix::system::sysinfo();
    MemoryLimit { bytes: u64::saturating_mul(info.totalram, info.mem_unit.into()), source: LimitSource::Host }
}

/// Returns the memory that this process can take without displacing other processes.
pub fn available() -> u64 {
    let text = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let field = |name: &str| {
        let value = text.lines().find_map(|line| line.strip_prefix(name))?;
        value.split_whitespace().next()?.parse::<u64>().ok().map(|kibibytes| kibibytes << 10)
    };
    // Linux before 3.14 lacks the first field.
    let free = field("MemAvailable:").or_else(|| Some(field("MemFree:")? + field("Inactive(file):")?));
    free.unwrap_or(u64::MAX).min(limit().bytes)
}

/// Returns the smaller of the resource limits, if one is set. They count mapped memory, even if it is not
/// resident.
fn resource_limit() -> Option<MemoryLimit> {
    [(Resource::Data, LimitSource::DataSegment), (Resource::As, LimitSource::AddressSpace)]
        .into_iter()
        .filter_map(|(resource, source)| Some(MemoryLimit { bytes: getrlimit(resource).current?, source }))
        .min_by_key(|limit| limit.bytes)
}

/// Returns whether the size of the address space is limited.
pub fn is_address_space_limited() -> bool {
    getrlimit(Resource::As).current.is_some()
}

/// Measures the memory of the process in the way in which its limits count it.
#[derive(Debug, Default)]
pub(crate) struct MemoryMeter {
    /// The last measurement, which stays in use while there is no descriptor to read another one.
    last: ProcessSize,
    peak_resident: u64,
}

/// The sizes in `/proc/self/statm`, in bytes.
#[derive(Clone, Copy, Debug, Default)]
struct ProcessSize {
    /// The resident memory without the pages of files, which the kernel can reclaim.
    resident: u64,
    address_space: u64,
    data_segment: u64,
}

impl ProcessSize {
    fn read() -> Option<ProcessSize> {
        let text = fs::read_to_string("/proc/self/statm").ok()?;
        let bytes = |pages: &str| Some(pages.parse::<u64>().ok()? * rustix::param::page_size() as u64);
        let fields: Vec<u64> = text.split_whitespace().map(bytes).collect::<Option<_>>()?;
        let [address_space, resident, files, _, _, data_segment, ..] = fields[..] else { return None };
        Some(ProcessSize { resident: resident.saturating_sub(files), address_space, data_segment })
    }
}

impl MemoryMeter {
    /// Returns the memory that counts towards a limit of `limit` bytes.
    ///
    /// A resource limit also counts mappings that are not resident. Freed memory stays mapped, but the allocator
    /// can use it again. Only the mappings that have never been resident are therefore added. They are mostly the
    /// stacks of threads.
    pub(crate) fn measure(&mut self, limit: u64) -> u64 {
        self.last = ProcessSize::read().unwrap_or(self.last);
        self.peak_resident = self.peak_resident.max(self.last.resident);
        let reserved = |(resource, mapped): (Resource, u64)| {
            let allowed = getrlimit(resource).current?;
            let never_resident = mapped.saturating_sub(self.peak_resident);
            let usable = allowed.saturating_sub(never_resident + allowed / MAPPING_MARGIN_DIVISOR);
            Some(limit.saturating_sub(usable))
        };
        let mappings = [(Resource::Data, self.last.data_segment), (Resource::As, self.last.address_space)];
        self.last.resident + mappings.into_iter().filter_map(reserved).max().unwrap_or(0)
    }
}

/// Reads the limits repeatedly, because they can be changed while the process runs.
#[derive(Debug)]
pub(crate) struct MemoryLimits {
    /// The files that may hold a limit of a control group, each with the limit that it held last.
    files: Vec<(PathBuf, Option<u64>)>,
}

impl MemoryLimits {
    pub(crate) fn discover() -> MemoryLimits {
        let read = |path| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
        MemoryLimits::of_groups(&read("/proc/self/cgroup"), &read("/proc/self/mountinfo"))
    }

    fn of_groups(groups: &str, mounts: &str) -> MemoryLimits {
        let files = mounts.lines().filter_map(|mount| limit_files(groups, mount)).flatten();
        MemoryLimits { files: files.map(|file| (file, None)).collect() }
    }

    pub(crate) fn smallest(&mut self) -> MemoryLimit {
        let host = host_memory();
        let group =
            self.control_group().map(|bytes| MemoryLimit { bytes, source: LimitSource::ControlGroup });
        group.into_iter().chain(resource_limit()).fold(host, |a, b| std::cmp::min_by_key(a, b, |l| l.bytes))
    }

    fn control_group(&mut self) -> Option<u64> {
        for (file, limit) in &mut self.files {
            match fs::read_to_string(file) {
                Ok(text) => *limit = parse_limit(&text),
                Err(e) if e.kind() == std::io::ErrorKind::NotFound => *limit = None,
                // A shortage of file descriptors must not lift the limit.
                Err(_) => {}
            }
        }
        self.files.iter().filter_map(|(_, limit)| *limit).min()
    }
}

/// Parses `memory.stat`, or a file that holds only a number or `max`.
fn parse_limit(text: &str) -> Option<u64> {
    let inherited = text.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
    inherited.unwrap_or(text).trim().parse().ok()
}

/// Returns the files with the memory limits of the process in one mounted file system. `groups` is the
/// contents of `/proc/self/cgroup`, and `mount` is a line of `/proc/self/mountinfo`.
fn limit_files(groups: &str, mount: &str) -> Option<Vec<PathBuf>> {
    let (location, file_system) = mount.split_once(" - ")?;
    let mut location = location.split(' ').skip(3).map(unescape);
    let root = location.next()?;
    let mount_point = PathBuf::from(location.next()?);
    // A container may see only its own part of the hierarchy, which begins at `root`.
    let group = |controller| Path::new(group_of(groups, controller)?).strip_prefix(&root).ok();
    match file_system.split(' ').collect::<Vec<_>>()[..] {
        // In version 1 the kernel reports the smallest limit of all ancestors, including hidden ones.
        ["cgroup", _, options] if options.split(',').any(|option| option == "memory") => {
            let dir = mount_point.join(group("memory")?);
            Some(vec![dir.join("memory.limit_in_bytes"), dir.join("memory.stat")])
        }
        // Above `memory.high` the kernel slows the process down so much that it cannot serve.
        ["cgroup2", ..] => {
            let dirs = group("")?.ancestors().map(|group| mount_point.join(group));
            Some(dirs.flat_map(|dir| [dir.join("memory.max"), dir.join("memory.high")]).collect())
        }
        _ => None,
    }
}

/// Returns the process's group in the hierarchy with this controller. Version 2 lists an empty controller.
fn group_of<'a>(groups: &'a str, controller: &str) -> Option<&'a str> {
    groups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        controllers.split(',').any(|name| name == controller).then_some(path)
    })
}

/// Decodes a path in `mountinfo`. The names of systemd's units often contain backslashes.
fn unescape(path: &str) -> String {
    path.replace("\\040", " ").replace("\\134", "\\")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit_of(groups: &str, root: &str, file_system: &str, files: &[(&str, &str)]) -> Option<u64> {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let file = dir.path().join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        let at = dir.path().display();
        let mounts =
            format!("1 0 8:1 / / rw - xfs /dev/a rw\n2 1 0:3 {root} {at} ro shared:9 - {file_system}\n");
        MemoryLimits::of_groups(groups, &mounts).control_group()
    }

    #[test]
    fn version_2_takes_the_smallest_limit_of_all_ancestors() {
        let limit = |files: &[_]| limit_of("0::/a/b\n", "/", "cgroup2 cgroup2 rw", files);
        assert_eq!(limit(&[("a/b/memory.max", "max\n"), ("a/c/memory.max", "1\n")]), None);
        assert_eq!(limit(&[("a/b/memory.max", "9\n"), ("a/memory.max", "7\n")]), Some(7));
        assert_eq!(limit(&[("a/b/memory.high", "5\n"), ("memory.max", "7\n")]), Some(5));
        assert_eq!(limit_of("0::/\n", "/", "cgroup2 none rw", &[("memory.max", "7\n")]), Some(7));
    }

    #[test]
    fn version_1_is_found_beside_other_controllers_and_in_containers() {
        let groups = "8:cpu:/other\n7:blkio,memory:/a\\x2db/c\n0::/other\n";
        let limit = |root, files: &[_]| limit_of(groups, root, "cgroup cgroup rw,blkio,memory", files);
        assert_eq!(limit("/", &[("a\\x2db/c/memory.limit_in_bytes", "9\n")]), Some(9));
        let files =
            [("memory.limit_in_bytes", "9\n"), ("memory.stat", "rss 1\nhierarchical_memory_limit 7\n")];
        assert_eq!(limit("/a\\134x2db/c", &files), Some(7));
        assert_eq!(limit("/unrelated", &files), None);
    }
}
