//! Arranges the parts of the screen, and draws the headline, the charts and the events.

use std::time::Duration;

use super::fields::{list, number, text};
use super::{figures, nodes};
use crate::terminal::one_line;
use crate::units;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Margin, Rect};
use ratatui::style::{Color, Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Paragraph, Sparkline};
use serde_json::Value;

/// Width that a table of commands needs, in characters.
const TABLE_WIDTH_MIN: u16 = 36;

pub(super) fn draw(frame: &mut Frame<'_>, view: &Value, failure: Option<&str>) {
    let area = frame.area().inner(Margin::new(1, (frame.area().height > 30).into()));
    let (members, lines, mut tables) = (list(&view["members"]), figures::lines(view), figures::tables(view));
    tables.truncate((area.width / TABLE_WIDTH_MIN).into());
    let commands = tables.iter().map(|(_, rows)| *rows).max().unwrap_or(0);
    let heights = heights(area.height.into(), lines.len(), commands, members.len());
    let [head, facts, commands, charts, nodes, events] =
        Layout::vertical(heights.map(|height| Constraint::Length(height as u16))).areas(area);
    let below_gap = |area: Rect| Rect { y: area.y + 1, ..area }.intersection(area);
    frame.render_widget(headline(view, members, failure), head);
    let lines = Vec::from_iter(lines.into_iter().map(|line| figures::fitted(line, area.width)));
    frame.render_widget(Paragraph::new(lines), below_gap(facts));
    let columns = Layout::horizontal(vec![Constraint::Max(50); tables.len()]).spacing(4).split(below_gap(commands));
    tables.into_iter().zip(&*columns).for_each(|((table, _), area)| frame.render_widget(table, *area));
    draw_charts(frame, below_gap(charts), view);
    frame.render_widget(nodes::table(view, members, area.width), below_gap(nodes));
    let lines = view["events"].as_array().into_iter().flatten().map(|event| {
        let age = units::age(number(&view["at_ms"]).saturating_sub(number(&event["at_ms"])));
        Line::from(vec![format!("{age:>5} ago  ").dim(), Span::raw(text(&event["text"]))])
    });
    frame.render_widget(Paragraph::new(lines.collect::<Vec<Line<'_>>>()), below_gap(events));
}

/// Shares the rows among the parts, the most important first. Returns the heights from top to bottom.
/// Each part below the headline begins with an empty row.
fn heights(mut left: usize, facts: usize, commands: usize, members: usize) -> [usize; 6] {
    let mut take = |least: usize, most: usize| {
        let rows = Some(most.min(left)).filter(|rows| *rows >= least).unwrap_or(0);
        left -= rows;
        rows
    };
    let (head, facts, nodes) = (take(1, 2), take(2, 1 + facts), take(3, 2 + members));
    let (mut tables, mut charts) = (take(3, 2 + commands.min(4)), take(3, 3));
    if charts == 0 {
        return [head, facts, tables, 0, nodes, 0];
    }
    charts += take(2, 2);
    let events = take(2, 3);
    tables += take(0, commands.saturating_sub(4));
    charts += (0..3).map(|_| take(2, 2)).sum::<usize>();
    [head, facts, tables, charts, nodes, events + left]
}

fn draw_charts(frame: &mut Frame<'_>, area: Rect, view: &Value) {
    let history = &view["history"];
    let leads = view["leader"] == view["node"];
    let latency = |name: &str| (history[name].clone(), true);
    let charts = [
        ("Writes", (history["entries"].clone(), false), "/s cluster"),
        ("Write latency", latency(if leads { "write_us" } else { "forwarded_write_us" }), " p99"),
        ("Log sync", latency("log_sync_us"), " p99"),
        ("Reads", (history["reads"].clone(), false), "/s this node"),
        ("Read latency", latency("read_us"), " p99"),
        ("Processor", (history["cpu"].clone(), false), " cores"),
    ];
    for (row, charts) in Layout::vertical([Constraint::Fill(1); 2]).areas::<2>(area).into_iter().zip(charts.chunks(3)) {
        let areas: [Rect; 3] = Layout::horizontal([Constraint::Fill(1); 3]).spacing(1).areas(row);
        for (area, (title, (samples, is_latency), unit)) in areas.into_iter().zip(charts) {
            chart(frame, area, title, samples, *is_latency, unit);
        }
    }
}

fn headline(view: &Value, members: &[Value], failure: Option<&str>) -> Paragraph<'static> {
    let (level, title) = match failure {
        Some(failure) => ("bad", one_line(failure).into_owned()),
        None => (view["headline"]["level"].as_str().unwrap_or_default(), text(&view["headline"]["text"])),
    };
    let colour = match level {
        "ok" => Color::Green,
        "warn" => Color::Yellow,
        _ => Color::Red,
    };
    let since = units::age(number(&view["at_ms"]).saturating_sub(number(&view["leader_since_ms"])));
    let leader = members.iter().find(|member| member["node"] == view["leader"]);
    let leader = match leader {
        Some(leader) => format!("{} has led for {since}", text(&leader["name"])),
        None => format!("no leader for {since}"),
    };
    let engine = &view["engine"];
    let engine = match engine["name"].as_str() {
        Some(_) => format!("  ·  engine {} {}", text(&engine["name"]), text(&engine["version"])),
        None => String::new(),
    };
    let change = view["engine_change"].as_str().map_or_else(String::new, |change| format!("  ·  {change}"));
    let facts = format!("  {leader}  ·  term {}{engine}{}  ·  q exits", view["term"], one_line(&change));
    Paragraph::new(vec![
        Line::from(vec![Span::styled("● ", Style::new().fg(colour)), Span::raw(title).bold()]),
        Line::from(facts.dim()),
    ])
}

fn chart(frame: &mut Frame<'_>, area: Rect, title: &str, samples: &Value, is_latency: bool, unit: &str) {
    let samples = list(samples);
    let value = |sample: &Value| if is_latency { sample[1].as_f64() } else { sample.as_f64() };
    let shown = match samples.last().and_then(value) {
        None => "–".to_owned(),
        Some(us) if is_latency => format!("{}{unit}", units::short(Duration::from_micros(us as u64))),
        Some(rate) if rate > 0.0 && rate < 10.0 => format!("{rate:.1}{unit}"),
        Some(rate) => format!("{}{unit}", units::thousands(rate as u64)),
    };
    let [head, body] = Layout::vertical([Constraint::Length(1), Constraint::Fill(1)]).areas(area);
    frame.render_widget(Line::from(vec![format!("{title} ").dim(), shown.bold()]), head);
    let room = samples.len().saturating_sub(usize::from(body.width));
    // The widget takes whole numbers.
    let heights = samples[room..].iter().map(|sample| value(sample).map(|value| (value * 100.0) as u64));
    let heights: Vec<u64> = heights.map(Option::unwrap_or_default).collect();
    frame.render_widget(Sparkline::default().data(&heights).style(Style::new().fg(Color::Cyan)), body);
}

#[cfg(test)]
mod tests {
    use super::*;
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;
    use serde_json::json;

    fn screen(view: &Value, failure: Option<&str>, (width, height): (u16, u16)) -> String {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).expect("memory");
        terminal.draw(|frame| draw(frame, view, failure)).expect("memory");
        let cells = terminal.backend().buffer().content().chunks(width.into());
        cells.map(|line| line.iter().map(ratatui::buffer::Cell::symbol).collect::<String>() + "\n").collect()
    }

    #[test]
    fn the_screen_shows_what_the_page_shows() {
        let status = json!({ "log_first": 1, "log_last": 1_000, "applied": 400, "disk": { "free": 1_u64 << 30 } });
        let view = json!({
            "headline": { "level": "warn", "text": "No response from n2" },
            "at_ms": 90_000, "leader_since_ms": 30_000, "node": 1, "leader": 1, "term": 7,
            "members": [
                { "node": 1, "name": "n1", "voter": true, "status": status, "clock_ahead_ms": -3, "rtt_us": null },
                { "node": 2, "name": "n2\u{1b}[2J", "voter": true, "status": null },
            ],
            "history": { "entries": [10, 1234], "write_us": [null, [400, 2_500]] },
            "events": [{ "at_ms": 80_000, "text": "n1 leads, term 7" }],
        });
        let shown = screen(&view, None, (120, 30));
        for text in ["No response from n2", "n1 has led for", "1,234/s", "2.5 ms p99", "no answer", "n1 leads, term 7"]
        {
            assert!(shown.contains(text), "{text} is not in\n{shown}");
        }
        assert!(shown.contains("n2\\x1b[2J"), "{shown}");
        assert!(screen(&view, Some("the node stopped"), (120, 30)).contains("the node stopped"));
        assert!(!shown.contains("keys") && !shown.contains("backup"), "an earlier release measures neither");
        screen(&json!({}), None, (120, 30));
    }

    #[test]
    fn everything_fits_into_80_by_24_and_no_size_fails() {
        let member = |node| json!({ "node": node, "name": format!("n{node}"), "status": {}, "rtt_us": 900 });
        let command = json!({ "name": "XREADGROUP", "calls": 1_234_567, "mean_us": 2_500, "percent": 12.4 });
        let slow = json!({ "name": "KEYS", "calls": 2, "longest_us": 392_000, "age_ms": 9_000 });
        let view = json!({
            "node": 2, "members": ([1, 2, 3].map(member)), "history": { "entries": [10, 1234] },
            "data": { "bytes": 3 << 20, "keys": 12_345_678 },
            "backup": { "age_ms": 10_800_000 }, "archive": { "age_ms": 2_000 },
            "memory": { "bytes": 90 << 20, "budget_bytes": 512 << 20 }, "clients": { "connected": 41, "blocked": 3 },
            "errors": { "total": 7, "last_minute": 2, "list": [{ "code": "WRONGTYPE", "count": 7 }] },
            "commands": { "list": vec![command; 8] }, "slow_commands": { "threshold_us": 10_000, "list": [slow] },
            "events": [{ "text": "n1 leads" }],
        });
        let shown = screen(&view, None, (80, 24));
        let words = Vec::from_iter(shown.split_whitespace()).join(" ");
        for text in [
            "12,345,678 keys · backup 3h ago · archive 2s behind",
            "n2 · memory 90 MiB of 512 MiB · 41 Redis clients, 3 blocked",
            "7 errors, 2 in the last minute · WRONGTYPE 7",
            "XREADGROUP 1,234,567 2.5 ms 12% KEYS 2 392 ms 9s",
            "1,234/s cluster",
            "distance",
            "n3 learner",
            "n1 leads",
        ] {
            assert!(words.contains(text), "{text} is not in\n{shown}");
        }
        for size in [1, 2, 3, 20, 45, 200].into_iter().flat_map(|width| (0..45).map(move |height| (width, height))) {
            assert_eq!(screen(&view, None, size).contains('●'), size.0 > 2 && size.1 > 0, "{size:?}");
        }
    }
}
