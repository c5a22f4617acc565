//! Tells a user whom the admin server has refused which line of zoo.cfg would give access.

use super::identity::AuthenticatedUser;
use crate::auth::rules::AdminRole;
use crate::limits::CONSOLE_NAME_CHARS;
use crate::types::text::escape;

/// The facts about a refused request that decide the advice.
pub(super) struct RoleAdvice<'a> {
    pub needed: AdminRole,
    pub user: Option<&'a AuthenticatedUser>,
    /// Whether the number 1 may be in use for a key of that role.
    pub has_roles: bool,
    pub is_open: bool,
}

impl RoleAdvice<'_> {
    /// Returns the advice. It ends with the line, and contains no hash of a password.
    pub(super) fn text(&self) -> String {
        let warning = match self.is_open {
            true => "The first role also ends the access of root and the server's account without a login. ",
            false => "",
        };
        let (id, hint) = match self.user {
            Some(AuthenticatedUser { principal: Some(principal), .. }) => {
                (format!("sasl:{}", principal.id), "")
            }
            Some(user) if user.ids.iter().any(|id| id.scheme == "x509") => {
                (format!("x509:{}", user.name), "")
            }
            user => {
                let name = user.map_or("USER", |user| &user.name);
                let name: String = name.chars().take(CONSOLE_NAME_CHARS).collect();
                (format!("digest:{name}:HASH"), " (admin.md shows how to compute HASH)")
            }
        };
        // A backslash is an escape character in zoo.cfg.
        let id = id.replace('\\', "\\\\");
        let number = if self.has_roles { "<n>" } else { "1" };
        let role = self.needed.name();
        format!(
            "{warning}To assign the role, add this line to zoo.cfg and reload{hint}: admin.auth.{role}.{number}={}",
            escape(&id)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Id;

    #[test]
    fn the_line_names_the_user_but_no_hash() {
        let user = |name: &str, id: Id| {
            let principal = (id.scheme == "sasl").then(|| Id::new("sasl", name));
            AuthenticatedUser { name: name.to_owned(), ids: vec![id], principal, role: None, token: None }
        };
        for (user, id) in [
            (Some(user("backup/a@R", Id::new("sasl", "backup"))), "sasl:backup/a@R"),
            (Some(user(r"CN=a\,b", Id::new("x509", r"CN=a\,b"))), r"x509:CN=a\\,b"),
            (Some(user("bob", Id::new("digest", "bob:c2VjcmV0"))), "digest:bob:HASH"),
            (None, "digest:USER:HASH"),
        ] {
            let advice = RoleAdvice {
                needed: AdminRole::Restore,
                user: user.as_ref(),
                has_roles: false,
                is_open: false,
            };
            let text = advice.text();
            assert!(text.ends_with(&format!(": admin.auth.restore.1={id}")), "{text}");
        }
    }
}
