//! Times writes of new vectors into two loaded indexes, first one by one and then in pipelines.

use super::index::Index;
use super::options::Options;
use super::vectors::Vector;
use crate::figures::{in_turns, median, ms, rounded};
use anyhow::Result;
use std::time::Instant;

/// Returns how many vectors [`rows`] writes. Each of its two rows takes a twentieth of them all.
pub(super) fn count(options: &Options) -> usize {
    2 * options.rounds * (options.vectors / 20 / options.rounds)
}

/// Writes the last [`count`] of the vectors into both indexes.
pub(super) fn rows(options: &Options, mut indexes: [&mut dyn Index; 2], stored: &[Vector]) -> Result<[Vec<String>; 2]> {
    let ids = Vec::from_iter(stored.len() - count(options)..stored.len());
    let (single_ids, pipelined_ids) = ids.split_at(ids.len() / 2);
    let single = single_row(options, &mut indexes, stored, single_ids)?;
    let pipelined = pipelined_row(options, &mut indexes, stored, pipelined_ids)?;
    Ok([pipelined, single])
}

fn pipelined_row(
    options: &Options,
    indexes: &mut [&mut dyn Index; 2],
    stored: &[Vector],
    ids: &[usize],
) -> Result<Vec<String>> {
    let mut rounds = [(); 2].map(|()| ids.chunks(ids.len() / options.rounds));
    let [[one], [other]] = in_turns("Writes per second", options.rounds, |side| {
        Ok([indexes[side].load(stored, rounds[side].next().expect("each round has ids"))?])
    })?;
    let cell = |per_second: f64| format!("{:.2} ms", 1e3 / per_second);
    Ok(vec!["Writing a vector".into(), cell(one), cell(other), format!("{:.3}", other / one)])
}

/// Compares the slowest writes of all rounds, because a median of rounds would hide a rare pause.
fn single_row(
    options: &Options,
    indexes: &mut [&mut dyn Index; 2],
    stored: &[Vector],
    ids: &[usize],
) -> Result<Vec<String>> {
    let name = format!("Slowest of {} single writes", rounded(ids.len() as f64));
    let mut times_ms = [Vec::new(), Vec::new()];
    in_turns(&name, options.rounds, |side| {
        let done = times_ms[side].len();
        for id in &ids[done..done + ids.len() / options.rounds] {
            let began = Instant::now();
            indexes[side].write(stored, &[*id])?;
            times_ms[side].push(ms(began.elapsed()));
        }
        Ok([maximum(&times_ms[side][done..])])
    })?;
    let ratio = maximum(&times_ms[0]) / maximum(&times_ms[1]);
    let [one, other] =
        times_ms.map(|times| format!("{:.2} ms (median {:.2} ms)", maximum(&times), median(times.clone())));
    Ok(vec![name, one, other, format!("{ratio:.2}")])
}

fn maximum(times: &[f64]) -> f64 {
    times.iter().copied().fold(0.0, f64::max)
}
