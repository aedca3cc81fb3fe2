//! Damaged headers, payloads and stored forms are refused, or give a filter that still works.

use outboard_sdk::Random;
use outboard_sdk::testing::TestEngine;
use redis_rdb::module::Field;
use redis_rdb::payload;

use crate::client::{dump, engine, items, load_chunk, payload_of, restore, scan_chunk, send, without_module};
use crate::model::Model;

const ROUNDS: u64 = 1500;
const NUMBERS: [u64; 12] = [0, 1, 7, 63, 64, 255, 1101, 1 << 31, 1 << 35, 1 << 38, 1 << 63, u64::MAX];
const FLOATS: [f64; 8] = [0.0, -1.0, 1.0, 5e-324, 0.999_999_9, 1e300, f64::INFINITY, f64::NAN];

/// A filter with two layers in its value and one in parts.
fn sample() -> Model {
    let mut model = Model::new(0.01, 2, 35, true);
    for item in items("in", 75) {
        model.add(&item);
    }
    assert_eq!(model.layers(), 3);
    model
}

fn choose<T: Copy>(random: &mut Random, options: &[T]) -> T {
    options[random.below(options.len() as u64) as usize]
}

fn damage(random: &mut Random, bytes: &mut Vec<u8>, within: usize) {
    let at = random.below(bytes.len().min(within) as u64) as usize;
    let word = match random.below(8) {
        0 => return bytes.truncate(at),
        1..4 => return bytes[at] ^= 1 << random.below(8),
        4..7 => choose(random, &NUMBERS).to_le_bytes(),
        _ => choose(random, &FLOATS).to_le_bytes(),
    };
    for (byte, new) in bytes[at..].iter_mut().zip(word) {
        *byte = new;
    }
}

/// Runs each kind of command, which must not panic, and returns whether the key has a valid filter.
fn exercise(engine: &mut TestEngine) -> bool {
    if let Err(error) = send(engine, "BF.INFO k", &[]) {
        assert!(send(engine, "BF.ADD k new", &[]) == Err(error));
        return false;
    }
    send(engine, "BF.DEBUG k", &[]).expect("a valid filter");
    if send(engine, "BF.ADD k new", &[]).is_ok() {
        assert_eq!(engine.run("BF.EXISTS k new"), "(true)");
    }
    send(engine, "BF.MADD k", &items("more", 4)).expect("an error is an element of the reply");
    load_chunk(engine, "k", &(2, vec![7])).expect("a filter has a byte");
    for cursor in [0, 1, 2000] {
        let (_, bytes) = scan_chunk(engine, "k", cursor).expect("a valid filter");
        assert!(bytes.len() <= 16 << 20);
    }
    true
}

/// Checks that the damage has led to both results often enough to test them.
fn assert_mixed(valid: u64) {
    assert!((ROUNDS / 20..ROUNDS * 19 / 20).contains(&valid), "{valid} of {ROUNDS} were valid");
}

#[test]
fn a_damaged_header_does_no_harm() {
    let header = sample().chunks().remove(0).1;
    let mut valid = 0;
    for seed in 0..ROUNDS {
        let engine = &mut engine();
        let mut header = header.clone();
        damage(&mut Random::new(seed), &mut header, usize::MAX);
        match load_chunk(engine, "k", &(1, header)) {
            Ok(()) => {
                assert!(exercise(engine), "seed {seed}");
                valid += 1;
            }
            Err(error) => assert_eq!((&*error, engine.tables().is_empty()), ("ERR received bad data", true)),
        }
    }
    assert_mixed(valid);
}

#[test]
fn a_damaged_payload_does_no_harm() {
    let model = sample();
    let mut valid = 0;
    for seed in 0..ROUNDS {
        let random = &mut Random::new(seed);
        let engine = &mut engine();
        let mut fields = model.fields(4);
        let at = random.below(fields.len() as u64) as usize;
        match (random.below(10), fields[at]) {
            (0, _) => fields.truncate(at),
            (1, field) => fields.insert(at, field),
            (_, Field::Double(_)) => fields[at] = Field::Double(choose(random, &FLOATS)),
            (_, Field::String(bytes)) => fields[at] = Field::String(&bytes[1..]),
            _ => fields[at] = Field::Integer(choose(random, &NUMBERS)),
        }
        if restore(engine, "k", &payload_of(4, &fields)).is_ok() {
            assert!(dump(engine, "k") == payload_of(4, &fields), "seed {seed}");
            assert!(exercise(engine), "seed {seed}");
            valid += 1;
        } else {
            assert_eq!(engine.run("EXISTS k"), "(integer) 0", "seed {seed}");
        }
    }
    assert_mixed(valid);
}

/// The stored form does not pass through the module's loader.
#[test]
fn a_made_up_value_does_no_harm() {
    let source = &mut engine();
    restore(source, "k", &sample().payload(4)).expect("restored");
    let stored = without_module(source, |engine| dump(engine, "k"));
    let (body, version) = payload::checked(&stored).expect("a valid checksum");
    let mut valid = 0;
    let mut invalid = 0;
    for seed in 0..ROUNDS {
        let engine = &mut engine();
        let mut body = body.to_vec();
        // The value and the first parts.
        damage(&mut Random::new(seed), &mut body, 700);
        payload::seal(&mut body, version);
        if restore(engine, "k", &body).is_ok() {
            if exercise(engine) { valid += 1 } else { invalid += 1 }
        }
    }
    assert_mixed(valid);
    assert_mixed(invalid);
}
