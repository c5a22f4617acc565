//! Settings for the ZooKeeper clients inside ZKFC, YARN, HBase and Kafka.
//!
//! TLS is enabled through the ZooKeeper client's own system properties, which work in every version of these
//! programs. Hadoop's `hadoop.zk.ssl.*` keys are not used, because they exist only in Hadoop 3.4 and later
//! and require a client certificate.

use std::path::Path;

use super::directory::{CLIENTS, Directory, File};
use super::error::SetupError;
use super::plan::{Member, Preset, SetupPlan};
use super::template::fill;

/// The path at which the tutorial installs the `clients` directory on client hosts.
const INSTALLED: &str = "/etc/oxkeeper-clients";

/// A phrase in the first comment of all settings for an adopted site.
const ADOPTED_MARK: &str = "change only how";

/// A program that uses ZooKeeper and for which client settings are generated.
struct Component {
    folder: &'static str,
    /// The first component of the program's Kerberos principal.
    user: &'static str,
    /// The template of the script that sets the program's JVM flags.
    environment: &'static str,
    settings_file: &'static str,
    settings: &'static str,
    /// The settings for a program that has znodes already, without a chroot or ACLs.
    adopted_settings: &'static str,
}

const COMPONENTS: [Component; 4] = [
    Component {
        folder: "zkfc",
        user: "hdfs",
        environment: include_str!("templates/zkfc-env.sh"),
        settings_file: "core-site.xml",
        settings: include_str!("templates/core-site.xml"),
        adopted_settings: include_str!("templates/adopted-core-site.xml"),
    },
    Component {
        folder: "yarn",
        user: "yarn",
        environment: include_str!("templates/yarn-env.sh"),
        settings_file: "yarn-site.xml",
        settings: include_str!("templates/yarn-site.xml"),
        adopted_settings: include_str!("templates/adopted-yarn-site.xml"),
    },
    Component {
        folder: "hbase",
        user: "hbase",
        environment: include_str!("templates/hbase-env.sh"),
        settings_file: "hbase-site.xml",
        settings: include_str!("templates/hbase-site.xml"),
        adopted_settings: include_str!("templates/adopted-hbase-site.xml"),
    },
    Component {
        folder: "kafka",
        user: "kafka",
        environment: include_str!("templates/kafka-env.sh"),
        settings_file: "server.properties",
        settings: include_str!("templates/server.properties"),
        adopted_settings: include_str!("templates/adopted-server.properties"),
    },
];

/// How clients reach the ensemble.
pub(super) struct ClientAccess {
    pub connect_string: String,
    pub tls: bool,
    /// Whether `setup` provides the trust store. Otherwise clients keep their own.
    pub has_trust_store: bool,
    /// The servers' principal, if they all have the same one.
    pub shared_principal: Option<String>,
    /// The first component of the servers' principals, if it is not `zookeeper`.
    pub service: Option<String>,
}

impl ClientAccess {
    pub(super) fn of_preset(plan: &SetupPlan, members: &[Member]) -> Self {
        ClientAccess {
            connect_string: plan.connect_string(members),
            tls: plan.preset == Preset::Standard,
            has_trust_store: true,
            shared_principal: (plan.preset == Preset::Mrs).then(|| plan.mrs_service()),
            service: None,
        }
    }

    /// Returns the JVM flags that a client needs to connect to the ensemble.
    pub(super) fn flags(&self, trust_store: &str) -> Vec<String> {
        let mut flags = Vec::new();
        if self.tls {
            flags.push("-Dzookeeper.client.secure=true".to_owned());
            flags.extend(
                self.has_trust_store.then(|| format!("-Dzookeeper.ssl.trustStore.location={trust_store}")),
            );
            flags.push("-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty".to_owned());
        }
        flags.push(match &self.shared_principal {
            Some(principal) => format!("-Dzookeeper.server.principal={principal}"),
            // The server principals use the host names from the connect string, so the client must not
            // replace those names with the result of a reverse DNS lookup.
            None => "-Dzookeeper.sasl.client.canonicalize.hostname=false".to_owned(),
        });
        flags.extend(self.service.as_ref().map(|name| format!("-Dzookeeper.sasl.client.username={name}")));
        flags
    }
}

pub(super) fn files(plan: &SetupPlan, access: &ClientAccess) -> Vec<File> {
    let files = COMPONENTS.iter().flat_map(|component| component.files(plan, access, component.settings));
    files.chain([file_for_users()]).collect()
}

/// Returns the files for an adopted site. 0.4.0 gave such a site the chroot and the ACLs of a new ensemble, and the
/// `earlier` access. Its clients may depend on those by now, so a file from that release keeps them.
pub(super) fn adopted_files(
    directory: &Directory,
    plan: &SetupPlan,
    access: &ClientAccess,
    earlier: &ClientAccess,
) -> Result<Vec<File>, SetupError> {
    let mut files = vec![file_for_users()];
    for component in &COMPONENTS {
        let present =
            directory.read(Path::new(CLIENTS).join(component.folder).join(component.settings_file))?;
        if present.is_some_and(|text| !String::from_utf8_lossy(&text).contains(ADOPTED_MARK)) {
            files.extend(component.files(plan, earlier, component.settings));
        } else {
            files.extend(component.files(plan, access, component.adopted_settings));
        }
    }
    Ok(files)
}

fn file_for_users() -> File {
    File::public(Path::new(CLIENTS).join("hbase/user-jaas.conf"), include_str!("templates/user-jaas.conf"))
}

impl Component {
    fn files(&self, plan: &SetupPlan, access: &ClientAccess, settings: &str) -> [File; 3] {
        let realm = plan.realm().to_string();
        let flags = access.flags(&format!("{INSTALLED}/ca.pem")).join(" \\\n    ");
        let client_host = match plan.preset {
            Preset::Standard => "$(hostname -f | tr '[:upper:]' '[:lower:]')".to_owned(),
            Preset::Mrs => plan.mrs_pseudo_host(),
        };
        let tls = access.tls.to_string();
        let environment = [include_str!("templates/client-env.sh"), self.environment].join("\n");
        let values = [
            ("installed", INSTALLED),
            ("folder", self.folder),
            ("user", self.user),
            ("realm", &*realm),
            ("connect_string", &*access.connect_string),
            ("flags", &*flags),
            ("client_host", &*client_host),
            ("tls", &*tls),
            ("if_trust_store", if access.has_trust_store { "" } else { "#" }),
        ];
        let folder = Path::new(CLIENTS).join(self.folder);
        let templates = [
            (self.settings_file, settings),
            ("env.sh", &*environment),
            ("jaas.conf", include_str!("templates/client-jaas.conf")),
        ];
        templates.map(|(name, template)| File::public(folder.join(name), fill(template, &values)))
    }
}
