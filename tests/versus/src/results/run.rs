//! Every figure of every round of a benchmark, and the file that holds them.

use crate::figures::{decimal, median};
use crate::pages::{COMMAND, write};
use crate::redis::peer::Peer;
use anyhow::{Context, Result};
use serde_json::{Value, from_value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

pub(crate) const RATE: &str = "per_second";
pub(crate) const P50_MS: &str = "p50_ms";
pub(crate) const P99_MS: &str = "p99_ms";
pub(crate) const P999_MS: &str = "p999_ms";
/// The CPU time of all processes of a server for one request.
pub(crate) const CPU_US: &str = "cpu_us";

/// The results of one turn, by name.
pub(crate) type Figures = BTreeMap<String, f64>;

pub(crate) fn figures<const N: usize>(named: [(&str, f64); N]) -> Figures {
    named.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

#[derive(Clone, Default, PartialEq, Debug)]
pub(crate) struct Run {
    /// The circumstances, such as the build and the machine.
    facts: BTreeMap<String, String>,
    series: Vec<Series>,
    /// The file that gets the results after each load, so that a failure loses little.
    file: Option<PathBuf>,
}

/// The turns of one server under one load.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Series {
    load: String,
    pub(crate) peer: Peer,
    pub(crate) rounds: Vec<Figures>,
}

impl Series {
    /// The median of a figure; not a number if no round has the figure.
    pub(crate) fn median(&self, figure: &str) -> f64 {
        median(self.rounds.iter().filter_map(|round| round.get(figure).copied()).collect())
    }
}

impl Run {
    pub(super) fn new(file: PathBuf) -> Run {
        Run { file: Some(file), ..Run::default() }
    }

    pub(super) fn save(&self) -> Result<()> {
        self.file.iter().try_for_each(|file| write(file, &self.to_json()))
    }

    /// Measures a load in rounds, in each of which every server has one turn. The order rotates,
    /// so that no server is always first.
    pub(crate) fn alternate<S>(
        &mut self,
        load: &str,
        rounds: usize,
        servers: impl Iterator<Item = (Peer, S)>,
        mut turn: impl FnMut(&mut S) -> Result<Figures>,
    ) -> Result<()> {
        let mut servers: Vec<_> = servers.collect();
        for round in 0..rounds {
            for index in (0..servers.len()).cycle().skip(round).take(servers.len()) {
                let (peer, server) = &mut servers[index];
                let figures = peer.repeating(load, || turn(server))?;
                self.record(load, *peer, figures);
            }
        }
        self.save()
    }

    /// Adds the next round of a server, and shows it as progress.
    pub(crate) fn record(&mut self, load: &str, peer: Peer, mut figures: Figures) {
        // JSON has only finite numbers, and short ones are read back exactly.
        figures.retain(|_, value| value.is_finite());
        figures.values_mut().for_each(|value| *value = (*value * 1e3).round() / 1e3);
        let shown: String = figures.iter().map(|(name, value)| format!("  {name} {}", decimal(*value))).collect();
        eprintln!("{load}  {:<22}{shown}", peer.title());
        match self.series.iter_mut().find(|series| series.load == load && series.peer == peer) {
            Some(series) => series.rounds.push(figures),
            None => self.series.push(Series { load: load.to_owned(), peer, rounds: vec![figures] }),
        }
    }

    pub(crate) fn set_fact(&mut self, name: &str, value: impl ToString) {
        self.facts.insert(name.to_owned(), value.to_string());
    }

    pub(crate) fn fact(&self, name: &str) -> &str {
        self.facts.get(name).map_or("unknown", String::as_str)
    }

    /// The loads for which Outboard has a figure, in the order in which they ran.
    pub(crate) fn loads(&self, figure: &str) -> Vec<&str> {
        let own = self.series.iter().filter(|series| series.peer == Peer::Outboard);
        own.filter(|series| !series.median(figure).is_nan()).map(|series| series.load.as_str()).collect()
    }

    pub(crate) fn peers(&self) -> impl Iterator<Item = Peer> + use<> {
        self.series.iter().map(|series| series.peer).collect::<BTreeSet<_>>().into_iter()
    }

    pub(crate) fn series(&self, load: &str, peer: Peer) -> Option<&Series> {
        self.series.iter().find(|series| series.load == load && series.peer == peer)
    }

    /// The turns of a server or of one of its variants, whichever has the highest median rate.
    pub(crate) fn fastest(&self, load: &str, peer: Peer) -> Option<&Series> {
        let variants = self.series.iter().filter(|series| series.load == load && series.peer.plain() == peer);
        variants.max_by(|one, other| one.median(RATE).total_cmp(&other.median(RATE)))
    }

    pub(super) fn without(&self, peer: Peer) -> Run {
        let mut run = self.clone();
        run.series.retain(|series| series.peer != peer);
        run
    }

    /// The build, the machine and the command, as Markdown.
    pub(crate) fn origin(&self) -> String {
        let [build, machine, arguments] = ["build", "machine", "arguments"].map(|name| self.fact(name));
        format!("The build is {build}, on {machine}:\n\n```sh\n{COMMAND} {arguments}\n```\n")
    }

    /// Returns JSON with one line for each series.
    pub(super) fn to_json(&self) -> String {
        let line = |it: &Series| json!({ "load": it.load, "peer": it.peer.title(), "rounds": it.rounds }).to_string();
        let lines: Vec<String> = self.series.iter().map(line).collect();
        format!("{{\"facts\": {:#},\n\"series\": [\n{}\n]}}\n", json!(self.facts), lines.join(",\n"))
    }

    pub(super) fn from_json(text: &str) -> Result<Run> {
        let mut document: BTreeMap<String, Value> = serde_json::from_str(text)?;
        let mut take = |name: &str| document.remove(name).with_context(|| format!("`{name}` is missing"));
        let series = from_value::<Vec<Value>>(take("series")?)?.into_iter().map(|series| {
            let peer = series["peer"].as_str().and_then(Peer::from_title);
            Ok(Series {
                load: from_value(series["load"].clone())?,
                peer: peer.with_context(|| format!("there is no server {}", series["peer"]))?,
                rounds: from_value(series["rounds"].clone())?,
            })
        });
        Ok(Run { series: series.collect::<Result<_>>()?, facts: from_value(take("facts")?)?, file: None })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    #[test]
    fn each_server_begins_a_round() -> Result<()> {
        let mut order = String::new();
        let servers = [Peer::Outboard, Peer::Valkey, Peer::Kvrocks].into_iter().zip("ovk".chars());
        Run::default().alternate("SET", 3, servers, |letter| {
            order.push(*letter);
            Ok(Figures::new())
        })?;
        assert_eq!(order, "ovkvkokov");
        Ok(())
    }

    #[test]
    fn a_saved_run_is_read_back_exactly() -> Result<()> {
        let (mut run, mut random) = (Run::default(), Random::default());
        run.set_fact("build", "a \"name\"");
        let servers = Peer::FIXED.into_iter().chain([Peer::named("packaged")]).map(|peer| (peer, ()));
        run.alternate("SET", 20, servers, |()| Ok(figures([(RATE, 1e6 * random.fraction()), (P50_MS, f64::NAN)])))?;
        assert_eq!(Run::from_json(&run.to_json())?, run);
        Ok(())
    }
}
