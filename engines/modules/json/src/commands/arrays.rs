//! Commands that search and change arrays.

use outboard_sdk::reply::Encoded;
use outboard_sdk::{Args, ArgumentSpec, Command, Error, FromArgs, Key, Reply, Result, Store, View, command, commands};

use super::{describe_kind, unsupported, update, wrong_type};
use crate::path::Path;
use crate::text::{Document, Kind, check_levels, children, equal};
use crate::{DOCUMENT, edit};

pub(crate) const COMMANDS: &[Command] = commands![arrappend, arrinsert, arrpop, arrtrim, arrindex];

/// `json [json ...]`
struct Elements {
    /// Their text, with commas between them.
    text: Vec<u8>,
    count: usize,
    levels: usize,
}

impl FromArgs for Elements {
    const SPEC: ArgumentSpec = ArgumentSpec::ONE.repeated(1);
    fn from_args(args: &mut Args) -> Result<Elements> {
        let mut elements = Elements { text: Vec::new(), count: args.len(), levels: 0 };
        loop {
            let element = Document::from_args(args)?;
            elements.levels = elements.levels.max(element.levels());
            elements.text.extend_from_slice(element.text());
            edit::check_size(&elements.text)?;
            if args.is_empty() {
                return Ok(elements);
            }
            elements.text.push(b',');
        }
    }
}

fn length(array: &[u8]) -> i64 {
    children(array).count() as i64
}

/// Counts a negative index from the end.
fn from_start(index: i64, length: i64) -> i64 {
    if index < 0 { index + length } else { index }
}

/// JSON.ARRAPPEND key path json [json ...] -- appends to arrays, and returns their lengths.
#[command(write, name = "JSON.ARRAPPEND")]
fn arrappend(store: &mut Store, key: Key, path: Path, elements: Elements) -> Result<Encoded> {
    insert(store, &key, &path, None, &elements, "json.arrappend")
}

/// JSON.ARRINSERT key path index json [json ...] -- inserts into arrays, and returns their lengths.
#[command(write, name = "JSON.ARRINSERT")]
fn arrinsert(store: &mut Store, key: Key, path: Path, index: i64, elements: Elements) -> Result<Encoded> {
    insert(store, &key, &path, Some(index), &elements, "json.arrinsert")
}

fn insert(
    store: &mut Store,
    key: &[u8],
    path: &Path,
    index: Option<i64>,
    new: &Elements,
    event: &str,
) -> Result<Encoded> {
    let results = update(store, key, path, (Kind::Array, event), |depth, array, out| {
        check_levels(depth + 1 + new.levels)?;
        let length = length(array);
        let index = index.map_or(length, |index| from_start(index, length));
        if !(0..=length).contains(&index) {
            return Err(Error::constant("ERR index out of bounds"));
        }
        let next = (index < length).then(|| children(array).nth(index as usize)).flatten();
        edit::insert(array, next.map_or(array.len() - 1, |next| next.offset), &[&new.text], out);
        Ok(length as usize + new.count)
    })?;
    results.reply(path, Kind::Array)
}

/// `[path [index]]`
struct Popped(Path, i64);

impl FromArgs for Popped {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;
    fn from_args(args: &mut Args) -> Result<Popped> {
        if args.len() > 1 && args.peek().is_some_and(|word| word.eq_ignore_ascii_case(b"FORMAT")) {
            return Err(unsupported("FORMAT"));
        }
        let (path, index): (Option<Path>, Option<i64>) = (FromArgs::from_args(args)?, FromArgs::from_args(args)?);
        args.finish()?;
        Ok(Popped(path.unwrap_or_else(Path::legacy_root), index.unwrap_or(-1)))
    }
}

/// JSON.ARRPOP key [path [index]] -- removes an element from arrays, by default the last, and
/// returns it.
#[command(write, frees, name = "JSON.ARRPOP")]
fn arrpop(store: &mut Store, key: Key, popped: Popped) -> Result<Encoded> {
    let Popped(path, index) = popped;
    let results = update(store, &key, &path, (Kind::Array, "json.arrpop"), |_, array, out| {
        // An index beyond either end stands for that end.
        let element = match index {
            -1 => children(array).last(),
            ..0 => children(array).nth(from_start(index, length(array)).max(0) as usize),
            0.. => children(array).take((index as u64).min(array.len() as u64) as usize + 1).last(),
        };
        let Some(element) = element else {
            out.extend_from_slice(array);
            return Ok(None);
        };
        edit::push_without(array, element.offset..element.end(), out);
        Ok(Some(element.value.to_vec()))
    })?;
    results.reply(&path, Kind::Array)
}

/// JSON.ARRTRIM key path start stop -- keeps a range of arrays, with both ends, and returns their
/// lengths.
#[command(write, frees, name = "JSON.ARRTRIM")]
fn arrtrim(store: &mut Store, key: Key, path: Path, start: i64, stop: i64) -> Result<Encoded> {
    let results = update(store, &key, &path, (Kind::Array, "json.arrtrim"), |_, array, out| {
        let length = length(array);
        // As in RedisJSON, a `stop` before the first element stands for that element.
        let first = from_start(start, length).clamp(0, length);
        let count = (from_start(stop, length).max(0).min(length - 1) - first + 1).max(0) as usize;
        let kept = children(array).skip(first as usize).take(count).map(|element| element.offset..element.end());
        let range = kept.reduce(|all, next| all.start..next.end).unwrap_or_default();
        [b"[", &array[range], b"]"].into_iter().for_each(|piece| out.extend_from_slice(piece));
        Ok(count)
    })?;
    results.reply(&path, Kind::Array)
}

/// JSON.ARRINDEX key path json [start [stop]] -- finds a value in arrays, or returns -1.
///
/// `stop` is not searched, and 0 stands for the end.
#[command(read, name = "JSON.ARRINDEX")]
fn arrindex(
    store: &View,
    key: Key,
    path: Path,
    value: Document,
    start: Option<i64>,
    stop: Option<i64>,
) -> Result<Encoded> {
    let document = DOCUMENT.get(store, &key)?.ok_or_else(|| path.missing(""))?;
    let reply =
        describe_kind(&document, &path, (Kind::Array, |found: &[u8]| wrong_type("array", found)), |array, out| {
            let length = length(array);
            let first = from_start(start.unwrap_or(0), length).min(length - 1).max(0);
            let end = stop.filter(|stop| *stop != 0).map_or(length, |stop| from_start(stop, length));
            let mut searched = (first..end).zip(children(array).skip(first as usize));
            searched.find(|(_, element)| equal(element.value, value.text())).map_or(-1, |(index, _)| index).write(out);
        })?;
    reply.ok_or_else(|| path.missing(""))
}
