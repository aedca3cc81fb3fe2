//! What commands cost, by their accesses to the tables, and what samples take to store.

use outboard_sdk::Random;
use outboard_sdk::testing::TestEngine;

use crate::client::{Reply, add_all, ask, engine, exact_samples, tell};

const START_MS: u64 = 1_700_000_000_000;

fn time_ms(index: u64) -> u64 {
    START_MS + 1000 * index
}

/// Adds whole numbers that change slowly, one for each second.
fn add_readings(engine: &mut TestEngine, key: &str, count: u64) {
    let mut random = Random::new(1);
    let mut value = 1e6;
    let readings = (0..count).map(|index| {
        value += random.below(21) as f64 - 10.0;
        (time_ms(index), value)
    });
    add_all(engine, key, readings);
}

fn stored_bytes(engine: &TestEngine) -> usize {
    engine.tables().records().map(|(_, key, value)| key.len() + value.len()).sum()
}

/// The mean fuel of each command. It varies with how full the newest chunk is.
fn fuel_at_the_end(length: u64) -> Vec<(&'static str, u64)> {
    const ROUNDS: u64 = 1000;
    let engine = &mut engine();
    tell(engine, "TS.CREATE meter DUPLICATE_POLICY last LABELS room 1");
    tell(engine, "TS.CREATE minutes");
    tell(engine, "TS.CREATERULE meter minutes AGGREGATION avg 60000");
    add_readings(engine, "meter", length);

    let mut totals = [
        "TS.ADD meter {now} 1000000",
        "TS.INCRBY meter 1 TIMESTAMP {now}",
        "TS.ADD meter {recent} 1000002",
        "TS.GET meter",
        "TS.GET minutes LATEST",
        "TS.REVRANGE meter - + COUNT 10",
        "TS.REVRANGE meter - + COUNT 2 AGGREGATION max 5000",
        "TS.RANGE meter {recent} +",
        "TS.RANGE meter {recent} + AGGREGATION twa 5000 EMPTY",
        "TS.READ meter {recent}",
        "TS.MGET FILTER room=1",
        "TS.MREVRANGE - + COUNT 3 FILTER room=1",
        "TS.MREVRANGE - + COUNT 3 FILTER room=1 GROUPBY room REDUCE sum",
    ]
    .map(|command| (command, 0));
    for index in length..length + ROUNDS {
        for (command, fuel) in &mut totals {
            let line = command.replace("{now}", &time_ms(index).to_string());
            tell(engine, &line.replace("{recent}", &time_ms(index - 10).to_string()));
            *fuel += engine.least_fuel();
        }
    }
    totals.map(|(command, fuel)| (command, fuel / ROUNDS)).to_vec()
}

#[test]
fn appending_and_reading_the_newest_samples_cost_the_same_in_a_long_series() {
    for ((command, short), (_, long)) in fuel_at_the_end(1000).into_iter().zip(fuel_at_the_end(100_000)) {
        assert!(short > 0 && long <= short + short / 5, "{command} takes {long} fuel instead of {short}");
    }
}

#[test]
fn whole_numbers_that_change_slowly_take_at_most_four_bytes_each() {
    const COUNT: usize = 20_000;
    for options in ["", "ENCODING UNCOMPRESSED", "CHUNK_SIZE 48"] {
        let engine = &mut engine();
        tell(engine, &format!("TS.CREATE meter {options}"));
        add_readings(engine, "meter", COUNT as u64);
        assert!(stored_bytes(engine) <= 4 * COUNT, "{} bytes with {options:?}", stored_bytes(engine));
    }
}

#[test]
fn samples_that_arrive_in_any_order_take_at_most_four_bytes_each_too() {
    const COUNT: u64 = 3000;
    for stride in [COUNT - 1, 1013] {
        let engine = &mut engine();
        tell(engine, "TS.CREATE meter");
        let indexes = (1..=COUNT).map(|turn| turn * stride % COUNT);
        add_all(engine, "meter", indexes.map(|index| (time_ms(index), (index / 7) as f64)));
        assert!(stored_bytes(engine) <= 4 * COUNT as usize, "{} bytes with the stride {stride}", stored_bytes(engine));
    }
}

#[test]
fn a_series_with_a_retention_stops_growing() {
    let engine = &mut engine();
    tell(engine, "TS.CREATE meter RETENTION 1000000");
    let empty_bytes = stored_bytes(engine);
    add_readings(engine, "meter", 30_000);
    assert!(stored_bytes(engine) < empty_bytes + 4000, "{} bytes for 1,001 samples", stored_bytes(engine));
}

#[test]
fn a_backlog_of_expired_samples_is_removed_wherever_the_key_goes() {
    const COUNT: u64 = 30_000;
    let jump = format!("TS.ADD meter {} 1", time_ms(10 * COUNT));
    for (cause, then, database, key) in [
        ("TS.ALTER meter RETENTION 1", "EXISTS meter", 0, "meter"),
        (&jump, "RENAME meter renamed", 0, "renamed"),
        ("TS.ALTER meter RETENTION 1", "MOVE meter 3", 3, "meter"),
        (&jump, "COPY meter copied DB 2", 2, "copied"),
        (&jump, "SWAPDB 0 5", 5, "meter"),
    ] {
        let engine = &mut engine();
        tell(engine, &format!("TS.CREATE meter CHUNK_SIZE 48 RETENTION {}", 1000 * COUNT));
        add_readings(engine, "meter", COUNT);
        let full_bytes = stored_bytes(engine);

        tell(engine, cause);
        assert!(stored_bytes(engine) > full_bytes / 2, "{cause} leaves a backlog");
        tell(engine, then);
        engine.run(&format!(".select {database}"));
        assert_eq!(exact_samples(engine, key).len(), 1);
        assert!(ask(engine, &format!("TS.INFO {key}")).field("totalSamples").is_like(&Reply::Integer(1)));

        engine.sleep_ms(60_000);
        assert!(stored_bytes(engine) < full_bytes / 20, "{} bytes after {then}", stored_bytes(engine));
        assert_eq!(exact_samples(engine, key).len(), 1);
    }
}

#[test]
fn a_filter_costs_the_same_beside_many_series_that_it_does_not_match() {
    let fuel_beside = |others: u64| {
        let engine = &mut engine();
        tell(engine, "TS.ADD wanted 1 1 LABELS kind meter room 0");
        for number in 1..=others {
            tell(engine, &format!("TS.ADD other:{number} 1 1 LABELS kind meter room {number}"));
        }
        ["room=0", "room=0 kind=meter", "kind=meter room=0"].map(|filter| {
            assert_eq!(ask(engine, &format!("TS.MGET FILTER {filter}")).items().len(), 2);
            engine.least_fuel()
        })
    };
    for (few, many) in fuel_beside(200).into_iter().zip(fuel_beside(2000)) {
        assert!(many <= 2 * few, "{many} fuel instead of {few}");
    }
}
