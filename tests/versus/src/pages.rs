//! Writes results into the pages beside this crate, and names the build and the machine for them.

use crate::process::output;
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The command that runs this program from the root of the repository.
pub(crate) const COMMAND: &str = "cargo run --release --manifest-path tests/versus/Cargo.toml --";

/// A generated part of a page.
pub(crate) struct Section {
    /// The path from the root of the repository.
    pub(crate) page: &'static str,
    /// The name in the comments around the section; `None` if the section is the whole file.
    pub(crate) mark: Option<&'static str>,
    pub(crate) text: String,
}

impl Section {
    pub(crate) fn marked(page: &'static str, mark: &'static str, text: String) -> Section {
        Section { page, mark: Some(mark), text }
    }

    pub(crate) fn whole(page: &'static str, text: String) -> Section {
        Section { page, mark: None, text }
    }

    pub(crate) fn path(&self) -> PathBuf {
        file("../..").join(self.page)
    }

    /// Returns the page with this text in place of the present section.
    pub(crate) fn updated_page(&self) -> Result<String> {
        let Some(mark) = self.mark else { return Ok(self.text.clone()) };
        let (begin, end) = (format!("<!-- {mark}: begin -->\n"), format!("<!-- {mark}: end -->"));
        let page = read(&self.path())?;
        let (before, rest) = page.split_once(&begin).with_context(|| format!("{} lacks {begin}", self.page))?;
        let (_, after) = rest.split_once(&end).with_context(|| format!("{} lacks {end}", self.page))?;
        Ok(format!("{before}{begin}{}{end}{after}", self.text))
    }
}

pub(crate) fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

pub(crate) fn read(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("{} can't be read", path.display()))
}

pub(crate) fn write(path: &Path, text: &str) -> Result<()> {
    let folder = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    folder.and_then(|()| std::fs::write(path, text)).with_context(|| format!("{} can't be written", path.display()))?;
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
