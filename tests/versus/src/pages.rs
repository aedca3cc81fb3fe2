//! Writes results into the pages beside this crate, and names the build and the machine for them.

use crate::process::output;
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The command that runs this program from the root of the repository.
pub(crate) const COMMAND: &str = "cargo run --release --manifest-path tests/versus/Cargo.toml --";

/// The page with this text between the marks of a section.
pub(crate) fn with_section(page: &str, section: &str, text: &str) -> Result<String> {
    let (begin, end) = (format!("<!-- {section}: begin -->\n"), format!("<!-- {section}: end -->"));
    let (before, rest) = page.split_once(&begin).with_context(|| format!("the page lacks {begin}"))?;
    let (_, after) = rest.split_once(&end).with_context(|| format!("the page lacks {end}"))?;
    Ok(format!("{before}{begin}{text}{end}{after}"))
}

/// Replaces a section of a page with results and the command that repeats them.
pub(crate) fn publish(page: &str, section: &str, results: &str, command: &str) -> Result<()> {
    let page = file(page);
    write(&page, &with_section(&read(&page)?, section, &format!("{results}\n\n```sh\n{command}\n```\n"))?)
}

pub(crate) fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

pub(crate) fn read(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("{} can't be read", path.display()))
}

pub(crate) fn write(path: &Path, text: &str) -> Result<()> {
    std::fs::write(path, text).with_context(|| format!("{} can't be written", path.display()))?;
    eprintln!("wrote {}", path.display());
    Ok(())
}

/// Names the commit of this checkout.
pub(crate) fn checkout() -> String {
    let mut git = Command::new("git");
    git.args(["describe", "--always", "--dirty= with changes", "--exclude=*"]).current_dir(env!("CARGO_MANIFEST_DIR"));
    match output(&mut git) {
        Ok(commit) => format!("commit {}", String::from_utf8_lossy(&commit).trim()),
        Err(_) => "an unknown commit".to_owned(),
    }
}

/// The number of cores, and the processor if the system names it.
pub(crate) fn machine() -> String {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let processors = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = processors.lines().find_map(|line| Some(line.strip_prefix("model name")?.split_once(": ")?.1));
    format!("{cores} cores of {}", model.unwrap_or(std::env::consts::ARCH))
}
