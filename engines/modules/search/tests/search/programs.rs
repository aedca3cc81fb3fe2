//! Queries as libraries build them.

use outboard_sdk::Random;
use outboard_sdk::testing::TestEngine;

use crate::{call, resp2_engine};

fn search(engine: &mut TestEngine, query: &str) -> Vec<String> {
    call(engine, &["FT.SEARCH", "i", query, "NOCONTENT", "DIALECT", "2"])
}

/// The query of Spring AI's `searchByText`.
fn question(text: &str) -> String {
    let mut escaped = text.to_owned();
    for sign in ["-", "@", ":", ".", "(", ")"] {
        escaped = escaped.replace(sign, &format!("\\{sign}"));
    }
    if !escaped.contains(' ') {
        return format!("@t:{escaped}");
    }
    format!("@t:(\"{escaped}\" | {})", escaped.split_whitespace().collect::<Vec<_>>().join(" | "))
}

fn notes() -> TestEngine {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i SCHEMA t TEXT g TAG");
    call(&mut engine, &["HSET", "apart", "t", "cat food, where?", "g", "x"]);
    call(&mut engine, &["HSET", "phrase", "t", "Where is the cat food"]);
    call(&mut engine, &["HSET", "price", "t", "50% off: très très bon for $5"]);
    engine
}

#[test]
fn a_question_finds_its_words_and_prefers_its_phrase() {
    let mut engine = notes();
    let long = format!("{}cat", "what else ".repeat(4_000));
    for (text, expected) in [
        ("where is the cat", "2 phrase apart"),
        ("Where is the cat?", "2 phrase apart"),
        ("where is the cat ?", "2 phrase apart"),
        ("where's the cat, the cat!", "2 apart phrase"),
        ("is it the", "0"),
        ("the", "0"),
        ("cats?", "2 apart phrase"),
        ("très très bon", "1 price"),
        ("50 or 3.5 or -1e9", "1 price"),
        ("is it 50% off", "1 price"),
        ("what costs $5", "1 price"),
        ("is \"\" [bon]; {or} a | b", "1 price"),
        ("猫 在 哪里？", "0"),
        ("?? !!", "0"),
        (&long, "2 apart phrase"),
    ] {
        assert_eq!(search(&mut engine, &question(text)).join(" "), expected, "{text:.99}");
    }
    assert_eq!(search(&mut engine, &format!("{} @g:{{x}}", question("100% cat"))), ["1", "apart"]);
}

#[test]
fn no_punctuation_makes_a_question_fail() {
    let mut engine = notes();
    let mut random = Random::new(1);
    let signs = ('!'..='~').filter(char::is_ascii_punctuation).map(String::from);
    let words = "the food w inf 5 é => ismissing".split(' ').chain([" "; 12]).map(String::from);
    let pieces: Vec<String> = signs.chain(words).collect();
    for _ in 0..3_000 {
        let mut text = "cat ".to_owned();
        for _ in 0..random.below(9) {
            text += &pieces[random.below(pieces.len() as u64) as usize];
        }
        search(&mut engine, &question(&text));
    }
}

/// Joins clauses in pairs, of which each is the first or the second member of the next.
pub(crate) fn nested(clauses: &[String], operator: &str, leans_left: bool) -> String {
    let levels = clauses.len() - 1;
    if leans_left {
        let rest: String = clauses[1..].iter().map(|clause| format!("{operator}{clause})")).collect();
        return format!("{}{}{rest}", "(".repeat(levels), clauses[0]);
    }
    let start: String = clauses[..levels].iter().map(|clause| format!("({clause}{operator}")).collect();
    format!("{start}{}{}", clauses[levels], ")".repeat(levels))
}

