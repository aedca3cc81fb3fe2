//! The fuel that each command has used in the scripts.

use std::collections::BTreeMap;

use crate::output::table;
use crate::units::thousands;
use outboard_wire::limits::ENTRY_FUEL_MAX;
use serde_json::{Value, json};

/// A line of a script.
#[derive(Copy, Clone)]
pub(super) struct Place<'a> {
    pub(super) file: &'a str,
    pub(super) line: usize,
}

/// The runs of each command, by its name.
#[derive(Default)]
pub(super) struct FuelUse(BTreeMap<String, Runs>);

#[derive(Default)]
struct Runs {
    count: u64,
    total: u64,
    most: u64,
    /// The largest share of its limit that a run has used.
    share: f64,
    /// Where it has used the most.
    file: String,
    line: usize,
}

impl FuelUse {
    pub(super) fn add(&mut self, command: &str, fuel: u64, limit: u64, place: Place<'_>) {
        let runs = self.0.entry(command.to_owned()).or_default();
        if runs.count == 0 || fuel > runs.most {
            (runs.most, runs.file, runs.line) = (fuel, place.file.to_owned(), place.line);
        }
        runs.share = runs.share.max(fuel as f64 / limit as f64);
        runs.count += 1;
        runs.total += fuel;
    }

    /// A table with the most expensive command first; no lines if nothing has run.
    pub(super) fn lines(&self) -> Vec<String> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let rows = self.by_cost().map(|(name, runs)| {
            let [count, mean, most] = [runs.count, runs.total / runs.count, runs.most].map(thousands);
            let percent = 100.0 * runs.share;
            let percent = if percent < 0.01 { "<0.01%".to_owned() } else { format!("{percent:.2}%") };
            [name.clone(), count, mean, most, percent, format!("{}:{}", runs.file, runs.line)]
        });
        table::titled(["COMMAND", ">RUNS", ">MEAN FUEL", ">MOST FUEL", ">OF LIMIT", "AT"], rows)
    }

    pub(super) fn json(&self) -> Value {
        let command = |(name, runs): (&String, &Runs)| {
            json!({
                "command": name,
                "runs": runs.count,
                "mean": runs.total / runs.count,
                "most": runs.most,
                "share_of_limit": runs.share,
                "file": runs.file,
                "line": runs.line,
            })
        };
        json!({ "limit": ENTRY_FUEL_MAX, "commands": self.by_cost().map(command).collect::<Vec<_>>() })
    }

    fn by_cost(&self) -> impl Iterator<Item = (&String, &Runs)> {
        let mut commands: Vec<_> = self.0.iter().collect();
        commands.sort_by_key(|(_, runs)| std::cmp::Reverse(runs.most));
        commands.into_iter()
    }
}
