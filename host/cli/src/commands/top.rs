//! `top`: the status page of a node in the terminal, with the same data.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use crate::error::{CliError, Code};
use crate::input::address;
use crate::input::global::Global;
use crate::node::http;
use crate::output::Output;
use crate::terminal::one_line;
use crate::units;
use clap::Args;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEvent, KeyModifiers};
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Cell, Paragraph, Row, Sparkline, Table};
use ratatui::{DefaultTerminal, Frame};
use serde_json::Value;

const UPDATE_EVERY: Duration = Duration::from_secs(2);
/// Maximum time for one update. No key is read meanwhile, and a failed update is tried again.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(5);
/// Width of the bar that shows the log of a node, in characters.
const LOG_WIDTH: u64 = 30;

/// Arguments of `top`.
#[derive(Args, Debug)]
pub(crate) struct TopArgs {
    /// Address or URL of the node's status page
    #[arg(value_name = "HOST:PORT", default_value = "127.0.0.1:9410", value_parser = address::page)]
    page: String,
}

pub(crate) async fn run(global: &Global, args: &TopArgs, out: &mut Output) -> Result<(), CliError> {
    let view = http::view(&args.page, global.timeout).await?;
    if out.format().is_json() {
        return out.document(&view);
    }
    if !std::io::stdout().is_terminal() {
        return Err(CliError::new(Code::Usage, "top needs a terminal").help("outboard top -o json"));
    }
    let mut terminal = ratatui::init();
    let ended = show(&mut terminal, &args.page, view).await;
    ratatui::restore();
    ended.map_err(|error| CliError::new(Code::Other, format!("cannot use the terminal: {error}")))
}

/// Updates the screen until the user leaves with q, Esc or Ctrl-C.
async fn show(terminal: &mut DefaultTerminal, page: &str, mut view: Value) -> std::io::Result<()> {
    let mut failure = None;
    loop {
        let next = Instant::now() + UPDATE_EVERY;
        loop {
            terminal.draw(|frame| draw(frame, &view, failure.as_deref()))?;
            // Nothing else runs on this thread, so waiting for a key may block it.
            if !event::poll(next.saturating_duration_since(Instant::now()))? {
                break;
            }
            if let Event::Key(key) = event::read()?
                && is_exit(key)
            {
                return Ok(());
            }
        }
        match http::view(page, UPDATE_TIMEOUT).await {
            Ok(new) => (view, failure) = (new, None),
            Err(error) => failure = Some(error.message),
        }
    }
}

fn is_exit(key: KeyEvent) -> bool {
    let is_interrupt = key.code == KeyCode::Char('c') && key.modifiers.contains(KeyModifiers::CONTROL);
    is_interrupt || matches!(key.code, KeyCode::Char('q') | KeyCode::Esc)
}

