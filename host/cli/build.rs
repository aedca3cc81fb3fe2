//! Lists the pages and pictures of the manual, which the program unpacks into engine projects.
//! They are not in `engines/embedded`, where every edit of a page would rebuild most of the tests.

use std::path::PathBuf;

fn main() -> std::io::Result<()> {
    println!("cargo::rerun-if-changed=../docs");
    let (mut folders, mut entries) = (vec!["host/docs".to_owned()], Vec::new());
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(format!("../../{folder}"))? {
            let entry = entry?;
            let path = format!("{folder}/{}", entry.file_name().display());
            if entry.file_type()?.is_dir() {
                folders.push(path);
            } else if !path.contains("/.") {
                let file = format!(r#"concat!(env!("CARGO_MANIFEST_DIR"), "/../../", {path:?})"#);
                entries.push(format!("({path:?}, include_bytes!({file})),\n"));
            }
        }
    }
    entries.sort();
    let out_dir = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    std::fs::write(out_dir.join("manual.rs"), format!("&[\n{}]", entries.concat()))
}
