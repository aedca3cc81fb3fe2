//! Edits a `Cargo.toml`, and keeps every other byte of it.
//!
//! Each edit is tried at the possible positions, until the parser reads the intended manifest.
//! `cargo add` cannot write a patch, and it would pin the version of a module.

use crate::error::{CliError, Code};
use toml::{Table, Value};

/// The keys of a dependency that say where it comes from.
const SOURCE_KEYS: [&str; 7] = ["path", "git", "branch", "tag", "rev", "version", "workspace"];

/// The source of a dependency in a folder.
pub(super) fn at_path(path: &str) -> Table {
    Table::from_iter([("path".to_owned(), path.into())])
}

/// The line break that a text uses.
pub(super) fn line_break(text: &str) -> &'static str {
    if text.contains("\r\n") { "\r\n" } else { "\n" }
}

/// Adds a dependency to a section such as `patch.outboard`, or changes its source.
pub(super) fn set_source(text: &str, section: &str, name: &str, source: &Table) -> Result<String, CliError> {
    let edit = || {
        let mut intended: Table = text.parse().ok()?;
        let entry = table(&mut intended, &format!("{section}.{name}"))?;
        if SOURCE_KEYS.iter().all(|key| *key == "version" || entry.get(*key) == source.get(*key)) {
            return Some(text.to_owned());
        }
        entry.retain(|key, _| !SOURCE_KEYS.contains(&key));
        entry.extend(source.clone());
        let value = &Value::from(entry.clone()).to_string();
        let replaced = text.match_indices('{').filter_map(|(start, _)| {
            let (_, rest) = text[start..].split_once('}')?;
            Some([&text[..start], value, rest].concat())
        });
        first_equal(replaced.chain(with_line(text, section, format!("{name} = {value}"))), &intended)
    };
    edit().ok_or_else(|| by_hand(&format!("{name} = {}", Value::from(source.clone())), section))
}

/// Excludes a folder from the workspace, if the manifest has one.
pub(super) fn exclude(text: &str, folder: &str) -> Result<String, CliError> {
    let folder = Value::from(folder);
    let line = format!("exclude = [{folder}]");
    let edit = || {
        let mut intended: Table = text.parse().ok()?;
        let Some(workspace) = intended.get_mut("workspace") else { return Some(text.to_owned()) };
        let list = workspace.as_table_mut()?.entry("exclude").or_insert(Value::Array(Vec::new())).as_array_mut()?;
        if list.contains(&folder) {
            return Some(text.to_owned());
        }
        list.insert(0, folder.clone());
        let extended = text.match_indices('[').map(|(at, _)| format!("{}{folder}, {}", &text[..=at], &text[at + 1..]));
        first_equal(extended.chain(with_line(text, "workspace", line.clone())), &intended)
    };
    edit().ok_or_else(|| by_hand(&line, "workspace"))
}

/// Finds or creates the table with a dotted name.
fn table<'a>(root: &'a mut Table, name: &str) -> Option<&'a mut Table> {
    name.split('.').try_fold(root, |table, key| table.entry(key).or_insert(Table::new().into()).as_table_mut())
}

/// The text with `line` after each of its entries, from the last to the first, and then in a new
/// section.
fn with_line(text: &str, section: &str, line: String) -> impl Iterator<Item = String> {
    let newline = line_break(text);
    let appended = format!("{text}{newline}[{section}]{newline}{line}{newline}");
    let ends = text.match_indices('\n').map(|(at, _)| at).chain([text.len()]).collect::<Vec<_>>();
    let inserted = ends.into_iter().rev().filter_map(move |end| {
        let (before, after) = text.split_at(text[..end].trim_end_matches('\r').len());
        let last = before.rsplit('\n').next()?.trim();
        (!last.is_empty() && !last.starts_with('#')).then(|| [before, newline, &line, after].concat())
    });
    inserted.chain([appended])
}

fn first_equal(mut texts: impl Iterator<Item = String>, intended: &Table) -> Option<String> {
    texts.find(|text| text.parse::<Table>().is_ok_and(|read| read == *intended))
}

fn by_hand(line: &str, section: &str) -> CliError {
    CliError::new(Code::Usage, format!("cannot edit [{section}] in Cargo.toml, because it is not one entry per line"))
        .help(format!("write {line} there, and run the command again"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dependency_is_written_once_and_all_other_bytes_stay() {
        for (before, after) in [
            ("[dependencies]\na='1' # why\n\n# next\n[lib]\n", "[dependencies]\na='1' # why\n@\n\n# next\n[lib]\n"),
            ("\u{feff}[ \"dependencies\" ] # é", "\u{feff}[ \"dependencies\" ] # é\n@"),
            ("a = '''\n[dependencies]\n'''\n", "a = '''\n[dependencies]\n'''\n\n[dependencies]\n@\n"),
            ("[dependencies.a]\npath='a'\n", "[dependencies.a]\npath='a'\n\n[dependencies]\n@\n"),
            ("[dependencies]\nmy-pages = {git='u',tag='v1'} # {}\n", "[dependencies]\n@ # {}\n"),
            ("[dependencies.my-pages]\npath='../a b'\n", "[dependencies.my-pages]\npath='../a b'\n"),
        ] {
            let add = |text: &str| set_source(text, "dependencies", "my-pages", &at_path("../a b")).expect(text);
            let after = after.replace('@', r#"my-pages = { path = "../a b" }"#);
            assert_eq!([add(before), add(&after)], [&*after, &*after]);
            let crlf = |text: &str| text.replace('\n', "\r\n");
            assert!(!before.contains('\n') || add(&crlf(before)) == crlf(&after), "{before}");
        }
    }

    #[test]
    fn another_source_keeps_the_features_or_is_refused_with_the_line_to_write() {
        let set = |text| set_source(text, "dependencies", "a", &at_path("new"));
        assert!(set("[dependencies]\na = { path = 'old', features = ['x'] }").expect("set").contains("[\"x\"]"));
        let refusal = set("[dependencies.a]\npath = 'old'").expect_err("refused");
        assert!(refusal.text(false).contains(r#"a = { path = "new" }"#));
    }

    #[test]
    fn a_folder_is_excluded_once() {
        let excluded = "[workspace]\nexclude = [\"a\", 'b']\n";
        for text in ["[workspace]\nexclude = ['b']\n", excluded] {
            assert_eq!(exclude(text, "a").expect(text), excluded);
        }
        assert_eq!(exclude("[workspace]\n", "a").expect("edited"), "[workspace]\nexclude = [\"a\"]\n");
    }
}
