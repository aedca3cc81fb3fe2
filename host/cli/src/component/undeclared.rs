//! Finds the tables of an engine that are not in its `tables`. One that has the number of a declared
//! table is refused, and the others get a warning when they are built.
//!
//! A constant that describes an old layout for a conversion may have any number, and the component
//! does not tell it from others. So in an engine with conversions, a table counts only if the source
//! is at hand and calls its `get`, `put` or `delete`.

use std::path::{Path, PathBuf};

use super::marks::{Marks, Undeclared};
use super::sources::Sources;
use crate::error::{CliError, Code};
use crate::hint::hint;
use outboard_tables::INDEX_TABLES;

/// Refuses a component in which two tables have one number. With the folder of its `project`, the
/// error has the names of both.
pub(crate) fn check(component: &[u8], project: Option<&Path>) -> Result<(), CliError> {
    let Some(marks) = Marks::of(component) else { return Ok(()) };
    // Without a base, the code of all crates uses the same tables.
    for table in accessed(&marks, project).filter(|table| marks.base_files.is_empty() || is_own(&marks, table)) {
        for declared in &marks.declared {
            let other = match table.number.checked_sub(declared.number) {
                Some(0) => "the declared table",
                Some(INDEX_TABLES) if declared.has_rows => "the indexes of the declared table",
                Some(_) | None => continue,
            };
            let (title, name) = (title(table, constant(table, project).as_ref()), declared.name);
            let message = format!("{title} has the number of {other} {name}, so each would damage the other's records");
            let help = "declare it in `tables` of engine!, with a number of its own";
            return Err(CliError::new(Code::NotAnEngine, message).help(help));
        }
    }
    Ok(())
}

/// Warns about each undeclared table of the project's own crate.
pub(crate) fn warn(component: &[u8], project: &Path) {
    let Some(marks) = Marks::of(component) else { return };
    for table in accessed(&marks, Some(project)).filter(|table| is_own(&marks, table)) {
        let constant = constant(table, Some(project));
        let title = title(table, constant.as_ref());
        let (name, kind) = constant.unwrap_or_else(|| ("NAME".to_owned(), "Table<T>".to_owned()));
        let advice = match table.number {
            number if number / INDEX_TABLES == 1 => "the numbers 1,000 to 1,999 cannot be declared".to_owned(),
            number => format!("replace it by this line in engine!: tables: {{ {name}: {kind} = {number} }},"),
        };
        hint!("warning: {title} is not declared, so upgrades do not check its number and type; {advice}");
    }
}

/// The undeclared tables that commands read or write.
fn accessed<'a>(marks: &'a Marks<'a>, project: Option<&'a Path>) -> impl Iterator<Item = &'a Undeclared<'a>> {
    marks.undeclared.iter().filter(move |table| {
        let is_called = |((name, _), file): ((String, String), PathBuf)| {
            let files = Sources::read(sources(&file)).into_files();
            files.filter_map(|file| std::fs::read_to_string(file).ok()).any(|source| accesses(&source, &name))
        };
        !marks.converts || constant(table, project).zip(source_file(table, project)).is_some_and(is_called)
    })
}

fn accesses(source: &str, constant: &str) -> bool {
    let lines = source.lines().map(|line| line.split("//").next().unwrap_or(line).trim());
    let code = lines.collect::<Vec<_>>().join(" ").replace(" .", ".");
    ["get", "put", "delete"].iter().any(|method| {
        let is_whole = |at: usize| !code[..at].ends_with(|last: char| last.is_alphanumeric() || last == '_');
        code.match_indices(&format!("{constant}.{method}(")).any(|(at, _)| is_whole(at))
    })
}

