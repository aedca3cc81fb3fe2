//! Makes the tables of the manual's `large-data.md`.

use super::LOADING;
use super::contestant::{LOAD_SECONDS, OTHER_MIB, PEAK_MEMORY_MIB, READ_KB, SETTLED_SECONDS, TABLES_MIB};
use crate::figures::{markdown, rounded};
use crate::pages::Section;
use crate::redis::peer::Peer;
use crate::results::{CPU_US, P99_MS, RATE, Run, ratios};

// The head and the figure of each column.
const TURN: [(&str, &str); 4] =
    [("per second", RATE), ("p99, ms", P99_MS), ("CPU time, µs", CPU_US), ("disk reads, KB", READ_KB)];
const FOOTPRINT: [(&str, &str); 5] = [
    ("load, s", LOAD_SECONDS),
    ("with compactions, s", SETTLED_SECONDS),
    ("tables, MiB", TABLES_MIB),
    ("other files, MiB", OTHER_MIB),
    ("peak memory, MiB", PEAK_MEMORY_MIB),
];

pub(super) fn sections(run: &Run) -> Vec<Section> {
    let rows = run.peers().filter_map(|peer| run.series(LOADING, peer)).map(|series| {
        let cells = FOOTPRINT.map(|(_, figure)| rounded(series.median(figure)));
        [series.peer.title().to_owned()].into_iter().chain(cells).collect()
    });
    let footprints = markdown(&[&["server"][..], &FOOTPRINT.map(|(head, _)| head)].concat(), rows);
    let [memory, records, data] = ["memory_mib", "records", "data_mib"].map(|name| run.fact(name));
    let sizes = format!("Each process has {memory} MiB of memory for {records} records with {data} MiB of values.");
    let text = format!("{}\n\n{footprints}\n\n{sizes}\n{}", ratios::table(run, &TURN, Peer::Kvrocks), run.origin());
    vec![Section::marked("host/docs/reference/large-data.md", "large", text)]
}
