//! The flags of `start` with which a node keeps an archive, and begins a new cluster from a backup.

use super::keys::{IdentityArgs, RecipientArgs};
use super::moment::{self, Until};
use super::plan::{self, Choices, Writer, interval};
use super::resume::Resume;
use super::{bucket, restore};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::node::config::Config;
use crate::node::new_node::NewNode;
use crate::terminal::shell_word;
use clap::Args;
use outboard_node::backup::keeper::Plan;
use outboard_wire::limits::MemoryBudget;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How long a new cluster waits to learn whether its archive is taken.
const LOOK_TIMEOUT: Duration = Duration::from_secs(5);
/// The value of `--archive` that overrides all settings for an archive.
const OFF: &str = "off";

/// What the first node of a new cluster does if the store of its archive does not answer.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(crate) enum IfUnknown {
    Start,
    Fail,
}

#[derive(Args, Debug)]
pub(crate) struct BackupArgs {
    /// Keep an archive for point-in-time recovery at s3://BUCKET/PREFIX, or in a directory that all
    /// nodes share, or off; set it on all nodes, and one of them writes
    #[arg(long, env = "OUTBOARD_ARCHIVE", value_name = "URL|DIR")]
    archive: Option<PathBuf>,
    /// Encrypt the archive to this public key of age (age1…); can be repeated
    #[arg(
        long,
        env = "OUTBOARD_ARCHIVE_ENCRYPT_TO",
        hide_env_values = true,
        value_name = "KEY",
        value_delimiter = ','
    )]
    archive_encrypt_to: Vec<String>,
    /// How far back you can restore from the archive [default: 7d]
    #[arg(long, env = "OUTBOARD_ARCHIVE_KEEP", value_name = "TIME", value_parser = interval)]
    archive_keep: Option<Duration>,
    /// How often the archive gets a new base [default: 1d, or --archive-keep if that is shorter]
    #[arg(long, env = "OUTBOARD_ARCHIVE_BASE_EVERY", value_name = "TIME", value_parser = interval)]
    archive_base_every: Option<Duration>,
    /// How far the archive may lag before the cluster is degraded; it is checked four times as often
    /// [default: 2m]
    #[arg(long, env = "OUTBOARD_ARCHIVE_MAX_LAG", value_name = "TIME", value_parser = plan::max_lag)]
    archive_max_lag: Option<Duration>,
    /// Begin a new cluster with the data of this archive or backup; no effect on a node that joins, or
    /// that has a data directory already; if it equals --archive, the new cluster continues that archive
    #[arg(long, env = "OUTBOARD_RESTORE_FROM", value_name = "URL|PATH")]
    restore_from: Option<PathBuf>,
    /// Last moment to restore from that archive: an index or a time [default: the newest]
    #[arg(long, env = "OUTBOARD_RESTORE_UNTIL", value_name = "TIME|INDEX", value_parser = until_with_text)]
    restore_until: Option<(Until, String)>,
    /// File with the secret keys that decrypt that archive or backup
    #[arg(long, env = "OUTBOARD_RESTORE_IDENTITY", hide_env_values = true, value_name = "FILE")]
    restore_identity: Option<PathBuf>,
}

fn until_with_text(text: &str) -> Result<(Until, String), String> {
    Ok((moment::parse_until(text)?, text.trim().to_owned()))
}

impl BackupArgs {
    /// Takes settings from the configuration file if no flag or environment variable sets them.
    pub(crate) fn resolve(mut self, file: &Config) -> Result<BackupArgs, CliError> {
        if let (true, Some(keys)) = (self.archive_encrypt_to.is_empty(), file.text("archive-encrypt-to")) {
            self.archive_encrypt_to = keys.split(',').map(str::to_owned).collect();
        }
        Ok(BackupArgs {
            archive: self.archive.or_else(|| file.path_of("archive")),
            archive_encrypt_to: self.archive_encrypt_to,
            archive_keep: file.or(self.archive_keep, "archive-keep", interval)?,
            archive_base_every: file.or(self.archive_base_every, "archive-base-every", interval)?,
            archive_max_lag: file.or(self.archive_max_lag, "archive-max-lag", plan::max_lag)?,
            restore_from: self.restore_from.or_else(|| file.path_of("restore-from")),
            restore_until: file.or(self.restore_until, "restore-until", until_with_text)?,
            restore_identity: self.restore_identity.or_else(|| file.path_of("restore-identity")),
        })
    }

    pub(crate) fn has_archive(&self) -> bool {
        self.archive.is_some()
    }

