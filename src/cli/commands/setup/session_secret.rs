//! The file for `sessionSecret.file`, of which each member gets a copy, and the rotation of the secret.
//!
//! A comment in the file identifies the secret that a rotation introduces. Each step is therefore a single
//! atomic write, and an operator can also make any of the steps by editing the file.

use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

use super::args::RotationStep;
use super::directory::{Directory, File};
use super::error::SetupError;
use super::plan::{Member, SetupPlan};

pub(super) const SESSION_SECRET: &str = "session.secret";

/// The line that stands for ZooKeeper's computation of session passwords.
const ZOOKEEPER: &str = "zookeeper";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SecretRotation {
    Idle,
    /// The new secret is accepted, and the old one still issues passwords.
    Started,
    /// The new secret issues passwords, and the old one is still accepted.
    Switched,
    /// The operator has listed several secrets, so it is unknown which one is new.
    Manual,
}

impl SecretRotation {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Started => "started",
            Self::Switched => "switched",
            Self::Manual => "manual",
        }
    }

    fn of(text: &str) -> Self {
        let is_new = |secret: &str| text.contains(&marker(secret));
        match secrets(text)[..] {
            [] | [_] => Self::Idle,
            [_, second] if is_new(second) => Self::Started,
            [first, _] if is_new(first) => Self::Switched,
            _ => Self::Manual,
        }
    }
}

/// Creates the secret if `plan` introduces it, and updates the members' copies. `saved` is the previous plan.
pub(super) fn update(
    directory: &mut Directory,
    step: Option<RotationStep>,
    saved: Option<&SetupPlan>,
    plan: &SetupPlan,
    members: &[Member],
) -> Result<(), SetupError> {
    match (saved.is_some_and(|saved| saved.session_secret), plan.session_secret) {
        (_, false) if step.is_some() => return Err(SetupError::NoSecret),
        (false, false) => return Ok(()),
        (true, false) => return remove(directory, members),
        (false, true) if directory.read(SESSION_SECRET)?.is_none() => {
            let secret = generate()?;
            // An existing ensemble must accept the secret on all members before any of them uses it.
            match saved {
                Some(_) => write(directory, &[ZOOKEEPER, &secret, &marker(&secret)]),
                None => write(directory, &[&secret]),
            }
        }
        (_, true) => {}
    }
    if let Some(step) = step {
        rotate(directory, step)?;
    }
    let content = directory.require(SESSION_SECRET)?;
    for member in members {
        directory.put(File::private(member.folder().join(SESSION_SECRET), content.to_vec()));
    }
    Ok(())
}

pub(super) fn progress(directory: &Directory) -> Result<SecretRotation, SetupError> {
    let content = directory.read(SESSION_SECRET)?.unwrap_or_default();
    Ok(SecretRotation::of(&String::from_utf8_lossy(&content)))
}

fn rotate(directory: &mut Directory, step: RotationStep) -> Result<(), SetupError> {
    use SecretRotation::{Idle, Manual, Started, Switched};

    let content = directory.require(SESSION_SECRET)?;
    let unusable = |why| SetupError::unusable(&directory.path(SESSION_SECRET), why);
    let text = std::str::from_utf8(&content).map_err(|_| unusable("the file is not in UTF-8"))?;
    let secrets = secrets(text);
    let first = *secrets.first().ok_or_else(|| unusable("the file has no secret"))?;
    match (step, SecretRotation::of(text)) {
        (_, Manual) => return Err(SetupError::SeveralSecrets(directory.path(SESSION_SECRET))),
        (RotationStep::Start, Idle) => {
            let new = generate()?;
            write(directory, &[first, &new, &marker(&new)]);
        }
        (RotationStep::Switch, Started) => write(directory, &[secrets[1], first, &marker(secrets[1])]),
        (RotationStep::Finish, Switched) => write(directory, &[first]),
        (RotationStep::Start, Started) | (RotationStep::Switch, Switched) | (RotationStep::Finish, Idle) => {}
        (RotationStep::Switch, Idle) => return Err(SetupError::SecretStepOutOfOrder("start")),
        (RotationStep::Finish, Started) => return Err(SetupError::SecretStepOutOfOrder("switch")),
        (RotationStep::Start, Switched) => return Err(SetupError::SecretStepOutOfOrder("finish")),
    }
    Ok(())
}

fn generate() -> Result<Zeroizing<String>, SetupError> {
    let mut bytes = Zeroizing::new([0_u8; 32]);
    openssl::rand::rand_bytes(&mut bytes[..])?;
    Ok(Zeroizing::new(hex::encode(&bytes[..])))
}

fn marker(new: &str) -> String {
    let hash = hex::encode(Sha256::digest(new));
    format!("# The SHA-256 hash of the new secret begins with {}.", &hash[..8])
}

pub(super) fn secrets(text: &str) -> Vec<&str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')).collect()
}

fn write(directory: &mut Directory, lines: &[&str]) {
    let text: String = lines.iter().flat_map(|line| [line, "\n"]).collect();
    directory.put(File::private(SESSION_SECRET, text));
}

fn remove(directory: &mut Directory, members: &[Member]) -> Result<(), SetupError> {
    if secrets(&String::from_utf8_lossy(&directory.require(SESSION_SECRET)?)) != [ZOOKEEPER] {
        return Err(SetupError::SecretInUse(directory.path(SESSION_SECRET)));
    }
    directory.remove(SESSION_SECRET);
    for member in members {
        directory.remove(member.folder().join(SESSION_SECRET));
    }
    Ok(())
}
