//! An author's sandbox reuses the machine code of functions, and gets the same code as a node.

use std::fs;

use crate::common::component_builder::ComponentBuilder;
use crate::common::limits;
use outboard_sandbox::{Digest, Sandbox};

#[test]
fn the_machine_code_is_a_node_s_with_kept_missing_or_damaged_functions() {
    let folder = tempfile::tempdir().expect("a folder");
    let functions = folder.path().join("functions");
    let compiled = |is_for_author: bool, engine: &[u8]| {
        let cache = tempfile::tempdir().expect("a folder");
        let sandbox = Sandbox::new(limits(), Some(cache.path().to_owned())).expect("a sandbox");
        let sandbox = if is_for_author { sandbox.for_author(Some(functions.clone())) } else { sandbox };
        sandbox.admit(engine).expect("an engine");
        fs::read(sandbox.compiled_file(Digest::of(engine)).expect("a cache").0).expect("it is saved")
    };
    let version = |number: u32| {
        let apply = format!("(call $ok (i32.const 64) (i32.const {number}))");
        ComponentBuilder { apply, ..ComponentBuilder::default() }.build()
    };
    let mut sizes = Vec::new();
    for number in [5, 6, 7, 5] {
        assert!(compiled(true, &version(number)) == compiled(false, &version(number)), "{number}");
        sizes.push(fs::metadata(&functions).expect("the functions are kept").len());
    }
    assert_eq!(sizes[0], sizes[3], "the functions of earlier versions are dropped");

    let mut damaged = fs::read(&functions).expect("it exists");
    damaged[100..].iter_mut().step_by(50).for_each(|byte| *byte ^= 1);
    fs::write(&functions, damaged).expect("written");
    assert!(compiled(true, &version(5)) == compiled(false, &version(5)));
}
