//! Builds the engines of `engines/examples` and `tests/engines/samples`. They belong to the
//! workspace, so they share the compiled libraries of the embedded engines.

use outboard_component::{Build, Built};
use outboard_tests::{read_bytes, root, write_file};
use std::path::Path;

/// Builds a package of `engines/examples`, and returns the path of its component.
pub(crate) fn example(package: &str) -> String {
    save(build(package).run().expect("the example can be built").remove(0))
}

/// Builds an engine of `tests/engines/samples`, and returns the path of its component.
pub(crate) fn sample(name: &str) -> String {
    save(build("sample-engines").run_example(name).expect("the sample can be built").remove(0))
}

/// Like [`sample`], but returns the component.
pub(crate) fn sample_bytes(name: &str) -> Vec<u8> {
    read_bytes(sample(name))
}

fn build(package: &str) -> Build {
    Build {
        manifest: root().join("Cargo.toml"),
        packages: vec![package.to_owned()],
        target_dir: Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("engines"),
        locked: true,
    }
}

/// Saves a component, and its compiled form where the program finds it.
fn save(Built { name, component }: Built) -> String {
    outboard_test_engines::admit(&outboard_test_engines::sandbox(), &component).expect("it is an engine");
    let folder = env!("CARGO_TARGET_TMPDIR");
    // Another test may be reading the file.
    let partial = tempfile::NamedTempFile::new_in(folder).expect("the target directory is writable");
    write_file(&partial, component);
    let path = format!("{folder}/{name}.wasm");
    partial.persist(&path).expect("the file can be renamed");
    path
}
