//! Changes of a key type that need no code, and the way back from them and from a new encoding.

#[allow(unreachable_pub, missing_docs, reason = "a module is a crate of its own")]
mod items;
mod model;
mod stored;

use std::panic::{AssertUnwindSafe, catch_unwind};

use outboard_sdk::Engine;
use outboard_sdk::testing::{TestEngine, continue_script, run_script};

use self::items::*;
use crate::harness::{Value, ask, assert_nothing_is_left};

/// An engine with the items `a` and `b` in database 9.
fn with_items(engine: &'static Engine) -> TestEngine {
    run_script(engine, ".limits full\n.select 9\nSAVE a 'count=1 tags=7' => OK\nSAVE b 'count=2 state=Held' => OK")
}

fn show(engine: &mut TestEngine, key: &str) -> String {
    if engine.run(&format!("EXISTS {key}")) == "(integer) 0" {
        return "none".to_owned();
    }
    let reply = ask(engine, &["SHOW", key]);
    assert!(!reply.is_error(), "{key}: {reply:?}");
    String::from_utf8_lossy(reply.bytes()).into_owned()
}

/// Upgrades to an engine, or rolls back without one. The error is the refusal.
fn change(engine: &mut TestEngine, to: Option<&'static Engine>, allowed: &[&str]) -> Result<(), String> {
    allowed.iter().for_each(|word| engine.allow_loss(word));
    let changed = catch_unwind(AssertUnwindSafe(|| match to {
        Some(to) => engine.upgrade(to),
        None => engine.rollback(),
    }));
    changed.map_err(|panic| panic.downcast_ref::<String>().cloned().unwrap_or_default())
}

#[track_caller]
fn assert_refused(engine: &mut TestEngine, to: Option<&'static Engine>, reason: &str) {
    let refusal = change(engine, to, &[]).expect_err("the change is refused");
    assert!(refusal.contains(reason), "{refusal}");
}

/// The encoding and the hash of each form that has keys.
fn forms(engine: &TestEngine) -> Vec<Vec<u8>> {
    let counts = engine.tables().records().filter(|(table, key, _)| table % 4 == 3 && key.starts_with(b"\xfe\x04item"));
    let mut forms: Vec<Vec<u8>> = counts.map(|(_, key, _)| key[6..].to_vec()).collect();
    forms.sort();
    forms.dedup();
    forms
}

#[test]
fn new_fields_variants_names_and_another_order_need_no_code() {
    let mut engine = with_items(&plain::ENGINE);
    engine.upgrade(&rich::ENGINE);
    assert_eq!(show(&mut engine, "a"), "count=1 limit=3 note= state=Open tags=7");
    continue_script(&mut engine, "SAVE b 'note=hi state=Gone tags=1/2'  => OK");
    assert_eq!(show(&mut engine, "b"), "count=2 limit=3 note=hi state=Gone tags=1/2");
}

#[test]
fn a_key_keeps_the_default_that_it_got_first() {
    let mut engine = with_items(&plain::ENGINE);
    engine.upgrade(&limited::ENGINE);
    engine.upgrade(&rich::ENGINE);
    assert_eq!(show(&mut engine, "a"), "count=1 limit=5 note= state=Open tags=7");
}

#[test]
fn the_change_can_happen_while_the_module_is_away() {
    let mut engine = with_items(&released_plain::ENGINE);
    engine.upgrade(&redis_engine::ENGINE);
    engine.upgrade(&reordered::ENGINE);
    assert_eq!(show(&mut engine, "b"), "count=2 state=Held tags=");
}

#[test]
fn a_new_field_without_a_default_is_refused_with_the_way_out() {
    let reason = "the field limit has no default; a new field must be an Option or have #[added]";
    assert_refused(&mut with_items(&plain::ENGINE), Some(&careless::ENGINE), reason);
}

#[test]
fn until_a_rollback_values_are_stored_for_the_old_engine_if_they_fit() {
    for new in [&noted::ENGINE, &rich::ENGINE, &checked::ENGINE] {
        let mut engine = with_items(&released_plain::ENGINE);
        let before = forms(&engine);
        engine.upgrade(new);
        continue_script(&mut engine, "SAVE a count=5 => OK\nATTACH b x => OK");
        assert_eq!(forms(&engine), before);
    }
}

