//! Any client can RESTORE made-up data. No command may panic on it, or run without end.

use std::panic::{AssertUnwindSafe, catch_unwind};

use outboard_sdk::Random;
use outboard_sdk::testing::TestEngine;
use redis_rdb::module::Field;
use redis_rdb::payload;

use crate::client::{add_all, ask, dump, engine, one_in, pick, restore, seeds, tell};
use crate::model::AGGREGATORS;
use crate::rdb::{fields_of, payload_in_version, payload_of, snapshot};

const EXTREMES: [u64; 9] = [0, 1, 2, 255, 1 << 31, 1 << 32, (1 << 63) - 1, 1 << 63, u64::MAX];

const COMMANDS: &[&str] = &[
    "TS.INFO k DEBUG",
    "TS.GET k LATEST",
    "TS.GET out LATEST",
    "TS.RANGE k - +",
    "TS.RANGE out - + LATEST AGGREGATION twa 50",
    "TS.REVRANGE k 100 900 COUNT 50 AGGREGATION twa,last,std.s,avg 7 EMPTY",
    "TS.RANGE k - + FILTER_BY_TS 10 500 AGGREGATION first 9223372036854775807 BUCKETTIMESTAMP +",
    "TS.NRANGE 2 k out - + LATEST",
    "TS.READ k 300",
    "TS.MGET LATEST WITHLABELS FILTER room=attic",
    "TS.MRANGE - + FILTER room=attic GROUPBY room REDUCE max",
    "TS.QUERYLABELS LABELS",
    "TS.ADD k 1001 1",
    "TS.ADD k 2000 1",
    "TS.ADD k 0 1",
    "TS.ADD k 305 1 ON_DUPLICATE sum",
    "TS.ADD k 9223372036854775807 1",
    "TS.INCRBY k 1 TIMESTAMP 3000",
    "TS.DEL k 200 700",
    "TS.DEL k 900 +",
    "TS.DEL k - +",
    "TS.ALTER k RETENTION 10",
    "TS.ALTER k RETENTION 0 LABELS a b",
    "TS.DELETERULE k out",
    "TS.CREATERULE out k AGGREGATION twa 3",
    "COPY k copy REPLACE",
    "RENAME out renamed",
    "DUMP k",
];

/// An engine in which the series `k` has several chunks and a rule into `out`.
fn prepared(random: &mut Random) -> TestEngine {
    let mut engine = engine();
    let encoding = pick(random, &["COMPRESSED", "COMPRESSED", "UNCOMPRESSED"]);
    let retention_ms = pick(random, &[0, 0, 800]);
    let options = format!("CHUNK_SIZE 48 ENCODING {encoding} RETENTION {retention_ms} IGNORE 1 0");
    tell(&mut engine, &format!("TS.CREATE k {options} LABELS room attic"));
    tell(&mut engine, "TS.CREATE out LABELS room attic");
    let aggregator = if one_in(random, 3) { "TWA" } else { pick(random, &AGGREGATORS) };
    tell(&mut engine, &format!("TS.CREATERULE k out AGGREGATION {aggregator} 300"));
    let mut value = || random.below(300) as f64 / pick(random, &[1.0, 1.0, 10.0, 7.0]);
    add_all(&mut engine, "k", (1..=40).map(|index| (25 * index - index % 3, value())));
    engine
}

fn damage_bytes(random: &mut Random, bytes: &mut [u8]) {
    let at = random.below(bytes.len() as u64) as usize;
    match random.below(3) {
        0 => bytes[at] ^= 1 << random.below(8),
        1 => bytes[at] = pick(random, &[0, 0x7f, 0x80, 0xff]),
        _ => {
            let number = pick(random, &EXTREMES);
            let word = pick(random, &[number.to_le_bytes(), number.to_be_bytes()]);
            for (byte, new) in bytes[at..].iter_mut().zip(word) {
                *byte = new;
            }
        }
    }
}

/// Changes or drops one field of a payload.
fn damage_field(random: &mut Random, payload: &[u8]) -> Vec<u8> {
    let mut changed;
    let (version, mut fields) = fields_of(payload);
    // Half of the damage hits the fields before the chunks.
    let among = pick(random, &[fields.len(), fields.len().min(32)]);
    let at = random.below(among as u64) as usize;
    match fields[at] {
        _ if one_in(random, 20) => fields.truncate(at),
        Field::Integer(number) if one_in(random, 2) => fields[at] = Field::Integer(number ^ 1 << random.below(12)),
        Field::Integer(_) => fields[at] = Field::Integer(pick(random, &EXTREMES)),
        Field::String(bytes) if !one_in(random, 10) => {
            changed = bytes.to_vec();
            damage_bytes(random, &mut changed);
            fields[at] = Field::String(&changed);
        }
        Field::String(_) => fields[at] = Field::String(pick(random, &[b"", b"k".as_slice(), &[b'x'; 70_000]])),
        Field::Float(_) | Field::Double(_) => {
            fields[at] = Field::Double(pick(random, &[f64::NAN, f64::INFINITY, f64::MAX, -1.0]));
        }
    }
    payload_of(version, &fields)
}

/// Runs commands on a restored key, and deletes it.
fn use_key(engine: &mut TestEngine, commands: &[&str]) {
    for command in commands {
        ask(engine, command);
    }
    engine.sleep_ms(100);
    tell(engine, "DEL k out copy renamed");
    assert!(ask(engine, "TS.QUERYINDEX room=attic").items().is_empty());
}

/// Restores many damaged forms of the payload that `take` returns.
fn check(take: fn(&mut TestEngine, &mut Random) -> Vec<u8>, damage: fn(&mut Random, &[u8]) -> Vec<u8>) {
    let mut accepted = 0;
    let mut refused = 0;
    for seed in seeds(15) {
        let random = &mut Random::new(seed);
        let engine = &mut prepared(random);
        let destination = snapshot(engine, "out");
        let payload = take(engine, random);
        for round in 0..30 {
            assert_eq!(restore(engine, "out", &destination), Ok(()));
            if restore(engine, "k", &damage(random, &payload)).is_err() {
                refused += 1;
                continue;
            }
            accepted += 1;
            let commands = Vec::from_iter((0..10).map(|_| pick(random, COMMANDS)));
            let attempt = catch_unwind(AssertUnwindSafe(|| use_key(engine, &commands)));
            assert!(attempt.is_ok(), "round {round} of seed {seed} has failed in {commands:#?}");
        }
    }
    assert!(refused > 0 && accepted > refused / 3, "only {accepted} payloads reach the commands");
}

#[test]
fn damaged_payloads_of_redis_are_refused_or_harmless() {
    let take = |engine: &mut TestEngine, random: &mut Random| match random.below(5) {
        0 => payload_in_version(random.below(10), pick(random, &["max", "sum", "avg", "first"])),
        _ => snapshot(engine, "k"),
    };
    check(take, damage_field);
}

#[test]
fn damaged_values_and_parts_are_refused_or_harmless() {
    let take = |engine: &mut TestEngine, _: &mut Random| {
        // Without the module, DUMP gives the stored bytes.
        engine.upgrade(&redis_commands::ENGINE);
        let stored = dump(engine, "k").expect("a key");
        engine.upgrade(&outboard_timeseries::ENGINE);
        engine.sleep_ms(0);
        stored
    };
    check(take, |random, stored| {
        let (body, version) = payload::open(stored).expect("a payload");
        let mut payload = body.to_vec();
        for _ in 0..=random.below(2) {
            damage_bytes(random, &mut payload);
        }
        payload::seal(&mut payload, version);
        payload
    });
}
