//! FT.AGGREGATE with WITHCURSOR, and FT.CURSOR.

mod client;
mod generated;

use outboard_sdk::Protocol;
use outboard_sdk::testing::TestEngine;

use crate::stored::records;
use crate::{call, resp2_engine};
use client::{all_pages, begin, finish, page, words};

const CREATE: &str = "FT.CREATE i SCHEMA n NUMERIC g TAG";
const OPEN: &str = "FT.AGGREGATE i * LOAD 1 n WITHCURSOR COUNT 2";

/// Returns steps that give each row the property `pad`, with 3,000 bytes that are doubled so often.
fn padding(doublings: usize) -> String {
    format!("APPLY '{}' AS pad {}", "x".repeat(3_000), "APPLY format('%s%s',@pad,@pad) AS pad ".repeat(doublings))
}

fn engine_with(documents: u32) -> TestEngine {
    let mut engine = resp2_engine();
    engine.run(CREATE);
    engine.run(&format!(".repeat {documents} HSET k{{n}} n {{n}} g x"));
    engine
}

fn open(engine: &mut TestEngine, options: &str) -> u64 {
    page(engine, &format!("{OPEN} {options}")).expect("a page").cursor
}

/// Returns the values of the next page, or the error.
fn read(engine: &mut TestEngine, cursor: u64) -> String {
    page(engine, &format!("FT.CURSOR READ i {cursor}")).map_or_else(|error| error, |page| page.values.join(" "))
}

fn not_found(cursor: u64) -> String {
    format!("Cursor not found, id: {cursor}")
}

/// The records of cursors without their table, whose keys begin with the bytes 20 to 23.
fn cursor_records(engine: &TestEngine) -> Vec<String> {
    let all = records(engine).into_iter().filter_map(|record| Some(record.split_once(' ')?.1.to_owned()));
    all.filter(|record| ["14", "15", "16", "17"].contains(&&record[..2])).collect()
}

fn open_cursors(engine: &mut TestEngine) -> String {
    let info = call(engine, &["FT.INFO", "i"]);
    info[info.iter().position(|word| word == "index_total").expect("a count") + 1].clone()
}

#[test]
fn pages_have_the_forms_of_both_protocols() {
    let mut engine = engine_with(3);
    let cursor = open(&mut engine, "");
    assert!(cursor < 1 << 53);
    engine.context_mut().protocol = Protocol::Resp3;
    let reply = engine.call(&words(&format!("FT.CURSOR READ i {cursor}"))).expect("a reply");
    assert_eq!(
        String::from_utf8_lossy(&reply).replace("\r\n", " "),
        "*2 %5 +attributes *0 +format +STRING +results *1 %2 +extra_attributes %1 $1 n $1 3 +values *0 \
         +total_results :1 +warning *0 :0 "
    );
    engine.context_mut().protocol = Protocol::Resp2;
    assert_eq!(engine.run(&format!("FT.CURSOR DEL i {cursor}")), "OK");
    assert_eq!(engine.run(&format!("FT.CURSOR DEL i {cursor}")), "(error) Cursor does not exist");
    for (steps, totals) in [("LOAD 1 n", [2, 1]), ("SORTBY 1 @n", [3, 1]), ("GROUPBY 1 @n", [3, 1])] {
        let pages = all_pages(&mut engine, &format!("* {steps} WITHCURSOR COUNT 2"));
        assert_eq!(Vec::from_iter(pages.iter().map(|page| page.total)), totals, "{steps}");
    }
}

#[test]
fn a_result_that_fits_into_one_page_writes_nothing() {
    let mut engine = engine_with(2);
    let begun = begin(&mut engine, words(OPEN)).expect("a reply");
    assert!(begun.write.is_none());
    assert_eq!(finish(&mut engine, begun).expect("a page").cursor, 0);
}

