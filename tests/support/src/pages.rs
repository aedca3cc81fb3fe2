//! Checks the links of Markdown pages, and the generated parts of the reference.
//!
//! A generated part stands between `<!-- NAME: begin -->` and `<!-- NAME: end -->`. The names of
//! the tests that generate them begin with `the_reference_`, so one command updates all pages:
//!
//! ```text
//! UPDATE_REFERENCE=1 cargo test the_reference_
//! ```

use crate::files::{files_of_type, read, root};
use std::path::{Component, Path};

/// Asserts that the marked part of a page in `host/docs/reference` is this text, or updates it.
pub fn assert_generated(page: &str, part: &str, text: &str) {
    let file = root().join("host/docs/reference").join(page);
    let (old, begin, end) = (read(&file), format!("<!-- {part}: begin -->\n"), format!("<!-- {part}: end -->"));
    let (before, rest) = old.split_once(&begin).expect(&begin);
    let (present, after) = rest.split_once(&end).expect(&end);
    if present != text {
        let may_update = std::env::var_os("UPDATE_REFERENCE").is_some();
        assert!(may_update, "{page} is out of date; run UPDATE_REFERENCE=1 cargo test the_reference_");
        std::fs::write(file, [before, &begin, text, &end, after].concat()).expect("the page is writable");
    }
}

/// Formats a Markdown table.
pub fn table<const N: usize>(header: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let rows = [header, ["---"; N]].map(|row| row.map(str::to_owned)).into_iter().chain(rows);
    rows.map(|row| format!("| {} |\n", row.map(|cell| cell.replace('|', "\\|")).join(" | "))).collect()
}

/// Asserts that every link of the pages below a directory leads to a file in that directory, and to
/// a heading in that file. Links to other sites are not checked.
pub fn assert_no_dead_link(folder: &Path) {
    let mut dead = Vec::new();
    for page in files_of_type(folder, "md") {
        let name = page.strip_prefix(folder).expect("it was found there");
        for link in links(&read(&page)) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if path.is_empty() { page.clone() } else { page.with_file_name(path) };
            let steps_up = Path::new(path).components().filter(|step| *step == Component::ParentDir).count();
            let is_inside = steps_up < name.iter().count() && target.starts_with(folder) && target.exists();
            if !is_inside || !anchor.is_empty() && !anchors(&read(&target)).any(|it| it == anchor) {
                dead.push(format!("{} links to {link}", name.display()));
            }
        }
    }
    assert!(dead.is_empty(), "these links lead to nothing inside {}: {dead:#?}", folder.display());
}

/// The lines of a page outside its blocks of code.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    page.split("```").step_by(2).flat_map(str::lines)
}

/// The targets of a page's links and pictures, except those on other sites.
pub fn links(page: &str) -> impl Iterator<Item = &str> {
    let starts = prose(page).flat_map(|line| line.split("](").skip(1).chain(line.split("src=\"").skip(1)));
    starts.filter_map(|rest| rest.split([')', '"']).next()).filter(|link| !link.contains("://"))
}

/// The anchors that GitHub gives the headings of a page.
fn anchors(page: &str) -> impl Iterator<Item = String> {
    let headings = prose(page).filter_map(|line| line.strip_prefix('#')?.trim_start_matches('#').strip_prefix(' '));
    headings.map(|heading| {
        heading.to_lowercase().replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "").replace(' ', "-")
    })
}
