//! What the benchmarks `redis`, `distant`, `large` and etcd do with their measurements.
//!
//! `run.rs` lets the servers take turns and keeps every figure. `ratios.rs` compares the servers
//! round by round. `options.rs` has the common flags. This file prints, saves and publishes a run.
//! A page depends only on the saved run, so `draw` can make it again.

mod options;
pub(crate) mod ratios;
mod run;

pub(crate) use options::Options;
pub(crate) use run::{CPU_US, Figures, P50_MS, P99_MS, P999_MS, RATE, Run, Series, figures};

use crate::pages::{Section, file, read, write};
use crate::redis::peer::Peer;
use anyhow::{Context, Result};
use ratios::Goal;
use std::path::{Path, PathBuf};

pub(crate) struct Benchmark {
    /// The name of its saved run.
    pub(crate) name: &'static str,
    /// Makes its parts of the pages.
    pub(crate) sections: fn(&Run) -> Vec<Section>,
    pub(crate) goals: &'static [Goal],
    /// Makes a further table, which is printed but never published.
    pub(crate) appendix: fn(&Run) -> Option<String>,
}

const BENCHMARKS: &[Benchmark] = &[
    crate::redis::BENCHMARK,
    crate::distant::COUNTS,
    crate::distant::RATES,
    crate::large::BENCHMARK,
    #[cfg(feature = "etcd")]
    crate::etcd::BENCHMARK,
];

impl Benchmark {
    /// Saves and prints a run. Publishes it if the flags ask for that and the servers pass `check`.
    pub(crate) fn finish(&self, run: Run, options: &Options, check: impl FnOnce() -> Result<()>) -> Result<()> {
        run.save()?;
        println!("{}", if options.json { run.to_json() } else { self.text(&run) });
        check()?;
        if options.publish { self.publish(&run) } else { Ok(()) }
    }

    fn text(&self, run: &Run) -> String {
        let sections = (self.sections)(&run.without(Peer::UNNAMED));
        let tables = sections.into_iter().filter(|section| section.mark.is_some()).map(|section| section.text);
        let tables = tables.chain(ratios::builds_table(run)).chain(ratios::goals_table(run, self.goals));
        tables.chain((self.appendix)(run)).collect::<Vec<_>>().join("\n\n")
    }

    /// The pages describe today's product, so they leave out an earlier build.
    fn publish(&self, run: &Run) -> Result<()> {
        let run = run.without(Peer::UNNAMED);
        write(&self.published_file(), &run.to_json())?;
        (self.sections)(&run).iter().try_for_each(|section| write(&section.path(), &section.updated_page()?))
    }

    fn published_file(&self) -> PathBuf {
        file(&format!("results/{}.json", self.name))
    }
}

/// Prints and publishes saved runs; without arguments, those that the pages already show.
pub(crate) fn draw(args: impl Iterator<Item = String>) -> Result<()> {
    let mut files: Vec<PathBuf> = args.map(PathBuf::from).collect();
    if files.is_empty() {
        files.extend(published_files());
    }
    files.iter().try_for_each(|file| {
        let (benchmark, run) = open(file)?;
        println!("{}", benchmark.text(&run));
        benchmark.publish(&run)
    })
}

fn published_files() -> impl Iterator<Item = PathBuf> {
    BENCHMARKS.iter().map(Benchmark::published_file).filter(|file| file.exists())
}

fn open(file: &Path) -> Result<(&'static Benchmark, Run)> {
    let run = Run::from_json(&read(file)?).with_context(|| format!("{} is not a saved run", file.display()))?;
    let benchmark = BENCHMARKS.iter().find(|benchmark| benchmark.name == run.fact("benchmark"));
    Ok((benchmark.with_context(|| format!("this build lacks the benchmark {}", run.fact("benchmark")))?, run))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pages_show_the_published_runs() -> Result<()> {
        for file in published_files() {
            let (benchmark, run) = open(&file)?;
            for section in (benchmark.sections)(&run) {
                assert!(read(&section.path())? == section.updated_page()?, "{} is outdated; run `draw`", section.page);
            }
        }
        Ok(())
    }
}
