//! The known bugs of other Raft systems, and the tests that cover them. The list is
//! `regressions.txt`, next to this crate's manifest. A test refers to a bug with the ID at the
//! start of its name, a script with the ID in its first line.
//!
//! This module does not check whether a test really covers the bug that its name refers to.
//! `tests/checks/regressions.rs` checks the list.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// Directories that contain tests, relative to the workspace.
const FOLDERS: [&str; 4] = ["host", "sdk", "engines", "tests"];
/// Directories to skip, because they contain code of others.
const NOT_OURS: [&str; 2] = ["target", "node_modules"];
/// Maximum number of lines between a test attribute and the name of the test.
const ATTRIBUTE_LINES_MAX: usize = 4;

/// A known bug.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Known {
    /// A letter for the topic, and a number.
    pub id: String,
    /// The property that the bug violated.
    pub claim: String,
    /// The reason why the bug can't occur here, if there is no test.
    pub impossible: Option<String>,
}

/// The tests and scripts for each ID.
pub type Places = BTreeMap<String, Vec<String>>;

/// Parses the list. A malformed line or a duplicate ID is an error that quotes it.
pub fn known(list: &str) -> Result<Vec<Known>, String> {
    let mut known: Vec<Known> = Vec::new();
    for line in list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (id, rest) = line.split_once(' ').ok_or_else(|| format!("the line contains no property: {line}"))?;
        if !is_id(id) || known.iter().any(|earlier| earlier.id == id) {
            return Err(format!("malformed or duplicate ID: {line}"));
        }
        let (claim, reason) = rest.split_once(" -- ").map_or((rest, None), |(claim, reason)| (claim, Some(reason)));
        known.push(Known {
            id: id.to_owned(),
            claim: claim.trim().to_owned(),
            impossible: reason.map(|reason| reason.trim().to_owned()),
        });
    }
    Ok(known)
}

/// Finds all tests and scripts in the workspace that refer to an ID.
pub fn places() -> io::Result<Places> {
    let root = root();
    let mut places = Places::new();
    for folder in FOLDERS {
        find_places(&root, &root.join(folder), &mut places)?;
    }
    Ok(places)
}

/// Reads the list.
pub fn list() -> io::Result<String> {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions.txt"))
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn find_places(root: &Path, folder: &Path, places: &mut Places) -> io::Result<()> {
    let mut entries: Vec<PathBuf> = fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?;
    entries.sort();
    for path in entries {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if path.is_dir() {
            if !NOT_OURS.contains(&name) && !name.starts_with('.') {
                find_places(root, &path, places)?;
            }
            continue;
        }
        let found = match path.extension().and_then(|extension| extension.to_str()) {
            Some("rs") => of_tests(&fs::read_to_string(&path)?),
            Some("txt") if folder.ends_with("scripts") => of_script(&fs::read_to_string(&path)?),
            Some(_) | None => Vec::new(),
        };
        let file = path.strip_prefix(root).unwrap_or(&path).display().to_string();
        for (id, name) in found {
            let place = if name.is_empty() { file.clone() } else { format!("{file}: {name}") };
            places.entry(id).or_default().push(place);
        }
    }
    Ok(())
}

/// Returns the IDs at the start of test names, with the names.
pub fn of_tests(text: &str) -> Vec<(String, String)> {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    let mut found = Vec::new();
    for (number, line) in lines.iter().enumerate() {
        let line = line.strip_prefix("async ").unwrap_or(line);
        let Some(name) = line.strip_prefix("fn ").and_then(|line| line.split(['(', '<']).next()) else { continue };
        let above = &lines[number.saturating_sub(ATTRIBUTE_LINES_MAX)..number];
        let is_test = above.iter().any(|line| line.starts_with("#[test]") || line.starts_with("#[tokio::test"));
        let ids = name.split('_').map(str::to_uppercase).take_while(|word| is_id(word));
        found.extend(ids.filter(|_| is_test).map(|id| (id, name.to_owned())));
    }
    found
}

/// Returns the IDs at the start of a script's first line.
pub fn of_script(text: &str) -> Vec<(String, String)> {
    let ids = text.lines().next().and_then(|line| line.strip_prefix("# ")?.split_once('.')).map_or("", |(ids, _)| ids);
    let ids = ids.split(' ').take_while(|word| is_id(word));
    ids.map(|id| (id.to_owned(), String::new())).collect()
}

/// Returns whether the word is an ID: a letter and a number without a sign or leading zeros.
fn is_id(word: &str) -> bool {
    let mut letters = word.chars();
    let has_topic = letters.next().is_some_and(|letter| "EPRCMND".contains(letter));
    let digits = letters.as_str();
    has_topic && !digits.is_empty() && !digits.starts_with('0') && digits.bytes().all(|byte| byte.is_ascii_digit())
}
