//! The command-line arguments that locate a server's data directories, either through its zoo.cfg or
//! directly.
//!
//! This module does not check that the directories exist. A command that reads them must report a missing
//! directory as an error, and not treat it as empty.

use super::configuration::{OnDisk, announce_installed_config, replacement_of_sample};
use super::service::ServiceArgs;
use crate::common::error::CommandError;
use crate::common::owner::stay_root;
use crate::config::{ConfigFileReader as _, Invocation, LoadRequest, load};
use crate::storage::Dirs;
use clap::Args;
use std::path::PathBuf;

/// The arguments that locate a server's data directories.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct DataArgs {
    /// The server's zoo.cfg
    #[arg(long, value_name = "ZOO_CFG", conflicts_with = "data_dir")]
    pub config: Option<PathBuf>,
    /// The server's dataDir
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// The server's dataLogDir, if it is a separate directory
    #[arg(long, value_name = "DIR", requires = "data_dir")]
    pub data_log_dir: Option<PathBuf>,
}

impl DataArgs {
    /// Returns whether `--config` or `--data-dir` was given.
    pub(crate) fn is_given(&self) -> bool {
        self.config.is_some() || self.data_dir.is_some()
    }

    /// Supplies the installed `zoo.cfg` if no option was given. A command that replaces the data must not use this,
    /// because a forgotten option would then choose its target.
    pub(crate) fn or_installed(&self) -> DataArgs {
        if self.is_given() {
            self.clone()
        } else {
            DataArgs { config: announce_installed_config(), ..self.clone() }
        }
    }

    /// Like [`Self::dirs`], for a command that replaces the data. It refuses the package's unused sample. If the service
    /// runs as root, the command stays root too, even if another user owns the directories.
    pub(crate) fn prepare_replacement(&self) -> Result<Dirs, CommandError> {
        let dirs = self.dirs()?;
        let Some(config) = &self.config else { return Ok(dirs) };
        if let Some(used) = replacement_of_sample(config) {
            let of_service = DataArgs { config: Some(used.clone()), ..DataArgs::default() }.dirs();
            if !of_service.is_ok_and(|own| own.folders().eq(dirs.folders())) {
                return Err(CommandError::Refused(format!(
                    "{} is the package's sample, which the service does not read; pass --config {}; nothing was changed",
                    config.display(),
                    used.display()
                )));
            }
        }
        if matches!(ServiceArgs::default().unit_setting(config, "User").as_deref(), Some("root" | "0")) {
            stay_root();
        }
        Ok(dirs)
    }

    /// Returns the data directories, without checking that they exist.
    ///
    /// # Errors
    ///
    /// Fails if neither `--config` nor `--data-dir` was given, or if the directories cannot be determined
    /// from the configuration or contradict it.
    pub(crate) fn dirs(&self) -> Result<Dirs, CommandError> {
        match (&self.config, &self.data_dir) {
            (Some(config), _) => {
                let request =
                    LoadRequest { invocation: Invocation::File(config.clone()), ..LoadRequest::file("") };
                let Some((data, log)) = load(&request, &OnDisk).directories else {
                    let what = format!("cannot determine dataDir from {}", config.display());
                    return Err(CommandError::Usage(format!(
                        "{what}: run oxkeeper check {} to see why",
                        config.display()
                    )));
                };
                if self
                    .data_log_dir
                    .as_ref()
                    .is_some_and(|given| *given != log && !OnDisk.is_same(given, &log))
                {
                    return Err(CommandError::Usage(format!(
                        "--data-log-dir differs from {}, which --config sets: omit it, or use --data-dir",
                        log.display()
                    )));
                }
                Ok(Dirs::new(&data, &log))
            }
            (None, Some(data)) => Ok(Dirs::new(data, self.data_log_dir.as_ref().unwrap_or(data))),
            (None, None) => Err(CommandError::Usage(
                "no data directory given: pass --config ZOO_CFG or --data-dir DIR".to_owned(),
            )),
        }
    }
}
