//! Fuzzy words, prefixes, suffixes and infixes, against a comparison with each word of each document.
//! The words have endings that the stemmer removes or changes. `SEEDS=100` runs more seeds.

use outboard_sdk::Random;

use crate::model::edits;
use crate::{call, earlier_layouts, resp2_engine};

const ROOTS: [&str; 10] = ["in", "dian", "pon", "run", "runn", "sk", "happ", "caf", "éclair", "l"];
const ENDINGS: [&str; 12] = ["e", "es", "ies", "y", "ing", "ed", "er", "ly", "iness", "é", "ation", ""];
/// `first` has the layout `search/1`.
const INDEXES: [&str; 4] = ["first", "stemmed", "unstemmed", "suffixes"];

fn pick<T: Copy>(random: &mut Random, all: &[T]) -> T {
    all[random.below(all.len() as u64) as usize]
}

fn word(random: &mut Random) -> String {
    [pick(random, &ROOTS), pick(random, &ENDINGS)].concat()
}

enum Pattern {
    Fuzzy(usize),
    Prefix,
    Suffix,
    Infix,
}

impl Pattern {
    fn query(&self, text: &str) -> String {
        match self {
            Pattern::Fuzzy(edits_max) => format!("{0}{text}{0}", "%".repeat(*edits_max)),
            Pattern::Prefix => format!("{text}*"),
            Pattern::Suffix => format!("*{text}"),
            Pattern::Infix => format!("*{text}*"),
        }
    }

    fn matches(&self, text: &str, word: &str) -> bool {
        match self {
            Pattern::Fuzzy(edits_max) => edits(text, word) <= *edits_max,
            Pattern::Prefix => word.starts_with(text),
            Pattern::Suffix => word.ends_with(text),
            Pattern::Infix => word.contains(text),
        }
    }
}

/// Returns a pattern, and a part of a word for it. Many parts end as only a stem does.
fn pattern(random: &mut Random) -> (Pattern, String) {
    let letters: Vec<char> = word(random).chars().collect();
    let start = pick(random, &[0, 0, 1, 2]).min(letters.len() - 1);
    let end = letters.len().saturating_sub(pick(random, &[0, 0, 1, 2])).max(start + 1);
    let text = String::from_iter(&letters[start..end]) + pick(random, &["", "", "i", "e"]);

    let pattern = match random.below(6) {
        0 => Pattern::Prefix,
        1 => Pattern::Suffix,
        2 => Pattern::Infix,
        other => Pattern::Fuzzy(other as usize - 2),
    };
    (pattern, text)
}

#[test]
fn a_name_does_not_resemble_the_stem_of_another_one() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i SCHEMA name TEXT");
    for name in ["Ines", "Diane", "Dianna"] {
        call(&mut engine, &["HSET", name, "name", name]);
    }
    assert_eq!(call(&mut engine, &["FT.SEARCH", "i", "%%Diane%%", "NOCONTENT"]), ["2", "Diane", "Dianna"]);
    assert_eq!(call(&mut engine, &["FT.SEARCH", "i", "*ine", "NOCONTENT"]), ["0"]);
}

#[test]
fn a_pattern_finds_the_documents_that_have_a_matching_word() {
    for seed in 0..std::env::var("SEEDS").map_or(2, |seeds| seeds.parse().expect("a number")) {
        let mut random = Random::new(seed);
        let mut engine = resp2_engine();
        earlier_layouts::create_first(&mut engine, "first", "STOPWORDS 0 SCHEMA t TEXT g TAG");
        engine.run("FT.CREATE stemmed STOPWORDS 0 SCHEMA t TEXT g TAG");
        engine.run("FT.CREATE unstemmed STOPWORDS 0 SCHEMA t TEXT NOSTEM g TAG");
        engine.run("FT.CREATE suffixes STOPWORDS 0 SCHEMA t TEXT WITHSUFFIXTRIE g TAG");
        engine.sleep_ms(0);

        let documents: Vec<[String; 2]> = (0..100).map(|_| [word(&mut random), word(&mut random)]).collect();
        for (number, words) in documents.iter().enumerate() {
            let tag = if number < 10 { "rare" } else { "common" };
            call(&mut engine, &["HSET", &format!("{number:02}"), "t", &words.join(" "), "g", tag]);
        }

        let mut hits = 0;
        for _ in 0..100 {
            let (pattern, text) = pattern(&mut random);
            // Beside a rare tag, a search checks the entries instead of the dictionary.
            let (filter, candidates) = pick(&mut random, &[("", 100), ("@g:{rare} ", 10)]);
            let query = format!("{filter}(@t:({}))", pattern.query(&text));
            let matches = |number: &usize| documents[*number].iter().any(|word| pattern.matches(&text, word));
            let expected: Vec<String> = (0..candidates).filter(matches).map(|number| format!("{number:02}")).collect();
            hits += expected.len();

            for index in INDEXES {
                let words = ["FT.SEARCH", index, &query, "NOCONTENT", "LIMIT", "0", "100", "DIALECT", "2"];
                let mut found = call(&mut engine, &words).split_off(1);
                found.sort();
                assert_eq!(found, expected, "seed {seed}: {query} in {index}");
            }
        }
        assert!(hits > 100, "seed {seed} has only {hits} matches");
    }
}
