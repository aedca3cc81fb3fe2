//! Series in the forms of RedisTimeSeries, through RESTORE and DUMP.

use outboard_sdk::Random;
use outboard_sdk::testing::TestEngine;
use redis_rdb::module::Field::{self, Double, Integer};
use redis_rdb::module::TypeId;
use redis_rdb::payload;

use crate::client::{
    Reply, Sample, add_all, ask, call, dump, engine, exact_samples, one_in, pick, restore, seeds, tell,
};

/// The kind, the argument and the indented lines of each entry in the file of payloads.
fn recorded() -> Vec<(&'static str, &'static str, String)> {
    let mut entries: Vec<(_, _, String)> = Vec::new();
    for line in include_str!("redis.payloads").lines().filter(|line| !line.starts_with('#')) {
        match line.split_once(' ') {
            Some(("", more)) => entries.last_mut().expect("an entry").2 += more,
            Some((kind, argument)) => entries.push((kind, argument, String::new())),
            None => {}
        }
    }
    entries
}

fn from_hex(text: &str) -> Vec<u8> {
    let digits = text.replace(' ', "");
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).expect("a byte")).collect()
}

fn type_id(version: u64) -> TypeId {
    TypeId::new(b"TSDB-TYPE", version).expect("a valid name")
}

fn encoded(fields: &[Field<'_>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for field in fields {
        field.append(&mut bytes);
    }
    bytes
}

