//! Measures the rate and the latency of SET and GET in alternating rounds.

use super::PAGE;
use super::group::{Delays, Group};
use crate::figures::ms;
use crate::generator;
use crate::pages::Section;
use crate::redis::clients::Clients;
use crate::redis::data::Data;
use crate::redis::load::{GET, Load, SET};
use crate::redis::peer::Peer;
use crate::results::ratios::{self, Goal};
use crate::results::{Benchmark, Figures, Options, P50_MS, P99_MS, RATE, Run, figures};
use crate::usage::settle;
use anyhow::{Result, ensure};
use std::time::Duration;

pub(crate) const RATES: Benchmark = Benchmark { name: "distant-rates", sections, goals: &[GOAL], appendix: |_| None };
const GOAL: Goal = Goal { load: "GET, 1 client", own: Peer::Leased, peer: Peer::Valkey, ratio_min: 0.9 };
const DELAYS: Delays = Delays { round_trip: Duration::from_millis(1), sync: Duration::from_millis(1) };
const CLIENTS: [usize; 3] = [1, 50, 500];
const ROUND_TRIP_MS: &str = "round_trip_ms";
const SYNC_MS: &str = "sync_ms";

pub(super) fn measure(run: &mut Run, groups: &[Group], options: &Options) -> Result<()> {
    for group in groups {
        group.observe(Delays::default(), || group.servers.fill(group.peer, Data::FewKeys))?;
    }
    for load in [SET, GET] {
        for clients in CLIENTS {
            let title = format!("{}, {clients} client{}", load.title, if clients == 1 { "" } else { "s" });
            let groups = groups.iter().filter(|group| load.suits(group.peer)).map(|group| (group.peer, group));
            run.alternate(&title, options.rounds, groups, |group| take_turn(group, load, clients, options.length))?;
        }
    }
    Ok(())
}

fn take_turn(group: &Group, load: Load, clients: usize, length: Duration) -> Result<Figures> {
    let (port, mut clients) = (group.servers.port, Clients::new(load, group.peer, clients));
    let generate = || generator::run(port, &mut clients, DELAYS.round_trip, length);
    let (speed, achieved) = group.servers.with_io_threads(group.peer, || group.observe(DELAYS, generate))?;
    let mut turn = speed.figures();
    turn.extend(figures([(ROUND_TRIP_MS, achieved.round_trip_ms)]));
    if !load.is_get() {
        let round_trips = if group.peer == Peer::RedisSynced { 1 } else { 2 };
        let is_delayed =
            achieved.sync_ms.is_finite() && speed.p50_ms >= ms(DELAYS.round_trip * round_trips + DELAYS.sync);
        ensure!(is_delayed, "the writes bypass a delay: {speed:?}, {achieved:?}");
        turn.extend(figures([(SYNC_MS, achieved.sync_ms)]));
        settle(group.servers.processes())?;
    }
    Ok(turn)
}

fn sections(run: &Run) -> Vec<Section> {
    let table = ratios::table(run, &[("per second", RATE), ("median, ms", P50_MS), ("p99, ms", P99_MS)], Peer::Valkey);
    let [round_trip, sync] = [ROUND_TRIP_MS, SYNC_MS].map(|figure| {
        let all = run.loads(figure).into_iter().flat_map(|load| run.peers().filter_map(|peer| run.fastest(load, peer)));
        let medians: Vec<f64> = all.map(|series| series.median(figure)).collect();
        let [lowest, highest] = [f64::min, f64::max].map(|pick| medians.iter().copied().fold(f64::NAN, pick));
        format!("{lowest:.1} to {highest:.1} ms")
    });
    let delays = format!("The servers actually experienced round trips of {round_trip} and fsyncs of {sync}.");
    vec![Section::marked(PAGE, "rates", format!("{table}\n\n{delays}\n{}", run.origin()))]
}