/// Whether a table certainly belongs to the exported engine, and not to a base or a library.
fn is_own(marks: &Marks<'_>, table: &Undeclared<'_>) -> bool {
    let folder = sources(marks.file);
    if marks.base_files.iter().any(|base| sources(base) == folder) {
        return table.file == marks.file && !marks.base_files.contains(&table.file);
    }
    let is_within = |folder: &Path| Path::new(table.file).starts_with(folder);
    let nearer_base = |base: &&str| is_within(sources(base)) && sources(base).starts_with(folder);
    // Every path begins with the empty one, also those of other crates.
    let is_in_crate = if folder == Path::new("") { sources(table.file) == folder } else { is_within(folder) };
    is_in_crate && !marks.base_files.iter().any(nearer_base)
}

/// The folder with the sources of the crate that has this file.
fn sources(file: &(impl AsRef<Path> + ?Sized)) -> &Path {
    let file = file.as_ref();
    file.ancestors().find(|folder| folder.ends_with("src")).or(file.parent()).unwrap_or(file)
}

fn title(Undeclared { file, line, number }: &Undeclared<'_>, constant: Option<&(String, String)>) -> String {
    let name = constant.map(|(name, _)| format!("{name} = ")).unwrap_or_default();
    format!("{name}Table::new({number}) at {file}:{line}")
}

/// The paths of a build are relative to the workspace, which the project is in.
fn source_file(table: &Undeclared<'_>, project: Option<&Path>) -> Option<PathBuf> {
    project?.ancestors().map(|folder| folder.join(table.file)).find(|file| file.is_file())
}

/// The name and the type of a table's constant.
fn constant(table: &Undeclared<'_>, project: Option<&Path>) -> Option<(String, String)> {
    let source = std::fs::read_to_string(source_file(table, project)?).ok()?;
    constant_at(&source, table.line as usize)
}

fn constant_at(source: &str, line: usize) -> Option<(String, String)> {
    let before = source.lines().take(line).collect::<Vec<_>>().join(" ");
    let (before, _) = before[..before.rfind("::new")?].rsplit_once('=')?;
    let (_, item) = ["const ", "static "].iter().filter_map(|word| before.rsplit_once(word)).max()?;
    let (name, kind) = item.split_once(':').filter(|_| !item.contains(['=', '{']))?;
    Some((name.trim().to_owned(), kind.trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_belongs_to_the_engine_in_whose_crate_it_is() {
        for (engine, base, file, expected) in [
            ("src/lib.rs", ".outboard/engines/kv-commands/src/lib.rs", "src/orders/mod.rs", true),
            ("src/lib.rs", ".outboard/engines/kv-commands/src/lib.rs", ".outboard/engines/kv-commands/src/a.rs", false),
            ("gifts/src/lib.rs", "shop/src/lib.rs", "shop/src/lib.rs", false),
            ("lib.rs", "shop/src/lib.rs", "shop/src/lib.rs", false),
            ("src/lib.rs", "src/shop.rs", "src/lib.rs", true),
            ("src/lib.rs", "src/shop.rs", "src/tables.rs", false),
            ("src/lib.rs", "src/lib.rs", "src/lib.rs", false),
        ] {
            let marks =
                Marks { file: engine, base_files: vec![base], declared: vec![], converts: false, undeclared: vec![] };
            assert_eq!(is_own(&marks, &Undeclared { file, line: 1, number: 0 }), expected, "{file} in {engine}");
        }
    }

    #[test]
    fn a_conversion_does_not_access_the_table_that_it_decodes() {
        assert!(accesses("return OLD\n    .get(store, key);", "OLD") && accesses("(tables::OLD.put(store", "OLD"));
        assert!(!accesses("pieces.get(&OLD); OLD.unpack(value); SOLD.put(store); // OLD.get(store)", "OLD"));
    }

    #[test]
    fn the_constant_is_found_in_the_source() {
        let source =
            "static A: u8 = 0;\npub const TOTALS: Table<Vec<u8>> =\n    Table::new(0);\nlet b = Table::new(1);";
        assert_eq!(constant_at(source, 3), Some(("TOTALS".to_owned(), "Table<Vec<u8>>".to_owned())));
        assert_eq!(constant_at(source, 4), None);
    }
}
