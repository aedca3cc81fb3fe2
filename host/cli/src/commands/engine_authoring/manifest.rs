//! Edits a `Cargo.toml`, and keeps its comments, its layout and its line breaks.
//!
//! `cargo add` cannot write a patch, and it would pin the version of a module.

use crate::error::{CliError, Code};
use toml_edit::{Array, DocumentMut, InlineTable, Item, Table, TableLike, Value};

/// The keys of a dependency that say where it comes from.
const SOURCE_KEYS: [&str; 7] = ["path", "git", "branch", "tag", "rev", "version", "workspace"];
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// The source of a dependency in a folder.
pub(super) fn at_path(path: &str) -> InlineTable {
    InlineTable::from_iter([("path", path)])
}

/// The line break that a text uses.
pub(super) fn line_break(text: &str) -> &'static str {
    if text.contains("\r\n") { "\r\n" } else { "\n" }
}

/// Adds a dependency to a section such as `patch.outboard`, or changes its source.
pub(super) fn set_source(text: &str, section: &str, name: &str, source: &InlineTable) -> Result<String, CliError> {
    let mut manifest = parse(text)?;
    let dependencies = table(&mut manifest, section)?;
    match dependencies.get_mut(name) {
        Some(dependency) if has_source(dependency, source) => return Ok(text.to_owned()),
        Some(dependency) => replace_source(dependency, source),
        None => drop(dependencies.insert(name, toml_edit::value(source.clone()))),
    }
    Ok(written_like(text, &manifest))
}

/// Excludes a folder from the workspace, if the manifest has one.
pub(super) fn exclude(text: &str, folder: &str) -> Result<String, CliError> {
    let mut manifest = parse(text)?;
    if !manifest.contains_key("workspace") {
        return Ok(text.to_owned());
    }
    let excluded = table(&mut manifest, "workspace")?.entry("exclude").or_insert(toml_edit::value(Array::new()));
    let excluded = excluded.as_array_mut().ok_or_else(|| wrong_type("workspace.exclude", "a list"))?;
    if excluded.iter().any(|other| other.as_str() == Some(folder)) {
        return Ok(text.to_owned());
    }
    excluded.push(folder);
    Ok(written_like(text, &manifest))
}

/// A version beside the same source is only a further requirement, so it may stay.
fn has_source(dependency: &Item, source: &InlineTable) -> bool {
    let is_equal = |key: &str| match (dependency.get(key), source.get(key)) {
        (Some(present), Some(wanted)) => present.as_str() == wanted.as_str(),
        (None, None) => true,
        (Some(_), None) | (None, Some(_)) => false,
    };
    SOURCE_KEYS.into_iter().filter(|key| *key != "version").all(is_equal)
}

/// Keeps the other keys of the dependency, such as its features.
fn replace_source(dependency: &mut Item, source: &InlineTable) {
    let Some(keys) = dependency.as_table_like_mut() else {
        // It consists of a version.
        return replace_value(dependency, source.clone().into());
    };
    for key in SOURCE_KEYS.into_iter().filter(|key| !source.contains_key(key)) {
        keys.remove(key);
    }
    for (key, value) in source {
        replace_value(keys.entry(key).or_insert(toml_edit::value(value.clone())), value.clone());
    }
    if let Some(keys) = dependency.as_inline_table_mut() {
        // The spaces depend on which key is the last one.
        keys.fmt();
    }
}

/// Keeps the spaces around the value, and the comment behind it.
fn replace_value(item: &mut Item, mut value: Value) {
    if let Some(old) = item.as_value() {
        value.decor_mut().clone_from(old.decor());
    }
    *item = Item::Value(value);
}

/// Finds or creates the table with a dotted name.
fn table<'a>(manifest: &'a mut DocumentMut, name: &str) -> Result<&'a mut dyn TableLike, CliError> {
    let mut table: &mut dyn TableLike = manifest.as_table_mut();
    for key in name.split('.') {
        if !table.contains_key(key) {
            let mut new = Table::new();
            // `[patch.outboard]` needs no line `[patch]`.
            new.set_implicit(true);
            table.insert(key, Item::Table(new));
        }
        table = table.get_mut(key).and_then(Item::as_table_like_mut).ok_or_else(|| wrong_type(name, "a table"))?;
    }
    Ok(table)
}

fn parse(text: &str) -> Result<DocumentMut, CliError> {
    text.parse().map_err(|error: toml_edit::TomlError| {
        CliError::new(Code::Usage, format!("Cargo.toml is not valid TOML: {}", error.message()))
            .help("correct the line that `cargo check` shows, and run the command again")
    })
}

