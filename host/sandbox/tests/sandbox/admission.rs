//! Which components are admitted, and which errors the others get.

use crate::common;
use crate::common::component_builder::{Command, ComponentBuilder, command};
use crate::common::{admitted, limits, reply, sandbox};
use outboard_sandbox::{AdmissionError, Applier, Digest, Limits};
use outboard_wire::command::Layout;

fn admission_error(bytes: &[u8]) -> AdmissionError {
    sandbox().admit(bytes).expect_err("it is refused")
}

fn manifest_detail(error: AdmissionError) -> String {
    let AdmissionError::Manifest { detail } = error else { panic!("{error}") };
    detail
}

#[test]
fn a_valid_component_is_admitted_with_its_manifest() {
    let bytes = ComponentBuilder::default().build();
    let component = admitted(&sandbox(), &bytes);
    assert_eq!(component.digest(), Digest::of(&bytes));
    assert_eq!(component.bytes_len(), bytes.len());
    assert_eq!(
        (component.manifest().name.as_str(), component.manifest().layout.to_string().as_str()),
        ("by-hand", "by-hand/7")
    );
    let spec = component.command(b"do").expect("found without regard to case");
    assert_eq!((spec.name.as_str(), spec.writes), ("DO", true));
    assert!(component.command(b"DONT").is_none() && component.command(b"").is_none());
    assert!(component.command(&[b'A'; 1000]).is_none());
}

#[test]
fn bytes_that_are_not_webassembly_are_rejected() {
    for bytes in [&b""[..], b"\0as", b"hello", b"\x7fELF\x02\x01\x01", &[0xFF; 100]] {
        assert_eq!(admission_error(bytes), AdmissionError::NotWasm);
    }
}

#[test]
fn the_error_for_a_core_module_names_the_command_that_converts_it() {
    let error = admission_error(&wat::parse_str("(module (func (export \"f\")))").unwrap());
    assert_eq!(error, AdmissionError::CoreModule);
    assert!(error.to_string().contains("outboard engine push"), "{error}");
}

#[test]
fn a_component_cut_short_anywhere_is_refused() {
    let whole = ComponentBuilder::default().build();
    let sandbox = sandbox();
    for end in (8..whole.len()).step_by(97) {
        let error = sandbox.admit(&whole[..end]).expect_err("a part is not the whole");
        assert!(
            matches!(error, AdmissionError::Invalid { .. } | AdmissionError::MissingExport { .. }),
            "{end}: {error}"
        );
    }
}

#[test]
fn a_component_with_any_byte_flipped_does_no_harm() {
    let whole = ComponentBuilder::default().build();
    let sandbox = sandbox();
    for place in (0..whole.len()).step_by(41) {
        let mut bytes = whole.clone();
        bytes[place] ^= 0x55;
        // Some of the changes only affect a name or a constant, so the component remains valid. It
        // must only not panic.
        let _ = sandbox.admit(&bytes);
    }
}

#[test]
fn a_component_over_the_limit_is_refused_before_anything_else() {
    let sandbox = outboard_test_engines::sandbox_with(Limits { component_bytes_max: 10, ..limits() });
    assert_eq!(sandbox.admit(&[0; 11]).expect_err("too large"), AdmissionError::TooLarge { bytes: 11, max: 10 });
    assert_eq!(sandbox.admit(&[0; 10]).expect_err("not wasm"), AdmissionError::NotWasm);
}

#[test]
fn every_foreign_import_is_named() {
    let text = r#"(component
        (import "wasi:clocks/wall-clock@0.2.3" (instance (export "now" (func (result u64)))))
        (import "wasi:random/random@0.2.3" (instance (export "get-random-u64" (func (result u64)))))
        (import "sleep" (func)))"#;
    let error = admission_error(&wat::parse_str(text).unwrap());
    let names = ["wasi:clocks/wall-clock@0.2.3", "wasi:random/random@0.2.3", "sleep"];
    assert_eq!(error, AdmissionError::ForbiddenImports { names: names.map(str::to_owned).to_vec() });
    assert!(names.iter().all(|name| error.to_string().contains(name)), "{error}");
    assert!(error.to_string().contains("wasm32-unknown-unknown"), "{error}");
}

