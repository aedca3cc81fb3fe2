//! Compares random writes with a map while the clock runs. So the hash is read and written with
//! fields that have expired and are still stored, which a real server does not show reliably.

use std::collections::BTreeMap;

use outboard_sdk::testing::TestEngine;

use super::{ask, text};
use crate::harness::{self, Dice, Value};

/// The value and the expiry of each field.
type Model = BTreeMap<String, (u64, Option<u64>)>;

fn texts(reply: &Value) -> Vec<String> {
    reply.elements().iter().map(text).collect()
}

fn sorted_groups(words: &[String], size: usize) -> Vec<Vec<String>> {
    let mut groups: Vec<Vec<String>> = words.chunks(size).map(<[String]>::to_vec).collect();
    groups.sort();
    groups
}

fn write(engine: &mut TestEngine, model: &mut Model, dice: &mut Dice, field: String) {
    let (ms, old) = (1 + dice.below(60), model.get(&field).copied());
    let until = Some(engine.now_ms() + ms);
    let existed = u64::from(old.is_some());
    let (line, reply, new) = match dice.below(8) {
        0 => (format!("HSET h {field} 5"), (1 - existed).to_string(), Some((5, None))),
        1 => {
            let (value, expires_ms) = old.unwrap_or_default();
            (format!("HINCRBY h {field} 1"), (value + 1).to_string(), Some((value + 1, expires_ms)))
        }
        2 => (format!("HDEL h {field}"), existed.to_string(), None),
        3 => {
            let reply = if old.is_some() { "1" } else { "-2" };
            (format!("HPEXPIRE h {ms} FIELDS 1 {field}"), reply.to_owned(), old.map(|(value, _)| (value, until)))
        }
        4 => (format!("HSETEX h FNX PX {ms} FIELDS 1 {field} 6"), (1 - existed).to_string(), old.or(Some((6, until)))),
        5 => (format!("HSETEX h KEEPTTL FIELDS 1 {field} 7"), "1".to_owned(), Some((7, old.and_then(|old| old.1)))),
        _ => (format!("HSETEX h PX {ms} FIELDS 1 {field} 8"), "1".to_owned(), Some((8, until))),
    };
    let found = ask(engine, &line);
    assert_eq!(text(found.elements().first().unwrap_or(&found)), reply, "{line}");
    model.remove(&field);
    model.extend(new.map(|new| (field, new)));
}

fn check(engine: &mut TestEngine, model: &Model, fields: &[String]) {
    let pairs: Vec<_> = model.iter().map(|(field, (value, _))| vec![field.clone(), value.to_string()]).collect();
    assert_eq!(text(&ask(engine, "HLEN h")), model.len().to_string());
    assert_eq!(text(&ask(engine, "EXISTS h")), usize::from(!model.is_empty()).to_string());
    assert_eq!(sorted_groups(&texts(&ask(engine, "HGETALL h")), 2), pairs);
    assert_eq!(sorted_groups(&texts(&ask(engine, "HSCAN h 0 COUNT 9999").elements()[1]), 2), pairs);
    for line in ["HKEYS h", "HRANDFIELD h 9999"] {
        assert!(sorted_groups(&texts(&ask(engine, line)), 1).concat().iter().eq(model.keys()), "{line}");
    }
    let sample = texts(&ask(engine, "HRANDFIELD h 2"));
    assert!(sample.len() == model.len().min(2) && sample.iter().all(|field| model.contains_key(field)));

    let (count, names) = (fields.len(), fields.join(" "));
    let [times, values] = [format!("HPEXPIRETIME h FIELDS {count} {names}"), format!("HMGET h {names}")]
        .map(|line| texts(&ask(engine, &line)));
    for ((field, time), value) in fields.iter().zip(times).zip(values) {
        let expected = model.get(field).map_or(("-2".to_owned(), String::new()), |(value, expires_ms)| {
            (expires_ms.map_or("-1".to_owned(), |ms| ms.to_string()), value.to_string())
        });
        assert_eq!((time, value), expected, "{field}");
    }
    check_export(engine, model);
}

fn check_export(engine: &mut TestEngine, model: &Model) {
    let has_expiries = model.values().any(|(_, expires_ms)| expires_ms.is_some());
    let (kind, size) = if has_expiries { ("expiring_hash", 3) } else { ("hash", 2) };
    let mut words = Vec::new();
    let page = ask(engine, "HOUSEKEEPING-EXPORT ALL h ");
    for piece in page.elements()[1].elements().iter().map(Value::elements) {
        assert_eq!((text(&piece[2]), text(&piece[4])), (kind.to_owned(), model.len().to_string()));
        words.extend(texts(&piece[7]));
    }
    let element = |(field, (value, expires_ms)): (&String, &(u64, Option<u64>))| {
        [field.clone(), value.to_string(), expires_ms.map(|ms| ms.to_string()).unwrap_or_default()][..size].to_vec()
    };
    assert_eq!(sorted_groups(&words, size), model.iter().map(element).collect::<Vec<_>>());
}

#[test]
fn a_hash_has_the_fields_of_a_model_while_time_passes() {
    for (seed, count) in (0..).zip([1, 3, 3, 30, 120, 700]) {
        let (mut engine, mut model, mut dice) = (harness::engine(), Model::new(), Dice::new(seed));
        let suffix = |number: u64| "x".repeat(if count > 128 && number.is_multiple_of(50) { 2_500 } else { 0 });
        let fields: Vec<String> = (0..count).map(|number| format!("f{number}{}", suffix(number))).collect();
        for _ in 0..(3_000 / count).clamp(12, 150) {
            for _ in 0..=dice.below(count / 2 + 1) {
                let field = dice.pick(&fields);
                write(&mut engine, &mut model, &mut dice, field);
            }
            engine.advance_ms(dice.below(40));
            model.retain(|_, (_, expires_ms)| expires_ms.is_none_or(|ms| engine.now_ms() <= ms));
            if dice.one_in(5) {
                ask(&mut engine, "HOUSEKEEPING");
            }
            check(&mut engine, &model, &fields);
        }
        harness::assert_nothing_is_left(&mut engine);
    }
}
