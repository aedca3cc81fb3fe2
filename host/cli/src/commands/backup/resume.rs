//! One fixed configuration, in which `--restore-from` names the node's own `--archive`. If there is no
//! cluster, a node restores the last one that has kept the archive, or creates the first. The new
//! cluster then continues the archive (`outboard_node::backup::archive::Clusters`).
//!
//! Nobody has looked at the machines before, so the node has to find out that the old cluster is gone:
//!
//! - The store must answer. A store that fails may have an archive.
//! - Nothing may write to the archive, neither for a while before the restore nor during it.
//! - A node that knows of the old cluster, or that has peers, needs as many empty nodes as that cluster
//!   had voters. Otherwise a stopped node may have the data, with later writes than the archive.

use super::archive::unusable;
use super::keys::IdentityArgs;
use super::moment::Until;
use super::restore;
use crate::error::{CliError, Code};
use crate::hint::{hint, warn};
use crate::node::new_node::NewNode;
use crate::units::{self, millis};
use outboard_identity::ClusterId;
use outboard_node::backup::archive::{Activity, Archive, ArchiveError, Clusters, Location};
use outboard_node::backup::keeper::Plan;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

/// How far the clocks of this machine and of the store may differ. S3 refuses requests beyond that.
const SKEW_MAX: Duration = Duration::from_mins(15);
/// No writer is silent for longer, because this is the highest `--archive-max-lag`.
const SILENCE_MAX: Duration = Duration::from_hours(24);
/// How often the archive is listed while the node waits for its silence.
const LOOKS: u32 = 10;

/// Who has decided that this node founds the cluster.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Mandate {
    /// It was started without peers.
    Alone,
    /// It is the first of this many peers, which have all answered that they are empty.
    FirstPeer {
        empty: usize,
        /// Whether a cluster without data is left to the Job of the Helm chart, which knows its engine.
        only_restores: bool,
    },
    /// That Job has found all pods empty.
    Order,
}

/// What a new node knows of an earlier cluster.
pub(crate) struct Memory {
    pub(crate) cluster: Option<ClusterId>,
    /// Why that knowledge forbids a new cluster, if it does.
    pub(crate) objection: Option<CliError>,
}

/// The settings for the archive and the restore.
pub(crate) struct Resume<'a> {
    pub(super) source: &'a Path,
    pub(super) plan: &'a Plan,
    pub(super) keys: IdentityArgs,
    /// The value of `--restore-until`, and its text.
    pub(super) until: Option<&'a (Until, String)>,
}

