//! I24: the password of a protected session depends on the secret, and no session is lost because of the secret.
//!
//! * No session is protected before every member has stored the secret.
//! * Until the secret is retired, ZooKeeper's password is neither issued for a protected session nor accepted.
//! * No member tells the client of a live session that its password is wrong. ZooKeeper and 0.7.0 may, unless the
//!   secret was retired.

use super::i10_sessions::has_seen_discarded;
use super::{Check, Observation, View};
use crate::book::id;
use oxkeeper_core::session::password;
use oxkeeper_core::types::SessionId;

pub struct SessionSecret;

impl Check for SessionSecret {
    fn number(&self) -> u8 {
        24
    }

    fn see(&mut self, view: &View<'_>, seen: &Observation<'_>) -> Result<(), String> {
        let book = view.book;
        let is_exempt = |who: usize| book.members[who].is_rolled_back && !book.is_secret_retired;
        match *seen {
            Observation::Issued { who, session, password: issued } if SessionId(session).is_protected() => {
                let holders = &book.secret_holders;
                if !book.ensembles.iter().any(|it| it.members.keys().all(|id| holders.contains(id))) {
                    return Err(format!(
                        "{} protects {session:x}, but only {holders:?} have the secret",
                        id(who)
                    ));
                }
                if issued == password(SessionId(session)) && !book.is_secret_retired && !is_exempt(who) {
                    return Err(format!("{} issues ZooKeeper's password for {session:x}", id(who)));
                }
            }
            Observation::Guessed { who, session } if session != 0 => {
                return Err(format!("{} accepts a computed password for session {session:x}", id(who)));
            }
            Observation::PasswordRefused { who, session }
                if !has_seen_discarded(view, session) && !is_exempt(who) =>
            {
                return Err(format!(
                    "{} refuses the right password of the live session {session:x}",
                    id(who)
                ));
            }
            _ => {}
        }
        Ok(())
    }
}
