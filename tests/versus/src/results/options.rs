//! The flags for the length of a run and for its results.

use super::{Benchmark, Run};
use crate::pages;
use crate::process::build_folder;
use anyhow::{Context, Result, bail};
use std::num::NonZero;
use std::time::Duration;

const USAGE: &str = "[--seconds 5] [--rounds 5] [--json] [--publish] [--build NAME]";

#[derive(Debug)]
pub(crate) struct Options {
    /// The length of one server's turn.
    pub(crate) length: Duration,
    pub(crate) rounds: usize,
    pub(super) json: bool,
    /// Whether the results replace those of the pages.
    pub(super) publish: bool,
    /// Name of the measured build; `None` for the commit of the checkout.
    build: Option<String>,
}

impl Default for Options {
    fn default() -> Options {
        Options { length: Duration::from_secs(5), rounds: 5, json: false, publish: false, build: None }
    }
}

impl Options {
    /// Takes a flag that is not among a benchmark's own, which `usage` lists.
    pub(crate) fn set(&mut self, flag: &str, value: impl FnOnce() -> Result<String>, usage: &str) -> Result<()> {
        let positive = |value: String| {
            value.parse().map(NonZero::<u32>::get).with_context(|| format!("{flag} needs a whole number above 0"))
        };
        match flag {
            "--seconds" => self.length = Duration::from_secs(positive(value()?)?.into()),
            "--rounds" => self.rounds = positive(value()?)? as usize,
            "--json" => self.json = true,
            "--publish" => self.publish = true,
            "--build" => self.build = Some(value()?),
            _ => bail!("unknown argument {flag}; usage: {usage} {USAGE}"),
        }
        Ok(())
    }

    /// The flags that repeat the length of the run.
    pub(crate) fn flags(&self) -> String {
        format!("--seconds {} --rounds {}", self.length.as_secs(), self.rounds)
    }

    /// Returns a run without measurements. `arguments` are those that repeat it.
    pub(crate) fn new_run(&self, benchmark: &Benchmark, arguments: &str) -> Result<Run> {
        let now = std::time::UNIX_EPOCH.elapsed()?.as_secs();
        let mut run = Run::new(build_folder()?.join(format!("runs/{}-{now}.json", benchmark.name)));
        run.set_fact("benchmark", benchmark.name);
        run.set_fact("build", self.build.clone().unwrap_or_else(pages::checkout));
        run.set_fact("machine", pages::machine());
        run.set_fact("arguments", arguments);
        run.set_fact("rounds", self.rounds);
        run.set_fact("seconds", self.length.as_secs());
        Ok(run)
    }
}
