//! What large filters cost, and what happens at the limits.

use outboard_sdk::testing::TestEngine;
use redis_rdb::module::Field;

use crate::client::{count, dump, engine, items, load_chunk, payload_of, restore, scan, scan_chunk, send};
use crate::model::{EXACT, EXPONENT, Model, WIDE};

const HALF_A_GIGABYTE: &str = "0.01 365000000";

fn stored_bytes(engine: &TestEngine) -> usize {
    engine.tables().records().map(|(_, key, value)| key.len() + value.len()).sum()
}

fn with_filter(parameters: &str) -> TestEngine {
    let mut engine = engine();
    assert_eq!(engine.run(&format!("BF.RESERVE k {parameters}")), "OK");
    engine
}

/// Returns the mean fuel of a command for some items.
fn mean_fuel(engine: &mut TestEngine, command: &str, items: &[Vec<u8>]) -> u64 {
    let mut fuel = 0;
    for item in items {
        send(engine, command, std::slice::from_ref(item)).expect(command);
        fuel += engine.least_fuel();
    }
    fuel / items.len() as u64
}

#[test]
fn a_filter_of_500_mb_is_created_like_a_small_one() {
    let mut large = with_filter(HALF_A_GIGABYTE);
    let small = with_filter("0.01 100");
    assert!(large.least_fuel() <= small.least_fuel() + 10);
    assert!(stored_bytes(&large) < 300);
    assert_eq!(large.run("BF.INFO k SIZE"), "1) Size\n2) (integer) 503141352");
}

/// A missing block costs less fuel than a stored one, so each item is the first in its filter.
#[test]
fn an_item_costs_the_same_in_500_mb_as_in_100_kb() {
    let [large, small] = [HALF_A_GIGABYTE, "0.01 73000"].map(|parameters| {
        let mut adding = 0;
        let mut finding = 0;
        for item in items("in", 50).chunks(1) {
            let engine = &mut with_filter(parameters);
            adding += mean_fuel(engine, "BF.ADD k", item);
            finding += mean_fuel(engine, "BF.EXISTS k", item);
            assert!(stored_bytes(engine) < 3000);
        }
        [adding, finding]
    });
    for (large, small) in large.into_iter().zip(small) {
        // In the small filter, two bits of an item sometimes share a block.
        assert!(large <= small + small / 20, "{large} instead of {small}");
    }
}

#[test]
fn a_lookup_stops_at_the_first_missing_bit_and_a_known_item_writes_nothing() {
    let engine = &mut with_filter("0.0001 5000");
    let added = items("in", 5000);
    count(engine, "BF.MADD k", &added);
    let present = mean_fuel(engine, "BF.EXISTS k", &added[..100]);
    let absent = mean_fuel(engine, "BF.EXISTS k", &items("out", 100));
    assert!(absent < present / 4, "{absent} and {present}");
    let known = mean_fuel(engine, "BF.ADD k", &added[..100]);
    assert!(known < present + present / 10, "{known} and {present}");
    assert!(engine.tables().effects().events.is_empty());
}

#[test]
fn a_default_filter_is_one_record_for_1500_items() {
    let engine = &mut engine();
    count(engine, "BF.ADD k", &items("first", 1));
    let records = engine.tables().records().count();
    count(engine, "BF.MADD k", &items("in", 1499));
    assert_eq!(engine.tables().records().count(), records);
    assert!(stored_bytes(engine) < 4096);
}

#[test]
fn zeros_are_not_stored_when_a_filter_is_loaded() {
    let source = &mut with_filter("0.01 13000000");
    count(source, "BF.MADD k", &items("in", 10));
    let chunks = scan(source, "k");
    assert_eq!(Vec::from_iter(chunks.iter().map(|(_, bytes)| bytes.len())), [73, 16 << 20, 1_142_888]);

    let loaded = &mut engine();
    for chunk in &chunks {
        load_chunk(loaded, "k", chunk).expect("loaded");
    }
    let restored = &mut engine();
    restore(restored, "k", &dump(source, "k")).expect("restored");
    for engine in [loaded, restored] {
        assert!(stored_bytes(engine) < 30_000);
        assert!(scan(engine, "k") == chunks);
    }
}

#[test]
fn a_full_chunk_of_16_mib_fits_in_a_command() {
    let engine = &mut with_filter(HALF_A_GIGABYTE);
    let start = 400_000_003;
    let chunk = (start + (16 << 20), [1, 2, 3, 4].repeat(4 << 20));
    load_chunk(engine, "k", &chunk).expect("loaded");
    assert!(scan_chunk(engine, "k", start) == Ok(chunk));
}

#[test]
fn no_filter_is_larger_than_32_gib() {
    let engine = &mut engine();
    for command in ["BF.RESERVE k 1e-60 1073741824", "BF.INSERT k ERROR 1e-60 CAPACITY 1073741824 ITEMS a"] {
        let error = send(engine, command, &[]).expect_err("it is too large");
        assert!(error.contains("larger than 32 GiB"), "{error}");
    }
    assert_eq!(engine.run("EXISTS k"), "(integer) 0");
    assert_eq!(engine.run("BF.RESERVE k 1e-50 1073741824"), "OK");
    assert_eq!(engine.run("BF.ADD k a"), "(true)");
    assert_eq!(engine.run("BF.EXISTS k a"), "(true)");
}

#[test]
fn a_filter_that_cannot_grow_refuses_only_new_items() {
    // The next layer would be too large, have the rate 0, have no capacity, or have 2^107 bits.
    for (flags, capacity, rate, expansion) in [
        (EXACT | WIDE, 100, 0.01, u32::MAX),
        (EXACT | WIDE, 20, 5e-324, 2),
        (EXACT | WIDE, 20, 0.01, 0),
        (EXPONENT, 10, 0.01, 1),
    ] {
        let engine = &mut engine();
        restore(engine, "k", &Model::with_flags(flags, capacity, rate, expansion).payload(4)).expect("restored");
        let taken = count(engine, "BF.MADD k", &items("in", 200));
        assert!((20..=106).contains(&taken), "{taken}");
        let chunks = scan(engine, "k");
        let reply = engine.run("BF.MADD k new in0");
        assert!(reply.starts_with("1) (error) ERR problem inserting into filter") && reply.ends_with("2) (false)"));
        assert!(scan(engine, "k") == chunks);
    }
}

#[test]
fn a_filter_has_at_most_1100_layers() {
    let mut model = Model::new(0.25, 1, 1, true);
    model.add(b"first");
    let fields = model.fields(4);
    let [_, _, flags, expansion, layer @ ..] = &fields[..] else { panic!("a filter has four fields of its own") };
    let with_layers = |layers: usize| {
        let count = Field::Integer(layers as u64);
        payload_of(4, &[vec![count, count, *flags, *expansion], layer.repeat(layers)].concat())
    };
    let engine = &mut engine();
    assert!(restore(engine, "k", &with_layers(1101)).is_err());
    restore(engine, "k", &with_layers(1100)).expect("restored");
    assert!(dump(engine, "k") == with_layers(1100));
    assert!(engine.run("BF.ADD k second").starts_with("(error) ERR problem inserting into filter"));
}
