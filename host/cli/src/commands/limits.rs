//! `limits`: shows and changes what one command or transaction may use.

use crate::commands::status::Health;
use crate::commands::time::{UNHEALTHY_TIMEOUT, not_known};
use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::input::global::Global;
use crate::output::Output;
use crate::output::table::{Align, columns};
use crate::remote::session;
use crate::units;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use outboard_client::Client;
use outboard_wire::command::ENTRY_LIMITS_LEVEL;
use outboard_wire::entry_limits::{EntryLimits, Limit, LimitSetting, LimitsReport, Refusals, memory_flag};
use outboard_wire::limits::{FUEL_PER_SECOND, MemoryBudget};
use outboard_wire::status::ClusterStatus;
use serde_json::{Value, json};

/// The arguments of `limits`.
#[derive(Args, Debug)]
pub(crate) struct LimitsArgs {
    #[command(subcommand)]
    command: Option<LimitsCommand>,
}

#[derive(Subcommand, Debug)]
enum LimitsCommand {
    /// Show the limits, the memory that they need, and what they have refused (the default)
    Show,
    /// Change a limit for the whole cluster
    Set {
        /// The limit
        #[arg(value_parser = limit_parser())]
        limit: Limit,
        /// For fuel a time such as 60s or a number of units; for arguments a number; else a size such as 256MiB
        value: String,
        /// Check whether all nodes can hold the value; change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Return a limit to its default, which follows the memory of the nodes
    Reset {
        /// The limit [default: all]
        #[arg(value_parser = limit_parser())]
        limit: Option<Limit>,
        /// Check the role of the client; change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Lower the limits so that a node with this --memory can hold them
    Fit {
        /// The memory budget of the smallest node, such as 512MiB
        #[arg(value_parser = units::parse_size)]
        memory: u64,
        /// Show which limits would be lowered; change nothing
        #[arg(long)]
        dry_run: bool,
    },
}

fn limit_parser() -> impl TypedValueParser<Value = Limit> {
    PossibleValuesParser::new(Limit::ALL.map(Limit::name))
        .map(|name| Limit::ALL.into_iter().find(|limit| limit.name() == name).expect("it is a possible value"))
}

pub(crate) async fn run(global: &Global, args: LimitsArgs, out: &mut Output) -> Result<(), CliError> {
    let usage = |message: String| CliError::new(Code::Usage, message);
    let (changes, dry_run): (Vec<(Limit, Option<u64>)>, bool) = match args.command {
        None | Some(LimitsCommand::Show) => return show(&session::client(global).await?, out).await,
        Some(LimitsCommand::Set { limit, value, dry_run }) => {
            (vec![(limit, Some(parse_value(limit, &value).map_err(usage)?))], dry_run)
        }
        Some(LimitsCommand::Reset { limit, dry_run }) => {
            let is_meant = |it: &Limit| limit.is_none_or(|limit| limit == *it);
            (Limit::ALL.into_iter().filter(is_meant).map(|limit| (limit, None)).collect(), dry_run)
        }
        Some(LimitsCommand::Fit { memory: ..MemoryBudget::MIN, .. }) => {
            return Err(usage(format!("a node needs at least {}", memory_flag(MemoryBudget::MIN))));
        }
        Some(LimitsCommand::Fit { memory, dry_run }) => {
            let limits = limits_of(&session::client(global).await?.limits().await.map_err(not_known)?);
            let too_large = Limit::ALL.into_iter().filter(|limit| limit.memory_needed(limits.get(*limit)) > memory);
            (too_large.map(|limit| (limit, Some(EntryLimits::fitting(memory).get(limit)))).collect(), dry_run)
        }
    };
    change(&session::client(global).await?, &changes, dry_run, out).await
}

async fn show(client: &Client, out: &mut Output) -> Result<(), CliError> {
    let report = client.limits().await.map_err(not_known)?;
    if out.format().is_json() {
        return out.document(&document(&report));
    }
    text(&report).iter().try_for_each(|line| out.line(line))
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
        return out.plan_lines(&lines, document);
    }
    if matches!(changes, [(Limit::Fuel, Some(fuel))] if *fuel > EntryLimits::default().get(Limit::Fuel)) {
        hint!("other writes wait while a long command runs; after the clean-up, run: outboard limits reset fuel");
    }
    if out.format().is_json() { out.document(&document) } else { lines.iter().try_for_each(|line| out.line(line)) }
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

/// Asks for the limits of a cluster with this status. `None` if the node does not tell them.
pub(crate) async fn of(client: &Client, status: &ClusterStatus) -> Option<LimitsReport> {
    if Health::of(status) == Health::Healthy {
        client.limits().await.ok()
    } else {
        tokio::time::timeout(UNHEALTHY_TIMEOUT, client.limits()).await.ok()?.ok()
    }
}

fn limits_of(report: &LimitsReport) -> EntryLimits {
    report.setting.as_ref().map_or(EntryLimits::FIXED, |setting| setting.limits)
}

fn meaning(limit: Limit) -> &'static str {
    match limit {
        Limit::Fuel => "its work",
        Limit::Arguments => "its arguments, or the commands of a transaction",
        Limit::Command => "the size of its arguments, and of its messages",
        Limit::Writes => "the size of what it writes",
        Limit::Replies => "the size of its replies",
        Limit::Memory => "the memory of the engine",
    }
}

fn source(report: &LimitsReport, limit: Limit) -> &'static str {
    match &report.setting {
        None => "fixed",
        Some(setting) if setting.chosen.contains(&limit) => "admin",
        Some(setting) if is_reduced(setting, limit) => "reduced",
        Some(_) => "default",
    }
}

