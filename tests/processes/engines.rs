//! Which components the cluster accepts as engines, and how it handles a malicious one.

use crate::{OUTBOARD, title};
use outboard_tests::{Cluster, read_bytes, skip, utf8, wait_for, write_file};
use std::path::{Path, PathBuf};

const COMPONENT_HEAD: &[u8] = b"\0asm\x0d\0\x01\0";
const COMPONENT_BYTES_MAX: usize = 64 << 20;

#[test]
fn invalid_engines_are_rejected_at_push_and_the_running_engine_continues() {
    let cluster = Cluster::start(OUTBOARD, 1);
    let push = |name: &str, bytes: &[u8]| {
        let file = cluster.folder().join(name);
        write_file(&file, bytes);
        cluster.run(["engine".as_ref(), "push".as_ref(), file.as_os_str()])
    };
    push("text.wasm", b"hello").assert_exit(7).assert_stderr(["OB7003", "not a WebAssembly"]);
    push("cut.wasm", b"\0asm").assert_exit(7).assert_stderr(["OB7003"]);
    push("empty-module.wasm", b"\0asm\x01\0\0\0").assert_exit(7).assert_stderr(["OB7003"]);
    push("damaged.wasm", &[COMPONENT_HEAD, &[1, 0x7f]].concat()).assert_exit(7).assert_stderr(["OB7003"]);
    push("empty-component.wasm", COMPONENT_HEAD).assert_exit(7).assert_stderr(["OB7003", "export"]);
    push("wasi.wasm", &component_importing("wasi:cli/environment@0.2.0"))
        .assert_exit(7)
        .assert_stderr(["OB7003", "wasi:cli/environment"]);
    push("large.wasm", &padded_component(COMPONENT_BYTES_MAX + 1)).assert_exit(7).assert_stderr(["OB7003", "67108864"]);
    cluster.run(["engine", "push", "./nothing.wasm"]).assert_exit(1).assert_stderr(["OB1002", "nothing.wasm"]);
    assert_eq!(
        cluster.run(["engine", "list", "-o", "json"]).ok().document()["engines"].as_array().map(Vec::len),
        Some(1)
    );
    cluster.run(["put", "k", "v"]).ok();
}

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

#[test]
fn no_misbehaviour_of_an_engine_stops_the_nodes_or_makes_them_differ() {
    let cluster = Cluster::start(OUTBOARD, 3);
    let chaos = cluster.engine_file("chaos", outboard_test_engines::CHAOS);
    cluster.run(["put", "k", "untouched"]).ok();
    cluster.run(["limits", "set", "fuel", "1000000000"]).ok();
    cluster.run(["engine", "upgrade", &chaos]).ok();
    // A node may still have to apply the upgrade.
    wait_for("the commands of the new engine", || {
        let running = cluster.run(["engine", "inspect", "running"]);
        running.text().contains("TRAPQ -- panics").then_some(())
    });
    let writes = [
        "TRAP k",
        "SPIN k",
        "RECURSE k",
        "EAT k",
        "GARBAGE k text",
        "GARBAGE k empty",
        "GARBAGE k cut",
        "GARBAGE k two",
        "GARBAGE k deep",
        "GARBAGE k lie",
        "HUGE k 100000000",
        "BIGKEY 65537",
        "BIGVALUE k 1048833",
        "WRITEMANY 1000 1000000",
        "REJECT k ERR-refused",
    ];
    for command in writes {
        let arguments = ["call"].into_iter().chain(command.split(' '));
        cluster.run(arguments).assert_exit(7);
        assert_eq!(cluster.run(["get", "k"]).ok().text(), "untouched", "after {command}");
    }
    for command in
        ["TRAPQ", "SPINQ", "RECURSEQ", "EATQ", "GARBAGEQ lie", "HUGEQ 100000000", "WRITEQ k x", "REJECTQ ERR-no"]
    {
        let arguments = ["call", "--timeout", "20s", "--idempotent"].into_iter().chain(command.split(' '));
        let result = cluster.run(arguments);
        // On a busy machine, a read without end can still be running when its client gives up.
        let is_late = result.code == Some(5) && command == "SPINQ";
        assert!(is_late || result.code == Some(7), "{result}");
    }
    cluster.run(["call", "LOGSPAM", "noise", "100000", "100"]).ok();
    cluster.run(["put", "k", "still writable"]).ok();
    let status = cluster.settled();
    assert!(status.nodes().iter().all(|node| node.engine().starts_with("chaos ")));
    assert_eq!(cluster.run(["get", "k"]).ok().text(), "still writable");
}

#[test]
fn clients_notice_neither_a_conversion_nor_a_new_engine_that_fails() {
    let cluster = Cluster::start(OUTBOARD, 3);
    let next = cluster.engine_file("chaos-2", outboard_test_engines::CHAOS_2);
    let upgrade = || cluster.run(["engine", "upgrade", &next]).ok();
    for key in ["trap", "b", "c"] {
        cluster.run(["put", key, "old"]).ok();
    }
    upgrade().assert_stderr(["engine rollback", &title("kv")]);
    cluster.run(["put", "b", "new"]).ok();
    assert_eq!(cluster.run(["call", "DBSIZE"]).ok().text(), "3");

    // This engine fails to run any command with the key `trap`. The first one is answered by `kv`,
    // which the cluster then uses again.
    cluster.run(["put", "trap", "set by kv"]).ok();
    assert!(
        cluster.run(["engine", "status"]).ok().text().contains(&format!("returned to {}: SET failed", title("kv")))
    );
    assert_eq!(cluster.run(["get", "b"]).ok().text(), "new", "writes since the upgrade are kept");
    upgrade();
    assert_eq!(cluster.run(["get", "trap"]).ok().text(), "set by kv");
    wait_for("the cluster to use kv again", || {
        let status = cluster.run(["engine", "status"]).ok();
        status.text().contains(&format!("returned to {}: GET failed", title("kv"))).then_some(())
    });

    upgrade();
    cluster.run(["put", "d", "v"]).ok();
    assert!(cluster.run(["engine", "rollback"]).ok().text().starts_with(&format!("chaos-2 0.1.0 -> {}", title("kv"))));
    assert_eq!(["b", "d"].map(|key| cluster.run(["get", key]).ok().text().to_owned()), ["new", "v"]);
    upgrade();
    cluster.run(["engine", "finalize"]).ok();
    cluster.run(["engine", "rollback"]).assert_exit(7).assert_stderr(["no change of the engine is in progress"]);
    let history = cluster.run(["engine", "history"]).ok();
    assert_eq!(history.text().lines().count(), 4, "{}", history.text());
    cluster.settled();
}

/// Builds the smallest component that imports one instance: a type section with an empty instance
/// type, and an import section with one import of that type.
fn component_importing(name: &str) -> Vec<u8> {
    let types = [1, 0x42, 0];
    let length = u8::try_from(name.len()).expect("the name is short");
    let import = [&[1, 0x00, length][..], name.as_bytes(), &[0x05, 0]].concat();
    let import_length = u8::try_from(import.len()).ok().filter(|length| *length < 0x80).expect("the section is short");
    [COMPONENT_HEAD, &[7, types.len() as u8], &types, &[10, import_length], &import].concat()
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
