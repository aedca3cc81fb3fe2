//! Splits the text of a script into steps: a line, its block, and the indented checks below it.

use crate::fault::{Failure, Fault};
use outboard_tests::root;
use std::path::Path;

/// A line of a script, with its continuations.
#[derive(Debug)]
pub(crate) struct Line {
    /// `FILE:LINE: TEXT`, for failures.
    pub(crate) place: String,
    pub(crate) text: String,
    /// The lines below that begin with `|`, without that sign.
    pub(crate) block: Option<String>,
}

/// A directive or a command, and its indented checks.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) line: Line,
    pub(crate) checks: Vec<Line>,
}

/// Returns the labels of the `variant` lines.
pub(crate) fn variants(script: &str) -> Vec<String> {
    let lines = script.lines().filter_map(|line| line.strip_prefix("variant "));
    lines.filter_map(|rest| rest.split_whitespace().next()).map(str::to_owned).collect()
}

/// Returns the steps of a script. `file` only names it in failures.
pub(crate) fn steps(file: &Path, script: &str) -> Result<Vec<Step>, Failure> {
    let file = file.strip_prefix(root()).unwrap_or(file).display();
    let mut steps: Vec<Step> = Vec::new();
    let mut lines = (1..).zip(script.lines());
    while let Some((number, line)) = lines.next() {
        let content = line.trim_start();
        if content.is_empty() || content.starts_with('#') {
            continue;
        }
        let place = format!("{file}:{number}: {content}");
        let is_block = content.starts_with('|');
        let is_indented = content.len() < line.len();
        if !is_block && !is_indented {
            steps.push(Step { line: joined(place, content, &mut lines), checks: Vec::new() });
            continue;
        }
        let Some(step) = steps.last_mut() else {
            return Err(Failure::from(Fault::invalid("no line above takes this one")).at(place));
        };
        if let Some(text) = content.strip_prefix('|') {
            let block = step.checks.last_mut().unwrap_or(&mut step.line).block.get_or_insert_default();
            block.push_str(text.strip_prefix(' ').unwrap_or(text));
            block.push('\n');
        } else {
            step.checks.push(joined(place, content, &mut lines));
        }
    }
    Ok(steps)
}

/// Joins a line with those that continue it.
fn joined<'a>(place: String, first: &str, rest: &mut impl Iterator<Item = (usize, &'a str)>) -> Line {
    let mut text = first.to_owned();
    while text.ends_with(" \\") {
        text.pop();
        text.push_str(rest.next().map_or("", |(_, line)| line.trim_start()));
    }
    Line { place, text, block: None }
}
