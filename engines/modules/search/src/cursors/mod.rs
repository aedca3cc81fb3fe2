//! The cursors of FT.AGGREGATE, and FT.CURSOR.
//!
//! A cursor is a few records in the table of its index, so every node knows it, and it ends when the
//! index is rebuilt. A read computes a page, and the client gets that page only after a small write
//! has moved the cursor: see [`Wait::commit`].
//!
//! - `stored` has the records, and `buffer` reads and fills the rows that a cursor keeps.
//! - `moves` has the writes.
//!
//! Invariant: a write takes effect only if the cursor and the ids of the documents are those that its
//! read has seen. So each move of a cursor belongs to exactly one page.

mod buffer;
pub(crate) mod moves;
mod stored;

use outboard_sdk::args::{parse_i64, parse_u64};
use outboard_sdk::reply::{Encoded, KeptError, encode};
use outboard_sdk::{Args, Error, FromArgs, Key, ReadAccess, Result, Store, Value, View, Wait, command};

use crate::aggregate::{Aggregation, Page, Paging, Pipeline, Position, Remainder};
use crate::index::Index;
use crate::opened::Opened;
use buffer::Reader;
use moves::{Change, Move};
pub(crate) use stored::CURSORS_MAX;
use stored::{Cursors, Head, Id};

/// Maximum size of the query and the options that a cursor stores, in bytes.
const REQUEST_BYTES_MAX: usize = 1 << 20;

const CANNOT_WAIT: Error = Error::constant(
    "ERR FT.CURSOR cannot run in a transaction, in a script, or from a client that does not wait; send it by itself",
);
const LONG_REQUEST: Error =
    Error::constant("ERR the arguments of an aggregation with a cursor have at most 1 MiB; shorten the query");

/// Returns the number of open cursors of an index.
pub(crate) fn count(view: &View<'_>, index: &Index) -> usize {
    Cursors::of(index).count(view)
}

/// Ends all cursors of an index, also those whose first page is under way. It removes at most about
/// 70 records for each.
pub(crate) fn remove_all(store: &mut Store<'_>, index: &Index) {
    let cursors = Cursors::of(index);
    if cursors.mark(&store.view()).is_none() {
        return;
    }
    for (base, head) in cursors.heads(&store.view()) {
        cursors.remove(store, base, &head);
    }
    cursors.remove_mark(store);
}

/// Answers FT.AGGREGATE with WITHCURSOR.
pub(crate) fn open(
    view: &View<'_>,
    opened: &Opened,
    pipeline: &Pipeline<'_>,
    query: &[u8],
    paging: &Paging,
) -> Result<Encoded> {
    if !view.context().may_wait {
        return Ok(with_id(pipeline.run()?, 0));
    }
    let Page { reply, passed, remainder } = pipeline.page(None, paging.count)?;
    let Some(chunks) = buffer::chunks(view, remainder)? else { return Ok(with_id(reply, 0)) };

    let cursors = Cursors::of(&opened.index);
    cursors.check_room(view)?;
    let request = stored::encode(&(query.to_vec(), paging.words.clone()));
    if request.len() > REQUEST_BYTES_MAX {
        return Err(LONG_REQUEST);
    }
    let id = Id::first(view.random());
    let head = Head { passed, count: paging.count, idle_ms: paging.idle_ms, ..Head::default() };
    let change = Change::Open { mark: cursors.mark(view), head };
    commit(view, opened, Move { base: id.base, change }, [request].into_iter().chain(chunks));
    Ok(with_id(reply, id.number()))
}

