//! The fixture `timeseries.txt`: the records of series, which every later version must read.

use outboard_sdk::Moment;
use outboard_sdk::store::Tables;
use outboard_sdk::testing::{MemoryTables, run_script, show, words};
use outboard_test_support::{load_records, save_records};
use outboard_timeseries::ENGINE;

const FIXTURE: &str = "tests/fixtures/timeseries.txt";

/// Like the fixture, these commands never change. `old` waits for the timer that removes its chunks.
const FILLING: &str = "
    .sleep 0
    CONFIG SET ts-duplicate-policy sum                     => OK
    TS.CREATE meter CHUNK_SIZE 48 LABELS site roof         => OK
    TS.CREATE mean LABELS site roof kind mean              => OK
    TS.CREATE weighted                                     => OK
    TS.CREATERULE meter mean AGGREGATION avg 1000          => OK
    TS.CREATERULE meter weighted AGGREGATION twa 1000      => OK
    .repeat 150 TS.ADD meter {n}0 {n}
    TS.CREATE odd IGNORE 5 0.5 DUPLICATE_POLICY last       => OK
    .repeat 1 TS.MADD odd 1 0.1 odd 70 -1e300 odd 900 nan odd 9000000000000 2.5
    TS.CREATE old CHUNK_SIZE 48                            => OK
    .repeat 200 TS.ADD old {n} 0.{n}17
    TS.ALTER old RETENTION 1                               => OK
";

#[test]
#[ignore = "makes a fixture; see tests/fixtures/README.md"]
fn make_manually() {
    save_records(FIXTURE, run_script(&ENGINE, FILLING).tables().records());
}

#[test]
fn the_stored_series_can_be_read_and_changed() {
    let mut tables = MemoryTables::default();
    load_records(FIXTURE, |table, key, value| tables.put(table, key, value));
    let mut run = |line: &str| {
        let at = Moment { seed: 1, time_ms: 1_800_000_000_000, ..Moment::default() };
        let reply = show(&ENGINE.apply(&mut tables, at, words(line)).expect(line));
        let is_decoration = |word: &&str| word.ends_with(')') || word.ends_with('~');
        Vec::from_iter(reply.split_whitespace().filter(|word| !is_decoration(word))).join(" ")
    };
    let all = Vec::from_iter((1..=150).map(|number| format!("{number}0 {number}"))).join(" ");
    for (line, reply) in [
        ("TS.RANGE meter - +", &*all),
        ("TS.RANGE odd - +", "1 0.1 70 -1e+300 900 nan 9000000000000 2.5"),
        ("TS.ADD odd 9000000000001 2.6", "9000000000000"),
        ("TS.QUERYINDEX site=roof", r#""mean" "meter""#),
        ("TS.ADD meter 10 99", "10"),
        ("TS.ADD meter 2000 200", "2000"),
        ("TS.RANGE mean - +", "0 51 1000 125"),
        ("TS.RANGE weighted 1000 +", "1000 150"),
        ("DEL mean", "1"),
        ("TS.QUERYINDEX site=roof", r#""meter""#),
        ("TS.RANGE old - + AGGREGATION count 1000", "0 2"),
    ] {
        assert_eq!(run(line), reply, "{line}");
    }
    let pending = run("HOUSEKEEPING-TIMERS-DUE PENDING");
    assert!(pending.contains("TS.TRIM"), "{pending}");
    assert!(!run("HOUSEKEEPING-TIMERS PENDING 9 1").contains("TS.TRIM"));
}