#[test]
fn thousands_of_unions_or_intersections_can_lie_inside_each_other() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i SCHEMA g TAG t TEXT");
    for (key, name) in [("first", "n0"), ("last", "n29999"), ("other", "x")] {
        engine.run(&format!("HSET {key} g {name} t {name}"));
    }
    for (form, operator, expected) in
        [("@g:{#}", " | ", "2 first last"), ("(@t:(#))", "|", "2 first last"), ("(-@g:{#})", " ", "1 other")]
    {
        let clauses: Vec<String> = (0..30_000).map(|number| form.replace('#', &format!("n{number}"))).collect();
        for (leans_left, dialect) in [(true, "1"), (true, "2"), (false, "2")] {
            let query = nested(&clauses, operator, leans_left);
            let found = call(&mut engine, &["FT.SEARCH", "i", &query, "NOCONTENT", "DIALECT", dialect]);
            assert_eq!(found.join(" "), expected, "{query:.99}");
        }
    }
}

#[test]
fn the_values_of_an_array_are_a_hundred_positions_apart() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i ON JSON SCHEMA $.t AS t TEXT");
    call(&mut engine, &["JSON.SET", "k", "$", r#"{"t":["red cat","old dog"]}"#]);
    for (slop, total) in [("98", "0"), ("99", "1")] {
        assert_eq!(call(&mut engine, &["FT.SEARCH", "i", "cat old", "SLOP", slop])[0], total);
        assert_eq!(call(&mut engine, &["FT.AGGREGATE", "i", "cat old", "SLOP", slop, "TIMEOUT", "500"])[0], total);
    }
}

#[test]
fn a_fuzzy_word_has_at_most_a_hundred_characters() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i SCHEMA t TEXT");
    call(&mut engine, &["HSET", "near", "t", &"é".repeat(101)]);
    call(&mut engine, &["HSET", "far", "t", &"é".repeat(2_000)]);
    assert_eq!(search(&mut engine, &format!("%{}%", "é".repeat(100))), ["1", "near"]);
    let refusal = engine.call(&["FT.SEARCH", "i", &format!("%{}%", "é".repeat(101))]);
    assert!(refusal.is_err_and(|error| error.contains("at most 100 characters")));
}

/// Returns the fuel of a fuzzy word among so many thousand words, alone and beside a rare tag.
fn fuzzy_costs(thousands: u32) -> [u64; 2] {
    let mut engine = resp2_engine();
    let mut random = Random::new(1);
    engine.run("FT.CREATE i SCHEMA t TEXT NOSTEM g TAG");
    for key in 0..thousands {
        let mut word = || (0..8).map(|_| char::from(b'a' + random.below(26) as u8)).collect::<String>();
        let words: Vec<String> = (0..1_000).map(|_| word()).collect();
        call(&mut engine, &["HSET", &format!("k{key}"), "t", &words.join(" ")]);
    }
    engine.run("HSET house t household g rare");
    ["%housahold%", "%%%hausaholt%%% @g:{rare}"].map(|query| {
        assert_eq!(search(&mut engine, query), ["1", "house"]);
        engine.least_fuel()
    })
}

#[test]
fn a_fuzzy_word_skips_most_of_a_large_dictionary() {
    let [among_few, _] = fuzzy_costs(30);
    let [among_many, filtered] = fuzzy_costs(60);
    assert!(2 * among_many < 3 * among_few && filtered < among_many / 8, "{among_few}, {among_many} and {filtered}");
}

/// The dictionary has all words of up to four of these letters, whose sizes differ.
#[test]
fn a_fuzzy_word_misses_no_term_that_it_skips() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i STOPWORDS 0 SCHEMA t TEXT NOSTEM");
    let mut words = vec![String::new()];
    for position in 0..156 {
        let start = words[position].clone();
        words.extend(['b', 'c', 'é', 'è', '猫'].map(|letter| format!("{start}{letter}")));
    }
    for word in &words[1..] {
        call(&mut engine, &["HSET", word, "t", word]);
    }
    for sought in ["c", "éb", "猫èc", "ccéd", "aè猫béc"] {
        for edits in 1..=3 {
            let query = format!("{0}{sought}{0}", "%".repeat(edits));
            let mut found = call(&mut engine, &["FT.SEARCH", "i", &query, "NOCONTENT", "LIMIT", "0", "999"]);
            let expected = words[1..].iter().filter(|word| crate::model::edits(word, sought) <= edits);
            assert_eq!(found.split_off(1), Vec::from_iter(expected.cloned()), "{query}");
        }
    }
}
