//! Benchmarks the servers for Redis clients with the network and the disks of a data centre.
//!
//! `group.rs` starts a peer behind the delays of `proxy.rs` and `disk.rs`. `counts.rs` counts the
//! round trips and syncs of a request, and `rates.rs` measures SET and GET. Each of the
//! two has a section in the manual's `latency.md`.

mod counts;
mod disk;
mod group;
mod proxy;
mod rates;

pub(crate) use counts::COUNTS;
pub(crate) use rates::RATES;

use crate::flags::Flags;
use crate::process;
use crate::redis::lineup;
use crate::redis::peer::Peer;
use crate::results::Options;
use anyhow::Result;
use group::Group;

const PAGE: &str = "host/docs/reference/latency.md";
/// raft-kv can't take part, because it never syncs.
const USAGE: &str = "--only counts,rates --valkey <dir>";

/// Runs the measurements and prints the results.
pub(crate) fn compare(args: impl Iterator<Item = String>) -> Result<()> {
    let flags = Flags::parse(args, &[USAGE, lineup::USAGE, Options::USAGE])?;
    let options = Options::new(&flags)?;
    let parts = flags.chosen("--only", &[("counts", Part::Counts), ("rates", Part::Rates)])?;
    let implied = [Peer::Leased, Peer::ValkeyThreaded, Peer::ValkeySeparateWait, Peer::RedisSynced];
    let programs = lineup::programs(&flags, &implied)?;
    let peers = lineup::flags(&programs);
    let folder = process::folder()?;
    let mut groups = Vec::new();
    for (index, (peer, program)) in programs.into_iter().enumerate() {
        groups.push(Group::start(peer, &program, &folder.path().join(index.to_string()))?);
    }
    let check = || groups.iter().try_for_each(|group| group.servers.check(group.peer));
    if parts.contains(&Part::Counts) {
        let mut run = options.new_run(&COUNTS, &format!("distant --only counts {peers}"))?;
        counts::measure(&mut run, &groups)?;
        COUNTS.finish(run, &options, check)?;
    }
    if parts.contains(&Part::Rates) {
        let mut run = options.new_run(&RATES, &format!("distant --only rates {} {peers}", options.flags()))?;
        rates::measure(&mut run, &groups, &options)?;
        RATES.finish(run, &options, check)?;
    }
    Ok(())
}

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
enum Part {
    Counts,
    Rates,
}
