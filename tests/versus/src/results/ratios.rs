//! Compares servers round by round. The speed of a machine drifts, but the turns of one round lie
//! close together, so the drift mostly cancels in their ratio.

use super::{CPU_US, RATE, Run, Series};
use crate::figures::{decimal, markdown, median};
use crate::redis::peer::Peer;
use std::fmt;

/// The variants of Valkey, with the mark and the words that identify them in a table.
const VARIANTS: [(Peer, &str, &str); 2] =
    [(Peer::ValkeyThreaded, " ¹", "I/O threads"), (Peer::ValkeySeparateWait, " ²", "a separate wait")];

/// The median and the range of some ratios.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Spread {
    median: f64,
    lowest: f64,
    highest: f64,
}

impl Spread {
    fn new(ratios: Vec<f64>) -> Option<Spread> {
        let [lowest, highest] = [f64::min, f64::max].map(|pick| ratios.iter().copied().reduce(pick));
        Some(Spread { median: median(ratios), lowest: lowest?, highest: highest? })
    }

    /// Divides a figure of one server by that of another server in the same round.
    pub(crate) fn between(one: &Series, other: &Series, figure: &str) -> Option<Spread> {
        let rounds = one.rounds.iter().zip(&other.rounds);
        Spread::new(rounds.filter_map(|(one, other)| Some(one.get(figure)? / other.get(figure)?)).collect())
    }

    /// Divides the rate of `own` by that of the fastest variant of `peer`.
    pub(crate) fn of_rate(run: &Run, load: &str, own: Peer, peer: Peer) -> Option<Spread> {
        Spread::between(run.series(load, own)?, run.fastest(load, peer)?, RATE)
    }
}

impl fmt::Display for Spread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "**{:.2}** ({:.2}–{:.2})", self.median, self.lowest, self.highest)
    }
}

/// The least rate that `own` should reach, as a multiple of that of `peer`.
pub(crate) struct Goal {
    pub(crate) load: &'static str,
    pub(crate) own: Peer,
    pub(crate) peer: Peer,
    pub(crate) ratio_min: f64,
}

impl Goal {
    pub(crate) const fn new(load: &'static str, peer: Peer, ratio_min: f64) -> Goal {
        Goal { load, own: Peer::Outboard, peer, ratio_min }
    }
}

/// The main table of a benchmark, and its legend. A row has the ratios of one load, and then the
/// `columns`: each is a head and a figure, whose median it shows for Outboard and for `beside`.
/// A cell is empty if Outboard lacks the figure for that load.
pub(crate) fn table(run: &Run, columns: &[(&str, &str)], beside: Peer) -> String {
    let (owns, peers): (Vec<_>, Vec<_>) = run.peers().filter(|it| it.plain() == *it).partition(|it| it.is_outboard());
    let row = |load: &str, own: Peer| {
        let sides = [Some(run.series(load, own)?), run.fastest(load, beside)];
        let ratios = peers.iter().map(|peer| ratio_cell(run, load, own, *peer).unwrap_or_default());
        let medians = columns.iter().map(|(_, figure)| {
            let medians: Vec<f64> = sides.iter().flatten().map(|side| side.median(figure)).collect();
            if medians[0].is_nan() {
                return String::new();
            }
            medians.into_iter().map(decimal).collect::<Vec<_>>().join(" / ")
        });
        Some([row_title(load, own)].into_iter().chain(ratios).chain(medians).collect())
    };
    let rows = run.loads(RATE).into_iter().flat_map(|load| owns.iter().filter_map(move |own| row(load, *own)));
    let mut head = vec!["load".to_owned()];
    head.extend(peers.iter().map(|peer| format!("against {}", peer.title())));
    head.extend(columns.iter().map(|(head, _)| (*head).to_owned()));
    let mut text = format!(
        "{}\n\nA ratio is Outboard's rate divided by the other server's rate in the same round, so above 1 Outboard is \
         faster.\nThe table has the median of {} rounds of {} s, and in brackets the lowest and the highest round.",
        markdown(&head, rows),
        run.fact("rounds"),
        run.fact("seconds")
    );
    if peers.contains(&beside) {
        text += &format!("\nA pair of figures gives the medians of Outboard / {}.", beside.title());
    }
    text.extend(VARIANTS.into_iter().filter_map(|variant| variant_note(run, variant)));
    text
}

fn row_title(load: &str, own: Peer) -> String {
    if own == Peer::Outboard { load.to_owned() } else { format!("{load}, {}", own.name()) }
}

fn ratio_cell(run: &Run, load: &str, own: Peer, peer: Peer) -> Option<String> {
    let fastest = run.fastest(load, peer)?.peer;
    let mark = VARIANTS.iter().find(|(variant, ..)| *variant == fastest).map_or("", |(_, mark, _)| mark);
    Some(format!("{}{mark}", Spread::of_rate(run, load, own, peer)?))
}

