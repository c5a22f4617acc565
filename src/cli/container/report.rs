//! What the entry point reports: errors that stop the container, and warnings for the server's log.
//!
//! # Invariants
//!
//! * No message contains the value of a variable that may hold a password.

use std::path::PathBuf;
use std::{fmt, io};

/// Why the container does not start.
#[derive(Debug)]
pub enum SetupError {
    /// A value would add a line to zoo.cfg.
    LineBreak {
        variable: String,
    },
    /// The file that a `_FILE` variable names cannot be read.
    UnreadableVariable {
        variable: String,
        path: String,
        cause: io::Error,
    },
    NotBoolean {
        variable: &'static str,
        value: String,
    },
    /// An entry of Bitnami's form of `ZOO_SERVERS` is malformed.
    BadServer {
        entry: String,
    },
    DuplicateServer {
        id: u64,
    },
    BadServerId {
        variable: &'static str,
        value: String,
    },
    /// Two variables list different numbers of users and passwords.
    UnpairedUsers {
        users: &'static str,
        passwords: &'static str,
    },
    /// Password authentication uses DIGEST-MD5, which FIPS mode forbids.
    PasswordsInFipsMode,
    Unwritable {
        path: PathBuf,
        cause: io::Error,
    },
}

impl fmt::Display for SetupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LineBreak { variable } => write!(f, "{variable} has a line break; write it in one line"),
            Self::UnreadableVariable { variable, path, cause } => {
                write!(f, "{variable}_FILE: {path}: {cause}; mount the file, or set {variable} instead")
            }
            Self::NotBoolean { variable, value } => {
                write!(f, "{variable} is {value:?}, which is neither yes nor no; write one of these")
            }
            Self::BadServer { entry } => write!(
                f,
                "ZOO_SERVERS: {entry:?} is not a server; write host:2888:3888[:observer][::id] \
                 or server.1=host:2888:3888;2181 for every member"
            ),
            Self::DuplicateServer { id } => {
                write!(f, "ZOO_SERVERS has two servers with the id {id}; give each its own, as in host:2888:3888::1")
            }
            Self::BadServerId { variable, value } => {
                write!(f, "{variable} is {value:?}, which is not a number; write the N of this member's server.N line")
            }
            Self::UnpairedUsers { users, passwords } => {
                write!(f, "{users} and {passwords} differ in length; give each user one password")
            }
            Self::PasswordsInFipsMode => f.write_str(
                "ZOO_FIPS_MODE forbids DIGEST-MD5, which authentication by password needs; set ZOO_FIPS_MODE=no",
            ),
            Self::Unwritable { path, cause } => write!(
                f,
                "{}: {cause}; mount a volume there that user {} may write, or start as its owner",
                path.display(),
                rustix::process::geteuid().as_raw()
            ),
        }
    }
}

impl std::error::Error for SetupError {}

/// Something that is probably not what the operator meant. The server starts anyway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Warning {
    /// A variable is used because the file in its `_FILE` variable cannot be read.
    UnreadableVariable { variable: String },
    /// Bitnami's volume is mounted, but the data is elsewhere.
    DataOutsideVolume { data: PathBuf },
    /// A configuration is mounted where the entry point does not look for it.
    UnusedConfig { path: PathBuf },
    /// The variables set keys to other values than the existing configuration has.
    KeysNotApplied { config: PathBuf, keys: Vec<String> },
    /// The variables describe other users or passwords than the existing JAAS file has.
    UsersNotApplied { jaas: PathBuf },
    /// Users are listed, but the variable that enables them is off.
    UsersNotEnabled { users: &'static str, switch: &'static str },
    /// Bitnami's image would restrict the ACL of the root at this point.
    OpenRoot,
    /// Nothing identifies this member of an ensemble.
    DefaultServerId,
    /// The existing `myid` differs from the id that the variables give.
    OtherServerId { path: PathBuf, expected: u64 },
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnreadableVariable { variable } => {
                write!(f, "the file in {variable}_FILE cannot be read, so {variable} is used; mount the file")
            }
            Self::DataOutsideVolume { data } => write!(
                f,
                "a volume is mounted at /bitnami, but the data is in {}, outside of it; keep that directory on a \
                 volume, or stop the container, move myid and the version-2 files of the data and log directories \
                 to /bitnami/zookeeper/data and remove the generated zoo.cfg",
                data.display()
            ),
            Self::UnusedConfig { path } => write!(
                f,
                "{0} is not read; mount it as /conf/zoo.cfg, or use the command zkServer.sh start-foreground {0}",
                path.display()
            ),
            Self::KeysNotApplied { config, keys } => write!(
                f,
                "{} already exists, so the variables for {} have no effect; edit the file, or remove it to have it \
                 generated again",
                config.display(),
                keys.join(", ")
            ),
            Self::UsersNotApplied { jaas } => write!(
                f,
                "{} already exists and differs from the variables for users and passwords; edit the file, or remove \
                 it and zoo.cfg to have them generated again",
                jaas.display()
            ),
            Self::UsersNotEnabled { users, switch } => write!(f, "{users} has no effect; set {switch}=yes"),
            Self::OpenRoot => f.write_str(
                "ZOO_ENABLE_AUTH lets clients authenticate, but unlike Bitnami's image this one does not restrict the \
                 ACLs of /, /zookeeper and /zookeeper/quota; set them with zkCli.sh setAcl PATH sasl:USER:cdrwa",
            ),
            Self::DefaultServerId => f.write_str(
                "no single server line matches HOSTNAME, so this member has the id 1; on every other member set \
                 ZOO_MY_ID or ZOO_SERVER_ID, and remove a myid that is wrong",
            ),
            Self::OtherServerId { path, expected } => write!(
                f,
                "{} is used, although the variables give this member the id {expected}; correct one of them",
                path.display()
            ),
        }
    }
}
