//! What a move tells its user, and asks.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::import::error::ImportError;
use crate::loss::Losses;

/// The user of a move.
pub trait Operator {
    /// The move has reached a step.
    fn on_step(&self, step: Step);

    /// Receives the lag about once a second, from the end of a copy on.
    fn on_lag(&self, lag: Lag);

    /// Receives what is known about the source, before the copy and then several times a second.
    fn on_findings(&self, findings: Findings);

    /// A switch was refused, because Sentinels could promote a replica.
    fn on_refusal(&self, refusal: ImportError) -> AfterRefusal;

    /// Whether the switch should begin. It is asked often, from [`Step::Following`] on.
    fn wants_switch(&self) -> bool;
}

/// What follows a switch that was refused.
#[derive(Debug)]
pub enum AfterRefusal {
    /// The move goes on, until the operator wants to switch again.
    Follow,
    /// It ends with this error.
    Fail(ImportError),
}

/// What the user must know about the source, apart from its data.
#[derive(Clone, Default, Eq, PartialEq, Debug)]
pub struct Findings {
    /// The `HOST:PORT` of each replica that is connected.
    pub replicas: Vec<String>,
    /// Whether Sentinels watch it.
    pub has_sentinels: bool,
    /// The name under which they know it, once one has said so.
    pub master_name: Option<String>,
    /// The number of keys in each database that is not followed.
    pub other_databases: BTreeMap<u64, u64>,
    /// The commands that its clients have used and the cluster lacks, sorted by name.
    pub missing_commands: Vec<MissingCommand>,
    /// Whether its writers wait for a FAILOVER that cannot finish and that the user may not abort.
    pub has_hanging_failover: bool,
}

/// A command that the source has run and the cluster lacks.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct MissingCommand {
    /// Its name in uppercase, such as `VADD` or `LATENCY LATEST`.
    pub name: String,
    /// How often it was called, at least.
    pub calls: u64,
    /// Whether it was called during the move.
    pub is_in_use: bool,
    /// Whether it manages a server, so that an application is unlikely to need it.
    pub is_administration: bool,
    /// Whether the cluster has it, but has refused the syntax of these calls.
    pub lacks_only_options: bool,
}

impl MissingCommand {
    /// What the cluster lacks, for a sentence.
    pub fn title(&self) -> String {
        if self.lacks_only_options { format!("an option of {}", self.name) } else { self.name.clone() }
    }
}

/// A step of a move. After a new snapshot or a failed switch, steps are repeated.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Step {
    /// The source prepares and sends a snapshot.
    Receiving,
    /// The keys of a snapshot are being written.
    Copying,
    /// They are written.
    Copied {
        /// Their number.
        keys: u64,
        /// The time for writing them.
        elapsed: Duration,
    },
    /// The cluster has caught up with the changes during the copy.
    Following,
    /// All keys are being compared, while the writers run.
    Comparing {
        /// The number of keys so far.
        done: u64,
        /// The number of keys that the source had at the beginning.
        total: u64,
    },
    /// The writers of the source are paused.
    Paused,
}

/// How far the cluster is behind the source.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct Lag {
    /// The time for which the oldest change that is not applied has been here; `None` while there is
    /// no connection to the source.
    pub time: Option<Duration>,
    /// The number of the source's writes that were applied per second, lately.
    pub writes_per_second: u64,
}

/// The result of a move: both sides have the same keys, and the writers of the source are paused.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Switched {
    /// The number of keys.
    pub keys: u64,
    /// How often a key was copied again.
    pub copied_again: u64,
    /// The number of things other than keys that were named as left out.
    pub left_out: u64,
    /// Their kinds.
    pub losses: Losses,
    /// The lines with which redis-cli creates or changes the search indexes among them.
    pub index_commands: Vec<String>,
    /// The time from the beginning of the pause to the end of the comparison.
    pub pause: Duration,
}
