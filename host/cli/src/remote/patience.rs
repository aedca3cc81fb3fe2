//! Waits for single nodes, which may have to compile an engine or apply their log. A wait that takes
//! long names these nodes.
//!
//! Such work often takes longer than the default of `--timeout`, so each wait has a default of its
//! own. A timeout that the user has chosen bounds them all.

use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::units;
use outboard_client::Client;
use outboard_wire::status::{ClusterStatus, MemberStatus};
use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How long a node may take by default to compile an engine, or to apply its log.
pub(crate) const LOAD_TIMEOUT: Duration = Duration::from_secs(120);
/// A shorter wait is not worth a word.
const QUIET_TIME: Duration = Duration::from_secs(2);
/// Time for the question why a node is late.
const FAULTS_TIMEOUT: Duration = Duration::from_millis(500);

static CHOSEN_TIMEOUT: OnceLock<Duration> = OnceLock::new();

/// Notes that the user has set `--timeout`. Called once, after the command line is parsed.
pub(crate) fn choose_timeout(timeout: Duration) {
    CHOSEN_TIMEOUT.get_or_init(|| timeout);
}

/// The `--timeout` that the user has set, or else the usual time.
pub(crate) fn timeout_or(usual: Duration) -> Duration {
    CHOSEN_TIMEOUT.get().copied().unwrap_or(usual)
}

/// One wait.
pub(crate) struct Patience {
    /// What the nodes have to do, such as "apply the log".
    task: &'static str,
    began: Instant,
    limit: Duration,
    named: BTreeSet<u64>,
}

impl Patience {
    /// Begins a wait without which the command cannot go on.
    pub(crate) fn needed(task: &'static str, usual: Duration) -> Patience {
        let limit = timeout_or(usual);
        Patience { task, began: Instant::now(), limit, named: BTreeSet::new() }
    }

    /// Begins a wait after which the command goes on anyway. A long timeout does not extend it.
    pub(crate) fn at_most(task: &'static str, most: Duration) -> Patience {
        let wait = Patience::needed(task, most);
        Patience { limit: wait.limit.min(most), ..wait }
    }

    pub(crate) fn left(&self) -> Duration {
        self.limit.saturating_sub(self.began.elapsed())
    }

    /// The time until the wait is worth a word.
    pub(crate) fn quiet_for(&self) -> Duration {
        QUIET_TIME.min(self.limit / 4).saturating_sub(self.began.elapsed())
    }

    /// Names each of the nodes that are late once. Returns whether there is time to wait for them.
    pub(crate) async fn goes_on(&mut self, client: &Client, status: &ClusterStatus, late: &[u64]) -> bool {
        if self.quiet_for().is_zero() && late.iter().any(|node| !self.named.contains(node)) {
            self.named.extend(late);
            let (nodes, limit) = (describe(client, status, late).await, units::short(self.limit));
            hint!("waiting up to {limit} for {nodes} to {}", self.task);
        }
        !self.left().is_zero()
    }

    /// Like [`Patience::goes_on`], but fails when the time is over.
    pub(crate) async fn insist(
        &mut self,
        client: &Client,
        status: &ClusterStatus,
        late: &[u64],
    ) -> Result<(), CliError> {
        if self.goes_on(client, status, late).await {
            Ok(())
        } else {
            Err(self.timed_out(&describe(client, status, late).await))
        }
    }

    pub(crate) fn timed_out(&self, who: &str) -> CliError {
        CliError::new(Code::Timeout, format!("{who} did not {} within {}", self.task, units::short(self.limit)))
            .help("check outboard status, then repeat the command, if necessary with a longer --timeout")
    }
}

/// Lists these nodes by their names, each with what is wrong with it.
pub(crate) async fn describe(client: &Client, status: &ClusterStatus, nodes: &[u64]) -> String {
    // The names matter more than the faults, which earlier releases do not report.
    let faults = timeout(FAULTS_TIMEOUT, client.member_faults()).await.ok().and_then(Result::ok).unwrap_or_default();
    let describe = |member: &MemberStatus| {
        let fault = faults.iter().find(|fault| fault.node == member.node).map(|fault| fault.text.as_str());
        let why = fault.or(member.status.is_none().then_some("it does not respond"));
        why.map_or_else(|| member.name.clone(), |why| format!("{} ({why})", member.name))
    };
    Vec::from_iter(status.members.iter().filter(|member| nodes.contains(&member.node)).map(describe)).join(" and ")
}
