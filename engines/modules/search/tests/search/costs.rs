//! What searches and writes cost, in the fuel that their accesses to the tables use.

use outboard_sdk::Random;
use outboard_sdk::testing::TestEngine;

use crate::{call, resp2_engine};

/// Each has ten results, or asks for the first ten of very many.
const SEARCHES: [&str; 14] = [
    "@thread:{t7}",
    "@thread:{t7}@space:{main} SORTBY id DESC",
    "@space:{main}@thread:{t7} SORTBY id DESC LIMIT 0 1",
    "@thread:{t7}@n:[0,+inf]",
    "@thread:{t7}@id:{id*}",
    "@thread:{t7}-@parity:{2}",
    "@n:[100,109]@space:{main}",
    "@text:(words,w7)",
    "* SORTBY space DESC",
    "@n:[300,+inf] SORTBY n WITHOUTCOUNT",
    "@n:[-inf,300] SORTBY n DESC",
    "*",
    "* SORTBY n DESC",
    "@parity:{1} SORTBY id",
];

fn add(engine: &mut TestEngine, numbers: std::ops::Range<u32>, threads: u32) {
    for number in numbers {
        // The documents of a thread are spread over the whole index.
        let (thread, parity) = (number % threads, number % 2);
        let fields =
            format!("thread t{thread} space main parity {parity} id id{number:07} n {number} text words,w{thread}");
        call(engine, &["HSET", &format!("k{number}")].into_iter().chain(fields.split(' ')).collect::<Vec<_>>());
    }
}

/// Returns the fuel of the last write, of each search, and of dropping the index.
fn costs(documents: u32) -> Vec<u64> {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i SCHEMA thread TAG space TAG SORTABLE parity TAG id TAG SORTABLE n NUMERIC text TEXT");
    add(&mut engine, 0..documents, documents / 10);
    let mut costs = vec![engine.least_fuel()];
    for search in SEARCHES {
        let reply = call(&mut engine, &["FT.SEARCH", "i"].into_iter().chain(search.split(' ')).collect::<Vec<_>>());
        assert!(reply[0].parse::<u32>().is_ok_and(|total| total >= 10), "{search}: {reply:?}");
        costs.push(engine.least_fuel());
    }
    call(&mut engine, &["FT.DROPINDEX", "i"]);
    costs.push(engine.least_fuel());
    costs
}

#[test]
fn ten_results_cost_the_same_among_ten_times_as_many_documents() {
    let names = ["a write"].into_iter().chain(SEARCHES).chain(["FT.DROPINDEX"]);
    for (name, (few, many)) in names.zip(costs(660).into_iter().zip(costs(6_600))) {
        // In a small index, several results share a block or a page.
        assert!(few > 0 && many <= few + 2 * few / 3, "{name} costs {few} and {many}");
    }
}

#[test]
fn keys_that_expire_together_do_not_make_a_search_read_all_entries() {
    let mut engine = resp2_engine();
    engine.run("FT.CREATE i SCHEMA g TAG");
    engine.run(".repeat 1500 HSET k{n} g x");
    engine.run(".repeat 300 PEXPIRE k{n} 5");
    engine.advance_ms(6);
    assert_eq!(call(&mut engine, &["FT.SEARCH", "i", "*", "NOCONTENT", "LIMIT", "0", "1"]), ["1200", "k301"]);
    // A lookup costs 6,000 units.
    assert!(engine.least_fuel() < 100 * 6_000, "{}", engine.least_fuel());
}

#[test]
fn a_page_of_a_range_begins_at_its_bound() {
    for (source, path, write) in [("HASH", "ts", "HSET k{n} ts {n}"), ("JSON", "$", "JSON.SET k{n} $ {n}")] {
        let mut engine = resp2_engine();
        engine.run(&format!("FT.CREATE i ON {source} SCHEMA {path} AS ts NUMERIC"));
        engine.run(&format!(".repeat 1000 {write}"));
        let [count, page] = ["0", "10"].map(|results| {
            call(
                &mut engine,
                &["FT.SEARCH", "i", "@ts:[500 +inf]", "NOCONTENT", "SORTBY", "ts", "LIMIT", "0", results],
            );
            engine.least_fuel()
        });
        assert!(page - count < 30 * 6_000, "{source}: {count} and {page}");
    }
}

#[test]
fn replacing_or_deleting_a_document_costs_about_as_much_for_each_word_as_adding_it() {
    let (mut engine, mut random) = (resp2_engine(), Random::new(1));
    engine.run("FT.CREATE i SCHEMA t TEXT NOSTEM");
    let mut fuel = |command: &str, numbers: std::ops::Range<u32>| -> u64 {
        let run = |number| {
            let text: Vec<String> = (0..20).map(|_| format!("w{}", random.below(100))).collect();
            let words = [command, &format!("k{}", number * 7 % 1000), "t", &text.join(" ")];
            call(&mut engine, &words[..if command == "DEL" { 2 } else { 4 }]);
            engine.least_fuel()
        };
        numbers.map(run).sum()
    };
    fuel("HSET", 0..700);
    let (added, replaced, deleted) = (fuel("HSET", 700..1000), fuel("HSET", 0..300), fuel("DEL", 300..600));
    assert!(replaced < 2 * added && deleted < added + added / 4, "{added}, {replaced} and {deleted}");
}
