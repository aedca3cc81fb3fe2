//! The stored form. The files `search-*.txt` have the records of these layouts, so never change them:
//! a module that writes or needs other records has a new layout.

use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Random, stable_hash};

use crate::{call, earlier_layouts, resp2_engine};

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns the records of the catalog and of the indexes: the module's number of the table, the key
/// and the value.
pub(crate) fn own_records(engine: &TestEngine) -> impl Iterator<Item = (u32, &[u8], &[u8])> {
    // Each module has a range of 10,000 tables, of which the last hundred are the SDK's.
    let is_own = |table: u32| (500_000_000..990_000_000).contains(&table) && table % 10_000 < 9_900;
    let own = engine.tables().records().filter(move |(table, ..)| is_own(*table));
    own.map(|(table, key, value)| (table % 10_000, key, value))
}

/// Returns those records as text.
pub(crate) fn records(engine: &TestEngine) -> Vec<String> {
    own_records(engine).map(|(table, key, value)| format!("{table} {} ={}", hex(key), hex(value))).collect()
}

#[test]
fn an_index_of_the_first_layout_keeps_it() {
    let mut engine = resp2_engine();
    INDEXES.into_iter().for_each(|(name, definition)| earlier_layouts::create_first(&mut engine, name, definition));
    engine.sleep_ms(0);
    write_documents(&mut engine);
    // Earlier versions ignore the record of the review, which has the one failure and nothing to do.
    let (review, others): (Vec<_>, Vec<_>) = records(&engine).into_iter().partition(|it| it.contains(" 10 ="));
    assert_eq!(others.join("\n"), include_str!("search-1.txt").trim_end());
    assert!(matches!(&review[..], [only] if only.ends_with("=010000000000000000")), "{review:?}");
    assert!(engine.run("FT.SEARCH h pony WITHSCORES").contains("create it again"));
    engine.run("FT.ALTER h SCHEMA ADD p GEO");
    assert_eq!(call(&mut engine, &["FT.SEARCH", "h", "pony", "WITHSCORES"])[..2], ["1", "h1"]);
}

