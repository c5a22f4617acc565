//! The settings that the playbooks depend on, as the service reads them.

use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;

use super::answer::DecideError;
use super::login::{Logins, ServiceHost};
use crate::commands::check::draft::Draft;
use crate::config::{LoadRequest, LoadedConfig, Settings, load};
use crate::host::configuration::{ConfigArgs, OnDisk};
use crate::host::service::ServiceArgs;

#[derive(Debug, Clone, Args)]
pub(super) struct SettingsArgs {
    config: PathBuf,
    /// Prefer the files below this directory, which mirrors the root directory
    #[arg(long, value_name = "DIR")]
    draft: Option<PathBuf>,
    /// This member's name, which completes a principal without a host
    #[arg(long, default_value = "")]
    host: String,
    #[command(flatten)]
    service: ServiceArgs,
}

#[derive(Debug, Serialize)]
pub(super) struct SettingsInEffect {
    /// The plaintext and the TLS port, separated by a comma. A port that is not set is empty.
    ports: String,
    longest_session_seconds: u32,
    reconfig: bool,
    has_second_site: bool,
    /// Whether a start of the unit lasts until there is a quorum.
    waits_for_quorum: bool,
    members_log_in: bool,
    #[serde(flatten)]
    logins: Logins,
}

pub(super) fn read(args: &SettingsArgs) -> Result<SettingsInEffect, DecideError> {
    let request = request_for(&args.config, &args.service);
    let draft = args.draft.as_deref().map(Draft::open).transpose()?;
    let settings = readable_settings(match &draft {
        Some(draft) => load(&request, draft),
        None => load(&request, &OnDisk),
    })?;
    let host = ServiceHost {
        name: &args.host,
        krb5_config: request.environment.get("KRB5_CONFIG").map(Path::new),
        draft: draft.as_ref(),
    };
    let ports = [settings.client.client_port, settings.client.secure_client_port];
    Ok(SettingsInEffect {
        ports: ports.map(|port| port.map(|port| port.to_string()).unwrap_or_default()).join(","),
        longest_session_seconds: settings.session.max_session_timeout.unsigned_abs().div_ceil(1000),
        reconfig: settings.quorum.reconfig_enabled,
        has_second_site: !settings.quorum.second_site.is_empty(),
        waits_for_quorum: settings.safety.ready_with_quorum,
        members_log_in: settings.quorum.sasl.learner_require,
        logins: Logins::of(&settings, &host),
    })
}

pub(super) fn request_for(config: &Path, service: &ServiceArgs) -> LoadRequest {
    service.request(&ConfigArgs { config: vec![config.into()], property: Vec::new() })
}

/// Accepts a configuration with errors, because the playbooks have to be able to repair one.
pub(super) fn readable_settings(loaded: LoadedConfig) -> Result<Settings, DecideError> {
    let error = loaded.findings.errors().next().map(ToString::to_string).unwrap_or_default();
    let rejected = loaded.rejected_settings.map(|settings| *settings);
    loaded.settings.or(rejected).ok_or(DecideError::NoSettings(error))
}