impl Resume<'_> {
    pub(crate) fn location(&self) -> &Location {
        &self.plan.location
    }

    /// Fills the data directory of the first node.
    pub(crate) fn found(&self, node: &NewNode<'_>, mandate: Mandate, memory: Memory) -> Result<(), CliError> {
        self.try_to_found(node, mandate, memory).map_err(restore::with_flags_of_start)
    }

    fn try_to_found(&self, node: &NewNode<'_>, mandate: Mandate, memory: Memory) -> Result<(), CliError> {
        let clusters = Clusters::list(&self.plan.location).map_err(|error| self.unknown(error))?;
        let activity = clusters.activity().map_err(|error| self.unknown(error))?;
        let archives = clusters.open(&[]).map_err(|error| self.unknown(error))?;
        self.check_memory(&archives, &memory)?;

        let add = |cluster, moment| {
            self.check_silent(&clusters, &activity)?;
            clusters.add(cluster, moment).map_err(|error| self.unknown(error))
        };

        if archives.is_empty() {
            if let Some((_, moment)) = self.until {
                let text = format!("{} is empty, so the moment {moment} cannot be restored", self.plan.id.name);
                return Err(CliError::new(Code::BackupUnusable, text).help("correct the address, or leave out --until"));
            }
            if let Mandate::FirstPeer { only_restores: true, .. } = mandate {
                let text = format!("no peer belongs to a cluster yet, and {} is empty", self.plan.id.name);
                return Err(CliError::new(Code::Unavailable, text).help("the Job of the Helm chart creates it"));
            }
            self.await_silence(&clusters, &activity, &archives)?;
            hint!("{} is empty, so there is nothing to restore", self.plan.id.name);
            return node.create_after(|cluster| add(cluster, None));
        }

        self.check_restorable(&archives)?;
        self.check_voters(&clusters, mandate, memory)?;
        self.await_silence(&clusters, &activity, &archives)?;

        let until = self.unused_moment(&clusters, &archives)?;
        if until.is_none() {
            self.check_order(&clusters, &archives)?;
        }
        let (moment, text) = (until.map(|(moment, _)| *moment), until.map(|(_, text)| text.as_str()));
        restore::for_start(self.source, &self.keys, moment, node, |cluster| add(cluster, text))
    }

    /// Refuses an archive that lacks the cluster to which this machine has belonged.
    fn check_memory(&self, archives: &[Archive], memory: &Memory) -> Result<(), CliError> {
        let is_archived = |cluster| archives.iter().any(|archive| archive.cluster() == Some(cluster));
        match (memory.cluster, &memory.objection) {
            (Some(cluster), _) if is_archived(cluster) => Ok(()),
            (None, None) => Ok(()),
            (_, Some(objection)) => {
                Err(objection.clone().with_context(&format!("{} does not have the cluster", self.plan.id.name)))
            }
            (Some(cluster), None) => {
                let text = format!("the cluster {cluster} has run here, but {} does not have it", self.plan.id.name);
                Err(CliError::new(Code::VolumesLost, text)
                    .help("bring the volumes back, or name the archive of that cluster; see outboard explain OB5004"))
            }
        }
    }

    /// Refuses at once what would fail after the wait, or would leave the new cluster without an archive.
    fn check_restorable(&self, archives: &[Archive]) -> Result<(), CliError> {
        let name = &self.plan.id.name;
        let Some(newest) = archives.iter().rfind(|archive| archive.has_had_base()) else {
            let text = format!("a cluster has begun the archive {name}, but it has stored no base to restore");
            return Err(CliError::new(Code::BackupUnusable, text)
                .help("if that cluster is lost, empty the archive to begin without data"));
        };

        if newest.is_encrypted() && self.plan.recipients.is_empty() {
            let text = format!("{name} is encrypted, and the restored cluster would add unencrypted data");
            return Err(CliError::new(Code::Usage, text).help("add --archive-encrypt-to age1… on all nodes"));
        }
        if newest.is_encrypted() && self.keys.identity.is_empty() {
            let text = format!("{name} is encrypted, and no key was given");
            return Err(CliError::new(Code::Usage, text).help("add --restore-identity FILE"));
        }
        Ok(())
    }

    /// Refuses to replace a cluster of which a stopped node may still have the data.
    fn check_voters(&self, clusters: &Clusters, mandate: Mandate, memory: Memory) -> Result<(), CliError> {
        let empty = match mandate {
            Mandate::Alone if memory.objection.is_some() => 1,
            Mandate::FirstPeer { empty, .. } => empty,
            Mandate::Alone | Mandate::Order => return Ok(()),
        };

        let failed = |error| unusable(self.source, error);
        let archives = clusters.open(&self.keys.read()?).map_err(failed)?;
        let newest = archives.iter().rfind(|archive| archive.has_had_base()).ok_or(ArchiveError::Gone);
        let voters = newest.and_then(|newest| newest.newest_access(&AtomicBool::new(false))).map_err(failed)?.voters;
        if empty >= voters {
            return Ok(());
        }

        let text = format!(
            "the cluster of {} had {voters} voters, and only {} known to have lost the data, so nothing is restored",
            self.plan.id.name,
            if empty == 1 { "1 node is".to_owned() } else { format!("{empty} nodes are") },
        );
        Err(match memory.objection.filter(|_| mandate == Mandate::Alone) {
            Some(objection) => objection.with_context(&text),
            None => CliError::new(Code::Unavailable, text)
                .help("start the other nodes; to go on with fewer, start the first node once without --peers"),
        })
    }

    /// Waits for as long as a live cluster can be silent. Only the dates in the store are compared with
    /// each other, unless they are so old that a wrong clock cannot explain it.
    fn await_silence(&self, clusters: &Clusters, activity: &Activity, archives: &[Archive]) -> Result<(), CliError> {
        let Some(last_ms) = activity.last_ms() else { return Ok(()) };

        // The old writer may have had a higher --archive-max-lag.
        let deadline_ms = archives.iter().filter_map(Archive::deadline_ms).max().unwrap_or(0);
        let promised = Duration::from_millis(deadline_ms.saturating_sub(last_ms)).min(SILENCE_MAX);
        let silence = self.plan.max_lag.max(promised);
        if units::now_ms().saturating_sub(last_ms) > millis(silence + SKEW_MAX) {
            return Ok(());
        }

        hint!("waiting {} to see that no cluster writes to {}", units::age(millis(silence)), self.plan.id.name);
        let began = Instant::now();
        while began.elapsed() < silence {
            std::thread::sleep(silence / LOOKS);
            self.check_silent(clusters, activity)?;
        }
        Ok(())
    }

    fn check_silent(&self, clusters: &Clusters, before: &Activity) -> Result<(), CliError> {
        let now = clusters.activity().map_err(|error| self.unknown(error))?;
        if now == *before { Ok(()) } else { Err(self.is_alive()) }
    }

    /// Refuses to choose between two clusters that have run side by side, if the earlier one ran longer.
    fn check_order(&self, clusters: &Clusters, archives: &[Archive]) -> Result<(), CliError> {
        let mut restorable = archives.iter().rev().filter(|archive| archive.has_had_base());
        let Some(newest) = restorable.next() else { return Ok(()) };
        let outlives =
            |earlier: &&Archive| newest.deadline_ms().is_some() && earlier.deadline_ms() > newest.deadline_ms();

        let rival = restorable.find(outlives).and_then(Archive::cluster);
        let link = newest.cluster().and_then(|cluster| clusters.link_of(cluster));
        let Some((rival, link)) = rival.zip(link) else { return Ok(()) };
        let text = format!("the cluster {rival} has written to {} after its successor had stopped", self.plan.id.name);
        Err(CliError::new(Code::SecondMaster, text).help(format!(
            "to restore {rival}, delete {}; otherwise choose a moment with --until; outboard backup verify prints \
             the spans",
            link.display()
        )))
    }

    /// The moment of `--restore-until`, unless an earlier restore has used it. The setting stays in a fixed
    /// configuration, and must not discard all that was written since.
    fn unused_moment(&self, clusters: &Clusters, archives: &[Archive]) -> Result<Option<&(Until, String)>, CliError> {
        let Some(until @ (_, text)) = self.until else { return Ok(None) };

        for cluster in archives.iter().filter(|archive| archive.has_had_base()).filter_map(Archive::cluster) {
            if clusters.chosen_moment(cluster).map_err(|error| unusable(self.source, error))?.as_ref() == Some(text) {
                warn(&[format!("--restore-until {text} has created {cluster}, so now the newest moment is restored")]);
                return Ok(None);
            }
        }
        Ok(Some(until))
    }

    fn is_alive(&self) -> CliError {
        let text = format!("a cluster still writes to {}, so no second one is created", self.plan.id.name);
        CliError::new(Code::SecondMaster, text)
            .help("let this node join that cluster, or stop all its nodes first; a temporary node needs --archive off")
    }

    /// The error of a look at the archive.
    fn unknown(&self, error: ArchiveError) -> CliError {
        if matches!(error, ArchiveError::Locked | ArchiveError::Gone) {
            return self.is_alive();
        }

        let help = "mount the directory of the archive; before the very first start, create it";
        let is_absent = error.is_absence();
        unusable(self.source, error).help_if(is_absent, help).with_context("no cluster is created without its archive")
    }
}
