//! The errors of `oxkeeper setup`.

use std::io;
use std::path::{Path, PathBuf};

use openssl::error::ErrorStack;

use super::adopted::site::{KEYS, NotAdopted};
use super::names::Host;
use crate::common::exit::ExitStatus;
use crate::tls::TlsError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum SetupError {
    #[error("{0} is already a member; list each host only once")]
    Duplicate(Host),
    #[error(
        "{0} is an IP address, but a Kerberos principal needs a host name; use the name that clients \
         connect to"
    )]
    Address(Host),
    #[error("cannot add another member, because the highest allowed server ID is {0}")]
    TooManyMembers(u64),
    #[error("--admin cannot be used with --preset mrs, where the super user is the servers' own principal")]
    AdminWithMrs,
    #[error("{0} is the last voter; add another one before you remove it")]
    LastVoter(Host),
    #[error("{} is not empty, and is not the directory of a completed run; choose a new directory", .0.display())]
    NotEmpty(PathBuf),
    #[error("{} has no setup.json; name the directory of an earlier run, or give --realm and the hosts", .0.display())]
    NoEnsemble(PathBuf),
    #[error("{} has no setup.json; --add needs the directory of an earlier run", .0.display())]
    NothingToAddTo(PathBuf),
    #[error(
        "{0} differs from the first run in this directory, and cannot be changed; omit it, or choose a new directory"
    )]
    FixedOption(&'static str),
    #[error("{0} is not a member in this directory; check the name, or add the host with --add")]
    NotMember(Host),
    #[error("{0} is already a voter; omit --observer, or delete the host's directory and add it again")]
    AlreadyVoter(Host),
    #[error("{}: {why}; setup needs the complete output directory of the earlier runs", path.display())]
    Unusable { path: PathBuf, why: String },
    #[error("{}: {why}; correct the file and run setup again", path.display())]
    Settings { path: PathBuf, why: String },
    #[error("{0}")]
    InvalidSetting(String),
    #[error(
        "{key} has a second value: it is set in {first} and in {second}; delete one of the two. If the site has \
         TLS already, keep its settings, and leave out the lines for TLS as securing.md describes"
    )]
    SecondValue { key: String, first: String, second: String },
    #[error("{0}")]
    Tls(#[from] TlsError),
    #[error("cannot write {}: {source}; remove the cause and repeat the command", path.display())]
    Write { path: PathBuf, source: io::Error },
    #[error("{} contains no readable certificate; use a file in PEM, DER or PKCS#7 format", .0.display())]
    NoCertificate(PathBuf),
    #[error("{} contains no certificate for a host's current key; have the latest server.csr signed", .0.display())]
    NotRequested(PathBuf),
    #[error(
        "peers would reject the certificate of {host}: {why}; it must be valid now, name that host, and allow \
         both server and client authentication"
    )]
    Unsuitable { host: Host, why: String },
    #[error(
        "the certificate of {host} does not lead to the ensemble's authority: {why}; supply the intermediate \
         certificates too, or change to its authority with --rotate-ca start and switch"
    )]
    Untrusted { host: Host, why: String },
    #[error("the certificate of your authority is needed; name its file with --ca")]
    NoAuthority,
    #[error("the ensemble's authority has expired; replace it with --rotate-ca start, switch and finish")]
    AuthorityExpired,
    #[error(
        "--ca cannot be used here; pass --csr in the first run, or change the authority with --rotate-ca start"
    )]
    UnexpectedAuthority,
    #[error(
        "the certificate of {0} would no longer be trusted; follow the steps of --rotate-ca, and import a \
         certificate from the new authority before the last one"
    )]
    AuthorityInUse(Host),
    #[error(
        "the new and the installed certificates have no authority in common, so members that still use the \
         installed ones would reject this member; use the directory that the ensemble was installed from"
    )]
    UnrelatedAuthority,
    #[error(
        "sessions may still depend on the secret in {}; first rotate to the single line `zookeeper`, as \
         security.md describes", .0.display()
    )]
    SecretInUse(PathBuf),
    #[error("the next step of the rotation is --rotate-ca {0}")]
    StepOutOfOrder(&'static str),
    #[error("the next step of the rotation is --rotate-secret {0}")]
    SecretStepOutOfOrder(&'static str),
    #[error("this directory has no session secret; create one with --session-secret")]
    NoSecret,
    #[error(
        "{} lists several secrets, and it is unknown which one is new; complete this rotation by hand, as \
         security.md describes", .0.display()
    )]
    SeveralSecrets(PathBuf),
    #[error("cannot adopt {}: {why}", path.display())]
    Unadoptable { path: PathBuf, why: String },
    #[error("{0} differs between the members; make it the same on all of them, and adopt them together")]
    MembersDiffer(String),
    #[error("setup cannot manage the host {0}; use a DNS name or an IPv4 address in its server line")]
    UnsupportedHost(String),
    #[error(transparent)]
    NotAdopted(#[from] NotAdopted),
    #[error("{0} does not apply to an adopted site; put the settings into site.cfg")]
    OptionOfPresets(&'static str),
    #[error(
        "the settings name a generated JAAS file or keytab; first run setup with --realm, and then kadmin.sh"
    )]
    NoRealm,
    #[error("the settings name {KEYS}/{name}, but the site has its own file; change {} instead", path.display())]
    OwnFile { name: &'static str, path: PathBuf },
    #[error(
        "setup manages no certificates in this directory; replace the site's own stores in \
         hosts/HOST. To add TLS, follow securing.md; if this directory replaces a lost one, see maintenance.md"
    )]
    NoCertificates,
    #[error("{0} (--force overrides this check)")]
    Refused(Box<SetupError>),
    #[error("cannot create a key or certificate: {0}")]
    Crypto(#[from] ErrorStack),
}

impl SetupError {
    pub(crate) fn unusable(path: &Path, why: impl ToString) -> Self {
        SetupError::Unusable { path: path.to_owned(), why: why.to_string() }
    }

    pub(crate) fn unadoptable(path: &Path, why: impl ToString) -> Self {
        SetupError::Unadoptable { path: path.to_owned(), why: why.to_string() }
    }

    /// Returns 2 for a usage error, like every other command, and 1 otherwise.
    pub(crate) fn exit_code(&self) -> ExitStatus {
        match self {
            Self::Duplicate(_)
            | Self::Address(_)
            | Self::TooManyMembers(_)
            | Self::AdminWithMrs
            | Self::NoEnsemble(_)
            | Self::NoAuthority
            | Self::UnexpectedAuthority => ExitStatus::Usage,
            _ => ExitStatus::Failure,
        }
    }
}
