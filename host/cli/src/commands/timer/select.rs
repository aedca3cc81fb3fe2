//! Reads the timers that the flags of a command select.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;

use crate::error::{CliError, Code};
use crate::remote::download::not_begun;
use clap::Args;
use outboard_client::{Client, TablesView};
use outboard_interchange::parts::Part;
use outboard_interchange::timers::Listed;
use outboard_wire::tables::TimerScan;

/// The flags that select timers. A timer must match all of them.
#[derive(Args, Debug)]
pub(super) struct Filter {
    /// Select the timers of this command or subcommand, in any case
    #[arg(long, value_name = "NAME", value_parser = parse_command)]
    command: Option<String>,
    /// Select the timers with this name; spaces separate its words
    #[arg(long, value_name = "WORDS")]
    name: Option<OsString>,
    /// Select the timers of the extension with this layout, also if it is not installed
    #[arg(long, value_name = "NAME")]
    extension: Option<String>,
    /// Select the timers that have failed
    #[arg(long)]
    failed: bool,
}

/// An empty name would select every timer.
fn parse_command(text: &str) -> Result<String, &'static str> {
    Some(text.replace('|', " ")).filter(|name| !name.trim().is_empty()).ok_or("expected the name of a command")
}

impl Filter {
    pub(super) fn scan(&self) -> TimerScan {
        TimerScan { is_only_failed: self.failed, ..TimerScan::ALL }
    }

    /// Whether it selects a timer of its scan. `database` is the global flag.
    pub(super) fn matches(&self, database: Option<u8>, Listed { part, timer, .. }: &Listed<'_>) -> bool {
        let mut words = timer.command().iter();
        let mut wanted = self.command.iter().flat_map(|name| name.split_whitespace());
        let has_name = |name: &OsString| timer.name.as_ref().is_some_and(|words| words.join(&b' ') == name.as_bytes());
        wanted.all(|wanted| words.next().is_some_and(|word| word.eq_ignore_ascii_case(wanted.as_bytes())))
            && self.name.as_ref().is_none_or(has_name)
            && self.extension.as_ref().is_none_or(|name| part.first != 0 && part.layout.name.eq_ignore_ascii_case(name))
            && database.is_none_or(|database| u32::from(database) == timer.database)
    }
}

/// Begins a scan of timers. The parts that run no timers are not active.
pub(super) async fn open(client: &Client, scan: TimerScan) -> Result<(TablesView, Vec<Part>), CliError> {
    let earlier = || {
        CliError::new(Code::Protocol, "the node is of an earlier release, which cannot show timers")
            .help("upgrade the program of the nodes; outboard status shows their versions")
    };
    let mut view = client.tables().await.map_err(not_begun)?.ok_or_else(earlier)?;
    let details = view.details().await?.ok_or_else(earlier)?;
    let engine = &view.info().engine;
    if engine.publishes.is_some() {
        let message = format!("the engine {} keeps any timers in a storage that only it can read", engine.name);
        return Err(CliError::new(Code::EngineFailed, message).help("use its commands: outboard engine inspect"));
    }
    let mut parts = Part::all(engine, &details.layouts);
    parts.iter_mut().for_each(|part| part.is_active &= details.runs_timers);
    view.scan_timers(scan).await?;
    Ok((view, parts))
}
