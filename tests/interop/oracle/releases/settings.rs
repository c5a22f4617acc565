//! The areas that depend on one particular setting, or on the host.

use std::io;

use oxkeeper_core::types::perms;

use super::cases::{Client, acl};
use super::survey::{Observations, Subject, Survey};
use crate::support::dirs::Dir;
use crate::support::locale::Locale;
use crate::support::{Server, Spec};

/// Makes one observation with a new session.
fn observe(
    server: &Server,
    seen: &mut Observations,
    name: &str,
    case: impl FnOnce(&mut Client) -> io::Result<String>,
) -> Result<(), String> {
    let value = Client::connect(server).and_then(|mut client| case(&mut client));
    seen.insert(name.to_owned(), value.map_err(|e| format!("{name}: {e}"))?);
    Ok(())
}

/// Lets the release write to a new data directory, and then starts the subject on that directory.
pub fn takeover(subject: &Subject) -> Result<Survey, String> {
    let data = Dir::new("takeover");
    let spec = Spec::new().data_dir(data.path());
    let mut old = Server::start(subject.release, &spec)?;
    Client::connect(&old)
        .and_then(|mut client| client.wire.create("/kept", b"data", 0))
        .map_err(|e| e.to_string())?;
    let report = subject.report(old.config(), &[old.address()]);
    old.stop();
    let mut observations = Observations::new();
    let name = "a znode after the restart";
    match subject.start(spec) {
        Ok(server) => {
            observe(&server, &mut observations, name, |client| {
                Ok(format!("{:?}", client.wire.get("/kept")?))
            })?;
        }
        Err(why) => drop(observations.insert(name.to_owned(), why)),
    }
    Ok(Survey { observations, report })
}

pub fn skip_acl(subject: &Subject) -> Result<Survey, String> {
    subject.survey(Spec::new().cfg("skipACL=yes"), |server, seen| {
        let cases = [
            ("valid", acl(perms::READ, "digest", "user:hash")),
            ("empty", Vec::new()),
            ("anonymous-auth", acl(perms::ALL, "auth", "")),
            ("unknown-scheme", acl(perms::ALL, "sasl", "alice")),
        ];
        cases.into_iter().try_for_each(|(name, acl)| {
            observe(server, seen, &format!("ACL: {name}"), |client| client.create(&format!("/{name}"), acl))
        })
    })
}

/// Requires authentication with keys that the release may ignore, as a zoo.cfg does that follows a newer guide.
pub fn later_settings(subject: &Subject) -> Result<Survey, String> {
    let spec = Spec::new().cfg("enforce.auth.enabled=true").cfg("enforce.auth.schemes=digest");
    subject.survey(spec, |server, seen| {
        observe(server, seen, "an anonymous create", |client| {
            client.create("/a", acl(perms::ALL, "world", "anyone"))
        })
    })
}

/// Shows the identities that the `digest` scheme derives from credentials in UTF-8.
pub fn passwords(subject: &Subject, locale: &Locale) -> Result<Survey, String> {
    subject.survey(Spec { locale: locale.env(), ..Spec::new() }, |server, seen| {
        // An even number of these characters is also valid GBK, and an odd number is not.
        let credentials = ["admin:password", "admin:密码", "admin:新密码", "管理员:password"];
        credentials.into_iter().enumerate().try_for_each(|(at, credentials)| {
            observe(server, seen, &format!("identity of {credentials}"), |client| {
                let path = format!("/owned-{at}");
                client.wire.add_auth("digest", credentials.as_bytes())?;
                client.create(&path, acl(perms::ALL, "auth", ""))?;
                client.acl(&path)
            })
        })
    })
}
