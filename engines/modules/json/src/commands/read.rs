//! Commands that return values.

use std::collections::BTreeSet;

use outboard_sdk::reply::{Encoded, write_array_header, write_bytes, write_nil};
use outboard_sdk::{
    Args, ArgumentSpec, Command, Error, FromArgs, Key, KeyPositions, Reply, Result, SimpleString, View, command,
    commands,
};

use super::{check_reply, describe, unsupported};
use crate::DOCUMENT;
use crate::limits::{REPLY_LEVELS_MAX, REPLY_TOO_DEEP};
use crate::path::Path;
use crate::text::{Format, Kind, Number, next_child, push, string, value_end, value_start};

pub(crate) const COMMANDS: &[Command] = commands![get, mget, resp];

/// The options and paths of JSON.GET, in any order.
#[derive(Default)]
struct Selection {
    format: Format,
    paths: Vec<Path>,
}

impl FromArgs for Selection {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;
    fn from_args(args: &mut Args) -> Result<Selection> {
        let mut selection = Selection::default();
        while !args.is_empty() {
            let word = String::from_args(args)?;
            let is = |option: &str| word.eq_ignore_ascii_case(option);
            match () {
                () if is("INDENT") => selection.format.indent = args.take()?,
                () if is("NEWLINE") => selection.format.newline = args.take()?,
                () if is("SPACE") => selection.format.space = args.take()?,
                // Characters beyond ASCII are never escaped.
                () if is("NOESCAPE") => {}
                () if is("FORMAT") => return Err(unsupported("FORMAT")),
                () => selection.paths.push(Path::parse(word)?),
            }
        }
        Ok(selection)
    }
}

/// JSON.GET key [INDENT text] [NEWLINE text] [SPACE text] [path ...] -- returns values as JSON.
#[command(read, name = "JSON.GET")]
fn get(store: &View, key: Key, selection: Selection) -> Result<Option<Vec<u8>>> {
    let Selection { format, mut paths } = selection;
    let Some(document) = DOCUMENT.get(store, &key)? else { return Ok(None) };
    let text = if paths.len() > 1 {
        by_path(&document, &paths)?
    } else {
        let path = paths.pop().unwrap_or_else(Path::legacy_root);
        selected(document.into_vec(), &path)?.ok_or_else(|| path.missing(""))?
    };
    format.apply(text).map(Some)
}

/// Returns an object with a member for each path. If any is a JSONPath, all are treated as such.
fn by_path(document: &[u8], paths: &[Path]) -> Result<Vec<u8>> {
    let is_legacy = paths.iter().all(|path| path.is_legacy);
    let (mut out, mut seen) = (Vec::new(), BTreeSet::new());
    for path in paths.iter().filter(|path| seen.insert(&path.source)) {
        let before = if out.is_empty() { b"{" } else { b"," };
        push(&mut out, &[before, &string::quoted(&path.source)[..], b":"].concat())?;
        if !push_matches(document, path, is_legacy, &mut out)? {
            return Err(path.missing(""));
        }
    }
    push(&mut out, b"}")?;
    Ok(out)
}

/// Returns the text of a path's matches, or `None` if a legacy path has none.
fn selected(document: Vec<u8>, path: &Path) -> Result<Option<Vec<u8>>> {
    if path.is_root() && path.is_legacy {
        return Ok(Some(document));
    }
    let mut out = Vec::new();
    Ok(push_matches(&document, path, path.is_legacy, &mut out)?.then_some(out))
}

/// Appends an array of all matches, or only the first. Returns whether it has appended a value.
fn push_matches(document: &[u8], path: &Path, only_first: bool, out: &mut Vec<u8>) -> Result<bool> {
    let matches = path.select(document)?;
    if only_first {
        return matches.first().map_or(Ok(false), |found| push(out, found.value(document)).map(|()| true));
    }
    push(out, b"[")?;
    for (index, found) in matches.iter().enumerate() {
        push(out, if index == 0 { b"" } else { b"," })?;
        push(out, found.value(document))?;
    }
    push(out, b"]").map(|()| true)
}

/// `key [key ...] path`
struct KeysAndPath(Vec<Key>, Path);

impl FromArgs for KeysAndPath {
    const SPEC: ArgumentSpec = ArgumentSpec { min: 2, max: None, keys: KeyPositions { first: 1, last: -2, step: 1 } };
    fn from_args(args: &mut Args) -> Result<KeysAndPath> {
        let keys = (1..args.len()).map(|_| Key::from_args(args)).collect::<Result<_>>()?;
        Ok(KeysAndPath(keys, Path::from_args(args)?))
    }
}

/// JSON.MGET key [key ...] path -- returns the values at a path in several documents.
#[command(read, name = "JSON.MGET")]
fn mget(store: &View, arguments: KeysAndPath) -> Result<Vec<Option<Vec<u8>>>> {
    let KeysAndPath(keys, path) = arguments;
    let one = |key: &Key| match DOCUMENT.get(store, key) {
        Ok(Some(document)) => selected(document.into_vec(), &path),
        Err(error) if error != Error::WRONG_TYPE => Err(error),
        Ok(None) | Err(_) => Ok(None),
    };
    keys.iter().map(one).collect()
}

/// JSON.RESP key [path] -- returns values as nested replies.
#[command(read, name = "JSON.RESP")]
fn resp(store: &View, key: Key, path: Option<Path>) -> Result<Option<Encoded>> {
    let path = path.unwrap_or_else(Path::legacy_root);
    let Some(document) = DOCUMENT.get(store, &key)? else { return Ok(None) };
    let depth = usize::from(!path.is_legacy);
    let reply = describe(&document, &path, |found, out| write_resp(&document, found.start(), depth, out).map(drop))?;
    reply.ok_or_else(|| path.missing("")).map(Some)
}

/// Appends the value at `start` as a reply, and returns the offset after it. A container becomes an
/// array that begins with its opening bracket.
fn write_resp(text: &[u8], start: usize, depth: usize, out: &mut Vec<u8>) -> Result<usize> {
    let kind = Kind::of(&text[start..]);
    if !kind.is_container() {
        let value = &text[start..value_end(text, start)];
        match kind {
            Kind::Boolean => SimpleString(if value == b"true" { "true" } else { "false" }).write(out),
            Kind::Number => Number::parse(value).write(out),
            Kind::String => write_bytes(out, &string::content(value)),
            Kind::Null | Kind::Array | Kind::Object => write_nil(out),
        }
        return check_reply(out).map(|()| start + value.len());
    }
    if depth >= REPLY_LEVELS_MAX {
        return Err(REPLY_TOO_DEEP);
    }
    let (first, mut at, mut count) = (out.len(), start + 1, 1);
    SimpleString(if kind == Kind::Array { "[" } else { "{" }).write(out);
    while let Some(child) = next_child(text, at) {
        if kind == Kind::Object {
            write_bytes(out, &string::content(&text[child..value_end(text, child)]));
            count += 1;
        }
        at = write_resp(text, value_start(text, kind, child), depth + 1, out)?;
        count += 1;
    }
    // Moving the children is much cheaper than reading them twice to count them.
    let mut header = Vec::new();
    write_array_header(&mut header, count);
    out.splice(first..first, header);
    check_reply(out).map(|()| text.len().min(at + 1))
}
