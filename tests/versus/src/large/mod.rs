//! Benchmarks Outboard against Kvrocks with more data than memory, under the mixes of YCSB.
//!
//! `ycsb.rs` has the mixes and `records.rs` the data, which `clients.rs` writes and reads.
//! `contestant.rs` measures a server that has the flags of `memory.rs`; `usage.rs` observes its
//! processes and `files.rs` its files. `report.rs` makes the tables of `large-data.md`.

mod clients;
mod contestant;
mod files;
mod memory;
mod records;
mod report;
mod usage;
mod ycsb;

use crate::pages::{self, COMMAND};
use crate::process;
use crate::redis::lineup::{self, Lineup};
use crate::redis::peer::Peer;
use anyhow::{Context, Result, bail, ensure};
use contestant::{Contestant, Load, PageCache, Turn};
use records::{Records, VALUE_BYTES};
use report::Report;
use std::time::Duration;
use ycsb::{MIXES, Mix, READS_ONLY};

const PAGE: &str = "../../host/docs/reference/large-data.md";
/// Help for the command-line arguments.
const USAGE: &str = "[--memory 512MiB] [--data SIZE] [--mixes A,B,C] [--page-cache filled,evicted] [--seconds 3] \
                     [--rounds 3] [--json] [--publish] [--build NAME] [--outboard PATH] [--against [NAME=]PATH]… \
                     [--kvrocks PATH] [--peers kvrocks,…]";
const MIB: u64 = 1 << 20;
/// The least that a node accepts.
const MEMORY_MIB_MIN: u64 = 512;
/// The default size of all values, as a multiple of the memory.
const DATA_PER_MEMORY: u64 = 5;

/// Runs the measurements and prints the results.
pub(crate) fn compare(args: impl Iterator<Item = String>) -> Result<()> {
    let arguments = Arguments::parse(args)?;
    let programs = arguments.lineup.programs(&[])?;
    let peers = lineup::flags(&programs.keys().copied().collect::<Vec<_>>());
    let build = arguments.build.clone().unwrap_or_else(pages::checkout);
    let (folder, records) = (process::folder()?, Records::new(arguments.records()));
    let mut contestants = Vec::new();
    for (index, (peer, program)) in programs.into_iter().enumerate() {
        let folder = folder.path().join(index.to_string());
        let contestant = Contestant::load(peer, &program, folder, arguments.memory_mib, &records);
        let contestant = contestant.with_context(|| format!("failed to load {}", peer.title()))?;
        eprintln!("loaded   {}", report::footprint_row(peer, &contestant.footprint()?).join(" | "));
        contestants.push(contestant);
    }
    let turns = measure(&arguments, &mut contestants)?;
    let footprints = contestants.iter().map(|contestant| Ok((contestant.peer, contestant.footprint()?)));
    let report = Report { arguments: &arguments, build, footprints: footprints.collect::<Result<_>>()?, turns };
    if arguments.json {
        println!("{:#}", report.document());
    } else {
        println!("{}\n\n{}", report.text(), report.goals_table());
    }
    contestants.iter().try_for_each(Contestant::check)?;
    if arguments.publish {
        let command = format!("{COMMAND} large {} {peers}", arguments.flags());
        pages::publish(PAGE, "large", &report.text(), &command)?;
    }
    Ok(())
}

fn measure(arguments: &Arguments, contestants: &mut [Contestant]) -> Result<Vec<(Load, Peer, Turn)>> {
    let length = Duration::from_secs(arguments.seconds);
    // This turn fills the servers' own caches, and is not counted.
    for contestant in &mut *contestants {
        contestant.take_turn(Load { mix: READS_ONLY, page_cache: PageCache::Filled }, length)?;
    }
    let mut turns = Vec::new();
    for &page_cache in &arguments.page_caches {
        for round in 1..=arguments.rounds {
            for load in arguments.loads(page_cache) {
                // The order rotates, so that no server is always first.
                for index in (0..contestants.len()).cycle().skip(round).take(contestants.len()) {
                    let (peer, turn) = (contestants[index].peer, contestants[index].take_turn(load, length)?);
                    eprintln!("round {round}  {}", report::turn_row(load, peer, &turn).join(" | "));
                    turns.push((load, peer, turn));
                }
            }
        }
    }
    Ok(turns)
}

