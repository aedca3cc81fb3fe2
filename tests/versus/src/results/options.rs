//! The flags for the length of a run and for its results.

use super::{Benchmark, Run};
use crate::flags::Flags;
use crate::pages;
use crate::process::build_folder;
use anyhow::Result;
use std::time::Duration;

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

impl Options {
    pub(crate) const USAGE: &str = "--seconds 5 --rounds 5 --json --publish --build <name>";

    pub(crate) fn new(flags: &Flags) -> Result<Options> {
        Ok(Options {
            length: Duration::from_secs(flags.number("--seconds")?),
            rounds: flags.number("--rounds")? as usize,
            json: flags.get("--json").is_some(),
            publish: flags.get("--publish").is_some(),
            build: flags.get("--build").map(str::to_owned),
        })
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
