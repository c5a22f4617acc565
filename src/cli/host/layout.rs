//! Where `install.sh` puts a member's files.

use std::path::Path;

use crate::config::{ConfigLocation, LoadedConfig};

const RECONFIG_DROP_IN: &str = "/etc/systemd/system/oxkeeper.service.d/reconfig.conf";

/// The account and paths used by the packaged systemd unit, or by its drop-in file for MRS.
pub(crate) struct InstallLayout {
    pub account: &'static str,
    /// The arguments of `install` that let only root and the service read a file.
    pub ownership: &'static str,
    pub conf: &'static str,
    pub data: &'static str,
    /// The options of `oxkeeper serve` in the unit.
    pub serve_options: &'static str,
}

pub(crate) const STANDARD: InstallLayout = InstallLayout {
    account: "oxkeeper",
    ownership: "-o root -g oxkeeper -m 0640",
    conf: "/etc/oxkeeper",
    data: "/var/lib/oxkeeper",
    serve_options: "--logging /etc/oxkeeper/logging",
};

pub(crate) const MRS: InstallLayout = InstallLayout {
    account: "omm",
    ownership: "-o omm -g wheel -m 0600",
    conf: "/etc/zookeeper/conf",
    data: "/srv/BigData/zookeeper",
    serve_options: "--main-class org.apache.zookeeper.server.quorum.QuorumPeerMain --logging /etc/oxkeeper/logging",
};

/// Reports an error if the loaded `zoo.cfg` should be a link to the file that the service reads, but has been
/// replaced by a copy. `sed -i` and most configuration management tools do that to links.
pub(crate) fn check_config_link(loaded: &mut LoadedConfig) {
    let file = loaded.settings.as_ref().and_then(|settings| settings.quorum.config_file.as_ref());
    let Some(resolved) = file.and_then(|file| file.canonicalize().ok()) else { return };
    for layout in [STANDARD, MRS] {
        let link = format!("{}/zoo.cfg", layout.conf);
        let target = format!("{}/conf/zoo.cfg", layout.data);
        if Path::new(layout.conf).canonicalize().is_ok_and(|conf| resolved == conf.join("zoo.cfg"))
            && std::fs::read_to_string(RECONFIG_DROP_IN).is_ok_and(|unit| unit.contains(&target))
        {
            loaded.findings.error(
                &ConfigLocation::whole(&link),
                "",
                format!("the service does not read this file, because it is no longer a link to {target}"),
                format!(
                    "repeat your changes in that file, and run: ln -sf --backup=numbered {target} {link}"
                ),
            );
            loaded.settings = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_layouts_are_those_of_the_packaged_units() {
        for (layout, name) in [(STANDARD, "oxkeeper.service"), (MRS, "mrs.conf")] {
            let path = format!("{}/systemd/{name}", env!("CARGO_MANIFEST_DIR"));
            let unit = std::fs::read_to_string(path).expect(name);
            let InstallLayout { account, serve_options, conf, .. } = layout;
            assert!(unit.contains(&format!("\nUser={account}\n")));
            assert!(
                unit.contains(&format!(
                    "\nExecStart=/usr/bin/oxkeeper serve {serve_options} {conf}/zoo.cfg\n"
                ))
            );
        }
    }
}
