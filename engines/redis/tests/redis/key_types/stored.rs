//! The fixture `key-types.txt`: records of keys that the module `notes` has written.
//!
//! A line has a table, a key and a value. `61*3` is the byte 0x61 three times.

use outboard_sdk::Moment;
use outboard_sdk::store::Tables;
use outboard_sdk::testing::{MemoryTables, run_script, show, words};
use outboard_test_support::{read, root};

use super::notes;

const FIXTURE: &str = "tests/fixtures/key-types.txt";

/// Like the fixture, these commands never change.
const FILLING: &str = "
    NOTE.SET short text             => OK
    PEXPIREAT short 9999999999999   => (integer) 1
    NOTE.APPEND long x 1048580      => (integer) 1048580
    FILE folder a 1 b 22            => (integer) 2
";

fn encode(bytes: &[u8]) -> String {
    let run =
        |run: &[u8]| format!("{:02x}{}", run[0], if run.len() > 1 { format!("*{}", run.len()) } else { String::new() });
    bytes.chunk_by(u8::eq).map(run).collect::<Vec<_>>().join(" ")
}

fn decode(text: &str) -> Vec<u8> {
    let run = |run: &str| {
        let (byte, count) = run.split_once('*').unwrap_or((run, "1"));
        vec![u8::from_str_radix(byte, 16).expect("a byte"); count.parse().expect("a count")]
    };
    text.split_whitespace().flat_map(run).collect()
}

pub(super) fn save<'a>(fixture: &str, records: impl Iterator<Item = (u32, &'a [u8], &'a [u8])>) {
    let lines = records.map(|(table, key, value)| format!("{table} | {} | {}", encode(key), encode(value)));
    let text: String = lines.map(|line| format!("{}\n", line.trim_end())).collect();
    std::fs::write(root().join(fixture), text).expect("the folder exists");
}

pub(super) fn load(fixture: &str) -> MemoryTables {
    let mut tables = MemoryTables::default();
    for line in read(fixture).lines() {
        let fields: Vec<&str> = line.split('|').collect();
        tables.put(fields[0].trim().parse().expect("a table"), &decode(fields[1]), &decode(fields[2]));
    }
    tables
}

#[test]
#[ignore = "makes a fixture; see tests/fixtures/README.md"]
fn make_manually() {
    save(FIXTURE, run_script(&notes::ENGINE, FILLING).tables().records());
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
