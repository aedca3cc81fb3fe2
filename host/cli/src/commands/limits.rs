//! `limits`: shows and changes what one command or transaction may use.

use crate::commands::{decide, show};
use crate::error::{CliError, Code, not_known};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::remote::session;
use crate::units;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use outboard_client::Client;
use outboard_wire::entry_limits::{EntryLimits, Limit, Oversize, RequestLimits, VALUE_RANGE, memory_flag};
use outboard_wire::limits::{FUEL_PER_SECOND, MemoryBudget};
use serde_json::json;

/// The arguments of `limits`.
#[derive(Args, Debug)]
pub(crate) struct LimitsArgs {
    #[command(subcommand)]
    command: Option<LimitsCommand>,
}

#[derive(Subcommand, Debug)]
enum LimitsCommand {
    /// Show the limits, the memory that they need, and how often each was exceeded (the default)
    Show,
    /// Change a limit for the whole cluster
    Set {
        /// The limit, or `value` for all limits that the longest value needs
        #[arg(value_parser = limit_parser())]
        limit: Named,
        /// For fuel a time such as 60s or a number of units; for arguments a number; else a size such as 256MiB
        value: String,
        /// Check whether all nodes have enough memory for the value; change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Reset a limit to its default, which depends on the memory of the nodes
    Reset {
        /// The limit [default: all]
        #[arg(value_parser = limit_parser())]
        limit: Option<Named>,
        /// Check the role of the client; change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Lower the limits so that they fit a node with this --memory
    Fit {
        /// The memory budget of the smallest node, such as 512MiB
        #[arg(value_parser = units::parse_size)]
        memory: u64,
        /// Show which limits would be lowered; change nothing
        #[arg(long)]
        dry_run: bool,
    },
}

/// What a name on the command line stands for.
#[derive(Copy, Clone, Debug)]
enum Named {
    Limit(Limit),
    /// The length of the longest value, which follows [`OF_VALUE`].
    Value,
}

/// The limits that a long value needs. `command` admits the value, so it rises last.
const OF_VALUE: [Limit; 4] = [Limit::Writes, Limit::Replies, Limit::Memory, Limit::Command];

fn limit_parser() -> impl TypedValueParser<Value = Named> {
    PossibleValuesParser::new(Limit::ALL.map(Limit::name).into_iter().chain(["value"]))
        .map(|name| Limit::ALL.into_iter().find(|limit| limit.name() == name).map_or(Named::Value, Named::Limit))
}

pub(crate) async fn run(global: &Global, args: LimitsArgs, out: &mut Output) -> Result<(), CliError> {
    let usage = |message: String| CliError::new(Code::Usage, message);
    let (changes, dry_run): (Vec<(Limit, Option<u64>)>, bool) = match args.command {
        None | Some(LimitsCommand::Show) => {
            let client = session::client(global).await?;
            let report = client.limits().await.map_err(not_known)?;
            let bytes = client.argument_bytes_max().await?;
            return out.report(show::limits::text(&report, bytes), show::limits::document(&report, bytes));
        }
        Some(LimitsCommand::Set { limit: Named::Value, value, dry_run }) => {
            let bytes = parse_length(&value).map_err(usage)?;
            let client = session::client(global).await?;
            return change(&client, &changes_for_value(&client, bytes).await?, dry_run, out).await;
        }
        Some(LimitsCommand::Set { limit: Named::Limit(limit), value, dry_run }) => {
            (vec![(limit, Some(parse_value(limit, &value).map_err(usage)?))], dry_run)
        }
        Some(LimitsCommand::Reset { limit, dry_run }) => {
            let limits = match limit {
                None => Limit::ALL.to_vec(),
                Some(Named::Limit(limit)) => vec![limit],
                Some(Named::Value) => OF_VALUE.into_iter().rev().collect(),
            };
            (limits.into_iter().map(|limit| (limit, None)).collect(), dry_run)
        }
        Some(LimitsCommand::Fit { memory: ..MemoryBudget::MIN, .. }) => {
            return Err(usage(format!("a node needs at least {}", memory_flag(MemoryBudget::MIN))));
        }
        Some(LimitsCommand::Fit { memory, dry_run }) => {
            let limits = decide::limits::limits_of(&session::client(global).await?.limits().await.map_err(not_known)?);
            let too_large = Limit::ALL.into_iter().filter(|limit| limit.memory_needed(limits.get(*limit)) > memory);
            (too_large.map(|limit| (limit, Some(EntryLimits::fitting(memory).get(limit)))).collect(), dry_run)
        }
    };
    change(&session::client(global).await?, &changes, dry_run, out).await
}

/// Returns the changes after which the longest value has this many bytes.
async fn changes_for_value(client: &Client, bytes: u64) -> Result<Vec<(Limit, Option<u64>)>, CliError> {
    let report = client.limits().await.map_err(not_known)?;
    let level = client.node_status().await?.format_level;
    let before = decide::limits::limits_of(&report);
    let after = before.with_value_bytes(bytes);
    let allowed = RequestLimits { entry: Some(after), ..report.request_limits_at(level) };
    if (allowed.value_bytes() as u64) < bytes {
        // The engine or an older member is the reason.
        let refusal = allowed.refusal(Oversize::value(bytes as usize));
        return Err(CliError::new(Code::InvalidRequest, refusal.trim_start_matches("ERR ")));
    }
    // No other limit needs more memory, so a refusal comes before the first change.
    client.set_limit(Limit::Command, Some(after.get(Limit::Command)), true).await?;
    let changes = OF_VALUE.into_iter().filter(|it| *it == Limit::Command || after.get(*it) != before.get(*it));
    Ok(changes.map(|limit| (limit, Some(after.get(limit)))).collect())
}

async fn change(
    client: &Client,
    changes: &[(Limit, Option<u64>)],
    dry_run: bool,
    out: &mut Output,
) -> Result<(), CliError> {
    client.limits().await.map_err(not_known)?;
    for (limit, value) in changes {
        client.set_limit(*limit, *value, dry_run).await?;
    }
    let describe = |(limit, value): &(Limit, Option<u64>)| {
        let value = value.map_or_else(|| "its default".to_owned(), |value| limit.show(value));
        format!("{} the limit '{limit}' to {value}", if dry_run { "would set" } else { "set" })
    };
    let mut lines: Vec<String> = changes.iter().map(describe).collect();
    if lines.is_empty() {
        lines.push("nothing to do: such a node can hold the limits".to_owned());
    }
    let changed = changes.iter().map(|(limit, value)| json!({ "name": limit.name(), "value": value }));
    let document = json!({ "$type": "limits_changed", "limits": changed.collect::<Vec<_>>() });
    if dry_run {
        return out.plan(lines, document);
    }
    if matches!(changes, [(Limit::Fuel, Some(fuel))] if *fuel > EntryLimits::default().get(Limit::Fuel)) {
        hint!("other writes wait while a long command runs; after the clean-up, run: outboard limits reset fuel");
    }
    out.report(lines, document)
}

/// Parses the length of the longest value, in bytes.
fn parse_length(text: &str) -> Result<u64, String> {
    let [low, high] = [*VALUE_RANGE.start(), *VALUE_RANGE.end()].map(|bound| Limit::Command.show(bound));
    let bytes = units::parse_size(text).ok().filter(|bytes| VALUE_RANGE.contains(bytes));
    bytes.ok_or_else(|| format!("the longest value must be between {low} and {high}, not '{text}'; give its unit too"))
}

/// Parses a value of a limit, and checks its range.
fn parse_value(limit: Limit, text: &str) -> Result<u64, String> {
    let number = text.trim().replace([',', '_'], "").parse::<u64>();
    let (value, example) = match limit {
        Limit::Fuel => {
            let of_time = |time: std::time::Duration| (time.as_secs_f64() * FUEL_PER_SECOND as f64).round() as u64;
            (number.ok().or_else(|| units::parse_duration(text).ok().map(of_time)), "a time such as 60s")
        }
        Limit::Arguments => (number.ok(), "a number such as 2000000"),
        Limit::Command | Limit::Writes | Limit::Replies | Limit::Memory => {
            (units::parse_size(text).ok(), "a size with its unit, such as MiB")
        }
    };
    let [low, high] = [*limit.range().start(), *limit.range().end()].map(|bound| limit.show(bound));
    value
        .filter(|value| limit.range().contains(value))
        .ok_or_else(|| format!("the limit '{limit}' must be between {low} and {high}, not '{text}'; give {example}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::decide::limits::warnings;
    use outboard_wire::entry_limits::{Capacity, LimitChange, LimitsReport, Refusals};

    #[test]
    fn a_value_is_read_in_the_unit_of_its_limit() {
        assert_eq!(parse_value(Limit::Fuel, "2m"), Ok(120 * FUEL_PER_SECOND));
        assert_eq!(parse_value(Limit::Fuel, "200,000,000"), Ok(200_000_000));
        assert_eq!(parse_value(Limit::Writes, "1GiB"), Ok(1 << 30));
        for (limit, text) in
            [(Limit::Fuel, "60"), (Limit::Fuel, "2 days"), (Limit::Writes, "256"), (Limit::Arguments, "")]
        {
            let error = parse_value(limit, text).expect_err(text);
            assert!(error.contains("must be between") && error.contains("; give a"), "{error}");
        }
    }

    #[test]
    fn warnings_name_the_small_node_and_the_latest_refusal() {
        let refused =
            |count, command: &str, ago_ms| Refusals { limit: Limit::Fuel, count, command: command.into(), ago_ms };
        let member =
            |name: &str, memory, refusals| (name.to_owned(), Some(Capacity { memory, memory_needed: None, refusals }));
        let report = |fitted_to, members| LimitsReport {
            setting: Some(LimitChange::Fit(EntryLimits::fitting(fitted_to)).applied_to(None)),
            long_arguments: true,
            members,
        };
        assert_eq!(warnings(&report(1 << 30, vec![member("n1", 1 << 30, vec![])])), [""; 0]);
        let members = vec![
            member("n1", 1 << 30, vec![refused(3, "SORT", 90_000)]),
            member("n2", 1 << 29, vec![refused(1, "KEYS", 2_000)]),
        ];
        let [refusal, reduced] = &warnings(&report(1 << 29, members.clone()))[..] else { panic!("two warnings") };
        assert!(refusal.starts_with("KEYS exceeded a limit 2s ago (3 so far)") && refusal.ends_with("set fuel 60s"));
        assert!(reduced.contains("memory of n2; they rise when all nodes have --memory 1GiB"), "{reduced}");
        assert!(warnings(&report(1 << 30, members))[1].ends_with("on n2; restart with --memory 1GiB"));
    }
}
