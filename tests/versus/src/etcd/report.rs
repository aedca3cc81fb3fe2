//! Collects the rounds, computes medians, and prints both as text or JSON.

use super::claims::{self, Claim};
use super::{KEYS, LOADS, Load, Measured, VALUE_BYTES};
use crate::baseline::Baseline;
use crate::figures::median;
use serde_json::{Value, json};

/// All rounds.
pub(super) struct Report {
    etcd: String,
    outboard: String,
    seconds: u64,
    rounds: Vec<Round>,
}

/// One measurement of every load; for each load, etcd first, then Outboard.
pub(super) struct Round {
    pub(super) baseline: Baseline,
    pairs: Vec<(Measured, Measured)>,
    /// The same loads on another build of Outboard, if one is given.
    other: Vec<Measured>,
}

/// Medians over all rounds.
pub(super) struct Medians {
    pub(super) baseline: Baseline,
    /// In the order of the loads.
    pub(super) loads: Vec<Pair>,
}

/// The medians of one load.
pub(super) struct Pair {
    pub(super) etcd: Measured,
    pub(super) outboard: Measured,
    pub(super) other: Option<Measured>,
    /// Outboard's throughput divided by etcd's.
    pub(super) ratio: f64,
}

impl Round {
    pub(super) fn new(baseline: Baseline) -> Round {
        Round { baseline, pairs: Vec::new(), other: Vec::new() }
    }

    pub(super) fn push(&mut self, etcd: Measured, outboard: Measured, other: Option<Measured>) {
        self.other.extend(other);
        self.pairs.push((etcd, outboard));
    }
}

impl Report {
    pub(super) fn new(etcd: &str, outboard: &str, seconds: u64) -> Report {
        Report { etcd: etcd.to_owned(), outboard: outboard.to_owned(), seconds, rounds: Vec::new() }
    }

    pub(super) fn push(&mut self, round: Round) {
        self.rounds.push(round);
    }

    pub(super) fn title(&self) -> String {
        let Report { etcd, outboard, seconds, .. } = self;
        let cores = std::thread::available_parallelism().map_or(0, usize::from);
        format!(
            "etcd {etcd} (defaults, no TLS) and outboard {outboard} (engine kv, mutual TLS)\n\
             three processes of each on one machine with {cores} cores, a sync before each acknowledgement\n\
             {KEYS} keys, values of {VALUE_BYTES} bytes, {seconds} s for each measurement"
        )
    }

    pub(super) fn text(&self) -> String {
        let medians = self.medians();
        let mut lines = Vec::new();
        for (load, pair) in LOADS.into_iter().zip(&medians.loads) {
            lines.push(line("median ", load, ("etcd", pair.etcd), pair.outboard));
            lines.extend(pair.other.map(|other| line("median ", load, ("other", other), pair.outboard)));
        }
        lines.push(format!("median   {}", medians.baseline));
        for Claim { text, value, limit, is_met } in claims::check(&medians) {
            let result = if is_met { "met" } else { "NOT met" };
            lines.push(format!("target   {text}: {value:.2} (limit {limit}): {result}"));
        }
        lines.join("\n")
    }

    pub(super) fn document(&self) -> Value {
        let medians = self.medians();
        let loads = LOADS.into_iter().zip(&medians.loads).enumerate().map(|(index, (load, pair))| {
            let rounds = self.rounds.iter().map(|round| {
                let (etcd, outboard) = round.pairs[index];
                let ratio = outboard.per_second / etcd.per_second;
                json!({ "etcd": to_json(etcd), "outboard": to_json(outboard), "ratio": ratio })
            });
            json!({
                "operation": if load.is_get { "get" } else { "put" },
                "clients": load.clients,
                "rounds": rounds.collect::<Vec<_>>(),
                "median": { "etcd": to_json(pair.etcd), "outboard": to_json(pair.outboard), "ratio": pair.ratio },
                "other": pair.other.map(to_json),
            })
        });
        let claims = claims::check(&medians).into_iter().map(
            |claim| json!({ "claim": claim.text, "value": claim.value, "limit": claim.limit, "met": claim.is_met }),
        );
        json!({
            "$type": "versus",
            "etcd": self.etcd,
            "outboard": self.outboard,
            "seconds": self.seconds,
            "value_bytes": VALUE_BYTES,
            "keys": KEYS,
            "loads": loads.collect::<Vec<_>>(),
            "sync_us": medians.baseline.sync_us,
            "round_trip_us": medians.baseline.round_trip_us,
            "bare_write_us": medians.baseline.bare_write_us,
            "claims": claims.collect::<Vec<_>>(),
        })
    }

    pub(super) fn medians(&self) -> Medians {
        let pair = |index: usize| {
            let etcd = middle(self.rounds.iter().map(|round| &round.pairs[index].0));
            let outboard = middle(self.rounds.iter().map(|round| &round.pairs[index].1));
            let other = self.rounds.iter().filter_map(|round| round.other.get(index));
            let other = other.clone().next().map(|_| middle(other));
            Pair { etcd, outboard, other, ratio: outboard.per_second / etcd.per_second }
        };
        let of = |pick: fn(Baseline) -> f64| median(self.rounds.iter().map(|round| pick(round.baseline)).collect());
        Medians {
            baseline: Baseline {
                sync_us: of(|each| each.sync_us),
                round_trip_us: of(|each| each.round_trip_us),
                bare_write_us: of(|each| each.bare_write_us),
            },
            loads: (0..LOADS.len()).map(pair).collect(),
        }
    }
}

/// The medians of some measurements, and all their errors.
fn middle<'a>(rounds: impl Iterator<Item = &'a Measured> + Clone) -> Measured {
    let of = |pick: fn(&Measured) -> f64| median(rounds.clone().map(pick).collect());
    Measured {
        per_second: of(|round| round.per_second),
        p50_us: of(|round| round.p50_us),
        p99_us: of(|round| round.p99_us),
        errors: rounds.map(|round| round.errors).sum(),
    }
}

/// Formats one load of both systems as a line.
pub(super) fn line(label: &str, load: Load, (name, other): (&str, Measured), outboard: Measured) -> String {
    let verb = if load.is_get { "get" } else { "put" };
    let side = |name: &str, measured: Measured| {
        let errors = if measured.errors == 0 { String::new() } else { format!(" ERRORS: {}", measured.errors) };
        let Measured { per_second, p50_us, p99_us, .. } = measured;
        format!("{name:<7} {per_second:>8.0}/s p50 {p50_us:>6.0} µs p99 {p99_us:>6.0} µs{errors}")
    };
    let ratio = outboard.per_second / other.per_second;
    let other = side(name, other);
    let outboard = side("outboard", outboard);
    format!("{label}  {verb} {:>3} clients   {other}   {outboard}   {ratio:.2}x", load.clients)
}

fn to_json(measured: Measured) -> Value {
    let Measured { per_second, p50_us, p99_us, errors } = measured;
    json!({ "per_second": per_second, "p50_us": p50_us, "p99_us": p99_us, "errors": errors })
}
