//! `timer list`: prints timers while they arrive.

use super::select::{Filter, open};
use crate::commands::backup::log::show_words;
use crate::commands::backup::moment;
use crate::error::CliError;
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::{Format, Output};
use bytes::Bytes;
use clap::Args;
use outboard_client::Client;
use outboard_interchange::encoding::show;
use outboard_interchange::parts::Part;
use outboard_interchange::timers::Listed;
use outboard_wire::sender::SentLimits;
use outboard_wire::timers::Limits;
use serde_json::Value;

const HEADER: [&str; 7] = ["ID", "TIME", "DB", "EXTENSION", "NAME", "COMMAND", "REMARKS"];
/// A longer cell does not widen its column, in characters.
const WIDTH_MAX: usize = 60;

/// Flags of `timer list`.
#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  outboard timer list --limit 10
  outboard timer list --failed
  outboard timer list --command RELEASE -o json     # whole arguments, one line for each timer
  outboard timer list -o raw                        # only the ids")]
pub(crate) struct ListArgs {
    #[command(flatten)]
    filter: Filter,
    /// Maximum number of timers to print
    #[arg(long, value_name = "N")]
    limit: Option<u64>,
}

pub(super) async fn run(global: &Global, client: &Client, args: ListArgs) -> Result<(), CliError> {
    let (mut view, parts) = open(client, args.filter.scan()).await?;
    let out = Output::stdout(global.output);
    let mut printer = Printer { args, database: global.database, parts, out, count: 0, widths: [0; HEADER.len()] };
    while !printer.is_done()
        && let Some(page) = view.next().await?
    {
        // A slow reader of stdout must not stop the connection.
        let print = move || printer.print(&page).map(|()| printer);
        printer = tokio::task::spawn_blocking(print).await.expect("printing doesn't panic")?;
    }
    if printer.count == 0 && global.output == Format::Text {
        hint!("no timers");
    }
    Ok(())
}

struct Printer {
    args: ListArgs,
    database: Option<u8>,
    parts: Vec<Part>,
    out: Output,
    count: u64,
    /// Later pages can only widen the columns.
    widths: [usize; HEADER.len()],
}

impl Printer {
    fn is_done(&self) -> bool {
        self.args.limit == Some(self.count)
    }

    fn print(&mut self, page: &[(Bytes, Bytes)]) -> Result<(), CliError> {
        let mut rows = Vec::new();
        for (key, value) in page {
            let listed = Listed::decode(&self.parts, key, value)?;
            if self.is_done() || !self.args.filter.matches(self.database, &listed) {
                continue;
            }
            match self.out.format() {
                Format::Json | Format::Jsonl => self.out.item(&document(&listed))?,
                Format::Raw => self.out.line(listed.id.to_string())?,
                Format::Text if self.count == 0 => rows.extend([HEADER.map(str::to_owned), cells(&listed)]),
                Format::Text => rows.push(cells(&listed)),
            }
            self.count += 1;
        }
        for (column, width) in self.widths.iter_mut().enumerate() {
            let widths = rows.iter().map(|row| row[column].chars().count());
            *width = widths.filter(|own| *own <= WIDTH_MAX).fold(*width, usize::max);
        }
        for row in rows {
            let padded: Vec<_> = row.iter().zip(self.widths).map(|(cell, width)| format!("{cell:width$}")).collect();
            self.out.line(padded.join("  ").trim_end())?;
        }
        self.out.flush()
    }
}

fn extension(part: &Part) -> Option<&str> {
    (part.first != 0).then_some(&part.layout.name)
}

fn document(listed: &Listed<'_>) -> Value {
    let mut document = listed.to_json();
    document["id"] = listed.id.to_string().into();
    document["extension"] = extension(listed.part).into();
    document["paused"] = (!listed.part.is_active).into();
    document["database"] = listed.timer.database.into();
    document["failures"] = listed.timer.failures.into();
    document
}

fn cells(Listed { id, part, timer }: &Listed<'_>) -> [String; HEADER.len()] {
    let Limits { rules, patterns } = timer.limits();
    let remarks = [
        (!part.is_active).then(|| "paused".to_owned()),
        SentLimits::of_words(rules, patterns).map(|limits| format!("limits {}", show(&limits.whole()))),
        match timer.failures {
            0 => None,
            1 => Some(format!("failed once: {}", timer.reason.trim_end())),
            count => Some(format!("failed {count} times: {}", timer.reason.trim_end())),
        },
    ];
    [
        id.to_string(),
        moment::show(timer.at_ms),
        timer.database.to_string(),
        extension(part).unwrap_or("-").to_owned(),
        timer.name.as_deref().map_or_else(|| "-".to_owned(), show_words),
        show_words(timer.command()),
        remarks.into_iter().flatten().collect::<Vec<_>>().join("; "),
    ]
}
