//! Edits two engines of `engines/examples` as their authors might.

use std::path::PathBuf;

fn main() -> std::io::Result<()> {
    edit("ledger", &[("overdraft", "credit")])?;
    edit("orders", &[("    // #[index]", "    #[index]"), ("    // note:", "    note:")])
}

fn edit(example: &str, replacements: &[(&str, &str)]) -> std::io::Result<()> {
    let file = format!("../../../engines/examples/{example}/src/lib.rs");
    println!("cargo::rerun-if-changed={file}");
    // `include!` accepts no comments on the module.
    let mut source = std::fs::read_to_string(&file)?.replace("//!", "//");
    for (old, new) in replacements {
        assert!(source.contains(old), "{file} lacks {old}");
        source = source.replace(old, new);
    }
    let out_dir = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    std::fs::write(out_dir.join(format!("{example}.rs")), source)
}
