//! What a component declares about the tables that its conversions do not keep.

use std::collections::BTreeMap;

use crate::common::component_builder::{component, escaped};
use crate::common::{admitted, sandbox};
use outboard_sandbox::{AdmissionError, Fate};
use outboard_wire::command::{Conversion, Layout};

const WIT: &str = include_str!("../../../../wit/engine.wit");

/// Returns the declared exceptions for a conversion from layout 1, and none for the other one.
const FROM_LAYOUT_1: &str = "(select (i32.const 16) (i32.const 24) (i32.eq (local.get 2) (i32.const 1)))";

fn words(words: impl IntoIterator<Item = u32>) -> String {
    escaped(&words.into_iter().flat_map(u32::to_le_bytes).collect::<Vec<_>>())
}

/// An engine that converts between `a/1` and `a/2`. `body` is that of its export `exceptions`, if
/// it has one. The list of `declared` tables and fates is at address 16.
fn engine(body: Option<&str>, declared: &[[u32; 2]]) -> Vec<u8> {
    let (name, version, command) = ([64, 1], [65, 5], [70, 2]);
    let layout = |number| [name[0], name[1], number];
    let (reads, converts, publishes, commands) = ([0, 0], [256, 2], [0; 4], [384, 1]);
    let manifest = [&name[..], &version, &layout(2), &reads, &converts, &publishes, &[0, 1, 0], &commands].concat();
    let manifest = words(manifest);
    let conversions = words([1, 2, 2, 1].into_iter().flat_map(layout));
    let command = words(command);
    let list = words([1024, u32::try_from(declared.len()).expect("a short list")]);
    let declared = words(declared.concat());
    let export = |name: &str, params: &str, rest: &str| {
        format!("(func (export \"outboard:engine/{}\") (param {params}) {rest})", name.replace('#', "@0.8.0#"))
    };
    let unused = "(result i32) unreachable";
    let call = "i64 i64 i64 i32 i32 i32 i32 i32 i32 i32";
    let exports = [
        export("commands#describe", "", "(result i32) (i32.const 128)"),
        export("commands#open", "", ""),
        export("commands#apply", call, unused),
        export("commands#query", call, unused),
        export("conversion#convert", &"i32 ".repeat(8), unused),
        export("conversion#records", &"i32 ".repeat(5), unused),
        body.map(|body| export("conversion#exceptions", &"i32 ".repeat(6), &format!("(result i32) {body}")))
            .unwrap_or_default(),
    ]
    .concat();
    let module = format!(
        r#"(module
        (import "outboard:engine/tables@0.8.0" "get" (func $get (param i32 i32 i32 i32)))
        (memory (export "memory") 1)
        (data (i32.const 16) "{list}")
        (data (i32.const 64) "a1.0.0DO")
        (data (i32.const 128) "{manifest}")
        (data (i32.const 256) "{conversions}")
        (data (i32.const 384) "{command}")
        (data (i32.const 1024) "{declared}")
        (func (export "cabi_realloc") (param i32 i32 i32 i32) (result i32) (i32.const 512))
        {exports})"#
    );
    let is_kept =
        |line: &&str| !line.contains("describe-tables") && (body.is_some() || !line.contains("exceptions: func"));
    let wit = WIT.lines().filter(|line| !line.contains("///")).filter(is_kept).collect::<Vec<_>>().join("\n");
    component(wat::parse_str(module).expect("the module is valid"), &wit)
}

fn conversion(source: u32, target: u32) -> Conversion {
    Conversion { source: Layout::new("a", source), target: Layout::new("a", target) }
}

fn refusal(bytes: &[u8]) -> AdmissionError {
    sandbox().admit(bytes).expect_err("it is refused")
}

#[test]
fn each_conversion_has_its_own_exceptions() {
    let component = admitted(&sandbox(), &engine(Some(FROM_LAYOUT_1), &[[7, 0], [1 << 31, 1], [3, 2]]));
    let declared = BTreeMap::from([(7, Fate::Rebuilt), (1 << 31, Fate::Altered), (3, Fate::Dropped)]);
    assert_eq!(component.exceptions(&conversion(1, 2)), Some(&declared));
    assert_eq!(component.exceptions(&conversion(2, 1)), Some(&BTreeMap::new()));
    assert_eq!(component.exceptions(&conversion(1, 3)), None);
}

#[test]
fn a_component_without_the_export_is_admitted_and_cannot_declare_anything() {
    let component = admitted(&sandbox(), &engine(None, &[]));
    assert!(component.manifest().converts.contains(&conversion(1, 2)));
    assert_eq!(component.exceptions(&conversion(1, 2)), None);
}

#[test]
fn a_conversion_has_at_most_4096_exceptions() {
    let declaring = |count| engine(Some(FROM_LAYOUT_1), &(0..count).map(|table| [table, 2]).collect::<Vec<_>>());
    assert_eq!(admitted(&sandbox(), &declaring(4096)).exceptions(&conversion(1, 2)).map(BTreeMap::len), Some(4096));
    let error = refusal(&declaring(4097)).to_string();
    assert!(error.contains("from a/1 to a/2 declares more than 4096 exceptions"), "{error}");
}

#[test]
fn a_table_has_only_one_fate() {
    let error = refusal(&engine(Some(FROM_LAYOUT_1), &[[5, 0], [6, 0], [5, 2]])).to_string();
    assert!(error.contains("from a/1 to a/2 declares two exceptions for table 5"), "{error}");
}

#[test]
fn an_engine_that_fails_in_exceptions_is_refused() {
    let reads = "(call $get (i32.const 0) (i32.const 0) (i32.const 1) (i32.const 32)) (i32.const 24)";
    let unknown_fate = FROM_LAYOUT_1;
    for body in ["unreachable", "(loop (br 0)) unreachable", reads, unknown_fate] {
        let error = refusal(&engine(Some(body), &[[0, 3]]));
        assert!(matches!(error, AdmissionError::Broken { what: "`exceptions` failed", .. }), "{body}: {error}");
    }
}

#[test]
fn the_sdk_exports_what_an_engine_declares() {
    let component = admitted(&sandbox(), outboard_embedded::REDIS);
    for name in ["kv", "kv-basic"] {
        let (kv, redis) = (Layout::new(name, 1), Layout::new("redis", 1));
        let forward = Conversion { source: kv.clone(), target: redis.clone() };
        assert_eq!(component.exceptions(&forward), Some(&BTreeMap::new()));
        let back = component.exceptions(&Conversion { source: redis, target: kv }).expect("it has the conversion");
        let (keys, expiries, parts, scripts) = (1 << 31, 1, 2, 64);
        let fates = [keys, expiries, parts, scripts].map(|table| back.get(&table).copied());
        assert_eq!(fates, [None, Some(Fate::Rebuilt), Some(Fate::Dropped), Some(Fate::Dropped)]);
    }
}
