//! A client that runs the read and the write of a page separately, so that a test can come between them.

use outboard_sdk::Wait;
use outboard_sdk::testing::TestEngine;

use crate::flat;

/// A read whose reply does not count yet.
pub(super) struct Begun {
    words: Vec<Vec<u8>>,
    reply: Vec<u8>,
    pub(super) write: Option<Vec<Vec<u8>>>,
    fuel: u64,
}

#[derive(Debug)]
pub(super) struct Page {
    pub(super) total: usize,
    /// The names and values of all rows.
    pub(super) values: Vec<String>,
    pub(super) cursor: u64,
    /// That of the last read and its write.
    pub(super) fuel: u64,
}

pub(super) fn words(line: &str) -> Vec<Vec<u8>> {
    line.split_whitespace().map(|word| word.into()).collect()
}

pub(super) fn begin(engine: &mut TestEngine, words: Vec<Vec<u8>>) -> Result<Begun, String> {
    let reply = engine.call(&words)?;
    let write = engine.tables().effects().wait().map(|wait| {
        assert_eq!(wait.retry[0], Wait::COMMIT.as_bytes());
        wait.retry[1..].to_vec()
    });
    Ok(Begun { words, reply, write, fuel: engine.least_fuel() })
}

pub(super) fn finish(engine: &mut TestEngine, begun: Begun) -> Result<Page, String> {
    engine.context_mut().has_waited = true;
    let page = commit(engine, begun);
    engine.context_mut().has_waited = false;
    page
}

fn commit(engine: &mut TestEngine, mut begun: Begun) -> Result<Page, String> {
    while let Some(write) = begun.write.take() {
        if engine.call(&write)? == b"#f\r\n" {
            begun = begin(engine, begun.words)?;
        } else {
            begun.fuel += engine.least_fuel();
        }
    }
    let mut values = flat(&begun.reply);
    let cursor = values.pop().expect("a cursor").parse().expect("a number");
    let total = values.remove(0).parse().expect("a number");
    Ok(Page { total, values, cursor, fuel: begun.fuel })
}

pub(super) fn page(engine: &mut TestEngine, line: &str) -> Result<Page, String> {
    let begun = begin(engine, words(line))?;
    finish(engine, begun)
}

/// Runs an aggregation of the index `i`, and reads its cursor to the end.
#[track_caller]
pub(super) fn all_pages(engine: &mut TestEngine, arguments: &str) -> Vec<Page> {
    let mut pages = vec![page(engine, &format!("FT.AGGREGATE i {arguments}")).expect("a first page")];
    while let cursor @ 1.. = pages[pages.len() - 1].cursor {
        pages.push(page(engine, &format!("FT.CURSOR READ i {cursor}")).expect("a page"));
    }
    pages
}