/// Command-line arguments.
#[derive(Debug)]
struct Arguments {
    lineup: Lineup,
    /// The memory of each process.
    memory_mib: u64,
    /// The size of all values; `None` for the default.
    data_mib: Option<u64>,
    mixes: Vec<Mix>,
    page_caches: Vec<PageCache>,
    seconds: u64,
    rounds: usize,
    json: bool,
    /// Whether the results replace those of the page.
    publish: bool,
    /// Name of the measured build; `None` for the commit of the checkout.
    build: Option<String>,
}

impl Arguments {
    fn parse(mut args: impl Iterator<Item = String>) -> Result<Arguments> {
        let mut arguments = Arguments {
            lineup: Lineup::default(),
            memory_mib: MEMORY_MIB_MIN,
            data_mib: None,
            mixes: MIXES.to_vec(),
            page_caches: PageCache::ALL.to_vec(),
            seconds: 3,
            rounds: 3,
            json: false,
            publish: false,
            build: None,
        };
        while let Some(argument) = args.next() {
            let mut value = || args.next().with_context(|| format!("{argument} needs a value"));
            match argument.as_str() {
                "--memory" => arguments.memory_mib = mebibytes(&value()?)?,
                "--data" => arguments.data_mib = Some(mebibytes(&value()?)?),
                "--mixes" => arguments.mixes = chosen(&value()?, &MIXES, |mix| mix.name)?,
                "--page-cache" => arguments.page_caches = chosen(&value()?, &PageCache::ALL, PageCache::name)?,
                "--seconds" => arguments.seconds = value()?.parse()?,
                "--rounds" => arguments.rounds = value()?.parse()?,
                "--json" => arguments.json = true,
                "--publish" => arguments.publish = true,
                "--build" => arguments.build = Some(value()?),
                "--valkey" | "--raft-kv" => bail!("{argument} names a server that has no limit on its memory"),
                flag if lineup::FLAGS.contains(&flag) => arguments.lineup.set(flag, &value()?)?,
                _ => bail!("unknown argument {argument}; usage: large {USAGE}"),
            }
        }
        ensure!(arguments.memory_mib >= MEMORY_MIB_MIN, "--memory must be at least {MEMORY_MIB_MIN}MiB");
        ensure!(arguments.data_mib() > 0, "--data must not be 0");
        ensure!(arguments.seconds > 0 && arguments.rounds > 0, "--seconds and --rounds must not be 0");
        Ok(arguments)
    }

    fn data_mib(&self) -> u64 {
        self.data_mib.unwrap_or(DATA_PER_MEMORY * self.memory_mib)
    }

    fn records(&self) -> u64 {
        self.data_mib() * MIB / VALUE_BYTES as u64
    }

    fn loads(&self, page_cache: PageCache) -> impl Iterator<Item = Load> {
        self.mixes.iter().map(move |&mix| Load { mix, page_cache })
    }

    /// The flags that repeat the run, except for those of the lineup.
    fn flags(&self) -> String {
        let mut flags = format!("--memory {}MiB --seconds {} --rounds {}", self.memory_mib, self.seconds, self.rounds);
        flags.extend(self.data_mib.map(|mib| format!(" --data {mib}MiB")));
        if self.mixes != MIXES {
            flags += &format!(" --mixes {}", self.mixes.iter().map(|mix| mix.name).collect::<Vec<_>>().join(","));
        }
        if let [only] = self.page_caches[..] {
            flags += &format!(" --page-cache {}", only.name());
        }
        flags
    }
}

fn mebibytes(size: &str) -> Result<u64> {
    let in_unit = |unit: &str, mib: u64| Some(u64::from(size.strip_suffix(unit)?.parse::<u32>().ok()?) * mib);
    in_unit("MiB", 1).or(in_unit("GiB", 1_024)).with_context(|| format!("{size} is not a size such as 512MiB or 2GiB"))
}

/// The choices that a list with commas names, in their own order.
fn chosen<T: Copy>(list: &str, choices: &[T], name: fn(T) -> &'static str) -> Result<Vec<T>> {
    let names: Vec<&str> = choices.iter().copied().map(name).collect();
    if let Some(word) = list.split(',').find(|word| !names.contains(word)) {
        bail!("there is no choice {word}; choose from {}", names.join(", "));
    }
    Ok(choices.iter().copied().filter(|choice| list.split(',').any(|word| word == name(*choice))).collect())
}
