//! The fixture `key-ledger.txt`: the records of two keys and of the ledger of their type, while the
//! running engine has an order to convert them.

use outboard_sdk::Moment;
use outboard_sdk::extension::key_types::changes::{Cursor, LEDGER_TABLE, Misfit, Order};
use outboard_sdk::store::ReadTables;
use outboard_sdk::testing::{continue_script, show, words};

use super::super::stored::load;
use super::items::{limited, plain, released_plain, rich};
use super::with_items;

const FIXTURE: &str = "tests/fixtures/key-ledger.txt";

#[test]
#[ignore = "makes a fixture; see tests/fixtures/README.md"]
fn make_manually() {
    let mut engine = with_items(&released_plain::ENGINE);
    continue_script(&mut engine, "SWAPDB 0 9 => OK\n.select 0");
    engine.upgrade(&limited::ENGINE);
    engine.upgrade(&rich::ENGINE);
    continue_script(&mut engine, "SAVE b note=hi => OK");
    let own = super::forms(&engine).into_iter().find(|form| !super::forms(&with_items(&plain::ENGINE)).contains(form));
    let hash = u32::from_le_bytes(own.expect("a new form")[1..].try_into().expect("a hash"));
    let order = format!("1 9999999999999\nform 1 {hash}\nlose note");
    let cursor = Cursor { time_ms: 1, keys: 1, rounds: 0, database: 0, start: b"a\0".to_vec() }.encode();
    let more = [(Order::key("item"), order.into_bytes()), (Cursor::key("item"), cursor)];
    outboard_test_support::save_records(
        FIXTURE,
        engine.tables().records().chain(more.iter().map(|(key, value)| (LEDGER_TABLE, &key[..], &value[..]))),
    );
}

#[test]
fn the_ledger_of_format_level_8_is_understood() {
    let mut tables = load(FIXTURE);
    let misfit = tables.get(LEDGER_TABLE, &Misfit::key("item", "note")).and_then(|record| Misfit::decode(&record));
    assert_eq!(misfit.expect("a misfit").example, "\"hi\" in the key \"b\" in database 0");
    let mut run = |line: &str| {
        let at = Moment { seed: 1, ..Moment::default() };
        show(&rich::ENGINE.apply(&mut tables, at, words(line)).expect(line))
    };
    assert_eq!(run("SHOW a"), "\"count=1 limit=5 note= state=Open tags=7\"");
    assert_eq!(run("SHOW b"), "\"count=2 limit=5 note=hi state=Held tags=\"");
    run("HOUSEKEEPING");
    assert_eq!(run("SHOW b"), "\"count=2 limit=5 note= state=Held tags=\"");
}
