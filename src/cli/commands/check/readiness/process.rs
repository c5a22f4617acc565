//! Finds the JVM that serves this member's client port, and reads from `/proc` how it was started.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::config::flags::{JvmFlag, parse_flags, parse_property};
use crate::config::{Secret, Settings, keys};
use crate::os::listeners;
use crate::types::Charset;

/// The options of `java` whose value is the next argument.
const OPTIONS_WITH_VALUE: [&str; 9] = [
    "-cp",
    "-classpath",
    "--class-path",
    "-p",
    "--module-path",
    "--add-opens",
    "--add-exports",
    "--add-modules",
    "--add-reads",
];

/// The first release of Java whose default character set does not depend on the locale.
const UTF8_SINCE_JAVA: u32 = 18;

/// A running ZooKeeper server.
#[derive(Debug, Default)]
pub(super) struct JavaProcess {
    /// The directory of the process in `/proc`.
    directory: PathBuf,
    pub uid: u32,
    pub working_directory: PathBuf,
    /// The system properties from the command line and from the JVM's environment variables.
    pub properties: BTreeMap<String, Secret>,
    /// The other options of the JVM, without their values.
    pub options: Vec<String>,
    /// The arguments after the main class.
    pub arguments: Vec<String>,
    /// The ports on which the process listens.
    pub ports: BTreeSet<u16>,
    /// The transaction log that the process has open, if any.
    pub open_log: Option<PathBuf>,
    /// An audit log with records that the process has open, if any.
    pub audit_file: Option<PathBuf>,
    /// The default character set, or `None` if it is not one that Oxkeeper knows.
    pub charset: Option<Charset>,
}

impl JavaProcess {
    /// Returns `None` if no JVM listens on the member's client port, or if this user may not inspect it.
    pub(super) fn find(settings: &Settings) -> Option<JavaProcess> {
        let sockets = listeners::by_inode();
        let client = &settings.client;
        let serves = |process: &JavaProcess| {
            [client.client_port, client.secure_client_port]
                .iter()
                .flatten()
                .any(|port| process.ports.contains(port))
        };
        let directories = fs::read_dir("/proc").ok()?.flatten().map(|entry| entry.path());
        let mut found: Vec<JavaProcess> = directories
            .filter(|path| path.file_name().is_some_and(|name| name.as_encoded_bytes()[0].is_ascii_digit()))
            .filter_map(|path| JavaProcess::read(path, &sockets))
            .filter(serves)
            .collect();
        // Members that share a host can have the same port on different addresses.
        if found.len() > 1 {
            let file = settings.quorum.config_file.as_deref()?;
            found
                .retain(|process| process.config_file().is_some_and(|theirs| process.is_same(&theirs, file)));
        }
        found.pop()
    }

