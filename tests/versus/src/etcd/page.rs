//! Makes the section on etcd of the manual's `speed.md`.

use super::LOADS;
use super::report::Medians;
use crate::baseline::Baseline;
use crate::figures::{markdown, rounded};
use crate::pages::machine;
use crate::redis::peer::Peer;

/// Returns the results as Markdown. `other` is the build of `--against`.
pub(super) fn results(medians: &Medians, build: &str, etcd_version: &str, other: Option<Peer>, rounds: u32) -> String {
    let etcd = format!("etcd {etcd_version}");
    let head: Vec<&str> =
        ["", Peer::Outboard.title()].into_iter().chain(other.map(Peer::title)).chain([&*etcd]).collect();
    let rows = LOADS.into_iter().zip(&medians.loads).map(|(load, pair)| {
        let sides = [pair.outboard].into_iter().chain(pair.other).chain([pair.etcd]);
        if load.clients == 1 {
            let cells = sides.map(|side| format!("{} µs", rounded(side.p50_us)));
            ["median latency of a put, one client".to_owned()].into_iter().chain(cells).collect()
        } else {
            let requests = if load.is_get { "linearizable gets" } else { "puts" };
            let cells = sides.map(|side| rounded(side.per_second));
            [format!("{requests} per second, {} clients", load.clients)].into_iter().chain(cells).collect()
        }
    });
    let (table, machine) = (markdown(&head, rows), machine());
    let Baseline { sync_us, round_trip_us, bare_write_us } = medians.baseline;
    format!(
        "The build is {build}, on {machine}. The figures are medians of {rounds} alternating rounds.\n\n{table}\n\n\
         On that machine, an fsync takes {sync_us:.0} µs and a loopback round trip {round_trip_us:.0} µs. Two \
         processes that only pass on a datagram and\nsync it need {bare_write_us:.0} µs, which is the lower bound for \
         a replicated write."
    )
}
