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

use crate::process;
use crate::redis::lineup::{self, Lineup};
use crate::redis::peer::Peer;
use crate::results::Options;
use anyhow::{Context, Result, bail};
use group::Group;

const PAGE: &str = "host/docs/reference/latency.md";
/// Help for the command-line arguments.
const USAGE: &str = "distant [--only counts|rates]";

/// Runs the measurements and prints the results.
pub(crate) fn compare(args: impl Iterator<Item = String>) -> Result<()> {
    let Arguments { options, lineup, only } = Arguments::parse(args)?;
    let programs =
        lineup.programs(&[Peer::Leased, Peer::ValkeyThreaded, Peer::ValkeySeparateWait, Peer::RedisSynced])?;
    let peers = lineup::flags(&programs);
    let folder = process::folder()?;
    let mut groups = Vec::new();
    for (index, (peer, program)) in programs.into_iter().enumerate() {
        groups.push(Group::start(peer, &program, &folder.path().join(index.to_string()))?);
    }
    let check = || groups.iter().try_for_each(|group| group.servers.check(group.peer));
    if only != Some(Part::Rates) {
        let mut run = options.new_run(&COUNTS, &format!("distant --only counts {peers}"))?;
        counts::measure(&mut run, &groups)?;
        COUNTS.finish(run, &options, check)?;
    }
    if only != Some(Part::Counts) {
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

/// Command-line arguments.
#[derive(Default, Debug)]
struct Arguments {
    lineup: Lineup,
    only: Option<Part>,
    options: Options,
}

impl Arguments {
    fn parse(mut args: impl Iterator<Item = String>) -> Result<Arguments> {
        let mut arguments = Arguments::default();
        while let Some(argument) = args.next() {
            let mut value = || args.next().with_context(|| format!("{argument} needs a value"));
            match argument.as_str() {
                "--only" => match value()?.as_str() {
                    "counts" => arguments.only = Some(Part::Counts),
                    "rates" => arguments.only = Some(Part::Rates),
                    other => bail!("there is no part {other}; choose counts or rates"),
                },
                "--raft-kv" => bail!("raft-kv can't take part, because it never syncs"),
                flag if lineup::FLAGS.contains(&flag) => arguments.lineup.set(flag, &value()?)?,
                flag => arguments.options.set(flag, value, &format!("{USAGE} {}", lineup::USAGE))?,
            }
        }
        Ok(arguments)
    }
}
