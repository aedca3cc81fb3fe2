//! Computes medians, and formats numbers and tables.

use anyhow::Result;
use std::borrow::Borrow;
use std::time::Duration;

/// Returns the median; for an even number of values, the mean of the middle two.
pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    if values.is_empty() {
        return f64::NAN;
    }
    values.sort_unstable_by(f64::total_cmp);
    let middle = values.len() / 2;
    if values.len() % 2 == 1 { values[middle] } else { (values[middle - 1] + values[middle]) / 2.0 }
}

/// Measures the sides 0 and 1 in alternating rounds, and returns the medians of each side.
pub(crate) fn in_turns<const N: usize>(
    name: &str,
    rounds: usize,
    mut measure: impl FnMut(usize) -> Result<[f64; N]>,
) -> Result<[[f64; N]; 2]> {
    let mut sides = [Vec::new(), Vec::new()];
    for round in 0..rounds {
        for side in [round % 2, 1 - round % 2] {
            sides[side].push(measure(side)?);
        }
        eprintln!("round {}  {name}: {:.1?} and {:.1?}", round + 1, sides[0][round], sides[1][round]);
    }
    Ok(sides.map(|side| std::array::from_fn(|figure| median(side.iter().map(|all| all[figure]).collect()))))
}

pub(crate) fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}

pub(crate) fn markdown(head: &[impl Borrow<str>], rows: impl Iterator<Item = Vec<String>>) -> String {
    let lines = [head.join(" | "), vec!["---"; head.len()].join(" | ")].into_iter();
    lines.chain(rows.map(|row| row.join(" | "))).map(|line| format!("| {line} |")).collect::<Vec<_>>().join("\n")
}

/// Like [`rounded`], with up to two decimals for a number below 100.
pub(crate) fn decimal(number: f64) -> String {
    match number {
        ..10.0 => format!("{number:.2}"),
        10.0..100.0 => format!("{number:.1}"),
        _ => rounded(number),
    }
}

/// Formats a number with at most three significant digits, and commas between thousands.
pub(crate) fn rounded(number: f64) -> String {
    let unit = 10_f64.powf((number.log10().floor() - 2.0).max(0.0));
    let mut digits = format!("{:.0}", (number / unit).round() * unit);
    for at in (1..digits.len().saturating_sub(2)).rev().step_by(3) {
        digits.insert(at, ',');
    }
    digits
}