pub(crate) fn payload_of(version: u64, fields: &[Field<'_>]) -> Vec<u8> {
    payload::of_module(type_id(version), &encoded(fields))
}

/// The version and the fields of a payload that has no compressed strings.
pub(crate) fn fields_of(payload: &[u8]) -> (u64, Vec<Field<'_>>) {
    let (body, _) = payload::open(payload).expect("a payload");
    // The code of a module's value and the code of a long number precede the type.
    let (id, mut rest) = body[2..].split_first_chunk().expect("a type");
    let version = u64::from_be_bytes(*id) % 1024;
    let fields = Vec::from_iter(std::iter::from_fn(|| Field::take(&mut rest)));
    assert!(payload_of(version, &fields).starts_with(body), "the payload has the form of RedisTimeSeries");
    (version, fields)
}

/// A payload with the fields that an RDB file gets for a key. Unlike a dump, it has the links.
pub(crate) fn snapshot(engine: &mut TestEngine, key: &str) -> Vec<u8> {
    let mut cursor = b"rdb".to_vec();
    let mut fields = Vec::new();
    let mut version = 0;
    loop {
        let page = call(engine, &[b"HOUSEKEEPING-EXPORT", b"DATABASE".as_slice(), key.as_bytes(), &cursor]);
        for piece in page.items()[1].items().iter().filter(|piece| piece.items()[1].is_like(&Reply::text(key))) {
            let [_, Reply::Bytes(number), Reply::Bytes(bytes)] = piece.items()[7].items() else { panic!("{piece:?}") };
            version = String::from_utf8_lossy(number).parse().expect("a version");
            fields.extend(bytes);
        }
        let Reply::Bytes(next) = &page.items()[0] else { return payload::of_module(type_id(version), &fields) };
        cursor.clone_from(next);
    }
}

/// Loads a payload as an import does, in pieces that end anywhere.
fn import(engine: &mut TestEngine, random: &mut Random, key: &str, payload: &[u8]) {
    let (version, fields) = fields_of(payload);
    let bytes = encoded(&fields);
    let mut rest = bytes.as_slice();
    for number in 0.. {
        let length = pick(random, &[1, 9, 200, 5000, 20_000]).min(rest.len());
        let piece = rest.split_off(..length).expect("enough bytes");
        let start =
            format!("RDB.LOAD {key} TSDB-TYPE {version} {number} {}", if rest.is_empty() { "LAST" } else { "MORE" });
        let words = Vec::from_iter(start.split(' ').map(str::as_bytes).chain([piece]));
        assert_eq!(engine.call(&words).err(), None, "{start}");
        if rest.is_empty() {
            return;
        }
    }
}

fn bits(samples: &[Sample]) -> Vec<(u64, u64)> {
    samples.iter().map(|(time_ms, value)| (*time_ms, value.to_bits())).collect()
}

/// Restores the recorded payloads, and checks the samples. `then` runs after each RESTORE.
fn play_recorded(then: impl Fn(&mut TestEngine, &str)) -> TestEngine {
    let mut engine = engine();
    for (kind, argument, text) in recorded() {
        match kind {
            "key" => {
                assert_eq!(restore(&mut engine, argument, &from_hex(&text)), Ok(()), "{argument}");
                then(&mut engine, argument);
            }
            "run" => tell(&mut engine, argument),
            _ => {
                let pairs = text.split_whitespace().map(|pair| pair.split_once('=').expect("a sample"));
                let samples =
                    pairs.map(|(time, value)| (time.parse().expect("a time"), value.parse().expect("a value")));
                assert_eq!(exact_samples(&mut engine, argument), bits(&Vec::from_iter(samples)), "{argument}");
            }
        }
    }
    engine
}

#[test]
fn series_from_redis_have_its_samples_and_options_and_go_on_as_there() {
    let engine = &mut play_recorded(|_, _| {});
    let info = ask(engine, "TS.INFO codes");
    assert!(info.field("labels").is_like(&Reply::list(["room", "attic", "unit", "kW"].map(Reply::text))));
    assert!(info.field("chunkSize").is_like(&Reply::Integer(64)));
    assert!(ask(engine, "TS.QUERYINDEX unit=kW").is_like(&Reply::list([Reply::text("codes")])));
    assert!(ask(engine, "TS.INFO plain").field("chunkType").is_like(&Reply::text("uncompressed")));
    assert!(ask(engine, "TS.INFO twa").field("sourceKey").is_like(&Reply::text("source")));
}

#[test]
fn an_export_keeps_all_that_came_from_redis() {
    play_recorded(|engine, key| {
        let payload = snapshot(engine, key);
        import(engine, &mut Random::new(1), key, &payload);
        assert_eq!(snapshot(engine, key), payload);
    });
}

#[test]
fn a_series_with_rules_equals_its_dump_which_has_none() {
    let engine = &mut play_recorded(|_, _| {});
    for key in ["source", "countall"] {
        let payload = dump(engine, key).expect("a key");
        let compare = [b"RDB.EQUALS", key.as_bytes(), &payload];
        assert!(call(engine, &compare).is_like(&Reply::Integer(1)));
        assert!(payload.len() < snapshot(engine, key).len());
        tell(engine, &format!("TS.ADD {key} 11 0"));
        assert!(call(engine, &compare).is_like(&Reply::Integer(0)));
    }
}

#[test]
fn a_compressed_chunk_has_the_codes_and_the_final_state_that_redis_gives_it() {
    let (_, _, text) = recorded().into_iter().find(|(_, key, _)| *key == "single").expect("a payload");
    let theirs = from_hex(&text);
    let engine = &mut engine();
    assert_eq!(restore(engine, "single", &theirs), Ok(()));
    let ours = dump(engine, "single").expect("a key");

    let [theirs, ours] = [&theirs, &ours].map(|payload| fields_of(payload).1);
    let [theirs, ours] = [&theirs, &ours].map(|fields| fields.last_chunk::<10>().expect("a chunk"));
    assert_eq!(theirs[..9], ours[..9]);
    assert!(matches!((theirs[9], ours[9]), (Field::String(padded), Field::String(codes)) if padded.starts_with(codes)));
}

#[test]
fn an_export_has_the_oldest_version_that_holds_the_series() {
    let engine = &mut engine();
    tell(engine, "TS.CREATE out");
    for (command, version) in [
        ("TS.ADD k 1 1", 7),
        ("TS.CREATERULE k out AGGREGATION twa 10 5", 7),
        ("TS.ALTER k IGNORE 0 0.5", 8),
        ("TS.ADD k 2 nan", 9),
        ("TS.DELETERULE k out", 8),
        ("TS.CREATERULE k out AGGREGATION countall 10", 9),
    ] {
        tell(engine, command);
        assert_eq!(fields_of(&snapshot(engine, "k")).0, version, "after {command}");
    }
}

/// A series with the samples 1=4 and 2=6, and a rule into `out` that has seen both.
pub(crate) fn payload_in_version(version: u64, aggregator: &str) -> Vec<u8> {
    let since = |first: u64, fields: &[Field<'static>]| if version >= first { fields.to_vec() } else { Vec::new() };
    let before = |end: u64, fields: &[Field<'static>]| if version < end { fields.to_vec() } else { Vec::new() };
    let (number, state) = match aggregator {
        "max" => (2, [vec![Double(6.0), Double(4.0)], before(6, &[Field::String(b"\0")])]),
        "sum" => (3, [vec![Double(10.0)], before(7, &since(3, &[Integer(0)]))]),
        "avg" => (4, [vec![Double(10.0), Double(2.0)], since(4, &[Integer(0)])]),
        _ => (6, [vec![Double(4.0)], since(3, &[Integer(0)])]),
    };
    let words = [1, 4_f64.to_bits(), 2, 6_f64.to_bits(), 0, 0].map(u64::to_le_bytes);
    let fields = [
        vec![Field::String(b"k"), Integer(0), Integer(if version < 2 { 3 } else { 48 })],
        since(1, &[Integer(1)]),
        since(2, &[Integer(2), Double(6.0), Integer(2)]),
        since(3, &[Integer(0)]),
        since(2, &[Integer(0)]),
        since(8, &[Integer(0), Double(0.0)]),
        vec![Integer(1), Field::String(b"room"), Field::String(b"attic")],
        vec![Integer(1), Field::String(b"out"), Integer(10)],
        since(6, &[Integer(0)]),
        vec![Integer(number), Integer(0)],
        since(9, &[Integer(1)]),
        state.concat(),
        match version {
            ..2 => vec![Integer(2), Integer(1), Double(4.0), Integer(2), Double(6.0)],
            _ => vec![Integer(1), Integer(1), Integer(2), Integer(48), Field::String(words.as_flattened())],
        },
    ];
    payload_of(version, &fields.concat())
}

#[test]
fn every_version_gives_the_same_series() {
    for version in 0..=9 {
        for (aggregator, result) in [("max", 6.0), ("sum", 12.0), ("avg", 4.0), ("first", 4.0)] {
            let engine = &mut engine();
            tell(engine, "TS.CREATE k");
            tell(engine, "TS.CREATE out");
            tell(engine, &format!("TS.CREATERULE k out AGGREGATION {aggregator} 10"));
            let destination = snapshot(engine, "out");
            tell(engine, "FLUSHDB");

            assert_eq!(restore(engine, "k", &payload_in_version(version, aggregator)), Ok(()), "version {version}");
            assert_eq!(restore(engine, "out", &destination), Ok(()));
            add_all(engine, "k", [(3, 2.0), (10, 0.0)]);
            assert_eq!(exact_samples(engine, "k"), bits(&[(1, 4.0), (2, 6.0), (3, 2.0), (10, 0.0)]));
            assert_eq!(exact_samples(engine, "out"), bits(&[(0, result)]), "{aggregator} in version {version}");
            assert!(ask(engine, "TS.INFO k").field("chunkSize").is_like(&Reply::Integer(48)));
        }
    }
    let refusal = restore(&mut engine(), "k", &payload_in_version(10, "max"));
    assert!(refusal.is_err_and(|error| error.contains("version 10")));
}

/// Samples whose steps and values need each kind of code.
fn random_samples(random: &mut Random, count: u64) -> Vec<Sample> {
    let calm = pick(random, &[1, 3, 50]);
    let mut step_ms = 1;
    let mut sample = (random.next_u64() >> (2 + random.below(62)), 0.0);
    let mut samples = Vec::new();
    for _ in 0..count {
        if one_in(random, calm) {
            step_ms = 1 + (random.next_u64() >> (20 + random.below(44)));
        }
        if one_in(random, calm) {
            let mask = random.next_u64() >> random.below(64) << random.below(64);
            let flipped = f64::from_bits(f64::to_bits(sample.1) ^ mask);
            let decimal = random.below(2000) as f64 / pick(random, &[1.0, 10.0, 1000.0]);
            sample.1 = pick(random, &[flipped, flipped, decimal, decimal, -0.0, f64::MAX, f64::NAN]);
        }
        if !sample.1.is_finite() {
            sample.1 = f64::NAN;
        }
        samples.push(sample);
        sample.0 += step_ms;
    }
    samples
}

#[test]
fn a_dump_restores_exactly_and_does_not_depend_on_the_history_of_the_series() {
    for seed in seeds(24) {
        let random = &mut Random::new(seed);
        let count = [0, 1, 2, 24, 300, 4096, 4097, 9000][seed as usize % 8];
        let samples = random_samples(random, count);
        let hidden = if count > 2 && seed % 3 != 0 { random.below(count - 1) as usize } else { 0 };
        let retention_ms = if hidden > 0 { samples[samples.len() - 1].0 - samples[hidden].0 } else { 0 };
        let encoding = pick(random, &["COMPRESSED", "COMPRESSED", "UNCOMPRESSED"]);
        let options = format!("ENCODING {encoding} CHUNK_SIZE {}", pick(random, &[48, 4096, 1 << 20]));

        let first = &mut engine();
        tell(first, &format!("TS.CREATE k {options} LABELS seed {seed}"));
        add_all(first, "k", samples.iter().copied());
        tell(first, &format!("TS.ALTER k RETENTION {retention_ms}"));
        let payload = dump(first, "k").expect("a key");
        fields_of(&payload);

        let restored = &mut engine();
        import(restored, random, "k", &payload);
        assert!(exact_samples(restored, "k") == bits(&samples[hidden..]), "seed {seed}");
        assert!(dump(restored, "k").as_ref() == Some(&payload), "seed {seed}");

        // This one never has the hidden samples, and late samples split its chunks.
        let other = &mut engine();
        tell(other, &format!("TS.CREATE k {options} RETENTION {retention_ms} LABELS seed {seed}"));
        let (late, punctual): (Vec<_>, Vec<_>) = samples[hidden..].iter().partition(|_| one_in(random, 30));
        add_all(other, "k", punctual.into_iter().chain(late));
        assert!(dump(other, "k") == Some(payload), "seed {seed}");
    }
}

#[test]
fn a_chunk_of_many_steps_is_loaded_whole() {
    // The step grows by one, and the value stays. Each sample takes a byte: `1 0 00001 0`.
    const COUNT: u64 = 50_000;
    let codes = [0b101; COUNT as usize];
    let head = [0, 1 << 20, 2, 0].map(Integer);
    let empty = [0; 5].map(Integer);
    let chunk = [1, COUNT, COUNT + 1, 8 * COUNT, 1.5_f64.to_bits(), 0].map(Integer);
    let fields = [&[Field::String(b"k")][..], &head, &[Double(1.5)], &empty, &chunk, &empty, &[Field::String(&codes)]];

    let engine = &mut engine();
    assert_eq!(restore(engine, "k", &payload_of(7, &fields.concat())), Ok(()));
    let expected = Vec::from_iter((0..=COUNT).map(|index| (index * (index + 1) / 2, 1.5)));
    assert!(exact_samples(engine, "k") == bits(&expected));
}
