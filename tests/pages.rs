//! The pages of the repository: their links, the files that they name, and the files that name them.

use outboard_test_support::{assert_no_dead_link, files_below, files_of_type, links, read, root};
use std::collections::BTreeSet;

#[test]
fn every_link_leads_to_a_file_and_to_a_heading_in_it() {
    assert_no_dead_link(&root());
}

/// Packages and the projects of engines get a copy of that directory alone.
#[test]
fn the_links_of_the_manual_stay_inside_it() {
    assert_no_dead_link(&root().join("host/docs"));
}

#[test]
fn the_index_links_to_every_page_of_the_manual() {
    let (manual, index) = (root().join("host/docs"), read("host/docs/README.md"));
    let mut missing = files_of_type(&manual, "md");
    for link in links(&index).chain(["README.md"]).filter_map(|link| link.split('#').next()) {
        missing.retain(|page| *page != manual.join(link));
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn files_that_pages_name_and_pages_that_other_files_name_exist() {
    let (files, fixtures) = (files_below(&root()), root().join("tests/fixtures"));
    let mut missing = Vec::new();
    // Fixtures never change.
    for file in files.iter().filter(|file| file.ends_with("README.md") || !file.starts_with(&fixtures)) {
        let Ok(text) = std::fs::read_to_string(file) else { continue };
        let is_page = file.extension().is_some_and(|it| it == "md");
        for word in text.split(|c: char| c.is_whitespace() || "`\"'()[],;:#".contains(c)) {
            let path = word.trim_end_matches('.').trim_start_matches(".outboard/").trim_start_matches("../");
            let is_source = path.contains('/') && (path.ends_with(".rs") || path.ends_with(".wit"));
            let is_literal = path.starts_with(char::is_alphabetic) && !path.contains(['…', '*', '{', '$']);
            // A path may leave out its first directories. The reader creates `tests/native.rs`.
            let exists = || path == "tests/native.rs" || files.iter().any(|file| file.ends_with(path));
            if (path.ends_with(".md") || is_page && is_source) && is_literal && !exists() {
                missing.push(format!("{} names {path}", file.display()));
            }
        }
    }
    assert!(missing.is_empty(), "{missing:#?}");
}

/// A node has no table of these prefixes, so this looks for strings such as "DISKFULL the disk".
#[test]
fn the_page_of_errors_has_every_prefix_that_a_node_sends_to_redis_clients() {
    let [errors, commands] = ["errors", "redis-commands"].map(|page| read(format!("host/docs/reference/{page}.md")));
    let files = ["redis", "replica", "state"].iter().flat_map(|name| files_of_type(format!("host/{name}/src"), "rs"));
    let mut prefixes = BTreeSet::new();
    for code in files.filter(|file| !file.with_extension("").iter().rev().take(2).any(|it| it == "tests")).map(read) {
        let lines = code.lines().take_while(|line| *line != "mod tests {");
        let words = lines.flat_map(|line| line.split('"').skip(1)).filter_map(|text| Some(text.split_once(' ')?.0));
        prefixes.extend(words.filter(|word| word.chars().all(char::is_uppercase)).map(str::to_owned));
    }
    assert!(prefixes.contains("DISKFULL"), "only {prefixes:?} were found");
    prefixes.retain(|word| word != "OK" && !errors.contains(&format!("{word}`")) && !commands.contains(word));
    assert!(prefixes.is_empty(), "{prefixes:?}");
}
