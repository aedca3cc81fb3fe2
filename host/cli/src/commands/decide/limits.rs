//! Where the limits of a command come from, and which of them deserve a warning.

use crate::units;
use outboard_wire::entry_limits::{EntryLimits, Limit, LimitSetting, LimitsReport, Refusals, memory_flag};
use outboard_wire::level::Feature;

pub(crate) fn limits_of(report: &LimitsReport) -> EntryLimits {
    report.setting.as_ref().map_or(EntryLimits::FIXED, |setting| setting.limits)
}

pub(crate) fn source(report: &LimitsReport, limit: Limit) -> &'static str {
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
pub(crate) fn refusals(report: &LimitsReport, limit: Limit) -> Option<Refusals> {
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
            None => format!(
                "the limit '{limit}' is fixed until all nodes support format level {}",
                Feature::EntryLimits.level()
            ),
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
