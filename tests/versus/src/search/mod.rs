//! Benchmarks the search module on one node with one client. `measurements.md` has the method.
//!
//! `nearest.rs` has the rows about vectors. It fills each `index.rs` with `vectors.rs`: Outboard's
//! is in `node.rs`, and `pgvector.rs` uses the client in `postgres.rs`. `text.rs` has the rows about
//! text, and `options.rs` reads the arguments.

mod index;
mod nearest;
mod node;
mod options;
mod pgvector;
mod postgres;
mod text;
mod vectors;

use crate::pages;
use anyhow::Result;
use options::{Options, Part};

/// Runs the chosen parts, and prints their tables.
pub(crate) fn compare(args: impl Iterator<Item = String>) -> Result<()> {
    let options = Options::parse(args)?;
    println!("{}, {}; medians of {} rounds", pages::checkout(), pages::machine(), options.rounds);
    if options.has_any(&[Part::Writes, Part::Nearest, Part::Filter, Part::Exact]) {
        println!("\n{}", nearest::beside_pgvector(&options)?);
    }
    if options.has(Part::Text) {
        println!("\n{}", text::measure(&options)?);
    }
    if options.has(Part::Scale) {
        println!("\n{}", nearest::scale(&options)?);
    }
    Ok(())
}
