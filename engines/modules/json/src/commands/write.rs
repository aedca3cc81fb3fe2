//! Commands that set and remove values of any type.

use std::collections::BTreeMap;

use outboard_sdk::{
    Args, ArgumentSpec, Command, Error, FromArgs, Key, OneOrMore, Result, Store, Value, command, commands,
};

use super::{NO_KEY, unsupported};
use crate::path::Path;
use crate::text::{self, Document, Kind, Number};
use crate::{DOCUMENT, edit};

pub(crate) const COMMANDS: &[Command] = commands![set, mset, merge, del, forget, clear];

const NOT_AT_ROOT: Error = Error::constant("ERR new objects must be created at the root");

/// `[NX | XX]`
#[derive(Copy, Clone, Eq, PartialEq)]
enum Condition {
    Always,
    IfMissing,
    IfPresent,
}

impl FromArgs for Condition {
    const SPEC: ArgumentSpec = ArgumentSpec::OPTIONS;
    fn from_args(args: &mut Args) -> Result<Condition> {
        let mut condition = Condition::Always;
        while let Some(word) = args.keyword() {
            condition = match (word.as_slice(), condition) {
                (b"NX", Condition::Always) => Condition::IfMissing,
                (b"XX", Condition::Always) => Condition::IfPresent,
                (b"FORMAT", _) => return Err(unsupported("FORMAT")),
                (b"FPHA", _) => return Err(unsupported("FPHA")),
                _ => return Err(Error::SYNTAX),
            };
        }
        Ok(condition)
    }
}

/// JSON.SET key path json [NX | XX] -- creates a document, replaces values or adds a member.
#[command(write, name = "JSON.SET")]
fn set(store: &mut Store, key: Key, path: Path, value: Document, condition: Condition) -> Result<Option<()>> {
    if path.is_root() {
        // The old document is not read.
        if condition != Condition::Always && DOCUMENT.exists(store, &key)? != (condition == Condition::IfPresent) {
            return Ok(None);
        }
        return DOCUMENT.put(store, &key, &value.into_text().into(), "json.set").map(Some);
    }
    change(store, &key, "json.set", |document| with_value(document, &path, value, condition))
}

/// Saves the text that `edit` returns for a document. Replies with OK, or nil if it returns none.
fn change(
    store: &mut Store,
    key: &[u8],
    event: &str,
    edit: impl FnOnce(Option<&[u8]>) -> Result<Option<Vec<u8>>>,
) -> Result<Option<()>> {
    let mut entry = DOCUMENT.edit(store, key)?;
    let Some(text) = edit(entry.value.as_deref())? else { return Ok(None) };
    entry.value = Some(text.into());
    entry.save(event).map(Some)
}

/// Returns a document with a value set at a path, or `None` if there is no place for the value.
fn with_value(document: Option<&[u8]>, path: &Path, value: Document, condition: Condition) -> Result<Option<Vec<u8>>> {
    let document = match (document, condition) {
        (_, Condition::Always) if path.is_root() => return Ok(Some(value.into_text())),
        (None, Condition::IfPresent) => return Ok(None),
        (document, _) => document.ok_or(NOT_AT_ROOT)?,
    };
    let mut matches = path.select(document)?;
    match (matches.is_empty(), condition) {
        (true, Condition::IfPresent) => Ok(None),
        (true, _) => with_new_member(document, path, &value),
        (false, Condition::IfMissing) => path.check_singular().map(|()| None),
        (false, _) => {
            edit::keep_outermost(document, &mut matches);
            let replaced = edit::rewrite(document, &matches, |index, _, out| {
                out.extend_from_slice(value.text_at_depth(matches[index].depth())?);
                Ok(())
            });
            replaced.map(Some)
        }
    }
}

fn with_new_member(document: &[u8], path: &Path, value: &Document) -> Result<Option<Vec<u8>>> {
    let Some(member) = path.new_member(document)? else { return Ok(None) };
    edit::add_member(document, &member, value.text_at_depth(member.parent.depth() + 1)?)
}

