//! Saves a run, and makes the table and the picture of the manual's `speed.md` from it.

use super::length::Plan;
use super::lineup;
use super::load::LOADS;
use super::picture;
use super::summary::Summary;
use crate::figures::rounded;
use crate::pages::{COMMAND, file, read, with_section, write};
use anyhow::{Context, Result};
use serde_json::Value;
use std::path::{Path, PathBuf};

const PAGE: &str = "../../host/docs/reference/speed.md";
const PICTURE: &str = "../../host/docs/reference/speed.svg";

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
    let Summary { build, machine, rounds, clients, .. } = summary;
    let keys = rounded(summary.keys as f64);
    let note = summary.note.as_ref().map(|note| format!("{note}\n")).unwrap_or_default();
    let (table, command) = (summary.table(), command(summary));
    let length = length(summary);
    let results = format!(
        "The build is {build}, on {machine}, with {clients} clients and {keys} keys.\n\
         The figures are medians of {rounds} alternating rounds. The CPU time per request, summed over a \
         server's processes, is in brackets.\n\
         {length}{note}\n{table}\n\n```sh\n{command}\n```\n"
    );
    with_section(page, "results", &results)
}

/// The line that says how long a measurement lasts, if it runs for a time.
fn length(summary: &Summary) -> String {
    let Plan::Timed { seconds, other_seconds } = summary.plan else { return String::new() };
    if summary.rows.iter().flat_map(|row| &row.medians).any(|median| median.is_short) {
        format!("A measurement lasts about {seconds} s, or {other_seconds} s where the figure has a †.\n")
    } else {
        format!("A measurement lasts about {seconds} s.\n")
    }
}

/// The command that repeats a run, with placeholders for the paths of its machine.
fn command(summary: &Summary) -> String {
    let mut words = vec![format!("{COMMAND} redis {} --rounds {}", summary.plan.flags(), summary.rounds)];
    if summary.rows.len() < LOADS.len() {
        let tests: Vec<String> = summary.rows.iter().map(|row| row.load.name()).collect();
        words.push(format!("--tests {}", tests.join(",")));
    }
    words.push(lineup::flags(&summary.peers().collect::<Vec<_>>()));
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::super::load::{GET, PIPELINED_GET};
    use super::super::peer::Peer;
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
    fn the_packaged_build_and_the_lease_get_their_columns_and_flags() -> Result<()> {
        let peers = vec![Peer::Outboard, Peer::named("packaged"), Peer::Leased];
        let mut report = Report::new(peers.clone(), Plan::Requests(1), String::new());
        for peer in peers {
            let rate = Rate { per_second: 1.0, p50_ms: 1.0, p99_ms: 1.0 };
            report.push(GET, peer, Measured { rate, processor_us: 1.0, threads: None });
        }
        let summary = Summary::read(&report.document())?;
        assert!(summary.table().starts_with("| per second | Outboard | Outboard, packaged | Outboard, lease |"));
        assert!(command(&summary).ends_with(" --peers packaged,lease --against packaged=PATH"));
        Ok(())
    }

    #[test]
    fn a_new_run_gets_its_medians_and_its_command() -> Result<()> {
        let mut report = Report::new(
            vec![Peer::Outboard, Peer::Valkey],
            Plan::Timed { seconds: 10, other_seconds: 2 },
            "<a build>".to_owned(),
        );
        for per_second in [1_000.0, 9_000.0, 2_345.0] {
            let rate = Rate { per_second, p50_ms: f64::NAN, p99_ms: f64::NAN };
            report.push(GET, Peer::Outboard, Measured { rate, processor_us: 2.5, threads: None });
            report.push(PIPELINED_GET, Peer::Valkey, Measured { rate, processor_us: f64::NAN, threads: None });
        }
        let summary = Summary::read(&report.document())?;
        let page = with_results("<!-- results: begin -->\nold<!-- results: end -->", &summary)?;
        assert!(page.contains("| GET | 2,350 (2.5 µs) |  |\n| GET -P 16 |  | 2,350† |\n"), "{page}");
        assert!(page.contains(" --other-seconds 2 --rounds 3 --tests get:1,get:16 --peers valkey "), "{page}");
        assert!(page.contains("about 10 s, or 2 s where"), "{page}");
        assert!(picture::svg(&summary).contains("&lt;a build&gt;"));
        Ok(())
    }
}
