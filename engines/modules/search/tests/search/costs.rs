//! What searches and writes cost, in the fuel that their accesses to the tables use.

use outboard_sdk::testing::TestEngine;

use crate::{call, resp2_engine};

/// Each has ten results, or asks for the first ten of very many.
const SEARCHES: [&str; 11] = [
    "@thread:{t7}",
    "@thread:{t7}@space:{main} SORTBY id DESC",
    "@space:{main}@thread:{t7} SORTBY id DESC LIMIT 0 1",
    "@thread:{t7}@n:[0,+inf]",
    "@thread:{t7}@id:{id*}",
    "@thread:{t7}-@parity:{2}",
    "@n:[100,109]@space:{main}",
    "@text:(words,w7)",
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
    engine.run("FT.CREATE i SCHEMA thread TAG space TAG parity TAG id TAG SORTABLE n NUMERIC text TEXT");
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
        assert!(few > 0 && many <= few + few / 4, "{name} costs {few} and {many}");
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