/// The library writes line feeds only, and no byte order mark.
fn written_like(original: &str, manifest: &DocumentMut) -> String {
    let mark = if original.starts_with(BYTE_ORDER_MARK) { BYTE_ORDER_MARK } else { "" };
    let text = manifest.to_string().replace("\r\n", "\n").replace('\n', line_break(original));
    [mark, &text].concat()
}

fn wrong_type(name: &str, expected: &str) -> CliError {
    CliError::new(Code::Usage, format!("`{name}` in Cargo.toml is not {expected}"))
        .help("correct it, and run the command again")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks an edit with both kinds of line breaks, and that repeating it changes nothing.
    #[track_caller]
    fn assert_edit(edit: impl Fn(&str) -> Result<String, CliError>, before: &str, after: &str) {
        let edit = |text: &str| edit(text).expect(text);
        assert_eq!([edit(before), edit(after)], [after, after]);
        let crlf = |text: &str| text.replace('\n', "\r\n");
        assert!(!before.contains('\n') || edit(&crlf(before)) == crlf(after), "{before}");
    }

    #[test]
    fn a_dependency_is_written_once_and_the_rest_stays() {
        for (before, after) in [
            ("[dependencies]\na='1' # why\n\n# next\n[lib]\n", "[dependencies]\na='1' # why\n@\n\n# next\n[lib]\n"),
            ("\u{feff}[ \"dependencies\" ] # é", "\u{feff}[ \"dependencies\" ] # é\n@\n"),
            ("a = '''\n[dependencies]\n'''\n", "a = '''\n[dependencies]\n'''\n\n[dependencies]\n@\n"),
            ("[lib]\n\n[dependencies.a]\npath='a'\n", "[lib]\n\n[dependencies]\n@\n\n[dependencies.a]\npath='a'\n"),
            ("[dependencies]\nmy-pages = {git='u',tag='v1'} # {}\n", "[dependencies]\n@ # {}\n"),
            ("[dependencies]\nmy-pages = '1' # why\n", "[dependencies]\n@ # why\n"),
            ("[dependencies.my-pages]\npath='../a b'\n", "[dependencies.my-pages]\npath='../a b'\n"),
            ("dependencies = {}\n", "dependencies = { @ }\n"),
        ] {
            let add = |text: &str| set_source(text, "dependencies", "my-pages", &at_path("../a b"));
            assert_edit(add, before, &after.replace('@', r#"my-pages = { path = "../a b" }"#));
        }
    }

    #[test]
    fn another_source_keeps_the_features_and_the_form() {
        for (before, after) in [
            ("[deps]\na = { path = 'old', features = ['x'] }\n", "[deps]\na = { @, features = ['x'] }\n"),
            ("[deps]\na = { git = 'u', features = ['x'] }\n", "[deps]\na = { features = ['x'], @ }\n"),
            ("[deps.a]\n# above\npath = 'old' # why\nversion = '1'\n", "[deps.a]\n# above\n@ # why\n"),
            ("[deps]\na.workspace = true\nb = '1'\n", "[deps]\na.@\nb = '1'\n"),
        ] {
            let set = |text: &str| set_source(text, "deps", "a", &at_path("new"));
            assert_edit(set, before, &after.replace('@', r#"path = "new""#));
        }
    }

    #[test]
    fn a_patch_gets_one_header_and_any_path() {
        let path = "C:\\it's \"here\"";
        let text = set_source("[lib]\n", "patch.outboard", "a", &at_path(path)).expect("edited");
        assert!(text.starts_with("[lib]\n\n[patch.outboard]\na = "), "{text}");
        let read: toml::Table = text.parse().expect("it is TOML");
        assert_eq!(read["patch"]["outboard"]["a"]["path"].as_str(), Some(path));
    }

    #[test]
    fn a_folder_is_excluded_once() {
        for (before, after) in [
            ("[workspace]\nexclude = ['b']\n", "[workspace]\nexclude = ['b', \"a\"]\n"),
            ("[workspace]\n", "[workspace]\nexclude = [\"a\"]\n"),
            ("[package]\n", "[package]\n"),
        ] {
            assert_edit(|text| exclude(text, "a"), before, after);
        }
    }

    #[test]
    fn a_broken_manifest_is_refused_with_the_reason() {
        let refusal = |result: Result<String, CliError>| result.expect_err("refused").text(false);
        assert!(refusal(set_source("patch = 1", "patch.outboard", "a", &at_path("a"))).contains("is not a table"));
        assert!(refusal(exclude("[workspace]\nexclude = 'a'", "a")).contains("is not a list"));
        assert!(refusal(exclude("[workspace", "a")).contains("not valid TOML"));
    }
}