    fn read(directory: PathBuf, sockets: &BTreeMap<u64, u16>) -> Option<JavaProcess> {
        let words = read_list(&directory.join("cmdline"))?;
        let (program, words) = words.split_first()?;
        Path::new(program).file_name().filter(|name| name.as_encoded_bytes().starts_with(b"java"))?;
        let environment = read_list(&directory.join("environ"))?;
        let variable = |name: &str| {
            environment.iter().find_map(|entry| Some(entry.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
        };
        let mut process = JavaProcess {
            uid: fs::metadata(&directory).ok()?.uid(),
            working_directory: fs::read_link(directory.join("cwd")).ok()?,
            directory,
            ..JavaProcess::default()
        };
        process.read_flags(words, variable);
        process.read_descriptors(sockets);
        process.charset = process.default_charset(variable);
        Some(process)
    }

    /// Applies the flags in the JVM's order, in which a later one overrides an earlier one.
    fn read_flags(&mut self, words: &[String], variable: impl Fn(&str) -> Option<String>) {
        let of_variable = |name| parse_flags(&variable(name).unwrap_or_default());
        let mut flags = [of_variable("JAVA_TOOL_OPTIONS"), of_variable("JDK_JAVA_OPTIONS")].concat();
        let mut words = words.iter();
        while let Some(word) = words.next().filter(|word| word.starts_with(['-', '@'])) {
            if word.starts_with("-D") {
                let (name, value) = parse_property(word);
                flags.push(JvmFlag::Property { name, value });
            } else if let Some(file) = word.strip_prefix('@') {
                let text = fs::read_to_string(self.own_view(Path::new(file))).unwrap_or_default();
                let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
                flags.extend(lines.flat_map(parse_flags));
            } else if OPTIONS_WITH_VALUE.contains(&word.as_str()) {
                words.next();
            } else {
                flags.extend(parse_flags(word).into_iter().take(1));
            }
        }
        self.arguments = words.cloned().collect();
        for flag in flags.into_iter().chain(of_variable("_JAVA_OPTIONS")) {
            match flag {
                JvmFlag::Property { name, value } => drop(self.properties.insert(name, Secret::new(value))),
                JvmFlag::Ignored(option) => self.options.push(option),
            }
        }
    }

    fn read_descriptors(&mut self, sockets: &BTreeMap<u64, u16>) {
        let descriptors = fs::read_dir(self.directory.join("fd")).into_iter().flatten().flatten();
        for target in descriptors.filter_map(|entry| fs::read_link(entry.path()).ok()) {
            let text = target.to_string_lossy();
            if let Some(inode) = text.strip_prefix("socket:[").and_then(|rest| rest.strip_suffix(']')) {
                self.ports.extend(inode.parse().ok().and_then(|inode: u64| sockets.get(&inode)));
            } else if text.contains("/version-2/log.") && !text.ends_with(" (deleted)") {
                self.open_log = Some(target);
            } else if self.is_audit_file(&target) {
                self.audit_file = Some(target);
            }
        }
    }

    /// The default configuration of log4j creates an empty file even if auditing is off.
    fn is_audit_file(&self, path: &Path) -> bool {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.contains("audit")
            && name.ends_with(".log")
            && fs::metadata(self.own_view(path)).is_ok_and(|file| file.len() > 0)
    }

    fn default_charset(&self, variable: impl Fn(&str) -> Option<String>) -> Option<Charset> {
        match self.properties.get("file.encoding").map(Secret::reveal) {
            Some("COMPAT") => {}
            Some(name) => return Charset::from_name(name),
            None if self.java_release().is_some_and(|release| release >= UTF8_SINCE_JAVA) => {
                return Some(Charset::Utf8);
            }
            None => {}
        }
        // The JVM falls back to ASCII if the locale is not installed. The C library maps the files of one that is.
        let maps = fs::read(self.directory.join("maps")).unwrap_or_default();
        let maps = String::from_utf8_lossy(&maps);
        let mut names = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().filter_map(&variable);
        let locale = names.find(|name| !name.is_empty()).unwrap_or_default();
        // SSH clients on macOS send the bare name of a character set, which is not a locale on Linux.
        let is_mapped = locale != "UTF-8" && (maps.contains("/LC_CTYPE") || maps.contains("/locale-archive"));
        if locale.starts_with("C.") || is_mapped {
            Charset::of_locale(variable)
        } else {
            Some(Charset::Ascii)
        }
    }

    fn java_home(&self) -> Option<PathBuf> {
        Some(fs::read_link(self.directory.join("exe")).ok()?.parent()?.parent()?.to_owned())
    }

    /// Returns the krb5.conf in the JVM's own directory, which Java prefers to the system's.
    pub(super) fn krb5_conf_of_jdk(&self) -> Option<PathBuf> {
        let home = self.java_home()?;
        let folders: &[&str] = if self.java_release() >= Some(9) { &["conf"] } else { &["jre/lib", "lib"] };
        let mut files = folders.iter().map(|folder| home.join(folder).join("security/krb5.conf"));
        files.find(|file| self.own_view(file).is_file())
    }

    /// Returns the first number of the JVM's version, which is 1 for Java 8.
    fn java_release(&self) -> Option<u32> {
        let text = fs::read_to_string(self.own_view(&self.java_home()?.join("release"))).ok()?;
        let version = text.lines().find_map(|line| line.strip_prefix("JAVA_VERSION=\""))?;
        version.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
    }

    /// Returns the zoo.cfg that the process was started with. HBase's own server has none.
    pub(super) fn config_file(&self) -> Option<PathBuf> {
        let [file] = &self.arguments[..] else { return None };
        Some(self.working_directory.join(file)).filter(|file| self.own_view(file).is_file())
    }

    pub(super) fn names_admin_port(&self) -> bool {
        self.properties.contains_key(keys::ADMIN_SERVER_PORT.entry().property)
    }

    /// Returns whether `theirs`, as the process resolves it, is the file or directory that is `ours` here.
    pub(super) fn is_same(&self, theirs: &Path, ours: &Path) -> bool {
        let identity = |path: &Path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
        identity(&self.own_view(theirs)).is_some_and(|theirs| Some(theirs) == identity(ours))
    }

    /// Returns a path that leads to what the process finds at `path`. It may have its own mounts.
    pub(super) fn own_view(&self, path: &Path) -> PathBuf {
        let absolute = self.working_directory.join(path);
        self.directory.join("root").join(absolute.strip_prefix("/").unwrap_or(&absolute))
    }
}

/// Reads a file of `/proc` whose entries end with zero bytes.
fn read_list(path: &Path) -> Option<Vec<String>> {
    let bytes = fs::read(path).ok()?;
    let entries = bytes.strip_suffix(b"\0").unwrap_or(&bytes).split(|byte| *byte == 0);
    Some(entries.map(|entry| String::from_utf8_lossy(entry).into_owned()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_locale_that_does_not_exist_means_ascii() {
        for (ctype, expected) in [("UTF-8", Charset::Ascii), ("", Charset::Utf8)] {
            let variables = BTreeMap::from([("LC_CTYPE", ctype), ("LANG", "C.UTF-8")]);
            let variable = |name: &str| variables.get(name).map(ToString::to_string);
            assert_eq!(JavaProcess::default().default_charset(variable), Some(expected));
        }
    }

    #[test]
    fn the_krb5_conf_of_the_jdk_is_found_where_its_release_reads_it() {
        let home = tempfile::tempdir().unwrap();
        let process = JavaProcess { directory: home.path().to_owned(), ..JavaProcess::default() };
        std::os::unix::fs::symlink("/jdk/bin/java", home.path().join("exe")).unwrap();
        let jdk = home.path().join("root/jdk");
        fs::create_dir_all(jdk.join("lib/security")).unwrap();
        fs::write(jdk.join("lib/security/krb5.conf"), "").unwrap();
        assert_eq!(process.krb5_conf_of_jdk(), Some("/jdk/lib/security/krb5.conf".into()));
        fs::write(jdk.join("release"), "JAVA_VERSION=\"17.0.1\"").unwrap();
        assert_eq!(process.krb5_conf_of_jdk(), None);
    }

    #[test]
    fn flags_come_from_the_command_line_and_the_variables_of_the_jvm() {
        let words =
            ["-Da=line", "-Db=two words", "-cp", "x.jar", "-javaagent:j.jar=secret", "Main", "-Dc=no"];
        let variable = |name: &str| match name {
            "JAVA_TOOL_OPTIONS" => Some("-Da=tool -Dd=tool -De=tool".to_owned()),
            "_JAVA_OPTIONS" => Some("-De=last".to_owned()),
            _ => None,
        };
        let mut process = JavaProcess::default();
        process.read_flags(&words.map(str::to_owned), variable);
        let properties: Vec<_> =
            process.properties.iter().map(|(name, value)| (&**name, value.reveal())).collect();
        assert_eq!(properties, [("a", "line"), ("b", "two words"), ("d", "tool"), ("e", "last")]);
        assert_eq!(process.options, ["-javaagent:j.jar=..."]);
        assert_eq!(process.arguments, ["-Dc=no"]);
    }
}
