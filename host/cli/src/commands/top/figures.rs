//! The lines and tables about the data and this node's clients. What the node does not report is
//! left out.

use super::fields::{count, duration, list, number, text};
use crate::units;
use ratatui::layout::Constraint;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::{Row, Table};
use serde_json::Value;

/// The lines about the data, the backups, this node and its errors.
pub(super) fn lines(view: &Value) -> Vec<Line<'static>> {
    let Some(data) = view.get("data") else { return Vec::new() };
    let size = |bytes: &Value| units::size(number(bytes));
    let age = |name: &str, before: &str, after: &str| {
        let group = view.get(name)?;
        Some(marked(format!("{before} {} {after}", units::age(group["age_ms"].as_u64()?)), group["is_old"] == true))
    };
    let bound = data.get("bytes_max").map_or_else(String::new, |max| format!(" of {}", size(max)));
    let cluster = [
        data.get("bytes").map(|bytes| format!("{}{bound}", size(bytes)).into()),
        data.get("keys").map(|keys| units::plural(number(keys), "key").into()),
        age("backup", "backup", "ago").or(Some("no backup known".into())),
        age("archive", "archive", "behind")
            .or(view.get("archive").map(|_| marked("archive restores nothing".to_owned(), true))),
    ];
    let own = list(&view["members"]).iter().find(|member| member["node"] == view["node"]);
    let memory = view.get("memory").map(|memory| {
        let (used, budget) = (&memory["bytes"], &memory["budget_bytes"]);
        marked(format!("memory {} of {}", size(used), size(budget)), number(used) > number(budget))
    });
    let clients = view.get("clients").map(|clients| {
        let connected = units::plural(number(&clients["connected"]), "Redis client");
        format!("{connected}, {} blocked", count(&clients["blocked"])).into()
    });
    let errors = &view["errors"];
    let recent = errors.get("last_minute").map_or_else(String::new, |it| format!(", {} in the last minute", count(it)));
    let total = errors.get("total").map(|total| (units::plural(number(total), "error") + &recent).into());
    let code = |error: &Value| Some(format!("{} {}", text(&error["code"]), count(&error["count"])).into());
    vec![
        line("Cluster", cluster),
        line("This node", [own.map(|own| text(&own["name"]).bold()), memory, clients]),
        line("", [total].into_iter().chain(list(&errors["list"]).iter().map(code))),
    ]
}

fn marked(text: String, needs_attention: bool) -> Span<'static> {
    if needs_attention { text.yellow() } else { text.into() }
}

fn line(title: &str, facts: impl IntoIterator<Item = Option<Span<'static>>>) -> Line<'static> {
    let facts = facts.into_iter().flatten().flat_map(|fact| [" · ".dim(), fact]).skip(1);
    [format!("{title:11}").dim()].into_iter().chain(facts).collect()
}

/// Drops whole facts from the end of a line until it fits, because half a number would mislead.
pub(super) fn fitted(mut line: Line<'static>, width: u16) -> Line<'static> {
    while line.width() > width.into() {
        line.spans.truncate(line.spans.len().saturating_sub(2));
    }
    line
}

/// The tables of this node's commands, each with its number of rows.
pub(super) fn tables(view: &Value) -> Vec<(Table<'static>, usize)> {
    let commands = view.get("commands").map(|group| {
        table(["last minute", "calls", "mean", "time"], group, |row| {
            [duration(&row["mean_us"]), format!("{:.0}%", row["percent"].as_f64().unwrap_or(0.0))]
        })
    });
    let slow = view.get("slow_commands").map(|group| {
        table([&format!("slow ≥ {}", duration(&group["threshold_us"])), "calls", "longest", "ago"], group, |row| {
            [duration(&row["longest_us"]), units::age(number(&row["age_ms"]))]
        })
    });
    commands.into_iter().chain(slow).collect()
}

fn table(head: [&str; 4], group: &Value, last_cells: fn(&Value) -> [String; 2]) -> (Table<'static>, usize) {
    let row = |[name, numbers @ ..]: [String; 4]| {
        Row::new([Line::from(name)].into_iter().chain(numbers.map(|number| Line::from(number).right_aligned())))
    };
    let commands = list(&group["list"]);
    let rows = commands.iter().map(|command| {
        let [third, fourth] = last_cells(command);
        row([text(&command["name"]), count(&command["calls"]), third, fourth])
    });
    let rows = rows.chain(commands.is_empty().then(|| Row::new(["none"])));
    let calls = commands.iter().map(|command| count(&command["calls"]).len()).fold(5, usize::max) as u16;
    let widths = [Constraint::Fill(1), Constraint::Length(calls), Constraint::Length(8), Constraint::Length(5)];
    (Table::new(rows, widths).header(row(head.map(str::to_owned)).dim()), commands.len().max(1))
}
