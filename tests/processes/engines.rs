//! The cluster accepts large components and core modules as engines. `tests/scripts/engines` has
//! the invalid and the malicious ones.

use crate::OUTBOARD;
use outboard_tests::{Cluster, read_bytes, skip, utf8, write_file};
use std::path::{Path, PathBuf};

const COMPONENT_HEAD: &[u8] = b"\0asm\x0d\0\x01\0";

#[test]
fn a_component_of_many_megabytes_is_compiled_apart_from_the_node() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let file = cluster.folder().join("large.wasm");
    // A component can end with any number of custom sections.
    let component = cluster.folder().join("kv.wasm");
    cluster.run(["engine".as_ref(), "extract".as_ref(), "kv".as_ref(), component.as_os_str()]).ok();
    let padding = &padded_component(40 << 20)[COMPONENT_HEAD.len()..];
    let component = [&read_bytes(&component)[..], padding].concat();
    write_file(&file, component);
    cluster.run(["engine".as_ref(), "upgrade".as_ref(), file.as_os_str()]).ok();
    cluster.run(["put", "k", "v"]).ok();
    let compiled = cluster.dir(1).join("compiled");
    let names = std::fs::read_dir(compiled).expect("the directory").map(|file| file.expect("a file").file_name());
    let names: Vec<_> = names.map(|name| name.into_string().expect("UTF-8")).collect();
    assert!(names.iter().all(|name| name.ends_with(".compiled")), "{names:?}");
}

#[test]
fn a_core_module_built_with_the_sdk_is_converted_to_a_component() {
    let Some(module) = core_module("kv") else { return skip("the core module of kv in the target directory") };
    let bytes = read_bytes(&module);
    assert!(bytes.starts_with(b"\0asm\x01\0\0\0"), "the file is not a core module");
    let cluster = Cluster::start_with(OUTBOARD, 1, "kv-basic");
    let module = utf8(&module);
    let pushed = cluster.run(["engine", "push", module, "-o", "json"]).ok().document();
    assert_eq!(pushed["engine"]["name"], "kv");
    let digest = pushed["engine"]["digest"].as_str().expect("the output contains the digest");
    // The same component is embedded in the program.
    let embedded = cluster.run(["engine", "inspect", "kv", "-o", "json"]).ok().document();
    assert_eq!(embedded["digest"], digest);
    cluster.run(["engine", "upgrade", &digest[..8]]).ok();
    assert_eq!(cluster.run(["call", "INCR", "n"]).ok().text(), "1");
}

/// Builds a component of this size that contains only a custom section.
fn padded_component(bytes: usize) -> Vec<u8> {
    // Section 0, its length as five bytes of LEB128, a name of one letter, zeros.
    let body = bytes - COMPONENT_HEAD.len() - 6;
    let mut component = [COMPONENT_HEAD, &[0]].concat();
    for index in 0..5 {
        let more = if index < 4 { 0x80 } else { 0 };
        component.push((body >> (7 * index)) as u8 & 0x7f | more);
    }
    component.extend_from_slice(&[1, b'x']);
    component.resize(bytes, 0);
    component
}

/// Finds the core module of an engine, which the build leaves in the target directory next to the
/// profiles.
fn core_module(name: &str) -> Option<PathBuf> {
    let target = Path::new(OUTBOARD).ancestors().nth(2)?;
    let engines = if cfg!(debug_assertions) { "engines" } else { "engines-lto" };
    let module = target.join(engines).join("wasm32-unknown-unknown/release").join(format!("{name}.wasm"));
    module.is_file().then_some(module)
}