    pub(crate) fn restores(&self) -> bool {
        self.restore_from.is_some()
    }

    /// The plan for the archive, if the node keeps one. It sends no request.
    pub(crate) fn plan(&self, data_dir: &Path, memory: MemoryBudget) -> Result<Option<Plan>, CliError> {
        if self.archive.as_deref() == Some(Path::new(OFF)) {
            return Ok(None);
        }
        let for_file = "pass the public key itself, which `age-keygen -y key.txt` prints";
        let choices = Choices {
            recipients: RecipientArgs::parse("--archive-encrypt-to", &self.archive_encrypt_to, for_file)?,
            keep: self.archive_keep,
            base_every: self.archive_base_every,
            max_lag: self.archive_max_lag,
        };
        let Some(archive) = &self.archive else {
            if !choices.recipients.is_empty() || choices.keep.or(choices.base_every).or(choices.max_lag).is_some() {
                return Err(CliError::new(Code::Usage, "there are settings for an archive, but --archive is missing")
                    .help("add --archive s3://BUCKET/PREFIX, or remove the other settings that begin with archive"));
            }
            return Ok(None);
        };
        if bucket::address(archive)?.is_none() && crate::node::cluster_file::is_within(archive, data_dir) {
            let text = format!("{} is in the data directory, and would be lost with it", archive.display());
            return Err(CliError::new(Code::Usage, text).help("use --archive s3://BUCKET/PREFIX"));
        }
        plan::make(archive, Writer::Nodes(memory), choices).map(Some)
    }

    /// Refuses to found a cluster that could never write its archive, or that lacks the data which
    /// the operator wants back.
    pub(crate) fn check_founding(&self, plan: Option<&Plan>, if_unknown: IfUnknown) -> Result<(), CliError> {
        if !self.restores() && (self.restore_until.is_some() || self.restore_identity.is_some()) {
            return Err(CliError::new(Code::Usage, "there are settings for a restore, but --restore-from is missing")
                .help("add --restore-from, or remove the other settings that begin with restore"));
        }
        let Some(Plan { id, location, recipients, .. }) = plan.cloned() else { return Ok(()) };
        if self.restore_identity.is_some() && recipients.is_empty() {
            hint!("warning: the new archive will not be encrypted; add --archive-encrypt-to age1… on all nodes");
        }
        let (answer, answered) = std::sync::mpsc::channel();
        std::thread::spawn(move || answer.send(location.has_archive()));
        let name = id.name;
        // The store's client has timeouts of its own.
        let patience = if if_unknown == IfUnknown::Start { LOOK_TIMEOUT } else { Duration::MAX };
        match answered.recv_timeout(patience) {
            Ok(Ok(true)) => {}
            Ok(Err(error)) if if_unknown == IfUnknown::Fail => {
                let text = format!("cannot tell whether {name} is the archive of another cluster: {error}");
                return Err(CliError::new(Code::StoreFailed, text).help("correct the address or the credentials"));
            }
            Ok(Ok(false) | Err(_)) | Err(_) => return Ok(()),
        }
        let more = if self.restores() {
            "a temporary node needs --archive off".to_owned()
        } else {
            format!("to get the data back and continue the archive, add --restore-from {}", shell_word(&name))
        };
        Err(CliError::new(Code::Usage, format!("{name} is the archive of another cluster, and this is a new one"))
            .help(format!("give the new cluster a new prefix or directory with --archive, on all its nodes; {more}")))
    }

    /// Fills the data directory of the first node.
    pub(crate) fn restore(&self, node: &NewNode<'_>) -> Result<(), CliError> {
        let Some(source) = &self.restore_from else { return Ok(()) };
        let until = self.restore_until.as_ref().map(|(until, _)| *until);
        restore::for_start(source, &self.keys(), until, node, |_| Ok(())).map_err(restore::with_flags_of_start)
    }

    /// The settings of a node that restores from its own archive, if this is one.
    pub(crate) fn resume<'a>(&'a self, plan: Option<&'a Plan>) -> Option<Resume<'a>> {
        let (source, plan) = self.restore_from.as_deref().zip(plan)?;

        // The restore reports an address that is invalid.
        let is_own = plan::name_of(source).is_ok_and(|name| name == plan.id.name);
        is_own.then(|| Resume { source, plan, keys: self.keys(), until: self.restore_until.as_ref() })
    }

    fn keys(&self) -> IdentityArgs {
        IdentityArgs { identity: Vec::from_iter(self.restore_identity.clone()) }
    }
}
