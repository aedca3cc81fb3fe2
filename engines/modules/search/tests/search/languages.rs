//! Indexes and queries in other languages than English.

use crate::stored::records;
use crate::{call, resp2_engine};

/// Two forms of a word in each language. The English stemmer takes them for different words.
const FORMS: [(&str, &str, &str); 16] = [
    ("arabic", "المعلمون", "المعلمين"),
    ("danish", "hestene", "hest"),
    ("dutch", "boeken", "boek"),
    ("finnish", "talossa", "talosta"),
    ("french", "chevaux", "cheval"),
    ("german", "Häuser", "Haus"),
    ("hungarian", "házakban", "házak"),
    ("italian", "gatti", "gatto"),
    ("norwegian", "bilene", "biler"),
    ("portuguese", "meninas", "menino"),
    ("romanian", "cărțile", "cărți"),
    ("russian", "книгами", "книга"),
    ("spanish", "corriendo", "correr"),
    ("swedish", "flickorna", "flicka"),
    ("tamil", "வீடுகள்", "வீடு"),
    ("turkish", "kitapları", "kitaplar"),
];

#[test]
fn a_query_has_the_language_of_its_index_unless_it_names_another() {
    for (language, written, sought) in FORMS {
        let mut engine = resp2_engine();
        engine.run(&format!("FT.CREATE own LANGUAGE {} SCHEMA t TEXT", language.to_uppercase()));
        engine.run("FT.CREATE english SCHEMA t TEXT");
        call(&mut engine, &["HSET", "k", "t", written]);
        assert_eq!(call(&mut engine, &["FT.SEARCH", "own", sought, "NOCONTENT"]), ["1", "k"], "{language}");
        assert_eq!(call(&mut engine, &["FT.SEARCH", "english", sought]), ["0"], "{language}");

        let info = call(&mut engine, &["FT.INFO", "own"]).join(" ");
        assert!(info.contains(&format!("default_language {language} default_score")), "{info}");
    }
}

#[test]
fn the_option_language_chooses_the_stemmer_of_a_query() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i LANGUAGE french SCHEMA t TEXT");
    engine.run("HSET k t cheval");
    for command in ["FT.SEARCH", "FT.AGGREGATE"] {
        assert_eq!(call(&mut engine, &[command, "i", "chevaux"])[0], "1");
        assert_eq!(call(&mut engine, &[command, "i", "chevaux", "LANGUAGE", "french"])[0], "1");
        assert_eq!(call(&mut engine, &[command, "i", "chevaux", "LANGUAGE", "english"]), ["0"]);
    }
}

#[test]
fn an_altered_index_keeps_its_language() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i LANGUAGE french SCHEMA t TEXT");
    engine.run("HSET k u chevaux");
    engine.run("FT.ALTER i SCHEMA ADD u TEXT");
    engine.sleep_ms(0);
    assert_eq!(call(&mut engine, &["FT.SEARCH", "i", "@u:cheval", "NOCONTENT"]), ["1", "k"]);
}

/// Returns the stored definition of an index with these options, and whether it reports `search/3`.
fn stored(options: &str) -> (String, bool) {
    let mut engine = resp2_engine();
    assert_eq!(engine.run(&format!("FT.CREATE i {options} SCHEMA t TEXT")), "OK");
    let is_third = engine.tables().reported_layouts().iter().any(|layout| layout.to_string() == "redis/1+search/3");
    (records(&engine).remove(0), is_third)
}

/// Never change these bytes: a module that writes others has a new layout.
#[test]
fn only_another_language_needs_the_third_layout() {
    let (english, is_third) = stored("");
    assert_eq!(english, "0 0000000069 =e40900000001000001017401740201010000000001000000000000f03f01000000000000f03f00");
    assert!(!is_third);
    assert_eq!(stored("LANGUAGE english"), (english.clone(), false));

    for (number, (language, ..)) in (1..).zip(FORMS) {
        assert_eq!(stored(&format!("LANGUAGE {language}")), (format!("{english}4c{number:02x}"), true));
    }
}