#[test]
fn a_client_that_has_missed_a_page_gets_an_error() {
    let mut engine = engine_with(9);
    let first = open(&mut engine, "");
    let second = page(&mut engine, &format!("FT.CURSOR READ i {first}")).expect("a page").cursor;
    assert_eq!(read(&mut engine, second), "n 5 n 6");
    assert_eq!(read(&mut engine, second), not_found(second));
    assert_eq!(read(&mut engine, first), "n 7 n 8");
}

#[test]
fn two_reads_of_the_same_position_never_deliver_the_same_page() {
    let mut engine = engine_with(5);
    let cursor = open(&mut engine, "");
    let begun = [(); 3].map(|()| begin(&mut engine, words(&format!("FT.CURSOR READ i {cursor}"))).expect("a reply"));
    let pages = begun.map(|it| finish(&mut engine, it).map_or_else(|error| error, |page| page.values.join(" ")));
    assert_eq!(pages, ["n 3 n 4", "n 5", &not_found(cursor)]);
}

#[test]
fn a_cursor_ends_when_its_documents_get_other_ids() {
    let rebuild = |engine: &mut TestEngine| {
        engine.run("FT.CREATE other SCHEMA n NUMERIC");
        for line in ["SWAPDB 0 1", "SWAPDB 0 1", ".sleep 10", "FT.DROPINDEX other"] {
            engine.run(line);
        }
    };
    let mut engine = engine_with(12);
    // The index has had no cursor yet, and then it has had one.
    for _ in 0..2 {
        let first = begin(&mut engine, words(OPEN)).expect("a reply");
        engine.run("DEL k1 k2");
        rebuild(&mut engine);
        let first = finish(&mut engine, first).expect("a page");
        assert_eq!(first.values, call(&mut engine, &["FT.AGGREGATE", "i", "*", "LOAD", "1", "n"])[1..5]);
        engine.run(".repeat 2 HSET k{n} n {n}");
        engine.run("DEL k10 k11");
    }
    let cursor = open(&mut engine, "");
    let next = begin(&mut engine, words(&format!("FT.CURSOR READ i {cursor}"))).expect("a reply");
    rebuild(&mut engine);
    assert_eq!(finish(&mut engine, next).expect_err("an error"), not_found(cursor));
}

#[test]
fn a_dropped_index_comes_back_without_its_cursors() {
    let mut engine = engine_with(600);
    engine.sleep_ms(1);
    let cursor = open(&mut engine, "");
    engine.run("FT.DROPINDEX i");
    assert_eq!(cursor_records(&engine), [""; 0]);
    engine.run(CREATE);
    assert_eq!(read(&mut engine, cursor), not_found(cursor));
}

#[test]
fn a_cursor_goes_on_after_a_field_was_added_and_belongs_to_its_index() {
    let mut engine = engine_with(5);
    let cursor = open(&mut engine, "");
    for line in ["FT.ALTER i SCHEMA ADD t TEXT", "FT.CREATE j SCHEMA n NUMERIC", "FT.ALIASADD a i", ".sleep 10"] {
        engine.run(line);
    }
    assert_eq!(page(&mut engine, &format!("FT.CURSOR READ j {cursor}")).expect_err("an error"), not_found(cursor));
    assert_eq!(page(&mut engine, &format!("FT.CURSOR READ a {cursor}")).expect("a page").values, ["n", "3", "n", "4"]);
}

#[test]
fn an_idle_cursor_expires_and_leaves_only_the_mark() {
    let mut engine = engine_with(9);
    let short = open(&mut engine, "MAXIDLE 100");
    let long = open(&mut engine, "MAXIDLE 999999999");
    for expected in ["n 3 n 4", "n 5 n 6"] {
        engine.sleep_ms(99);
        assert_eq!(read(&mut engine, short), expected);
    }
    assert_eq!(open_cursors(&mut engine), "2");
    engine.advance_ms(100);
    assert_eq!(read(&mut engine, short), not_found(short));
    assert_eq!(open_cursors(&mut engine), "1");
    engine.sleep_ms(300_000);
    assert_eq!(cursor_records(&engine).len(), 1);
    assert_eq!(read(&mut engine, long), not_found(long));
}

