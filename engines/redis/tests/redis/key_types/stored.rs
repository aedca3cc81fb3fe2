//! The fixture `key-types.txt`: records of keys that the module `notes` has written.

use outboard_sdk::Moment;
use outboard_sdk::store::Tables;
use outboard_sdk::testing::{MemoryTables, run_script, show, words};
use outboard_test_support::{load_records, save_records};

use super::notes;

const FIXTURE: &str = "tests/fixtures/key-types.txt";

/// Like the fixture, these commands never change.
const FILLING: &str = "
    NOTE.SET short text             => OK
    PEXPIREAT short 9999999999999   => (integer) 1
    NOTE.APPEND long x 1048580      => (integer) 1048580
    FILE folder a 1 b 22            => (integer) 2
";

pub(super) fn load(fixture: &str) -> MemoryTables {
    let mut tables = MemoryTables::default();
    load_records(fixture, |table, key, value| tables.put(table, key, value));
    tables
}

#[test]
#[ignore = "makes a fixture; see tests/fixtures/README.md"]
fn make_manually() {
    save_records(FIXTURE, run_script(&notes::ENGINE, FILLING).tables().records());
}

#[test]
fn the_stored_keys_of_the_layout_redis_3_can_be_read_and_changed() {
    let mut tables = load(FIXTURE);
    let mut run = |line: &str| {
        let at = Moment { seed: 1, ..Moment::default() };
        show(&notes::ENGINE.apply(&mut tables, at, words(line)).expect(line))
    };
    for (line, reply) in [
        ("NOTE.GET short", "\"text\""),
        ("PEXPIRETIME short", "(integer) 9999999999999"),
        ("NOTE.GET long", &format!("\"{}\"", "x".repeat(1_048_580))),
        ("LIST folder b", "1) 1) \"b\"\n   2) \"22\""),
        ("FILE folder a 0 c 3", "(integer) 1"),
        ("DEL short long folder", "(integer) 3"),
    ] {
        assert!(run(line) == reply, "{line}");
    }
    assert!(tables.records().all(|(_, key, _)| key.first() != Some(&254)), "the counts were those of the keys");
}