/// Says what a variant has gained, if it has run.
fn variant_note(run: &Run, (variant, mark, words): (Peer, &str, &str)) -> Option<String> {
    let loads = run.loads(RATE);
    let rate = |load: &str, peer: Peer| Some(run.series(load, peer)?.median(RATE));
    let gains = loads.iter().filter_map(|load| Some(rate(load, variant)? / rate(load, variant.plain())?));
    let Spread { lowest, highest, .. } = Spread::new(gains.collect())?;
    let is_used = loads.iter().filter_map(|load| run.fastest(load, variant.plain())).any(|it| it.peer == variant);
    let usage = if is_used { format!("the ratios with{mark} use") } else { "no ratio uses".to_owned() };
    let [lowest, highest] = [lowest, highest].map(decimal);
    Some(format!("\nWith {words}, Valkey reaches {lowest} to {highest} times its plain rate; {usage} this variant."))
}

/// Compares Outboard with the builds of `--against`, if there are any.
pub(super) fn builds_table(run: &Run) -> Option<String> {
    let row = |load: &str, build: Peer| {
        let (own, other) = (run.series(load, Peer::Outboard)?, run.series(load, build)?);
        let cell = |figure| Spread::between(own, other, figure).map_or(String::new(), |spread| spread.to_string());
        Some(vec![load.to_owned(), build.name().to_owned(), cell(RATE), cell(CPU_US)])
    };
    let builds = run.peers().filter(|peer| matches!(peer, Peer::OtherBuild(_)));
    let rows = builds.flat_map(|build| run.loads(RATE).into_iter().filter_map(move |load| row(load, build)));
    unless_empty(&["load", "against the build", "rate", "CPU time"], rows.collect())
}

/// Lists the goals whose load and servers have run, if there are any.
pub(super) fn goals_table(run: &Run, goals: &[Goal]) -> Option<String> {
    let rows = goals.iter().filter_map(|&Goal { load, own, peer, ratio_min }| {
        let spread = Spread::of_rate(run, load, own, peer)?;
        let met = if spread.median >= ratio_min { "yes" } else { "no" };
        Some(vec![row_title(load, own), peer.title().into(), spread.to_string(), format!("{ratio_min:.2}"), met.into()])
    });
    unless_empty(&["load", "against", "rate", "goal", "met"], rows.collect())
}

fn unless_empty(head: &[&str], rows: Vec<Vec<String>>) -> Option<String> {
    (!rows.is_empty()).then(|| markdown(head, rows.into_iter()))
}

#[cfg(test)]
mod tests {
    use super::super::{P999_MS, figures};
    use super::*;

    fn run(series: &[(&str, Peer, [u32; 3])]) -> Run {
        let mut run = Run::default();
        for (load, peer, rates) in series {
            rates.iter().for_each(|rate| run.record(load, *peer, figures([(RATE, f64::from(*rate))])));
        }
        run
    }

    #[test]
    fn a_ratio_compares_turns_of_the_same_round() {
        let run = run(&[("SET", Peer::Outboard, [100, 200, 900]), ("SET", Peer::UNNAMED, [50, 400, 300])]);
        let table = builds_table(&run).expect("another build has run");
        assert!(table.contains("| SET | earlier | **2.00** (0.50–3.00) |"), "{table}");
    }

    #[test]
    fn a_load_without_a_figure_has_an_empty_cell() {
        let mut run = run(&[("GET", Peer::Outboard, [100; 3]), ("GET", Peer::Valkey, [200; 3])]);
        run.record("SET", Peer::Outboard, figures([(RATE, 100.0), (P999_MS, 8.0)]));
        run.record("SET", Peer::Valkey, figures([(RATE, 100.0), (P999_MS, 4.0)]));
        let table = table(&run, &[("p99.9, ms", P999_MS)], Peer::Valkey);
        let rows = "| GET | **0.50** (0.50–0.50) |  |\n| SET | **1.00** (1.00–1.00) | 8.00 / 4.00 |\n";
        assert!(table.contains(rows), "{table}");
    }

    #[test]
    fn valkey_gets_its_threads_only_for_the_loads_that_they_help() {
        let run = run(&[
            ("SET", Peer::Outboard, [100; 3]),
            ("SET", Peer::Valkey, [200; 3]),
            ("SET", Peer::ValkeyThreaded, [100, 100, 900]),
            ("GET", Peer::Outboard, [100; 3]),
            ("GET", Peer::Leased, [200; 3]),
            ("GET", Peer::Valkey, [200; 3]),
            ("GET", Peer::ValkeyThreaded, [400; 3]),
        ]);
        let table = table(&run, &[("per second", RATE)], Peer::Valkey);
        let rows = "| SET | **0.50** (0.50–0.50) | 100 / 200 |\n\
                    | GET | **0.25** (0.25–0.25) ¹ | 100 / 400 |\n\
                    | GET, lease | **0.50** (0.50–0.50) ¹ | 200 / 400 |\n";
        assert!(table.contains(rows) && table.contains("0.50 to 2.00 times"), "{table}");
    }
}
