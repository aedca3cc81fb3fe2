//! Makes the section on etcd of the manual's `speed.md`.

use super::BASELINE;
use super::baseline::{BARE_WRITE_US, ROUND_TRIP_US, SYNC_US};
use crate::pages::Section;
use crate::redis::peer::Peer;
use crate::results::{P50_MS, RATE, Run, ratios};

pub(super) fn sections(run: &Run) -> Vec<Section> {
    let table = ratios::table(run, &[("per second", RATE), ("median latency, ms", P50_MS)], Peer::Etcd);
    let baseline = |figure| run.series(BASELINE, Peer::Outboard).map_or(f64::NAN, |series| series.median(figure));
    let [sync, round_trip, bare_write] = [SYNC_US, ROUND_TRIP_US, BARE_WRITE_US].map(baseline);
    let text = format!(
        "{table}\n\nAn fsync takes {sync:.0} µs and a loopback round trip {round_trip:.0} µs. Two threads that only \
         pass on a datagram and sync it\nneed {bare_write:.0} µs, which is the lower bound for a replicated write. The \
         version of etcd is {}.\n{}",
        run.fact("etcd"),
        run.origin()
    );
    vec![Section::marked("host/docs/reference/speed.md", "etcd", text)]
}
