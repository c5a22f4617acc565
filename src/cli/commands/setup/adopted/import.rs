//! Builds a new directory from the descriptions of all members.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::config::{ALL_ADDRESSES, server_setting};
use super::describe::Description;
use super::lines::Lines;
use super::site::{AdoptedSite, CONFIG, JAAS, KEYTAB, ORIGINAL};
use crate::commands::setup::directory::{Directory, File, SITE_SETTINGS};
use crate::commands::setup::error::SetupError;
use crate::commands::setup::names::{Host, is_plain_word};
use crate::commands::setup::plan::{Member, SetupPlan};
use crate::commands::setup::session_secret::{self, SESSION_SECRET};
use crate::common::input::read_file;
use crate::config::quorum::{ConfiguredMember, MemberKind, parse_member};

/// Maximum size of the description of a member, in bytes. It holds a few configuration files and key stores.
const DESCRIPTION_BYTES: u64 = 256 << 20;

/// Puts the members' files into the directory, and returns the options and the members that describe the site.
pub(in crate::commands::setup) fn run(
    directory: &mut Directory,
    files: &[PathBuf],
) -> Result<(SetupPlan, Vec<Member>), SetupError> {
    if directory.read(SITE_SETTINGS)?.is_some() {
        return Err(SetupError::NotEmpty(directory.path("")));
    }
    directory.require_empty()?;
    let descriptions = read_descriptions(files)?;
    let mut plan = SetupPlan { reconfig: descriptions[0].reconfig, ..SetupPlan::default() };
    let mut site = AdoptedSite::default();
    let mut members = Vec::new();
    let mut servers = Lines::default();
    for description in &descriptions {
        let server = agreed_server(description, &descriptions)?;
        let name = &server.addresses[0].host;
        let host: Host = name.parse().map_err(|_| SetupError::UnsupportedHost(name.clone()))?;
        let mut installation = description.installation.clone();
        installation.full_name.take_if(|_| !host.is_address() && host.as_str().contains('.'));
        // Scripts get the principal without quoting. This also drops `*`.
        installation.principal.take_if(|name| !name.split(['/', '@']).all(is_plain_word));
        plan.realm = plan.realm.or_else(|| installation.principal.as_ref()?.split_once('@')?.1.parse().ok());
        plan.observers.extend((server.role == MemberKind::Observer).then(|| host.clone()));
        if site.0.insert(host.to_string(), installation).is_some() {
            return Err(SetupError::Duplicate(host));
        }
        servers.set(&server_setting(
            description.id,
            &ConfiguredMember { role: MemberKind::Participant, ..server },
        ));
        let member = Member { id: description.id, host };
        directory.put(File::public(member.folder().join("myid"), format!("{}\n", member.id)));
        for (name, content) in &description.contents {
            let name = if name == CONFIG { ORIGINAL } else { name };
            directory.put(File::private(member.folder().join(name), content.as_slice()));
        }
        members.push(member);
    }
    divide_settings(directory, &members, &servers)?;
    if let Some(secret) = agreed_secret(&descriptions)? {
        directory.put(File::private(SESSION_SECRET, secret.as_slice()));
        plan.session_secret = true;
    }
    Ok((SetupPlan { adopted: Some(site), ..plan }, members))
}

fn read_descriptions(files: &[PathBuf]) -> Result<Vec<Description>, SetupError> {
    let is_expected = |name: &String| {
        [CONFIG, JAAS, KEYTAB, SESSION_SECRET].contains(&name.as_str())
            || (name.starts_with("site-") && is_plain_word(name))
    };
    let mut descriptions = Vec::new();
    for file in files {
        let bytes = read_file(file, DESCRIPTION_BYTES).map_err(|why| SetupError::unadoptable(file, why))?;
        let parsed = serde_json::from_slice::<Description>(&bytes).ok();
        let valid =
            parsed.filter(|own| own.contents.keys().chain(own.installation.files.keys()).all(is_expected));
        let why = "this is not the description of a member; use the same release on all hosts";
        descriptions.push(valid.ok_or_else(|| SetupError::unadoptable(file, why))?);
    }
    descriptions.sort_by_key(|description| description.id);
    let ids = || descriptions.iter().map(|description| &description.id);
    if descriptions.iter().any(|description| !description.servers.keys().eq(ids())) {
        return Err(SetupError::MembersDiffer("the list of server lines".to_owned()));
    }
    Ok(descriptions)
}

/// Returns the line by which all members know `own`.
fn agreed_server(own: &Description, all: &[Description]) -> Result<ConfiguredMember, SetupError> {
    let differs = || SetupError::MembersDiffer(format!("server.{}", own.id));
    let views = all.iter().map(|other| parse_member(&other.servers[&own.id]).map_err(|_| differs()));
    let views = views.collect::<Result<Vec<_>, _>>()?;
    let named = views.iter().find(|view| view.addresses[0].host != ALL_ADDRESSES).ok_or_else(differs)?;
    for (view, viewer) in views.iter().zip(all) {
        let mut expected = named.clone();
        if viewer.id == own.id && own.installation.binds_all {
            ALL_ADDRESSES.clone_into(&mut expected.addresses[0].host);
        }
        // A server that writes these lines itself adds its client port to its own line.
        if *view != expected && !(own.reconfig && view.addresses == expected.addresses) {
            return Err(differs());
        }
    }
    Ok(named.clone())
}

fn agreed_secret(descriptions: &[Description]) -> Result<Option<&Vec<u8>>, SetupError> {
    let files = descriptions.iter().map(|description| description.contents.get(SESSION_SECRET));
    let secrets = |file: &Vec<u8>| session_secret::secrets(&String::from_utf8_lossy(file)).join("\n");
    match files.map(|file| file.map(secrets)).collect::<BTreeSet<_>>().len() {
        1 => Ok(descriptions[0].contents.get(SESSION_SECRET)),
        _ => Err(SetupError::MembersDiffer("the session secret".to_owned())),
    }
}

/// Writes the settings that all members share to `site.cfg`, and the others to each member's own file.
fn divide_settings(directory: &mut Directory, members: &[Member], servers: &Lines) -> Result<(), SetupError> {
    let mut configs = Vec::new();
    for member in members {
        let mut config = Lines::read(directory, member.folder().join(ORIGINAL))?;
        config.retain(|setting| setting.server_id().is_none() && setting.key != "dynamicConfigFile");
        configs.push(config);
    }
    let mut common =
        Lines::parse(include_bytes!("../templates/adopted-site.cfg")).expect("the template is valid");
    for (member, config) in members.iter().zip(&configs) {
        let mut own = Lines::default();
        for setting in config.settings() {
            let is_common = configs.iter().all(|other| other.has(setting));
            if is_common { common.set(setting) } else { own.set(setting) }
        }
        if own.settings().next().is_some() {
            directory.put(File::private(member.folder().join(SITE_SETTINGS), own.to_bytes()));
        }
    }
    servers.settings().for_each(|line| common.set(line));
    directory.put(File::private(SITE_SETTINGS, common.to_bytes()));
    Ok(())
}
