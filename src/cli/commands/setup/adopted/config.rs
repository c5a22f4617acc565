//! Derives the `zoo.cfg` of an adopted member from the `site.cfg` files.

use super::lines::{Lines, Setting};
use super::site::{Installation, KEYS, ORIGINAL};
use crate::commands::setup::directory::{Directory, SITE_SETTINGS};
use crate::commands::setup::error::SetupError;
use crate::commands::setup::hosts;
use crate::commands::setup::plan::{Member, SetupPlan};
use crate::commands::setup::session_secret::SESSION_SECRET;
use crate::config::keys;
use crate::config::quorum::{ClientAddress, ConfiguredMember, MemberAddress, MemberKind, parse_member};

pub(super) const ALL_ADDRESSES: &str = "0.0.0.0";

/// Returns the value of a `server.N` line, in a form that ZooKeeper 3.4 reads too.
pub(super) fn server_value(server: &ConfiguredMember) -> String {
    let name = |host: &str| if host.contains(':') { format!("[{host}]") } else { host.to_ascii_lowercase() };
    let peer =
        |peer: &MemberAddress| format!("{}:{}:{}", name(&peer.host), peer.quorum_port, peer.election_port);
    let client = |client: &Option<ClientAddress>| match client {
        None => String::new(),
        Some(ClientAddress { host, port }) if host == ALL_ADDRESSES => port.to_string(),
        Some(ClientAddress { host, port }) => format!("{}:{port}", name(host)),
    };
    let peers = server.addresses.iter().map(peer).collect::<Vec<_>>().join("|");
    let role = if server.role == MemberKind::Observer { ":observer" } else { "" };
    let value = format!("{peers}{role};{};{}", client(&server.client), client(&server.secure_client));
    value.trim_end_matches(';').to_owned()
}

pub(super) fn server_setting(id: u64, server: &ConfiguredMember) -> Setting {
    Setting::new(&format!("server.{id}"), &server_value(server))
}

/// Reads a member's line from `site.cfg`. It has no role, because `setup.json` lists the observers.
pub(super) fn server(directory: &Directory, member: &Member) -> Result<ConfiguredMember, SetupError> {
    let Member { id, host } = member;
    let site = Lines::read(directory, SITE_SETTINGS)?;
    let line = site.settings().find(|setting| setting.server_id() == Some(*id));
    let is_valid = |server: &ConfiguredMember| {
        server.role == MemberKind::Participant && server.addresses[0].host.eq_ignore_ascii_case(host.as_str())
    };
    line.and_then(|line| parse_member(&line.value).ok()).filter(is_valid).ok_or_else(|| {
        SetupError::Settings {
            path: directory.path(SITE_SETTINGS),
            why: format!(
                "expected server.{id}={host}:PORT:PORT without a role (--add and --remove change the members)"
            ),
        }
    })
}

/// Returns the value of a member's server line, without its role.
pub(in crate::commands::setup) fn server_address(
    directory: &Directory,
    member: &Member,
) -> Result<String, SetupError> {
    server(directory, member).map(|server| server_value(&server))
}

/// Returns the settings that the operator has given a member.
pub(super) fn site_settings(directory: &Directory, member: &Member) -> Result<Lines, SetupError> {
    let mut settings = Lines::read(directory, SITE_SETTINGS)?;
    for own in Lines::read(directory, member.folder().join(SITE_SETTINGS))?.settings() {
        settings.set(own);
    }
    Ok(settings)
}

/// Returns the member's original `zoo.cfg`, with only those lines changed whose settings have changed.
pub(super) fn render(
    directory: &Directory,
    plan: &SetupPlan,
    installation: &Installation,
    member: &Member,
    members: &[Member],
) -> Result<Vec<u8>, SetupError> {
    let mut wanted = Lines::parse(hosts::policies(plan).as_bytes()).expect("the template is valid");
    if plan.session_secret && !installation.files.contains_key(SESSION_SECRET) {
        wanted.set(&Setting::new(keys::SESSION_SECRET_FILE.id(), &format!("{KEYS}/{SESSION_SECRET}")));
    }
    for setting in site_settings(directory, member)?.settings() {
        match setting.server_id() {
            None => wanted.set(setting),
            Some(id) if members.iter().any(|member| member.id == id) => {}
            Some(id) => {
                let why = format!("server.{id} is not a member (--add and --remove change the members)");
                return Err(SetupError::Settings { path: directory.path(SITE_SETTINGS), why });
            }
        }
    }
    let mut config = Lines::read(directory, member.folder().join(ORIGINAL))?;
    for other in members {
        let mut server = server(directory, other)?;
        if plan.observers.contains(&other.host) {
            server.role = MemberKind::Observer;
        }
        if other == member && installation.binds_all {
            ALL_ADDRESSES.clone_into(&mut server.addresses[0].host);
        }
        let line = server_setting(other.id, &server);
        let original = config.settings().find(|old| {
            old.server_id() == Some(other.id)
                && parse_member(&old.value).is_ok_and(|old| server_value(&old) == line.value)
        });
        wanted.set(original.unwrap_or(&line));
    }
    config.retain(|setting| wanted.get(&setting.key).is_some());
    wanted.settings().for_each(|setting| config.set(setting));
    Ok(config.to_bytes())
}
