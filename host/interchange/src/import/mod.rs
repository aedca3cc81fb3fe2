//! Writes the keys and values of a file or a Redis server to a cluster.
//!
//! A source (`file` with one module for each format, or `live`) turns its input into pieces of
//! values. `sink` carries them to `pipeline`, which writes them through `replace` or hands them to
//! `rows`, `timers`, `indexes` or `commands`, and `tally` counts the result. No part holds more than a
//! bounded number of bytes, whatever the input is, except that `commands` remembers some keys.
//!
//! [`run`] imports a source once. [`follow()`] moves a Redis that is in use.

mod binary;
mod collector;
mod commands;
mod csv;
mod digest;
mod error;
mod fields;
mod file;
mod gathering;
mod indexes;
mod json;
mod layouts;
mod library;
mod live;
mod manifest;
mod modules;
mod pipeline;
mod position;
mod progress;
mod rdb;
mod replace;
mod rows;
mod series;
mod sink;
mod tally;
mod timers;
mod tsv;
mod view;
mod write;

use std::sync::Arc;

use crate::loss::Losses;
use crate::types::Types;
use collector::Scope;
use pipeline::Pipeline;
use sink::Events;

pub use csv::HasHeader;
pub use error::{Ambiguity, Harm, ImportError, Misfit, Objection, Obstacle, Promotion, Stage};
pub use file::{Format, Opened, Recognized, TextOptions};
pub use live::follow::{
    AfterRefusal, Findings, FollowOptions, Lag, MissingCommand, Moved, Operator, RIGHTS, Step, Switched, follow,
};
pub use live::{Redis, TlsFiles};
pub use modules::describe_type;
pub use pipeline::Target;
pub use progress::{Pass, Progress};
pub use tally::{NAMED_MAX, Tally, UPGRADE, UPGRADE_TO_STACK};
pub use timers::WantedTimers;

/// Where the keys come from.
pub enum Source {
    /// A file or stdin.
    File(Recognized),
    /// A running server or cluster.
    Redis(Redis),
}

/// The result of an import that has begun.
pub struct Outcome {
    /// What was written and left out until the import ended.
    pub tally: Tally,
    /// Whether the import has reached the end of its source.
    pub ended: Result<(), ImportError>,
}

/// Imports a source. An error means that the import has not begun.
///
/// If the import ends early, the thread that reads the source is not stopped, because a read from a
/// pipe can block for ever.
pub async fn run(mut source: Source, target: &Target, progress: Arc<dyn Progress>) -> Result<Outcome, ImportError> {
    let has_lines = matches!(&source, Source::File(file) if !file.is_rdb());
    let types = match &target.client {
        Some(client) if !has_lines => Some(Types::of(client, target.timeout).await?),
        Some(_) | None => None,
    };
    let scope = Scope { types: types.unwrap_or(Types::All), has_one_database: target.database.is_some(), only: None };
    let unit = if let Source::File(file) = &source { file.unit() } else { "key" };
    let allowed = target.allowed;

    if let (Source::File(file), Some(client)) = (&mut source, &target.client)
        && let Some(reopen) = file.reopening()
    {
        commands::check(start(source, scope, allowed), client, target, unit).await?;
        source = Source::File(reopen()?);
    }

    let mut tally = Tally::new(progress, unit, types);
    let ended = Pipeline::new(target, &mut tally).run(start(source, scope, allowed)).await;
    Ok(Outcome { tally, ended })
}

fn start(source: Source, scope: Scope, allowed: Losses) -> Events {
    Events::start(move |sink| match source {
        Source::File(file) => file.read(scope, allowed, sink),
        Source::Redis(redis) => redis.read(scope, sink),
    })
}
