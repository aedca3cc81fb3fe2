//! `audit`: lists who has done what.

use crate::commands::backup::moment;
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::{Format, Output, table};
use crate::remote::session;
use crate::units;
use clap::Args;
use outboard_node::audit::document;
use outboard_wire::audit::{Action, Event, Origin, RECORDS_KEPT, Record};
use serde_json::{Value, json};

/// Flags of `audit`.
#[derive(Args, Debug)]
pub(crate) struct AuditArgs {
    /// List records from this time on: an age such as 1h, or a time such as '2026-03-04 14:02'
    #[arg(long, value_name = "TIME", value_parser = time)]
    since: Option<u64>,
    /// List records up to this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    until: Option<u64>,
    /// List only the records of the user, client or token with this name
    #[arg(long, value_name = "NAME")]
    who: Option<String>,
    /// List only actions that begin with this text, such as flush, acl or 'token create'
    #[arg(long, value_name = "TEXT")]
    action: Option<String>,
}

fn time(text: &str) -> Result<u64, String> {
    let age = humantime::parse_duration(text).map(|age| units::now_ms().saturating_sub(units::millis(age)));
    age.or_else(|_| moment::parse(text))
}

impl AuditArgs {
    fn selects(&self, Record { time_ms, event, .. }: &Record) -> bool {
        (self.since.unwrap_or(0)..=self.until.unwrap_or(u64::MAX)).contains(time_ms)
            && self.who.as_ref().is_none_or(|name| *name == event.actor.name)
            && self
                .action
                .as_ref()
                .is_none_or(|start| event.action.name.to_lowercase().starts_with(&start.to_lowercase()))
    }
}

pub(crate) async fn run(global: &Global, args: &AuditArgs, out: &mut Output) -> Result<(), CliError> {
    let client = session::connect(global).await?;
    let (mut records, mut last, mut dropped, mut end) = (Vec::new(), 0, 0, u64::MAX);
    let cluster = loop {
        let page = client.audit_page(last, client.options().consistency).await?.ok_or_else(no_trail)?;
        end = end.min(page.newest);
        for record in page.records {
            // Those that are missing were not later than this one.
            if args.since.is_none_or(|since| record.time_ms >= since) {
                dropped += record.number - last - 1;
            }
            last = record.number;
            records.extend(Some(record).filter(|record| args.selects(record)));
        }
        if last >= end {
            break page.cluster;
        }
    };
    let mut documents = records.iter().map(|record| document(&cluster, record));
    if out.format() == Format::Jsonl {
        documents.try_for_each(|document| out.item(&document))?;
    } else if out.format().is_json() {
        out.document(&json!({ "$type": "audit", "records": Value::from_iter(documents), "dropped": dropped }))?;
    } else if records.is_empty() {
        hint!("the audit trail has no such record");
    } else {
        out.lines(table::titled(["TIME", "WHO", "FROM", "RESULT", ">ENTRY", "WHAT"], records.iter().map(row)))?;
    }
    out.flush()?;
    if dropped > 0 {
        hint!(
            "up to {dropped} records of this time were dropped, because the cluster keeps {RECORDS_KEPT} of each \
             category; look in the audit logs of the nodes"
        );
    }
    Ok(())
}

fn no_trail() -> CliError {
    CliError::new(Code::Usage, "the cluster keeps no audit trail yet, because its format level is too low")
        .help("upgrade all members to this version, and make sure that they are connected: outboard status")
}

fn row(record: &Record) -> [String; 6] {
    let Event { actor, action, outcome, count } = &record.event;
    let name = Some(&actor.name).filter(|name| !name.is_empty());
    let who = name.map_or_else(|| actor.kind.name().to_owned(), |name| format!("{} {}", actor.kind.name(), word(name)));
    let from = match actor.from {
        Some(Origin::Network(address)) => address.ip().to_string(),
        Some(_) | None => record.node.as_deref().map_or_else(|| "-".to_owned(), word),
    };
    let what = if *count > 1 { format!("{} ({count} times)", describe(action)) } else { describe(action) };
    [moment::show(record.time_ms), who, from, outcome.name().to_owned(), record.index.to_string(), what]
}

fn describe(Action { name, details, database, within, .. }: &Action) -> String {
    let words = name.split(' ').chain(details.iter().map(String::as_str)).map(word);
    let database = database.map(|number| format!("(database {number})"));
    Vec::from_iter(words.chain(database).chain(within.iter().map(|name| format!("(in {})", word(name))))).join(" ")
}

/// Quotes what could pass for several words, for another column or for a remark.
fn word(text: &str) -> String {
    let quoted = format!("{text:?}");
    let is_plain = quoted.len() == text.len() + 2 && !text.is_empty() && !text.contains([' ', '(']);
    if is_plain { text.to_owned() } else { quoted }
}
