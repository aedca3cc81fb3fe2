//! The goals for a plain release build on two cores. They are for linearizable reads, without a lease.

use super::load::{
    BULLMQ, GET, PIPELINED_GET, PIPELINED_LONG_SET, PIPELINED_SET, PIPELINED_SET_OF_MANY, SET, SET_OF_MANY, ZADD,
};
use super::peer::Peer;
use super::threads;
use crate::figures::markdown;
use crate::results::ratios::{Goal, Spread};
use crate::results::{CPU_US, Run};

pub(super) const GOALS: [Goal; 8] = [
    Goal::new(SET.title, Peer::Valkey, 1.25),
    Goal::new(PIPELINED_SET.title, Peer::Valkey, 0.8),
    Goal::new(ZADD.title, Peer::Valkey, 1.1),
    Goal::new(SET_OF_MANY.title, Peer::Valkey, 1.15),
    Goal::new(PIPELINED_SET_OF_MANY.title, Peer::Valkey, 0.75),
    Goal::new(GET.title, Peer::Valkey, 0.55),
    Goal::new(PIPELINED_GET.title, Peer::Valkey, 0.5),
    Goal::new(BULLMQ.title, Peer::RedisSynced, 0.35),
];
/// The most CPU time for a long value, as a multiple of that of the build 2fe0645b.
const LONG_SET_RATIO_MAX: f64 = 0.6;
/// The most time of the thread `apply` for a ZADD, in SETs.
const ZADD_SETS_MAX: f64 = 3.0;

/// Whether the load with this title has a goal for its rate or for its CPU time.
pub(super) fn has_goal(title: &str) -> bool {
    title == PIPELINED_LONG_SET.title || GOALS.iter().any(|goal| goal.load == title)
}

/// Lists the goals for CPU time whose loads and servers have run, if there are any.
pub(super) fn cpu_table(run: &Run) -> Option<String> {
    let long = PIPELINED_LONG_SET.title;
    let against = |build: Peer| {
        let spread = Spread::between(run.series(long, Peer::Outboard)?, run.series(long, build)?, CPU_US)?;
        let goal = format!("{LONG_SET_RATIO_MAX:.2} against 2fe0645b");
        Some(vec![format!("{long}, against the build {}", build.name()), spread.to_string(), goal])
    };
    let zadd = |peer: Peer| {
        let (zadd, set) = (run.series(ZADD.title, peer)?, run.series(SET.title, peer)?);
        let spread = Spread::between(zadd, set, &threads::figure("apply"))?;
        let title = format!("ZADD in SETs, on the thread `apply` of {}", peer.title());
        Some(vec![title, spread.to_string(), format!("{ZADD_SETS_MAX:.2}")])
    };
    let builds = run.peers().filter(|peer| matches!(peer, Peer::OtherBuild(_)));
    let rows: Vec<_> = builds.filter_map(against).chain(run.peers().filter_map(zadd)).collect();
    (!rows.is_empty()).then(|| markdown(&["CPU time", "ratio", "goal, at most"], rows.into_iter()))
}