fn draw(frame: &mut Frame<'_>, view: &Value, failure: Option<&str>) {
    let members = view["members"].as_array().map_or(&[][..], Vec::as_slice);
    let area = frame.area().inner(ratatui::layout::Margin { horizontal: 2, vertical: 1 });
    let rows = [
        Constraint::Length(3),
        Constraint::Length(6),
        Constraint::Length(6),
        Constraint::Length(members.len() as u16 + 2),
        Constraint::Min(0),
    ];
    let [head, upper, lower, nodes, events] = Layout::vertical(rows).areas(area);
    frame.render_widget(headline(view, members, failure), head);
    let history = &view["history"];
    let leads = view["leader"] == view["node"];
    let latency = |name: &str| (history[name].clone(), true);
    let charts = [
        ("Writes", (history["entries"].clone(), false), "/s in the cluster"),
        ("Write latency", latency(if leads { "write_us" } else { "forward_us" }), " p99"),
        ("Log sync", latency("log_sync_us"), " p99"),
        ("Reads", (history["reads"].clone(), false), "/s on this node"),
        ("Read latency", latency("read_us"), " p99"),
        ("Processor", (history["cpu"].clone(), false), " cores"),
    ];
    for (row, charts) in [upper, lower].into_iter().zip(charts.chunks(3)) {
        let areas: [Rect; 3] = Layout::horizontal([Constraint::Fill(1); 3]).spacing(3).areas(row);
        for (area, (title, (samples, is_latency), unit)) in areas.into_iter().zip(charts) {
            chart(frame, area, title, samples, *is_latency, unit);
        }
    }
    frame.render_widget(table(view, members), nodes);
    let lines = view["events"].as_array().into_iter().flatten().map(|event| {
        let age = units::age(number(&view["at_ms"]).saturating_sub(number(&event["at_ms"])));
        Line::from(vec![format!("{age:>5} ago  ").dim(), Span::raw(text(&event["text"]))])
    });
    frame.render_widget(Paragraph::new(lines.collect::<Vec<Line<'_>>>()), events);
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
    let samples = samples.as_array().map_or(&[][..], Vec::as_slice);
    let value = |sample: &Value| if is_latency { sample[1].as_f64() } else { sample.as_f64() };
    let shown = match samples.last().and_then(value) {
        None => "–".to_owned(),
        Some(us) if is_latency => format!("{}{unit}", units::short(Duration::from_micros(us as u64))),
        Some(rate) if rate > 0.0 && rate < 10.0 => format!("{rate:.1}{unit}"),
        Some(rate) => format!("{}{unit}", units::thousands(rate as u64)),
    };
    let [head, body] = Layout::vertical([Constraint::Length(1), Constraint::Length(4)]).areas(area);
    frame.render_widget(Line::from(vec![format!("{title}  ").dim(), shown.bold()]), head);
    let room = samples.len().saturating_sub(usize::from(body.width));
    // The widget takes whole numbers.
    let heights = samples[room..].iter().map(|sample| value(sample).map(|value| (value * 100.0) as u64));
    let heights: Vec<u64> = heights.map(Option::unwrap_or_default).collect();
    frame.render_widget(Sparkline::default().data(&heights).style(Style::new().fg(Color::Cyan)), body);
}

fn table(view: &Value, members: &[Value]) -> Table<'static> {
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
            Cell::from(bar(first, last, number(&status["log_first"]), number(&status["applied"])).cyan()),
            Cell::from(units::thousands(newest.saturating_sub(number(&status["applied"])))),
            Cell::from(units::size(number(&status["disk"]["free"]))),
            Cell::from(clock),
            Cell::from(rtt.unwrap_or_default()),
        ])
    });
    let widths = [16, 9, LOG_WIDTH as u16, 10, 11, 8, 8].map(Constraint::Length);
    let head = Row::new(["node", "role", "log", "behind", "disk free", "clock", "distance"]).dim();
    Table::new(rows.collect::<Vec<Row<'_>>>(), widths).header(head).column_spacing(2)
}

/// The entries from `from` to `to` on the scale from `first` to `last`.
fn bar(first: u64, last: u64, from: u64, to: u64) -> String {
    let place = |index: u64| index.saturating_sub(first) * LOG_WIDTH / last.saturating_sub(first).max(1);
    let begin = place(from).min(LOG_WIDTH - 1);
    let end = place(to).min(LOG_WIDTH);
    let filled = end.saturating_sub(begin).max(1);
    let rest = LOG_WIDTH.saturating_sub(begin + filled);
    format!("{}{}{}", "·".repeat(begin as usize), "━".repeat(filled as usize), "·".repeat(rest as usize))
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or(0)
}

/// A text from the cluster without control characters.
fn text(value: &Value) -> String {
    one_line(value.as_str().unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;
    use serde_json::json;

    fn screen(view: &Value, failure: Option<&str>) -> String {
        let mut terminal = Terminal::new(TestBackend::new(120, 30)).expect("memory");
        terminal.draw(|frame| draw(frame, view, failure)).expect("memory");
        let cells = terminal.backend().buffer().content().chunks(120);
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
        let shown = screen(&view, None);
        for text in ["No response from n2", "n1 has led for", "1,234/s", "2.5 ms p99", "no answer", "n1 leads, term 7"]
        {
            assert!(shown.contains(text), "{text} is not in\n{shown}");
        }
        assert!(shown.contains("n2\\x1b[2J"), "{shown}");
        assert!(screen(&view, Some("the node stopped")).contains("the node stopped"));
        screen(&json!({}), None);
    }

    #[test]
    fn a_bar_shows_where_a_log_begins_and_what_is_applied() {
        assert_eq!(bar(0, 300, 100, 200), format!("{}{}{}", "·".repeat(10), "━".repeat(10), "·".repeat(10)));
        assert_eq!(bar(5, 5, 5, 5).chars().count(), LOG_WIDTH as usize);
        assert_eq!(bar(0, 300, 300, 300).chars().count(), LOG_WIDTH as usize);
    }
}