#[test]
fn a_rollback_converts_back_for_a_released_engine_in_all_databases_and_in_several_steps() {
    for new in [&noted::ENGINE, &checked::ENGINE] {
        let mut engine = with_items(&released_plain::ENGINE);
        let before = forms(&engine);
        engine.upgrade(new);
        continue_script(&mut engine, "SAVE a note=3000000 => OK\nPEXPIRE a 9000 => (integer) 1");
        continue_script(&mut engine, ".select 15\n.repeat 300 SAVE k{n} 'count={n} note=x' => OK");
        continue_script(&mut engine, ".select 0\nSAVE z note=x => OK\n.repeat 5000 SET s{n} 1 => OK");
        engine.rollback();
        assert_eq!(forms(&engine), before);
        continue_script(&mut engine, ".select 15\nDBSIZE => (integer) 300");
        assert_eq!(show(&mut engine, "k299"), "count=299 state=Open tags=");
        continue_script(&mut engine, ".select 9\nPTTL a => (integer) 9000");
        assert_eq!(show(&mut engine, "a"), "count=1 state=Open tags=7");
    }
}

#[test]
fn a_later_upgrade_to_the_old_engine_names_the_field_and_keeps_the_rest() {
    for (old, new) in [
        (&plain::ENGINE, &noted::ENGINE),
        (&released_plain::ENGINE, &noted::ENGINE),
        (&plain::ENGINE, &checked::ENGINE),
    ] {
        let mut engine = with_items(old);
        engine.upgrade(new);
        continue_script(&mut engine, "SAVE b note=hi => OK");
        let reason = "values of item.note would be lost, such as \"hi\" in the key \"b\" in database 9; \
                      to accept that: --allow-loss type:item.note";
        assert_refused(&mut engine, Some(old), reason);
        assert_eq!(show(&mut engine, "b"), "count=2 note=hi state=Held tags=");
        change(&mut engine, Some(old), &["type:item.note"]).expect("the loss is accepted");
        assert_eq!(show(&mut engine, "b"), "count=2 state=Held tags=");
    }
}

#[test]
fn a_field_without_a_default_can_be_given_up_too() {
    let mut engine = with_items(&released_plain::ENGINE);
    assert_refused(&mut engine, Some(&stateless::ENGINE), "values of item.state would be lost, such as Open");
    change(&mut engine, Some(&stateless::ENGINE), &["type:item.state"]).expect("the loss is accepted");
    assert_eq!(show(&mut engine, "b"), "count=2 tags=");
}

#[test]
fn a_rollback_deletes_only_the_keys_that_cannot_be_converted_and_only_if_that_is_accepted() {
    for (new, writes, reason) in [
        (&rich::ENGINE, "SAVE a note=x => OK\nSAVE b state=Gone => OK", "deleted, such as the key \"b\" in database 9"),
        (&checked::ENGINE, "SAVE a note=x => OK\nSAVE b note=x => OK\nATTACH b x => OK", "which has parts"),
        (&unchecked::ENGINE, "SAVE b count=3 => OK", "(\"b\" in database 9) would be deleted"),
    ] {
        let mut engine = with_items(&plain::ENGINE);
        engine.upgrade(new);
        continue_script(&mut engine, writes);
        assert_refused(&mut engine, None, reason);
        change(&mut engine, None, &["type:item"]).expect("the loss is accepted");
        assert_eq!([show(&mut engine, "a"), show(&mut engine, "b")], ["count=1 state=Open tags=7", "none"]);
    }
}

/// An engine whose trigger lets no client delete a key.
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod guarded {
    use outboard_sdk::triggers::{Change, Event};
    use outboard_sdk::{Result, Store};

    outboard_sdk::engine! {
        name: "guarded", version: "0.1.0", extends: redis_commands::ENGINE,
        modules: [super::rich::MODULE], on_write: { "*" => forbid_deletion },
    }

    fn forbid_deletion(_: &mut Store, change: &Change) -> Result<()> {
        if change.event == Event::Changed("del") { Err("ERR keys stay".into()) } else { Ok(()) }
    }
}

#[test]
fn no_trigger_can_stop_a_rollback() {
    let mut engine = with_items(&plain::ENGINE);
    engine.upgrade(&guarded::ENGINE);
    continue_script(&mut engine, ".sleep 0\nSAVE b state=Gone => OK\nDEL b => (error) ERR keys stay");
    change(&mut engine, None, &["type:item"]).expect("the loss is accepted");
    assert_eq!(show(&mut engine, "b"), "none");
}

