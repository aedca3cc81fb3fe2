//! Makes the tables and the picture of the manual's `speed.md`, and the table of the README.

use super::goals::has_goal;
use super::load::{BULLMQ, GET, Load, PIPELINED_SET, SET};
use super::peer::Peer;
use super::{picture, threads};
use crate::figures::{decimal, markdown};
use crate::pages::Section;
use crate::results::ratios::{self, Spread};
use crate::results::{CPU_US, P999_MS, RATE, Run};

const PAGE: &str = "host/docs/reference/speed.md";
/// The ratios of the README. They are fixed, so that it shows them whether they are good or bad.
const HEADLINES: [(Load, &str, Peer, &str); 4] = [
    (SET, "`SET`", Peer::Valkey, "Valkey with two replicas and `WAITAOF`"),
    (PIPELINED_SET, "`SET`, pipelined", Peer::Valkey, "Valkey with two replicas and `WAITAOF`"),
    (GET, "`GET`", Peer::Valkey, "Valkey, whose reads are not linearizable"),
    (BULLMQ, "BullMQ jobs", Peer::RedisSynced, "one Redis without replicas"),
];

pub(super) fn sections(run: &Run) -> Vec<Section> {
    let mut columns = vec![("per second", RATE), ("CPU time, µs", CPU_US), ("p99.9, ms", P999_MS)];
    columns.retain(|(_, figure)| !run.loads(figure).is_empty());
    let table = ratios::table(run, &columns, Peer::Valkey);
    vec![
        Section::marked(PAGE, "results", format!("{table}{}\n\n{}", shorter_rounds(run), run.origin())),
        Section::marked(PAGE, "threads", busiest_threads(run) + "\n"),
        Section::whole("host/docs/reference/speed.svg", picture::svg(run)),
        Section::marked("README.md", "speed", headlines(run) + "\n"),
    ]
}

fn shorter_rounds(run: &Run) -> String {
    let mut loads = run.loads(RATE);
    loads.retain(|load| !has_goal(load));
    if loads.is_empty() || run.fact("other_seconds") == run.fact("seconds") {
        return String::new();
    }
    format!("\nThese loads have rounds of {} s: {}.", run.fact("other_seconds"), loads.join(", "))
}

fn busiest_threads(run: &Run) -> String {
    let shown = [Peer::Outboard, Peer::Valkey, Peer::ValkeyThreaded, Peer::RedisSynced];
    let peers: Vec<Peer> = run.peers().filter(|peer| shown.contains(peer)).collect();
    let cell = |load: &str, peer: Peer| {
        let (purpose, us) = threads::busiest(run.series(load, peer)?)?;
        Some(if peer == Peer::Outboard { format!("{} (`{purpose}`)", decimal(us)) } else { decimal(us) })
    };
    let rows = run.loads(RATE).into_iter().filter(|load| has_goal(load)).map(|load| {
        [load.to_owned()].into_iter().chain(peers.iter().map(|peer| cell(load, *peer).unwrap_or_default())).collect()
    });
    markdown(&["busiest thread, µs"].into_iter().chain(peers.iter().map(|peer| peer.title())).collect::<Vec<_>>(), rows)
}

fn headlines(run: &Run) -> String {
    let rows = HEADLINES.into_iter().filter_map(|(load, title, peer, against)| {
        let spread = Spread::of_rate(run, load.title, Peer::Outboard, peer)?;
        Some(vec![title.to_owned(), spread.to_string(), against.to_owned()])
    });
    markdown(&["load", "Outboard's rate", "as a multiple of"], rows)
}
