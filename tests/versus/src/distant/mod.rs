//! Benchmarks the servers for Redis clients with the network and the disks of a data centre.
//!
//! `group.rs` starts a peer behind the delays of `proxy.rs` and `disk.rs`. `counts.rs` counts the
//! round trips and syncs of a request, and `rates.rs` runs the loads of `load.rs`. Each of the
//! two has a section in the manual's `latency.md`.

mod counts;
mod disk;
mod group;
mod load;
mod proxy;
mod rates;

use crate::figures::goals_table;
use crate::pages::{self, COMMAND};
use crate::process;
use crate::redis::lineup::{self, Lineup};
use crate::redis::peer::Peer;
use anyhow::{Context, Result, bail, ensure};
use group::Group;

const PAGE: &str = "../../host/docs/reference/latency.md";
/// Help for the command-line arguments.
const USAGE: &str = "[--only counts|rates] [--seconds 2] [--rounds 3] [--publish] [--build NAME]";

/// Runs the measurements and prints the results.
pub(crate) fn compare(args: impl Iterator<Item = String>) -> Result<()> {
    let Arguments { lineup, only, seconds, rounds, publish, build } = Arguments::parse(args)?;
    let programs = lineup.programs(&[Peer::Leased, Peer::RedisSynced])?;
    let peers = lineup::flags(&programs.keys().copied().collect::<Vec<_>>());
    let origin = format!("The build is {}, on {}.", build.unwrap_or_else(pages::checkout), pages::machine());
    let folder = process::folder()?;
    let mut groups = Vec::new();
    for (index, (peer, program)) in programs.into_iter().enumerate() {
        groups.push(Group::start(peer, &program, &folder.path().join(index.to_string()))?);
    }
    for part in only.map_or(vec![Part::Counts, Part::Rates], |part| vec![part]) {
        let (name, flags, (results, goal)) = match part {
            Part::Counts => ("counts", String::new(), (counts::measure(&groups)?, None)),
            Part::Rates => {
                ("rates", format!(" --seconds {seconds} --rounds {rounds}"), rates::measure(&groups, rounds, seconds)?)
            }
        };
        println!("{origin} {results}\n");
        if let Some(goal) = goal {
            println!("{}\n", goals_table([goal].into_iter()));
        }
        groups.iter().try_for_each(|group| group.servers.check(group.peer))?;
        if publish {
            let command = format!("{COMMAND} distant --only {name}{flags} {peers}");
            pages::publish(PAGE, name, &format!("{origin} {results}"), &command)?;
        }
    }
    Ok(())
}

#[derive(Copy, Clone, Debug)]
enum Part {
    Counts,
    Rates,
}

/// Command-line arguments.
#[derive(Default, Debug)]
struct Arguments {
    lineup: Lineup,
    only: Option<Part>,
    seconds: u64,
    rounds: usize,
    /// Whether the results replace those of the page.
    publish: bool,
    /// Name of the measured build; `None` for the commit of the checkout.
    build: Option<String>,
}

impl Arguments {
    fn parse(mut args: impl Iterator<Item = String>) -> Result<Arguments> {
        let mut arguments = Arguments { seconds: 2, rounds: 3, ..Arguments::default() };
        while let Some(argument) = args.next() {
            let mut value = || args.next().with_context(|| format!("{argument} needs a value"));
            match argument.as_str() {
                "--only" => match value()?.as_str() {
                    "counts" => arguments.only = Some(Part::Counts),
                    "rates" => arguments.only = Some(Part::Rates),
                    other => bail!("there is no part {other}; choose counts or rates"),
                },
                "--seconds" => arguments.seconds = value()?.parse()?,
                "--rounds" => arguments.rounds = value()?.parse()?,
                "--publish" => arguments.publish = true,
                "--build" => arguments.build = Some(value()?),
                "--raft-kv" => bail!("raft-kv can't take part, because it never syncs"),
                flag if lineup::FLAGS.contains(&flag) => arguments.lineup.set(flag, &value()?)?,
                _ => bail!("unknown argument {argument}; usage: distant {USAGE} {}", lineup::USAGE),
            }
        }
        ensure!(arguments.seconds > 0 && arguments.rounds > 0, "--seconds and --rounds must not be 0");
        Ok(arguments)
    }
}