#[test]
fn an_engine_that_also_imports_wasi_is_refused_by_that_name() {
    let mut builder = ComponentBuilder::default();
    builder.wit = builder.wit.replace("import log;", "import log; import wasi:clocks/now@0.2.3;")
        + "package wasi:clocks@0.2.3 { interface now { now: func() -> u64; } }";
    builder.imports = r#"(import "wasi:clocks/now@0.2.3" "now" (func $now (result i64)))"#.into();
    assert_eq!(
        admission_error(&builder.build()),
        AdmissionError::ForbiddenImports { names: vec!["wasi:clocks/now@0.2.3".into()] }
    );
}

#[test]
fn an_import_of_another_contract_version_has_its_own_error() {
    for name in ["outboard:engine/tables@0.9.0", "outboard:engine/tables@0.1.1", "outboard:engine/files@0.1.0"] {
        let text = format!(r#"(component (import "{name}" (instance (export "get" (func)))))"#);
        assert_eq!(
            admission_error(&wat::parse_str(text).unwrap()),
            AdmissionError::OtherContract { name: name.into() }
        );
    }
}

#[test]
fn our_interfaces_with_other_functions_are_refused() {
    for text in [
        r#"(component (import "outboard:engine/tables@0.8.0" (instance (export "drop-all" (func)))))"#,
        r#"(component (import "outboard:engine/tables@0.8.0" (instance (export "get" (func (param "x" u64))))))"#,
        r#"(component (import "outboard:engine/log@0.8.0" (func)))"#,
        r#"(component (import "outboard:engine/types@0.8.0" (instance (export "now" (func (result u64))))))"#,
    ] {
        let error = admission_error(&wat::parse_str(text).unwrap());
        assert!(matches!(error, AdmissionError::WrongImport { .. }), "{text}: {error}");
    }
}

#[test]
fn the_error_for_a_component_without_exports_names_the_first_missing_one() {
    let error = admission_error(&wat::parse_str("(component)").unwrap());
    assert_eq!(error, AdmissionError::MissingExport { name: "outboard:engine/commands@0.8.0.describe".into() });
}

/// The component was built with the SDK of the first contract. Engines that are in use must keep
/// running with every later version of the node.
#[test]
fn an_engine_of_the_first_contract_is_admitted_and_runs() {
    let sandbox = sandbox();
    let component = admitted(&sandbox, include_bytes!("contracts/kv-basic-0.1.wasm"));
    assert_eq!(component.manifest().layout, Layout::new("kv-basic", 1));
    let mut applier = Applier::new(&sandbox, component, 1);
    let mut txn = common::transaction();
    assert_eq!(applier.apply(&mut txn, common::at(1), &[b"SET", b"k", b"v"]).expect("no fault"), reply("+OK\r\n"));
    txn.commit_command();
    assert_eq!(applier.apply(&mut txn, common::at(2), &[b"GET", b"k"]).expect("no fault"), reply("$1\r\nv\r\n"));
    txn.commit_command();
    let keys = applier.apply(&mut txn, common::at(3), &[b"KEYS", b"*"]).expect("no fault");
    assert_eq!(keys, reply("*1\r\n$1\r\nk\r\n"));
}

/// Some compilers of other languages use several memories.
#[test]
fn an_engine_with_several_memories_is_admitted() {
    let fields = "(memory 1)".into();
    admitted(&sandbox(), &ComponentBuilder { fields, ..ComponentBuilder::default() }.build());
}

#[test]
fn an_export_of_another_type_is_refused_by_name() {
    let mut builder = ComponentBuilder::default();
    // The record `moment` has one field less, so the core function has one parameter less.
    builder.wit = builder.wit.replace("    seed: u64,\n", "");
    let module = builder.text().replace("(param i64 i64 i64 i32 i32)", "(param i64 i64 i32 i32)");
    let error = admission_error(&common::component_builder::component(wat::parse_str(module).unwrap(), &builder.wit));
    assert!(matches!(&error, AdmissionError::WrongExport { name, .. } if name == "apply"), "{error}");
}

#[test]
fn an_engine_that_fails_in_describe_is_rejected_with_its_last_log_line() {
    let said = r#"(import "outboard:engine/log@0.1.0" "write" (func $log (param i32 i32 i32)))"#;
    let cases = [
        ("unreachable", "trapped"),
        ("(loop (br 0)) unreachable", "ran out of fuel"),
        ("(call $log (i32.const 4) (i32.const 65) (i32.const 2)) unreachable", "trapped (OK)"),
        // `describe` can't access tables.
        ("(drop (call $delete (i32.const 0) (i32.const 0) (i32.const 1))) (i32.const 4096)", "tried to write"),
        ("(call $get (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 16)) (i32.const 4096)", "trapped"),
        // The address of the manifest is outside of the memory.
        ("(i32.const 999999)", "trapped"),
    ];
    for (describe, expected) in cases {
        let tables = r#"(import "outboard:engine/tables@0.1.0" "delete" (func $delete (param i32 i32 i32) (result i32)))
            (import "outboard:engine/tables@0.1.0" "get" (func $get (param i32 i32 i32 i32)))"#;
        let builder = ComponentBuilder {
            describe: describe.into(),
            imports: format!("{said}{tables}"),
            ..ComponentBuilder::default()
        };
        let error = admission_error(&builder.build());
        assert!(
            matches!(&error, AdmissionError::Broken { detail, .. } if detail.contains(expected)),
            "{describe}: {error}"
        );
    }
}

#[test]
fn an_engine_that_describes_itself_differently_the_second_time_is_refused() {
    let describe = "(i32.store (i32.const 4112) (i32.add (i32.load (i32.const 4112)) (i32.const 1))) (i32.const 4096)";
    assert_eq!(
        admission_error(&ComponentBuilder { describe: describe.into(), ..ComponentBuilder::default() }.build()),
        AdmissionError::UnstableManifest
    );
}

#[test]
fn an_engine_that_starts_with_more_memory_than_it_may_have_is_refused() {
    let memory = "(memory (export \"memory\") 600)".into();
    let error = admission_error(&ComponentBuilder { memory, ..ComponentBuilder::default() }.build());
    assert!(matches!(&error, AdmissionError::Broken { detail, .. } if detail.contains("memory")), "{error}");
}

#[test]
fn a_refusal_names_the_limit_that_the_component_exceeds() {
    let with = |fields: String| ComponentBuilder { fields, ..ComponentBuilder::default() }.build();
    let describing = |body: &str| {
        let fields = "(func $deep (call $deep))".into();
        ComponentBuilder { describe: body.into(), fields, ..ComponentBuilder::default() }.build()
    };
    let memory = "(memory (export \"memory\") 2000)".into();
    for (bytes, limit) in [
        (with_core_instances(300), "more than 256 core instances"),
        (with("(memory 0)".repeat(40)), "more than 32 linear memories"),
        (with("(table 0 funcref)".repeat(40)), "more than 32 function tables"),
        (with("(table 100001 funcref)".into()), "more than 100000 elements"),
        (ComponentBuilder { memory, ..ComponentBuilder::default() }.build(), "MiB of memory"),
        (with("(func $spin (loop (br 0))) (start $spin)".into()), &format!("{} units of fuel", limits().open_fuel)),
        (describing("(loop (br 0)) unreachable"), &format!("{} units of fuel", limits().apply_fuel)),
        (describing("(call $deep) unreachable"), "1 MiB of stack"),
    ] {
        let error = admission_error(&bytes);
        assert!(matches!(&error, AdmissionError::Broken { detail, .. } if detail.contains(limit)), "{limit}: {error}");
    }
    admitted(&sandbox(), &with_core_instances(100));
}

/// A valid engine, followed by an empty core module and this many instances of it.
fn with_core_instances(count: usize) -> Vec<u8> {
    const MODULE_SECTION: &[u8] = b"\x01\x08\0asm\x01\0\0\0";
    let mut bytes = ComponentBuilder::default().build();
    let payloads = wasmparser::Parser::new(0).parse_all(&bytes).map(Result::unwrap);
    let modules = payloads.filter(|payload| matches!(payload, wasmparser::Payload::ModuleSection { .. })).count();
    bytes.extend(MODULE_SECTION);
    bytes.extend([2, 4, 1, 0, u8::try_from(modules).expect("a component has few modules"), 0].repeat(count));
    bytes
}

#[test]
fn invalid_manifests_are_rejected_with_the_reason() {
    let edit = |change: fn(&mut ComponentBuilder)| {
        let mut builder = ComponentBuilder::default();
        change(&mut builder);
        manifest_detail(admission_error(&builder.build()))
    };
    let first = |change: fn(&mut Command)| {
        let mut builder = ComponentBuilder::default();
        change(&mut builder.manifest.commands[0]);
        manifest_detail(admission_error(&builder.build()))
    };
    assert!(edit(|builder| builder.manifest.name = "Kv".into()).contains("name"));
    assert!(edit(|builder| builder.manifest.name = String::new()).contains("name"));
    assert!(edit(|builder| builder.manifest.name = "a".repeat(65)).contains("name"));
    assert!(edit(|builder| builder.manifest.version = "1.2".into()).contains("version"));
    assert!(edit(|builder| builder.manifest.version = "1.2.x".into()).contains("version"));
    assert!(edit(|builder| builder.manifest.commands.clear()).contains("no command"));
    assert!(edit(|builder| builder.manifest.commands[1].name = "DO".into()).contains("two commands DO"));
    assert!(edit(|builder| builder.manifest.reads_schemas = vec![1; 65]).contains("layouts"));
    assert!(first(|command| command.name = "do".into()).contains("uppercase"));
    assert!(first(|command| command.name = "DO IT".into()).contains("uppercase"));
    assert!(first(|command| command.summary = "two\nlines".into()).contains("line"));
    assert!(first(|command| command.arguments = (3, Some(2))).contains("at least 3"));
    for keys in [(0, 1, 0), (0, 0, 1), (1, 0, 1), (2, 1, 1), (1, 1, 0), (3, 3, 1), (1, -3, 1)] {
        let mut builder = ComponentBuilder::default();
        builder.manifest.commands[0] = Command { arguments: (1, Some(2)), keys, ..command("DO", true) };
        assert!(matches!(admission_error(&builder.build()), AdmissionError::Manifest { .. }), "{keys:?}");
    }
}

#[test]
fn manifests_at_the_bounds_are_admitted() {
    let mut builder = ComponentBuilder::default();
    builder.manifest.name = "0-a".into();
    builder.manifest.version = "1.2.3-rc.1+build.5".into();
    builder.manifest.reads_schemas = vec![1, 2, 3];
    builder.manifest.commands = vec![
        Command { keys: (1, -1, 2), ..command("MSET", true) },
        Command { keys: (1, 1, 1), arguments: (1, Some(1)), ..command("JSON.GET", false) },
    ];
    let component = admitted(&sandbox(), &builder.build());
    assert_eq!(component.manifest().reads, [1, 2, 3].map(|number| Layout::new("0-a", number)));
    assert_eq!(component.command(b"json.get").map(|spec| spec.keys.first), Some(1));
}

#[test]
fn features_that_could_differ_between_machines_are_refused() {
    let cases = [
        ("(func (param v128) (result v128) (i32x4.relaxed_trunc_f32x4_s (local.get 0)))", "relaxed"),
        ("(func (drop (memory.atomic.notify (i32.const 0) (i32.const 0))))", "thread"),
        ("(type (struct))", "gc"),
        ("(tag)", "exception"),
    ];
    for (fields, word) in cases {
        let sound =
            wat::parse_str(ComponentBuilder { fields: fields.into(), ..ComponentBuilder::default() }.text()).unwrap();
        // The component is encoded by hand, because the library would refuse some of these features
        // itself.
        let mut component = b"\0asm\x0d\0\x01\0\x01".to_vec();
        let mut length = sound.len();
        while length >= 0x80 {
            component.push((length & 0x7f) as u8 | 0x80);
            length >>= 7;
        }
        component.push(length as u8);
        component.extend(sound);
        let error = admission_error(&component);
        let AdmissionError::Invalid { detail } = error else { panic!("{fields}: {error}") };
        assert!(detail.contains(word), "{fields}: {detail}");
    }
}

#[test]
fn the_environment_changes_with_what_decides_an_outcome_and_with_nothing_else() {
    let environment = |limits: Limits| outboard_test_engines::sandbox_with(limits).environment();
    let usual = environment(limits());
    assert_eq!(usual, environment(limits()));
    assert_eq!(usual, environment(Limits { component_bytes_max: 1, log_lines_max: 1, ..limits() }));
    assert_ne!(usual, environment(Limits { apply_fuel: 1, ..limits() }));
    assert_ne!(usual, environment(Limits { memory_bytes_max: 1 << 20, ..limits() }));
}
