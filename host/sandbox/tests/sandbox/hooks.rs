//! The optional interfaces, in components that know only `wit/engine.wit`.

use crate::common::component_builder::{component, escaped};
use crate::common::{self, admitted, reply, sandbox};
use outboard_sandbox::{AdmissionError, Applier, Component, Outcome};
use outboard_wire::hooks::{Hook, HookCall};

const WIT: &str = include_str!("../../../../wit/engine.wit");

/// The contract, with these exports in the world `engine`.
fn contract(exports: &str) -> String {
    let wit = WIT.lines().filter(|line| !line.contains("///")).take_while(|line| !line.contains("complete-engine"));
    wit.collect::<Vec<_>>().join("\n").replace("world engine {", &format!("world engine {{ {exports}"))
}

/// An engine with one read, which replies `+OK`. Its `counts` has as many expiries as the number of
/// the database, and returns the cursor that it gets.
fn engine(wit: &str, command: &str) -> Vec<u8> {
    let words = |words: &[usize]| escaped(&words.iter().flat_map(|it| (*it as u32).to_le_bytes()).collect::<Vec<_>>());
    let manifest = words(&[64, 1, 65, 5, 64, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 384, 1]);
    let (spec, results) = (words(&[75, command.len()]), words(&[0, 1, 0, 70, 5]));
    let call = "i64 i64 i64 i32 i32 i32 i32 i32 i32 i32";
    let count = "(i32.store (i32.const 264) (local.get 3)) (i32.store (i32.const 272) (local.get 5))
        (i32.store (i32.const 276) (local.get 6)) (i32.store (i32.const 280) (local.get 7)) (i32.const 256)";
    let exports = [
        ("commands#describe", "", "(i32.const 128)"),
        ("commands#describe-tables", "", "(i32.const 0)"),
        ("commands#apply", call, "(i32.const 24)"),
        ("commands#query", call, "(i32.const 24)"),
        ("conversion#convert", &"i32 ".repeat(8), "unreachable"),
        ("conversion#records", &"i32 ".repeat(5), "unreachable"),
        ("conversion#exceptions", &"i32 ".repeat(6), "unreachable"),
        ("counts#offered", "", "(i32.const 16)"),
        ("counts#count", "i64 i64 i64 i32 i32 i32 i32 i32", count),
    ]
    .map(|(name, params, body)| {
        let name = name.replace('#', "@0.8.0#");
        format!("(func (export \"outboard:engine/{name}\") (param {params}) (result i32) {body})")
    })
    .concat();
    let module = format!(
        r#"(module
        (memory (export "memory") 1)
        (data (i32.const 16) "{results}")
        (data (i32.const 64) "a1.0.0+OK\r\n{command}")
        (data (i32.const 128) "{manifest}")
        (data (i32.const 384) "{spec}")
        (func (export "cabi_realloc") (param i32 i32 i32 i32) (result i32) (i32.const 512))
        (func (export "outboard:engine/commands@0.8.0#open"))
        {exports})"#
    );
    component(wat::parse_str(module).expect("the module is valid"), wit)
}

fn hooks(component: &Component) -> Vec<Hook> {
    Hook::all().filter(|hook| component.hook(*hook).is_some()).collect()
}

/// Checks that an engine can count only its expiries, and lets it do that.
fn count_expiries(engine: &[u8]) -> Outcome {
    let sandbox = sandbox();
    let component = admitted(&sandbox, engine);
    assert_eq!(hooks(&component), [Hook::CountExpiries]);
    assert!(component.manifest().listed_commands().all(|spec| spec.name == "DO"));
    let words = HookCall::CountExpiries { cursor: Some(b"on") }.words();
    let words: Vec<&[u8]> = words.iter().map(|word| &word[..]).collect();
    Applier::new(&sandbox, component, 1).apply(&mut common::transaction(), common::at(1), &words).expect("no fault")
}

#[test]
fn the_smallest_engine_has_no_hooks() {
    let component = admitted(&sandbox(), &engine(&contract(""), "DO"));
    assert_eq!((hooks(&component), component.format_level()), (Vec::new(), 9));
}

#[test]
fn a_call_reaches_the_typed_export_or_else_the_command_of_earlier_contracts() {
    assert_eq!(count_expiries(&engine(&contract("export counts;"), "DO")), reply("*2\r\n:0\r\n$2\r\non\r\n"));
    assert_eq!(count_expiries(&engine(&contract(""), Hook::CountExpiries.command())), reply("+OK\r\n"));
}

#[test]
fn an_interface_must_be_whole_have_its_types_and_replace_its_commands() {
    let wit = contract("export counts;");
    let refusal = |wit: &str, command| sandbox().admit(&engine(wit, command)).expect_err("it is refused");
    let name = "outboard:engine/counts@0.8.0.offered".to_owned();
    assert_eq!(
        refusal(&wit.replace("offered: func() -> list<counted>;", ""), "DO"),
        AdmissionError::MissingExport { name }
    );
    let other = refusal(&wit.replace("result<tally, string>", "result<u64, string>"), "DO");
    assert!(matches!(&other, AdmissionError::WrongExport { name, .. } if name == "counts.count"), "{other}");
    let both = refusal(&wit, Hook::CountExpiries.command()).to_string();
    assert!(both.contains("both the export `counts.count` and the command"), "{both}");
}