#[test]
fn an_index_of_the_second_layout_keeps_it() {
    let mut engine = resp2_engine();
    let space = "6 TYPE FLOAT32 DIM 129 DISTANCE_METRIC";
    let fields = format!("$.v AS f VECTOR FLAT {space} L2 $.v AS h VECTOR HNSW {space} COSINE $.p GEO $.n NUMERIC");
    engine
        .run(&format!("FT.CREATE v ON JSON SCORE 0.5 SCHEMA $.t AS t TEXT WEIGHT 2 $.t TEXT WITHSUFFIXTRIE {fields}"));
    earlier_layouts::fix_centers(&mut engine, "v", 129);
    engine.run("FT.CREATE h SCHEMA g TAG");
    engine.run("FT.ALIASADD alias v");
    // These fix the centers, and fill blocks and a patch.
    for number in 1..=130 {
        let vector: Vec<i32> = (0..129).map(|at| (at * number) % 17 - 5).collect();
        let document = format!(r#"{{"t":"ponies ponies","p":"10.75,59.91","n":[1,2],"v":{vector:?}}}"#);
        call(&mut engine, &["JSON.SET", &format!("j{number}"), "$", &document]);
    }
    engine.run(".repeat 129 DEL j{n}");
    engine.run(".repeat 70 HSET h{n} g a");
    engine.run(".repeat 35 HDEL h{n} g");
    // The many entries of `h` show nothing new.
    let table =
        records(&engine).iter().find_map(|it| Some(it.split_once(" 016837")?.0.to_owned())).expect("the id of h7");
    let is_entry = |record: &String| ["01", "02"].iter().any(|kind| record.starts_with(&format!("{table} {kind}")));
    let found: Vec<String> = records(&engine).into_iter().filter(|record| !is_entry(record)).collect();
    assert_eq!(found.join("\n"), include_str!("search-2.txt").trim_end());
    assert!(engine.tables().reported_layouts().iter().any(|layout| layout.to_string() == "redis/1+search/2"));
}

#[test]
fn a_new_vector_field_has_the_third_layout() {
    let mut engine = resp2_engine();
    let fields = "$.h[*] VECTOR HNSW 6 TYPE FLOAT32 DIM 129 DISTANCE_METRIC COSINE \
                  $.f VECTOR FLAT 6 TYPE FLOAT32 DIM 257 DISTANCE_METRIC L2";
    assert_eq!(engine.run(&format!("FT.CREATE v ON JSON SCHEMA {fields}")), "OK");
    assert!(engine.tables().reported_layouts().iter().any(|layout| layout.to_string() == "redis/1+search/3"));
    // The first field splits once and has a stray. The second is in the middle of moving its center.
    for number in 1..=131 {
        let vector = |length| (0..length).map(|at| (at * number) % 17 + at % 5).collect::<Vec<i32>>();
        let own = vec![vector(129); if number == 9 { 2 } else { 1 }];
        let other = if number < 66 { format!(r#","f":{:?}"#, vector(257)) } else { String::new() };
        call(&mut engine, &["JSON.SET", &format!("j{number}"), "$", &format!(r#"{{"h":{own:?}{other}}}"#)]);
    }
    // Long values are cut short, and a hash stands for the rest. Vectors are as in the second layout.
    let line = |(table, key, value): (u32, &[u8], &[u8])| {
        format!(
            "{table} {} ={} {} {:016x}",
            hex(key),
            hex(&value[..value.len().min(40)]),
            value.len(),
            stable_hash(value)
        )
    };
    let is_new = |(table, key, _): &(u32, &[u8], &[u8])| *table == 0 || [8, 10, 12, 13, 14, 15].contains(&key[0]);
    let found: Vec<String> = own_records(&engine).filter(is_new).map(line).collect();
    assert_eq!(found.join("\n"), include_str!("search-3-vectors.txt").trim_end());
}

const INDEXES: [(&str, &str); 2] = [
    ("h", "PREFIX 1 h STOPWORDS 1 of SCHEMA t TEXT SORTABLE g AS tag TAG INDEXMISSING INDEXEMPTY n NUMERIC"),
    ("j", "ON JSON PREFIX 1 j SCHEMA $.g[*] AS g TAG CASESENSITIVE $.n AS n NUMERIC SORTABLE NOINDEX"),
];

fn write_documents(engine: &mut TestEngine) {
    for command in [
        "HSET h1 t \"Ponies of Éire\" g A,,b n 9223372036854775807",
        "PEXPIREAT h1 9000000000000",
        "HSET h2 n -2.5",
        "HPEXPIREAT h2 9000000000000 FIELDS 1 n",
        "HSET h3 n many",
        // These fill a block.
        ".repeat 65 JSON.SET j{n} $ {}",
    ] {
        assert!(!engine.run(command).contains("error"), "{command}");
    }
    call(engine, &["JSON.SET", "j1", "$", &format!(r#"{{"g":["X",true,"{}"],"n":7}}"#, "x".repeat(1025))]);
    engine.run(&format!("DEL {}", (3..65).map(|number| format!("j{number}")).collect::<Vec<_>>().join(" ")));
}

#[test]
fn an_index_without_documents_has_only_its_definition_and_its_counters() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i SCHEMA g TEXT n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2");
    engine.run(".repeat 500 HSET k{n} g old n {n} v aaaa");
    // Ids that join a list in falling order divide its blocks.
    for number in (1..=500).rev() {
        engine.run(&format!("HSET k{number} g new"));
        engine.run(&format!("PEXPIRE k{number} {}", 1 + number * 7 % 50));
    }
    assert_eq!(
        call(&mut engine, &["FT.SEARCH", "i", "@g:new", "NOCONTENT", "LIMIT", "498", "9"]),
        ["500", "k499", "k500"]
    );
    engine.sleep_ms(5_000);
    assert_eq!(records(&engine).len(), 2, "{:?}", records(&engine));
}

/// Random changes move through the heads and patches of long lists into their blocks.
#[test]
fn lists_stay_right_while_old_documents_change() {
    let (mut engine, mut random) = (resp2_engine(), Random::new(3));
    engine.run("FT.CREATE i SCHEMA n NUMERIC");
    engine.run(".repeat 3000 HSET {n} n 0");
    let mut numbers = [0; 3_001];
    for round in 0..30 {
        for _ in 0..400 {
            let (key, number) = (1 + random.below(3_000) as usize, round / 15 + random.below(2));
            engine.run(&format!("HSET {key} n {number}"));
            numbers[key] = number;
        }
        let number = round % 3;
        let mut search = |options: &str| {
            call(
                &mut engine,
                &format!("FT.SEARCH i @n:[{number},{number}.5] NOCONTENT {options}").split(' ').collect::<Vec<_>>(),
            )
        };
        let keys = (1..=3_000).filter(|key| numbers[*key] == number).map(|key| key.to_string());
        assert_eq!(search("LIMIT 0 3000")[1..], keys.clone().collect::<Vec<_>>());
        assert_eq!(search("SORTBY n DESC LIMIT 0 400")[1..], keys.rev().take(400).collect::<Vec<_>>());
    }
}

#[test]
fn altering_an_index_while_expired_keys_are_queued_leaves_nothing_of_them() {
    let mut engine = resp2_engine();
    for command in ["FT.CREATE i SCHEMA t TEXT", ".repeat 3 HSET k{n} t x", ".repeat 3 PEXPIRE k{n} 1"] {
        engine.run(command);
    }
    engine.advance_ms(3);
    assert_eq!([engine.run("DEL k1 k2 k3"), engine.run("FT.ALTER i SCHEMA ADD g TAG")], ["(integer) 0", "OK"]);
    engine.sleep_ms(5_000);
    // These are the definition, the counters, and the number of fields before FT.ALTER.
    assert_eq!(records(&engine).len(), 3, "{:?}", records(&engine));
}