#[test]
fn an_index_has_at_most_128_cursors() {
    let mut engine = engine_with(3);
    let cursors: Vec<u64> = (0..127).map(|_| open(&mut engine, "")).collect();
    let late = begin(&mut engine, words(OPEN)).expect("a reply");
    open(&mut engine, "");
    for refused in [finish(&mut engine, late), page(&mut engine, OPEN)] {
        assert!(refused.is_err_and(|error| error.contains("has 128 open cursors")));
    }
    assert_eq!(read(&mut engine, cursors[0]), "n 3");
    assert_ne!(open(&mut engine, ""), 0);
}

#[test]
fn a_late_page_costs_about_as_much_among_ten_times_as_many_documents() {
    for arguments in ["* LOAD 1 n", "@n:[0,+inf]@g:{x} LOAD 1 n", "* SORTBY 2 @n DESC MAX 9999", "* GROUPBY 1 @n"] {
        let [few, many] = [500, 5_000].map(|documents| {
            let mut engine = engine_with(documents);
            // The first cursor of an index repeats its read, and so keeps only a few rows.
            open(&mut engine, "");
            let pages = all_pages(&mut engine, &format!("{arguments} WITHCURSOR COUNT 50"));
            assert_eq!(pages.len() as u32, documents / 50);
            // The first page of a sorted or grouped result reads all documents.
            let skipped = usize::from(arguments.contains("BY"));
            pages[skipped..].iter().map(|page| page.fuel).max().expect("pages")
        });
        assert!(many < few + few / 2, "{arguments} costs {few} and {many}");
    }
}

#[test]
fn the_last_page_of_a_range_does_not_check_all_later_documents() {
    let [few, many] = [500, 5_000].map(|documents| {
        let pages = all_pages(&mut engine_with(documents), "@n:[1,40] LOAD 1 n WITHCURSOR COUNT 20");
        pages.iter().map(|page| page.fuel).sum::<u64>()
    });
    assert!(many < few + few / 2, "{few} and {many}");
}

#[test]
fn results_of_more_than_48_mib_page_through() {
    let mut engine = engine_with(150);
    engine.run(".limits full");
    let grouped = "GROUPBY 2 @n @pad";
    for steps in ["", "SORTBY 2 @pad @n MAX 999", grouped, &format!("{grouped} SORTBY 1 @n MAX 999")] {
        let arguments = format!("* LOAD 1 n {} {steps}", padding(7));
        let whole = engine.call(&words(&format!("FT.AGGREGATE i {arguments}")));
        assert!(whole.is_err_and(|error| error.contains("more than 48 MiB")));

        let pages = all_pages(&mut engine, &format!("{arguments} WITHCURSOR"));
        let numbers = pages.iter().flat_map(|page| page.values.chunks(4)).map(|row| row[1].clone());
        assert!(numbers.eq((1..=150).map(|number| number.to_string())), "{steps}");
        assert_eq!(cursor_records(&engine).len(), 1);
    }
    let unstorable = format!("FT.AGGREGATE i * {} GROUPBY 2 @n @pad WITHCURSOR", padding(8));
    assert!(page(&mut engine, &unstorable).is_err_and(|error| error.contains("more than 512 KiB to sort or group by")));
}

/// Never change these records: a module that writes others has a new layout.
#[test]
fn cursors_have_the_third_layout() {
    let mut engine = engine_with(3);
    let grouped = "APPLY split('a,b') AS l GROUPBY 2 @n @g REDUCE TOLIST 1 l REDUCE FIRST_VALUE 1 m LIMIT 0 9";
    for steps in ["", "SORTBY 2 @n DESC MAX 2", &format!("LOAD 1 m {grouped}")] {
        page(&mut engine, &format!("FT.AGGREGATE i * {steps} WITHCURSOR COUNT 1")).expect("a page");
    }
    assert_eq!(cursor_records(&engine).join("\n"), include_str!("records.txt").trim_end());
    assert!(engine.tables().reported_layouts().iter().any(|layout| layout.to_string() == "redis/1+search/3"));
}