#[test]
fn a_rollback_that_would_damage_a_value_is_refused_until_that_is_accepted() {
    for (new, fields, reason, word, result) in [
        (
            &checked::ENGINE,
            "count=4294967297",
            "such as 4294967297 in the key \"b\" in database 9, which would become 1",
            "type:item.count",
            "count=1 state=Held tags=",
        ),
        (
            &rich::ENGINE,
            "tags=4/1,4/2",
            "values of item.tags would be damaged",
            "type:item.tags",
            "count=2 state=Held tags=4",
        ),
    ] {
        let mut engine = with_items(&plain::ENGINE);
        engine.upgrade(new);
        continue_script(&mut engine, &format!("SAVE b {fields} => OK"));
        assert_refused(&mut engine, None, reason);
        change(&mut engine, None, &[word]).expect("the loss is accepted");
        assert_eq!(show(&mut engine, "b"), result);
    }
}

#[test]
fn a_loss_ends_with_the_last_key_that_does_not_fit() {
    let mut engine = with_items(&plain::ENGINE);
    engine.upgrade(&rich::ENGINE);
    continue_script(&mut engine, "SAVE b state=Gone => OK\nFLUSHALL => OK\nSAVE c note=x => OK");
    engine.rollback();
    assert_eq!(show(&mut engine, "c"), "count=0 state=Open tags=");
}

#[test]
fn the_running_engine_converts_the_keys_of_an_encoding_that_the_next_one_has_dropped() {
    let mut engine = with_items(&plain::ENGINE);
    engine.upgrade(&checked::ENGINE);
    continue_script(&mut engine, "SAVE a count=5 => OK\nATTACH b x => OK");
    engine.upgrade(&only_wide::ENGINE);
    assert_eq!(show(&mut engine, "b"), "count=2 note= part=x state=Held tags=");
}

fn restore(to: &mut TestEngine, key: &str, from: &mut TestEngine) -> Value {
    let payload = ask(from, &["DUMP", key]);
    ask(to, &[b"RESTORE", key.as_bytes(), b"0", payload.bytes(), b"REPLACE"])
}

#[test]
fn a_key_of_an_earlier_version_can_be_restored_in_another_cluster() {
    let mut old = with_items(&plain::ENGINE);
    continue_script(&mut old, "ATTACH a x => OK");
    for (new, expected) in [(&noted::ENGINE, "count=1 note= part=x"), (&limited::ENGINE, "count=1 limit=5 part=x")] {
        let mut direct = TestEngine::new(new);
        assert!(!restore(&mut direct, "a", &mut old).is_error());
        // The module can also come after its keys.
        let mut later = TestEngine::new(&redis_engine::ENGINE);
        assert!(!restore(&mut later, "a", &mut old).is_error());
        later.upgrade(new);
        for engine in [&mut direct, &mut later] {
            assert_eq!(show(engine, "a"), format!("{expected} state=Open tags=7"));
        }
    }
}

#[test]
fn an_import_with_parts_keeps_the_way_back() {
    for (source, new) in
        [(&plain::ENGINE, &noted::ENGINE), (&noted::ENGINE, &noted::ENGINE), (&checked::ENGINE, &checked::ENGINE)]
    {
        let mut from = run_script(source, "SAVE c count=3 => OK\nATTACH c x => OK");
        let mut engine = run_script(&released_plain::ENGINE, "SAVE a count=1 => OK");
        let before = forms(&engine);
        engine.upgrade(new);
        super::transfer::copy(&mut from, &mut engine);
        assert_eq!(forms(&engine), before);
        engine.rollback();
        assert_eq!(show(&mut engine, "c"), "count=3 part=x state=Open tags=");
    }
}

#[test]
fn after_a_rollback_a_key_travels_as_the_old_engine_has_it_and_no_restore_drops_a_value() {
    let (mut engine, mut newer) = (with_items(&plain::ENGINE), with_items(&noted::ENGINE));
    engine.upgrade(&noted::ENGINE);
    continue_script(&mut engine, "SAVE a note=x => OK");
    engine.rollback();
    assert!(!restore(&mut TestEngine::new(&released_plain::ENGINE), "a", &mut engine).is_error());

    continue_script(&mut newer, "SAVE a note=x => OK");
    assert!(!restore(&mut engine, "b", &mut newer).is_error());
    let refusal = restore(&mut engine, "a", &mut newer);
    assert!(
        matches!(&refusal, Value::Line('-', text) if text.contains("a field note that this engine lacks")),
        "{refusal:?}"
    );
}

#[test]
fn an_engine_whose_types_never_change_stores_nothing_about_them() {
    let mut engine = with_items(&released_plain::ENGINE);
    engine.upgrade(&plain::ENGINE);
    continue_script(&mut engine, "SAVE a count=5 => OK\nDEL a b => (integer) 2");
    assert_nothing_is_left(&mut engine);
}
