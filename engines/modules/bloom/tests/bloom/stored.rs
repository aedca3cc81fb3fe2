//! The fixture `bloom.txt`: the records of filters, which every later version must read.

use outboard_bloom::ENGINE;
use outboard_sdk::Moment;
use outboard_sdk::store::Tables;
use outboard_sdk::testing::{MemoryTables, run_script, show, words};
use outboard_test_support::{load_records, save_records};

const FIXTURE: &str = "tests/fixtures/bloom.txt";

/// Like the fixture, these commands never change. The third layer of `grown` is in blocks, and `half`
/// has the first fields of a filter without bits.
const FILLING: &str = r#"
    CONFIG SET bf-initial-size 20 bf-expansion-factor 12 => OK
    .repeat 280 BF.ADD grown item{n}
    BF.RESERVE large 0.01 300000000 NONSCALING           => OK
    BF.ADD large one                                     => (true)
    RDB.LOAD half MBbloom-- 4 0 MORE "\x02\x00\x02\x01\x02\x05\x02\x02\x02\x05" => OK
"#;

#[test]
#[ignore = "makes a fixture; see tests/fixtures/README.md"]
fn make_manually() {
    save_records(FIXTURE, run_script(&ENGINE, FILLING).tables().records());
}

#[test]
fn the_stored_filters_can_be_read_and_changed() {
    let mut tables = MemoryTables::default();
    load_records(FIXTURE, |table, key, value| tables.put(table, key, value));
    let mut run = |line: &str| {
        let at = Moment { seed: 1, ..Moment::default() };
        show(&ENGINE.apply(&mut tables, at, words(line)).expect(line))
    };
    (1..=280).for_each(|number| assert_eq!(run(&format!("BF.ADD grown item{number}")), "(false)"));
    // The error rate, 8 hashes, the bits for an item, 64 bits, no exponent, 8 bytes, and no item.
    let rest =
        r#"\x04{\x14\xaeG\xe1zt?\x02\x08\x04\xe9\x86/\xb25\x0e&@\x02\x40\x40\x02\x00\x05\x08\0\0\0\0\0\0\0\0\x02\x00"#;
    for (line, reply) in [
        ("BF.INFO grown FILTERS", "1) Number of filters\n2) (integer) 3"),
        ("BF.MEXISTS large one two", "1) (true)\n2) (false)"),
        ("BF.ADD large two", "(true)"),
        ("BF.CARD large", "(integer) 2"),
        ("BF.ADD new one", "(true)"),
        ("BF.INFO new CAPACITY", "1) Capacity\n2) (integer) 20"),
        (&format!("RDB.LOAD half MBbloom-- 4 1 LAST \"{}\"", rest.replace(r"\0", r"\x00")), "OK"),
        ("BF.INFO half CAPACITY", "1) Capacity\n2) (integer) 5"),
    ] {
        assert_eq!(run(line), reply, "{line}");
    }
}
