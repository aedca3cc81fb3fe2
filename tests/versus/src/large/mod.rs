//! Benchmarks Outboard against Kvrocks with more data than memory, under the mixes of YCSB.
//!
//! `ycsb.rs` has the mixes and `records.rs` the data, which `clients.rs` writes and reads.
//! `contestant.rs` measures a server that has the flags of `memory.rs`. `page.rs` makes the tables
//! of `large-data.md`.

mod clients;
mod contestant;
mod memory;
mod page;
mod records;
mod ycsb;

use crate::figures::rounded;
use crate::flags::Flags;
use crate::process;
use crate::redis::lineup;
use crate::redis::peer::Peer;
use crate::results::ratios::Goal;
use crate::results::{Benchmark, Options, Run};
use anyhow::{Context, Result, ensure};
use contestant::{Contestant, Load, PageCache};
use records::{Records, VALUE_BYTES};
use ycsb::{MIXES, Mix, READS_ONLY};

pub(crate) const BENCHMARK: Benchmark =
    Benchmark { name: "large", sections: page::sections, goals: &GOALS, appendix: |_| None };
const GOALS: [Goal; 3] = [
    Goal::new("A, evicted", Peer::Kvrocks, 1.0),
    Goal::new("B, evicted", Peer::Kvrocks, 1.0),
    Goal::new("C, evicted", Peer::Kvrocks, 1.0),
];
/// The name under which a run records what the data set costs.
const LOADING: &str = "loading";
/// Valkey and raft-kv can't take part, because they have no limit on their memory.
const USAGE: &str = "--memory 512MiB --data <size> --mixes A,B,C --page-cache filled,evicted";
const MIB: u64 = 1 << 20;
/// The least that a node accepts.
const MEMORY_MIB_MIN: u64 = 512;
/// The default size of all values, as a multiple of the memory.
const DATA_PER_MEMORY: u64 = 5;

/// Runs the measurements and prints the results.
pub(crate) fn compare(args: impl Iterator<Item = String>) -> Result<()> {
    let flags = Flags::parse(args, &[USAGE, lineup::USAGE, Options::USAGE])?;
    let arguments = Arguments::new(&flags)?;
    let programs = lineup::programs(&flags, &[])?;
    let command = format!("large {} {}", arguments.flags(), lineup::flags(&programs));
    let mut run = arguments.options.new_run(&BENCHMARK, &command)?;
    run.set_fact("memory_mib", arguments.memory_mib);
    run.set_fact("data_mib", rounded(arguments.data_mib() as f64));
    run.set_fact("records", rounded(arguments.records() as f64));
    let (folder, records) = (process::folder()?, Records::new(arguments.records()));
    let mut contestants = Vec::new();
    for (index, (peer, program)) in programs.into_iter().enumerate() {
        let folder = folder.path().join(index.to_string());
        let contestant = Contestant::load(peer, &program, folder, arguments.memory_mib, &records);
        let contestant = contestant.with_context(|| format!("failed to load {}", peer.title()))?;
        eprintln!("loaded {}", peer.title());
        contestants.push(contestant);
    }
    measure(&mut run, &arguments, &mut contestants)?;
    for contestant in &contestants {
        run.record(LOADING, contestant.peer, contestant.footprint()?);
    }
    BENCHMARK.finish(run, &arguments.options, || contestants.iter().try_for_each(Contestant::check))
}

fn measure(run: &mut Run, arguments: &Arguments, contestants: &mut [Contestant]) -> Result<()> {
    let Options { length, rounds, .. } = arguments.options;
    // This turn fills the servers' own caches, and is not counted.
    for contestant in &mut *contestants {
        contestant.take_turn(Load { mix: READS_ONLY, page_cache: PageCache::Filled }, 2 * length)?;
    }
    for &page_cache in &arguments.page_caches {
        for &mix in &arguments.mixes {
            let title = format!("{}, {}", mix.name, page_cache.name());
            let servers = contestants.iter_mut().map(|it| (it.peer, it));
            run.alternate(&title, rounds, servers, |it| it.take_turn(Load { mix, page_cache }, length))?;
        }
    }
    Ok(())
}

/// Command-line arguments.
#[derive(Debug)]
struct Arguments {
    /// The memory of each process.
    memory_mib: u64,
    /// The size of all values; `None` for the default.
    data_mib: Option<u64>,
    mixes: Vec<Mix>,
    page_caches: Vec<PageCache>,
    options: Options,
}

impl Arguments {
    fn new(flags: &Flags) -> Result<Arguments> {
        let arguments = Arguments {
            memory_mib: mebibytes(flags.text("--memory"))?,
            data_mib: flags.get("--data").map(mebibytes).transpose()?,
            mixes: flags.chosen("--mixes", &MIXES.map(|mix| (mix.name, mix)))?,
            page_caches: flags.chosen("--page-cache", &PageCache::ALL.map(|cache| (cache.name(), cache)))?,
            options: Options::new(flags)?,
        };
        ensure!(arguments.memory_mib >= MEMORY_MIB_MIN, "--memory must be at least {MEMORY_MIB_MIN}MiB");
        ensure!(arguments.data_mib() > 0, "--data must not be 0");
        Ok(arguments)
    }

    fn data_mib(&self) -> u64 {
        self.data_mib.unwrap_or(DATA_PER_MEMORY * self.memory_mib)
    }

    fn records(&self) -> u64 {
        self.data_mib() * MIB / VALUE_BYTES as u64
    }

    /// The flags that repeat the run, except for those of the lineup.
    fn flags(&self) -> String {
        let mut flags = format!("--memory {}MiB {}", self.memory_mib, self.options.flags());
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
