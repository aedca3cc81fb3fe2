//! Benchmarks the search module on one node with one client. `measurements.md` has the method.
//!
//! `nearest.rs`, `writes.rs` and `wide.rs` compare Outboard with each `rival.rs`. `drift.rs` and
//! `scale.rs` compare two of Outboard's indexes. They fill each `index.rs` with `vectors.rs`, and
//! `side.rs` times the queries. Outboard's index is in `node.rs`, and `pgvector.rs` uses the client
//! in `postgres.rs`. `text.rs` has the rows about text, and `options.rs` reads the arguments.

mod drift;
mod index;
mod nearest;
mod node;
mod options;
mod pgvector;
mod postgres;
mod rival;
mod scale;
mod side;
mod text;
mod vectors;
mod wide;
mod writes;

use crate::pages;
use anyhow::Result;
use options::{Options, Part};

/// Runs the chosen parts, and prints their tables.
pub(crate) fn compare(args: impl Iterator<Item = String>) -> Result<()> {
    let options = Options::parse(args)?;
    println!("{}, {}; medians of {} rounds", pages::checkout(), pages::machine(), options.rounds);
    if options.has_any(&[Part::Writes, Part::Nearest, Part::Filter, Part::Exact]) {
        println!("\n{}", nearest::measure(&options)?);
    }
    if options.has(Part::Wide) {
        println!("\n{}", wide::measure(&options)?);
    }
    if options.has(Part::Drift) {
        println!("\n{}", drift::measure(&options)?);
    }
    if options.has(Part::Text) {
        println!("\n{}", text::measure(&options)?);
    }
    if options.has(Part::Scale) {
        println!("\n{}", scale::measure(&options)?);
    }
    Ok(())
}
