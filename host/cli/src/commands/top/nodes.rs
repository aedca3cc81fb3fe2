//! The table of the nodes and their logs.

use std::time::Duration;

use super::fields::{number, text};
use crate::units;
use ratatui::layout::Constraint;
use ratatui::style::Stylize;
use ratatui::widgets::{Cell, Row, Table};
use serde_json::Value;

/// Width of all columns and gaps except the name and the log, in characters.
const FIXED_WIDTH: u16 = 53;

pub(super) fn table(view: &Value, members: &[Value], width: u16) -> Table<'static> {
    let names = members.iter().map(|member| text(&member["name"]).chars().count());
    let name_width = names.fold(4, usize::max).min(16) as u16;
    let log_width = width.saturating_sub(FIXED_WIDTH + name_width).clamp(9, 30);
    let indexes = |name: &'static str| members.iter().filter_map(move |member| member["status"][name].as_u64());
    let first = indexes("log_first").min().unwrap_or(0);
    let last = indexes("log_last").max().unwrap_or(0);
    let newest = indexes("applied").max().unwrap_or(0);
    let rows = members.iter().map(|member| {
        let status = &member["status"];
        let role = if member["node"] == view["leader"] {
            "leader"
        } else if member["voter"] == true {
            "follower"
        } else {
            "learner"
        };
        let name = Cell::from(text(&member["name"]).bold());
        if status.is_null() {
            return Row::new([name, Cell::from(role), Cell::from("no answer".red())]);
        }
        let clock = member["clock_ahead_ms"].as_i64().map_or_else(String::new, units::signed);
        let rtt = member["rtt_us"].as_u64().map(|us| units::short(Duration::from_micros(us)));
        Row::new([
            name,
            Cell::from(role),
            Cell::from(
                bar(log_width.into(), first, last, number(&status["log_first"]), number(&status["applied"])).cyan(),
            ),
            Cell::from(units::thousands(newest.saturating_sub(number(&status["applied"])))),
            Cell::from(units::size(number(&status["disk"]["free"]))),
            Cell::from(clock),
            Cell::from(rtt.unwrap_or_default()),
        ])
    });
    let widths = [name_width, 8, log_width, 9, 9, 7, 8];
    // A narrow terminal loses whole columns, because half a number would mislead.
    let widths = widths.into_iter().scan(width.saturating_add(2), |left, column| {
        *left = left.checked_sub(column + 2)?;
        Some(Constraint::Length(column))
    });
    let head = Row::new(["node", "role", "log", "behind", "disk free", "clock", "distance"]).dim();
    Table::new(rows.collect::<Vec<Row<'_>>>(), widths).header(head).column_spacing(2)
}

/// The entries from `from` to `to` on the scale from `first` to `last`.
fn bar(width: u64, first: u64, last: u64, from: u64, to: u64) -> String {
    let place = |index: u64| index.saturating_sub(first) * width / last.saturating_sub(first).max(1);
    let begin = place(from).min(width - 1);
    let end = place(to).min(width);
    let filled = end.saturating_sub(begin).max(1);
    let rest = width.saturating_sub(begin + filled);
    format!("{}{}{}", "·".repeat(begin as usize), "━".repeat(filled as usize), "·".repeat(rest as usize))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_shows_where_a_log_begins_and_what_is_applied() {
        assert_eq!(bar(30, 0, 300, 100, 200), format!("{}{}{}", "·".repeat(10), "━".repeat(10), "·".repeat(10)));
        assert_eq!(bar(30, 5, 5, 5, 5).chars().count(), 30);
        assert_eq!(bar(30, 0, 300, 300, 300).chars().count(), 30);
    }
}
