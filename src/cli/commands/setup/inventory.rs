//! Writes the Ansible inventory, from which the playbooks also read the state of the directory.

use serde_json::{Map, Value, json};

use super::adopted::config::server_address;
use super::directory::{Directory, File};
use super::error::SetupError;
use super::generated::WithheldKeys;
use super::plan::{Member, Rotation, SetupPlan};
use super::session_secret;

const INVENTORY: &str = "inventory";
/// Marks an observer that is meant to vote once it has joined. This is not part of `setup.json`, which earlier
/// releases must be able to read.
pub(super) const JOINING: &str = "joining";

const HEADER: &str = "\
# The Ansible inventory of this ensemble, which `oxkeeper setup` rewrites. Put your own variables into group_vars and
# host_vars beside this file.
";

pub(super) fn update(
    directory: &mut Directory,
    plan: &SetupPlan,
    members: &[Member],
    withheld: &WithheldKeys,
) -> Result<(), SetupError> {
    let mut hosts = Map::new();
    for member in members {
        let marker = member.folder().join(JOINING);
        let role = if !plan.observers.contains(&member.host) {
            directory.remove(marker);
            "voter"
        } else if directory.read(marker)?.is_some() {
            "joining"
        } else {
            "observer"
        };
        let mut own = json!({ "oxkeeper_id": member.id, "oxkeeper_role": role });
        if let Some(site) = &plan.adopted {
            own["oxkeeper_config"] = json!(site.installation(&member.host)?.config.path);
            own["oxkeeper_server"] = json!(server_address(directory, member)?);
        }
        if let Some(keys) = withheld.get(&member.folder().join("zoo.cfg")).filter(|keys| !keys.is_empty()) {
            own["oxkeeper_withheld"] = json!(keys);
        }
        hosts.insert(member.host.to_string(), own);
    }
    let inventory = json!({ "oxkeeper": { "hosts": hosts, "vars": variables(directory, plan)? } });
    // Sites wrote their own inventories before `setup` did. Such a file may hold passwords.
    let is_generated = |text: &[u8]| String::from_utf8_lossy(text).contains("\"oxkeeper_state\"");
    if let Some(own) = directory.read(INVENTORY)?.filter(|text| !is_generated(text)) {
        directory.put(File::private("inventory.orig", own.as_slice()));
    }
    directory.put(File::public(INVENTORY, format!("{HEADER}{inventory:#}\n")));
    Ok(())
}

fn variables(directory: &Directory, plan: &SetupPlan) -> Result<Value, SetupError> {
    let ca_rotation = match plan.rotation {
        None => "idle",
        Some(Rotation::Started(_)) => "started",
        Some(Rotation::Switched) => "switched",
    };
    Ok(json!({
        "oxkeeper_config": format!("{}/zoo.cfg", plan.preset.layout().conf),
        "oxkeeper_state": {
            "reconfig": plan.reconfig,
            "backups": plan.backups,
            "ca": ca_rotation,
            "secret": session_secret::progress(directory)?.name(),
        },
    }))
}
