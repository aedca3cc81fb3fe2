//! A node reads, writes and hashes rows by their description exactly as the engine does.

use outboard_sdk::guest::ExportedEngine;
use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Field, Key, Map, Random, Result, Row, Rows, Set, Store, command};
use outboard_tables::{Description, Record};

outboard_sdk::engine! { name: "all", version: "0.1.0", layout: "all/1", tables: { ALL: Rows<All> = 5 }, commands: [add] }

#[derive(Field, Clone)]
struct Pair<T>(T, bool);

#[derive(Field, Clone)]
enum Choice {
    Nothing,
    Tuple(i8, String),
    Named { r#type: Option<u16> },
}

#[derive(Field, Clone)]
struct Mixed {
    numbers: (u8, i16, u32, i128),
    float: f64,
    choices: Vec<Choice>,
    array: [Pair<u128>; 2],
    set: Set<u8>,
    map: Map<i64, Vec<u8>>,
}

#[derive(Row)]
#[unique(by_both: note, id)]
struct All {
    #[key]
    sorted: Mixed,
    #[index]
    compact: Mixed,
    #[key]
    id: Key,
    #[index]
    note: Option<String>,
    #[added(default = "größe")]
    label: String,
}

fn mixed(random: &mut Random) -> Mixed {
    let mut number = || random.next_u64().cast_signed() >> random.below(64);
    let choices = [Choice::Nothing, Choice::Tuple(number() as i8, "a\0b".into()), Choice::Named { r#type: Some(7) }];
    Mixed {
        numbers: (number() as u8, number() as i16, number() as u32, i128::from(number()) << 60),
        float: [f64::NAN, -0.0, f64::NEG_INFINITY, number() as f64 / 3.0][number() as usize % 4],
        choices: choices[..number() as usize % 4].to_vec(),
        array: [Pair(u128::MAX, true), Pair(number() as u128, false)],
        set: [0, number() as u8].into(),
        map: [(number(), vec![0; number() as usize % 300]), (0, vec![255, 0])].into(),
    }
}

/// ADD seed -- adds a random row.
#[command(write)]
fn add(store: &mut Store, seed: u64) -> Result<()> {
    let random = &mut Random::new(seed);
    let (id, note) = (Key(seed.to_be_bytes().to_vec()), seed.is_multiple_of(2).then(|| seed.to_string()));
    ALL.insert(store, &All { sorted: mixed(random), compact: mixed(random), id, note, label: String::new() })
}

#[test]
fn the_description_has_the_hash_and_the_encodings_of_the_rows() {
    let mut text = String::new();
    ENGINE::describe_own_tables(&mut text);
    let description: Description = text.parse().expect("it is valid");
    let rows = description.find("all")[0].rows().expect("the table has rows");
    assert_eq!(rows.derived_hash(), rows.hash);
    assert_eq!(rows.fields[4].default_value(), Some(outboard_tables::Value::Text("größe".into())));

    let mut engine = TestEngine::new(&ENGINE);
    (0..200).for_each(|seed| assert_eq!(engine.run(&format!("ADD {seed}")), "OK"));
    let stored: Vec<Record> =
        engine.tables().records().map(|(table, key, value)| (table, key.into(), value.into())).collect();
    let decoded = stored.iter().filter(|(table, ..)| *table == 5).map(|(_, key, value)| rows.decode(key, value));
    let mut encoded: Vec<Record> =
        decoded.flat_map(|row| rows.encode(5, &row.expect("decoded")).expect("encoded")).collect();
    encoded.sort();
    assert_eq!(encoded, stored);
}