/// Whether a limit is below its default because of a member's memory.
fn is_reduced(setting: &LimitSetting, limit: Limit) -> bool {
    let is_lower = setting.limits.get(limit) < EntryLimits::default().get(limit);
    is_lower && limit != Limit::Fuel && !setting.chosen.contains(&limit)
}

/// The latest refusal by a limit on any member, with the highest count.
fn refusals(report: &LimitsReport, limit: Limit) -> Option<Refusals> {
    let all = report.members.iter().filter_map(|(_, capacity)| capacity.as_ref()).flat_map(|it| &it.refusals);
    let all = all.filter(|refusals| refusals.limit == limit);
    let count = all.clone().map(|refusals| refusals.count).max()?;
    Some(Refusals { count, ..all.min_by_key(|refusals| refusals.ago_ms)?.clone() })
}

/// The warnings of `status` and of `limits show`.
pub(crate) fn warnings(report: &LimitsReport) -> Vec<String> {
    let limits = limits_of(report);
    let refused = |Refusals { limit, count, command, ago_ms }: Refusals| {
        let way_out = match report.setting {
            Some(_) => limit.explain(limits.get(limit)),
            None => format!("the limit '{limit}' is fixed until all nodes support format level {ENTRY_LIMITS_LEVEL}"),
        };
        let times = if count == 1 { String::new() } else { format!(" ({} so far)", units::thousands(count)) };
        format!("{command} exceeded a limit {} ago{times}: {way_out}", units::age(ago_ms))
    };
    let mut warnings: Vec<String> = Limit::ALL.iter().filter_map(|it| refusals(report, *it)).map(refused).collect();
    let Some(setting) = &report.setting else { return warnings };
    let smaller_than = |needed: u64| {
        let small = report.members.iter().filter(|(_, it)| it.as_ref().is_some_and(|it| it.memory < needed));
        small.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", ")
    };
    let (needed, usual) = (limits.memory_needed(), EntryLimits::default().memory_needed());
    if let names = smaller_than(needed)
        && !names.is_empty()
    {
        warnings.push(format!("the limits need more memory on {names}; restart with {}", memory_flag(needed)));
    } else if let names = smaller_than(usual)
        && !names.is_empty()
        && Limit::ALL.iter().any(|limit| is_reduced(setting, *limit))
    {
        warnings.push(format!(
            "the limits of a command are reduced to fit the memory of {names}; they rise when all nodes have {} \
             (see: outboard limits)",
            memory_flag(usual)
        ));
    }
    warnings
}

fn text(report: &LimitsReport) -> Vec<String> {
    let limits = limits_of(report);
    let mut rows = vec![["LIMIT", "VALUE", "SOURCE", "OF ONE COMMAND"].map(str::to_owned).to_vec()];
    rows.extend(Limit::ALL.map(|limit| {
        [limit.name(), &limit.show(limits.get(limit)), source(report, limit), meaning(limit)]
            .map(str::to_owned)
            .to_vec()
    }));
    let mut lines = columns(&[Align::Left; 4], &rows);
    let value = units::size(report.request_limits().value_bytes() as u64);
    lines.push(match report.setting {
        Some(_) => format!("an argument has at most {value}; every node needs {}", memory_flag(limits.memory_needed())),
        None => format!("the limits are fixed until all nodes support format level {ENTRY_LIMITS_LEVEL}"),
    });
    lines.extend(warnings(report));
    lines
}

pub(crate) fn document(report: &LimitsReport) -> Value {
    let limits = limits_of(report);
    let limit = |limit: Limit| {
        let refusals = refusals(report, limit)
            .map(|it| json!({ "count": it.count, "last_command": it.command, "last_ago_ms": it.ago_ms }));
        json!({ "name": limit.name(), "value": limits.get(limit), "source": source(report, limit), "refusals": refusals })
    };
    let members = report
        .members
        .iter()
        .map(|(name, it)| json!({ "name": name, "memory_bytes": it.as_ref().map(|it| it.memory) }));
    json!({
        "$type": "limits",
        "limits": Limit::ALL.map(limit),
        "argument_bytes": report.request_limits().value_bytes(),
        "memory_needed_bytes": limits.memory_needed(),
        "nodes": members.collect::<Vec<_>>(),
        "warnings": warnings(report),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_wire::entry_limits::{Capacity, LimitChange};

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