/// FT.CURSOR READ index cursor [COUNT count] -- the next page of an aggregation, and the next cursor
/// or 0.
#[command(read, waits, name = "FT.CURSOR|READ")]
pub(crate) fn read(store: &View, name: Key, cursor: Value, count: Option<(Value, Value)>) -> Result<Encoded> {
    let opened = Opened::to_search(store, &name)?;
    let number = parse_number(store, &cursor)?;
    let count = count.map(|(keyword, count)| parse_count(&keyword, &count)).transpose()?;
    let cursors = Cursors::of(&opened.index);
    let id = Id::of(number);
    let Some(head) = cursors.open_head(store, id.base).filter(|head| id.continues(head)) else {
        return not_found(store, &opened, format!("Cursor not found, id: {number}").into());
    };

    let (query, words) = cursors.request(store, id.base);
    let request = Aggregation::from_args(&mut Args::new("FT.AGGREGATE", words.into_iter()))?;
    let query = request.common.query(&query, &opened.index.schema, false)?;
    let pipeline = Pipeline::new(*store, &opened.index, &query, &request)?;
    // As in RediSearch, a count also holds for the later pages.
    let count = count.filter(|count| *count > 0).unwrap_or(head.count);
    let head = Head { count, ..head };
    opened.when_ready(store, || pipeline.attributes(), || next_page(store, &opened, &pipeline, id.base, head))
}

fn next_page(view: &View<'_>, opened: &Opened, pipeline: &Pipeline<'_>, base: u64, head: Head) -> Result<Encoded> {
    let mut reader = Reader::new(*view, Cursors::of(&opened.index), base, head.next);
    let position = Position { passed: head.passed, buffer: &mut reader };
    let Page { reply, passed, remainder } = pipeline.page(Some(position), head.count)?;
    if let Remainder::Nothing = remainder {
        commit(view, opened, Move { base, change: Change::Close { moves: Some(head.moves) } }, []);
        return Ok(with_id(reply, 0));
    }
    let chunks = buffer::chunks(view, remainder)?.unwrap_or_default();
    let head = Head { moves: head.moves + 1, passed, next: reader.last_taken(), ..head };
    commit(view, opened, Move { base, change: Change::Advance(head) }, chunks);
    Ok(with_id(reply, Id::after(base, head.moves).number()))
}

/// FT.CURSOR DEL index cursor -- ends an aggregation before its last page.
#[command(read, waits, name = "FT.CURSOR|DEL")]
pub(crate) fn delete(store: &View, name: Key, cursor: Value) -> Result<Encoded> {
    let opened = Opened::find(store, &name)?.ok_or_else(|| format!("No such index {}", Error::quote(&name)))?;
    let base = Id::of(parse_number(store, &cursor)?).base;
    if Cursors::of(&opened.index).open_head(store, base).is_none() {
        return not_found(store, &opened, "Cursor does not exist".into());
    }
    commit(store, &opened, Move { base, change: Change::Close { moves: None } }, []);
    Ok(Encoded(encode(&())))
}

/// Returns the number that a client has given for a cursor, if that client can move one.
fn parse_number(view: &View<'_>, word: &[u8]) -> Result<i64> {
    let number = parse_i64(word).ok_or("Bad cursor ID")?;
    if view.context().may_wait { Ok(number) } else { Err(CANNOT_WAIT) }
}

fn parse_count(keyword: &[u8], count: &[u8]) -> Result<u64> {
    if !keyword.eq_ignore_ascii_case(b"COUNT") {
        return Err(format!("Unknown argument `{}`", Error::quote(keyword)).into());
    }
    parse_u64(count).ok_or_else(|| format!("Bad value for COUNT: `{}`", Error::quote(count)).into())
}

/// Fails for a cursor that does not exist. The first attempt may be a stale read that lacks the last
/// move, so it asks for another one.
fn not_found(view: &View<'_>, opened: &Opened, error: Error) -> Result<Encoded> {
    if view.context().has_waited {
        return Err(error);
    }
    commit(view, opened, Move { base: 0, change: Change::Nothing }, []);
    Ok(Encoded(encode(&KeptError(error))))
}

fn commit(view: &View<'_>, opened: &Opened, step: Move, records: impl IntoIterator<Item = Vec<u8>>) {
    let words = [moves::COMMAND.into(), opened.name.clone(), stored::encode(&step)];
    view.wait(Wait::commit(words.into_iter().chain(records).collect()));
}

fn with_id(page: Encoded, id: u64) -> Encoded {
    Encoded(encode(&(page, id)))
}
