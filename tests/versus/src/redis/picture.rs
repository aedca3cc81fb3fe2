//! Draws a run as an SVG picture: one panel for each load, with one bar for each server.

use super::peer::Peer;
use super::summary::{Row, Summary};
use crate::figures::rounded;

const COLUMNS: usize = 2;

// Sizes, in pixels.
const MARGIN: usize = 16;
const HEADING_HEIGHT: usize = 52;
const PANEL_WIDTH: usize = 414;
const NAME_WIDTH: usize = 160;
const BAR_WIDTH_MAX: usize = 180;
const LINE_HEIGHT: usize = 17;

pub(super) fn svg(summary: &Summary) -> String {
    let Summary { build, machine, rounds, clients, .. } = summary;
    let method = format!("{clients} clients, medians of {rounds} rounds, {machine}. Each panel has its own scale.");
    let mut elements = vec![
        text(MARGIN, MARGIN + 12, r#" font-size="15" font-weight="bold""#, &format!("Requests per second, {build}")),
        text(MARGIN, MARGIN + 30, "", &method),
    ];
    let mut top = MARGIN + HEADING_HEIGHT;
    for rows in summary.rows.chunks(COLUMNS) {
        for (column, row) in rows.iter().enumerate() {
            elements.extend(panel(row, MARGIN + column * PANEL_WIDTH, top));
        }
        // The title and the gap below the bars take a line each.
        top += LINE_HEIGHT * (rows.iter().map(|row| row.medians.len()).max().unwrap_or(0) + 2);
    }
    let width = 2 * MARGIN + COLUMNS * PANEL_WIDTH;
    let font = r#"font-family="sans-serif" font-size="12""#;
    let start = format!(r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {top}" {font}>"#);
    // The background keeps the text readable on a dark page.
    format!("{start}\n<rect width=\"{width}\" height=\"{top}\" fill=\"white\"/>\n{}\n</svg>\n", elements.join("\n"))
}

fn panel(row: &Row, left: usize, top: usize) -> Vec<String> {
    let fastest = row.medians.iter().map(|median| median.per_second).fold(1.0, f64::max);
    let mut elements = vec![text(left, top + 11, r#" font-weight="bold""#, &row.load.title())];
    for (line, median) in (1..).zip(&row.medians) {
        let (x, y) = (left + NAME_WIDTH, top + line * LINE_HEIGHT);
        let width = (median.per_second / fastest * BAR_WIDTH_MAX as f64).round() as usize;
        let colour = match median.peer {
            peer if peer.is_build() => "#1f6feb",
            Peer::Leased => "#80b4ff",
            _ => "#afb8c1",
        };
        elements.push(text(left, y + 11, "", median.peer.title()));
        elements.push(format!(r#"<rect x="{x}" y="{y}" width="{width}" height="13" fill="{colour}"/>"#));
        elements.push(text(x + width + 5, y + 11, "", &rounded(median.per_second)));
    }
    elements
}

fn text(x: usize, baseline: usize, attributes: &str, content: &str) -> String {
    let content = content.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    format!(r#"<text x="{x}" y="{baseline}"{attributes}>{content}</text>"#)
}
