//! Saves a run beside `README.md`, and makes the table and the picture of that page from it.

use super::load::LOADS;
use super::peer::Peer;
use super::picture;
use super::summary::{Summary, rounded};
use anyhow::{Context, Result};
use serde_json::Value;
use std::path::{Path, PathBuf};

const PAGE: &str = "README.md";
const PICTURE: &str = "speed.svg";
const BEGIN: &str = "<!-- results: begin -->\n";
const END: &str = "<!-- results: end -->";

/// The run that the page shows.
pub(super) fn results_file() -> PathBuf {
    file("results.json")
}

pub(super) fn read_run(path: &Path) -> Result<Value> {
    serde_json::from_str(&read(path)?).with_context(|| format!("{} is not JSON", path.display()))
}

/// Replaces the saved run, the picture and the table.
pub(super) fn publish(run: &Value) -> Result<()> {
    let summary = Summary::read(run)?;
    // The run comes first, so that it is not lost if the page can't be updated.
    write(&results_file(), &format!("{run:#}\n"))?;
    write(&file(PICTURE), &picture::svg(&summary))?;
    write(&file(PAGE), &with_results(&read(&file(PAGE))?, &summary)?)
}

/// The page with this run between its marks.
fn with_results(page: &str, summary: &Summary) -> Result<String> {
    let (before, rest) = page.split_once(BEGIN).with_context(|| format!("{PAGE} lacks {BEGIN}"))?;
    let (_, after) = rest.split_once(END).with_context(|| format!("{PAGE} lacks {END}"))?;
    let Summary { build, machine, rounds, clients, .. } = summary;
    let keys = rounded(summary.keys as f64);
    let note = summary.note.as_ref().map(|note| format!("{note}\n")).unwrap_or_default();
    let (table, command) = (summary.table(), command(summary));
    Ok(format!(
        "{before}{BEGIN}\
         The build is {build}, on {machine}, with {clients} clients and {keys} keys.\n\
         The figures are medians of {rounds} alternating rounds. In brackets is the processor time of all of a \
         server's processes for one request.\n\
         {note}\n{table}\n\n```sh\n{command}\n```\n{END}{after}"
    ))
}

/// The command that repeats a run, with placeholders for the paths of its machine.
fn command(summary: &Summary) -> String {
    let mut words = vec![
        "cargo run --release --manifest-path tests/versus/Cargo.toml -- redis".to_owned(),
        format!("--requests {} --rounds {}", summary.requests, summary.rounds),
    ];
    if summary.rows.len() < LOADS.len() {
        // A test includes its pipelined load.
        let tests: Vec<&str> = summary.rows.iter().filter(|it| it.load.pipeline == 1).map(|it| it.load.test).collect();
        words.push(format!("--tests {}", tests.join(",")));
    }
    words.extend(summary.peers().filter_map(Peer::flag).map(str::to_owned));
    words.join(" ")
}

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn read(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("{} can't be read", path.display()))
}

fn write(path: &Path, text: &str) -> Result<()> {
    std::fs::write(path, text).with_context(|| format!("{} can't be written", path.display()))?;
    eprintln!("wrote {}", path.display());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::load::{GET, PIPELINED_GET};
    use super::super::report::Report;
    use super::super::{Measured, Rate};
    use super::*;

    #[test]
    fn the_table_and_the_picture_show_the_saved_run() -> Result<()> {
        let summary = Summary::read(&read_run(&results_file())?)?;
        let page = read(&file(PAGE))?;
        assert!(page == with_results(&page, &summary)?, "the table is out of date; run `draw`");
        assert!(read(&file(PICTURE))? == picture::svg(&summary), "the picture is out of date; run `draw`");
        Ok(())
    }

    #[test]
    fn a_new_run_gets_its_medians_and_its_command() -> Result<()> {
        let mut report = Report::new(vec![Peer::Outboard, Peer::Valkey], 500, "<a build>".to_owned());
        for per_second in [1_000.0, 9_000.0, 2_345.0] {
            let rate = Rate { per_second, p50_ms: f64::NAN, p99_ms: f64::NAN };
            report.push(GET, Peer::Outboard, Measured { rate, processor_us: 2.5 });
            report.push(PIPELINED_GET, Peer::Valkey, Measured { rate, processor_us: f64::NAN });
        }
        let summary = Summary::read(&report.document())?;
        let page = with_results(&format!("{BEGIN}old{END}"), &summary)?;
        assert!(page.contains("| GET | 2,350 (2.5 µs) |  |\n| GET -P 16 |  | 2,350 |\n"), "{page}");
        assert!(page.contains(" --requests 500 --rounds 3 --tests get --valkey DIR\n"), "{page}");
        assert!(picture::svg(&summary).contains("&lt;a build&gt;"));
        Ok(())
    }
}
