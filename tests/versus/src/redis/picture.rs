//! Draws a run as an SVG picture: one panel for each load, with one bar for each server.

use super::peer::Peer;
use crate::figures::rounded;
use crate::results::{RATE, Run, Series};

const COLUMNS: usize = 2;

// Sizes, in pixels.
const MARGIN: usize = 16;
const HEADING_HEIGHT: usize = 52;
const PANEL_WIDTH: usize = 414;
const NAME_WIDTH: usize = 160;
const BAR_WIDTH_MAX: usize = 180;
const LINE_HEIGHT: usize = 17;

/// A load, and the servers that get a bar.
type Row<'a> = (&'a str, Vec<&'a Series>);

pub(super) fn svg(run: &Run) -> String {
    let [build, machine, rounds] = ["build", "machine", "rounds"].map(|name| run.fact(name));
    let method = format!("Medians of {rounds} rounds, {machine}. Each panel has its own scale.");
    let row = |load| (load, run.peers().filter_map(|peer| run.fastest(load, peer)).collect());
    let rows: Vec<Row> = run.loads(RATE).into_iter().map(row).collect();
    let mut elements = vec![
        text(MARGIN, MARGIN + 12, r#" font-size="15" font-weight="bold""#, &format!("Requests per second, {build}")),
        text(MARGIN, MARGIN + 30, "", &method),
    ];
    let mut top = MARGIN + HEADING_HEIGHT;
    for rows in rows.chunks(COLUMNS) {
        for (column, row) in rows.iter().enumerate() {
            elements.extend(panel(row, MARGIN + column * PANEL_WIDTH, top));
        }
        // The title and the gap below the bars take a line each.
        top += LINE_HEIGHT * (rows.iter().map(|(_, bars)| bars.len()).max().unwrap_or(0) + 2);
    }
    let width = 2 * MARGIN + COLUMNS * PANEL_WIDTH;
    let font = r#"font-family="sans-serif" font-size="12""#;
    let start = format!(r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {top}" {font}>"#);
    // The background keeps the text readable on a dark page.
    format!("{start}\n<rect width=\"{width}\" height=\"{top}\" fill=\"white\"/>\n{}\n</svg>\n", elements.join("\n"))
}

fn panel((load, bars): &Row, left: usize, top: usize) -> Vec<String> {
    let fastest = bars.iter().map(|bar| bar.median(RATE)).fold(1.0, f64::max);
    let mut elements = vec![text(left, top + 11, r#" font-weight="bold""#, load)];
    for (line, bar) in (1..).zip(bars) {
        let (x, y) = (left + NAME_WIDTH, top + line * LINE_HEIGHT);
        let width = (bar.median(RATE) / fastest * BAR_WIDTH_MAX as f64).round() as usize;
        let colour = match bar.peer {
            Peer::Outboard | Peer::OtherBuild(_) => "#1f6feb",
            Peer::Leased => "#80b4ff",
            _ => "#afb8c1",
        };
        elements.push(text(left, y + 11, "", bar.peer.title()));
        elements.push(format!(r#"<rect x="{x}" y="{y}" width="{width}" height="13" fill="{colour}"/>"#));
        elements.push(text(x + width + 5, y + 11, "", &rounded(bar.median(RATE))));
    }
    elements
}

fn text(x: usize, baseline: usize, attributes: &str, content: &str) -> String {
    let content = content.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    format!(r#"<text x="{x}" y="{baseline}"{attributes}>{content}</text>"#)
}