/// JSON.MSET key path json [key path json ...] -- sets values in several documents.
///
/// An error changes nothing. A path without a parent is skipped, and the reply is then nil.
#[command(write, name = "JSON.MSET")]
fn mset(store: &mut Store, triples: OneOrMore<(Key, String, Value)>) -> Result<Option<()>> {
    let (mut texts, mut order, mut are_all_set) = (BTreeMap::<Key, Vec<u8>>::new(), Vec::new(), true);
    for (key, path, value) in triples {
        let (path, value) = (Path::parse(path)?, Document::parse(&value)?);
        let text = match texts.get(&key) {
            Some(text) => with_value(Some(text), &path, value, Condition::Always)?,
            None if path.is_root() => DOCUMENT.exists(store, &key).map(|_| Some(value.into_text()))?,
            None => with_value(DOCUMENT.get(store, &key)?.as_deref(), &path, value, Condition::Always)?,
        };
        are_all_set &= text.is_some();
        if text.is_some_and(|text| texts.insert(key.clone(), text).is_none()) {
            order.push(key);
        }
    }
    for (key, text) in order.iter().filter_map(|key| texts.remove_entry(key)) {
        DOCUMENT.put(store, &key, &text.into(), "json.mset")?;
    }
    Ok(are_all_set.then_some(()))
}

/// JSON.MERGE key path json -- applies a merge patch (RFC 7396), in which null removes a member.
#[command(write, name = "JSON.MERGE")]
fn merge(store: &mut Store, key: Key, path: Path, patch: Document) -> Result<Option<()>> {
    change(store, &key, "json.merge", |document| {
        let Some(document) = document else { return with_value(None, &path, patch, Condition::Always) };
        let matches = path.select(document)?;
        if matches.is_empty() {
            return with_new_member(document, &path, &patch);
        }
        let indexed = text::Patch::new(patch.text());
        let merged = edit::rewrite(document, &matches, |index, value, out| {
            text::check_levels(matches[index].depth() + patch.levels())?;
            indexed.apply(value, out);
            Ok(())
        });
        merged.map(Some)
    })
}

/// JSON.DEL key [path] -- removes values, and returns their number.
#[command(write, frees, name = "JSON.DEL")]
fn del(store: &mut Store, key: Key, path: Option<Path>) -> Result<usize> {
    remove(store, &key, &path.unwrap_or_else(Path::legacy_root))
}

/// JSON.FORGET key [path] -- the same as JSON.DEL.
#[command(write, frees, name = "JSON.FORGET")]
fn forget(store: &mut Store, key: Key, path: Option<Path>) -> Result<usize> {
    remove(store, &key, &path.unwrap_or_else(Path::legacy_root))
}

/// As in RedisJSON, the key is deleted with the last member or element of its root.
fn remove(store: &mut Store, key: &[u8], path: &Path) -> Result<usize> {
    let mut entry = DOCUMENT.edit(store, key)?;
    let Some(document) = entry.value.take() else { return Ok(0) };
    let mut matches = path.select(&document)?;
    edit::keep_outermost(&document, &mut matches);
    if !matches.is_empty() {
        let rest = (!path.is_root()).then(|| edit::remove(&document, &matches));
        entry.value = rest.filter(|text| text != b"[]" && text != b"{}").map(Into::into);
        entry.save("json.del")?;
    }
    Ok(matches.len())
}

/// JSON.CLEAR key [path] -- empties arrays and objects, sets numbers to 0, and counts them.
#[command(write, frees, name = "JSON.CLEAR")]
fn clear(store: &mut Store, key: Key, path: Option<Path>) -> Result<usize> {
    let mut count = 0;
    change(store, &key, "json.clear", |document| {
        let document = document.ok_or(NO_KEY)?;
        let mut matches = path.unwrap_or_else(Path::legacy_root).select(document)?;
        matches.retain(|found| match found.kind(document) {
            Kind::Array | Kind::Object => text::next_child(document, found.start() + 1).is_some(),
            Kind::Number => Number::parse(found.value(document)).is_some_and(|number| number.to_f64() != 0.0),
            Kind::Null | Kind::Boolean | Kind::String => false,
        });
        edit::keep_outermost(document, &mut matches);
        count = matches.len();
        let cleared = |_, value: &[u8], out: &mut Vec<u8>| {
            out.extend_from_slice(match value {
                [b'[', ..] => b"[]",
                [b'{', ..] => b"{}",
                _ => b"0",
            });
            Ok(())
        };
        (count > 0).then(|| edit::rewrite(document, &matches, cleared)).transpose()
    })?;
    Ok(count)
}
