//! The file for `sessionSecret.file`. The operator edits the original to rotate the secret, and each member gets
//! a copy.

use std::fmt::Write as _;

use zeroize::Zeroizing;

use super::directory::{Directory, File};
use super::error::SetupError;
use super::plan::{Member, SetupPlan};

pub(super) const SESSION_SECRET: &str = "session.secret";

/// The line that stands for ZooKeeper's computation of session passwords.
const ZOOKEEPER: &str = "zookeeper";

/// Creates the secret if `plan` introduces it, and updates the members' copies. `saved` is the previous plan.
pub(super) fn update(
    directory: &mut Directory,
    saved: Option<&SetupPlan>,
    plan: &SetupPlan,
    members: &[Member],
) -> Result<(), SetupError> {
    match (saved.is_some_and(|saved| saved.session_secret), plan.session_secret) {
        (false, false) => return Ok(()),
        (true, false) => return remove(directory, members),
        (false, true) if directory.read(SESSION_SECRET)?.is_none() => {
            // An existing ensemble must accept the secret on all members before any of them uses it.
            let mut text = if saved.is_some() { format!("{ZOOKEEPER}\n") } else { String::new() };
            let mut secret = Zeroizing::new([0_u8; 32]);
            openssl::rand::rand_bytes(&mut secret[..])?;
            for byte in secret.iter() {
                let _ = write!(text, "{byte:02x}");
            }
            directory.put(File::private(SESSION_SECRET, text + "\n"));
        }
        (_, true) => {}
    }
    let content = directory.require(SESSION_SECRET)?;
    for member in members {
        directory.put(File::private(member.folder().join(SESSION_SECRET), content.to_vec()));
    }
    Ok(())
}

fn remove(directory: &mut Directory, members: &[Member]) -> Result<(), SetupError> {
    if directory.require(SESSION_SECRET)?.trim_ascii() != ZOOKEEPER.as_bytes() {
        return Err(SetupError::SecretInUse(directory.path(SESSION_SECRET)));
    }
    directory.remove(SESSION_SECRET);
    for member in members {
        directory.remove(member.folder().join(SESSION_SECRET));
    }
    Ok(())
}
