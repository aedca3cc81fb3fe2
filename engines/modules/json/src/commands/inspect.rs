//! Commands that describe values: their types, lengths, names and sizes.

use outboard_sdk::reply::{Encoded, encode, write_array_header, write_bytes};
use outboard_sdk::{Command, Key, Protocol, Reply, Result, View, command, commands};

use super::{NO_KEY, describe, describe_kind, type_name, unsuitable, wrong_type};
use crate::DOCUMENT;
use crate::path::Path;
use crate::text::{Kind, children, string};

pub(crate) const COMMANDS: &[Command] = commands![json_type, strlen, arrlen, objlen, objkeys, debug_memory, debug_help];

/// JSON.TYPE key [path] -- returns the types of values.
#[command(read, name = "JSON.TYPE")]
fn json_type(store: &View, key: Key, path: Option<Path>) -> Result<Encoded> {
    let path = path.unwrap_or_else(Path::legacy_root);
    let types = match DOCUMENT.get(store, &key)? {
        None => None,
        Some(document) => describe(&document, &path, |found, out| {
            type_name(&document[found.start()..]).write(out);
            Ok(())
        })?,
    };
    Ok(Encoded(if store.context().protocol == Protocol::Resp3 { encode(&[types]) } else { encode(&types) }))
}

/// JSON.STRLEN key [path] -- returns the lengths of strings, in bytes.
#[command(read, name = "JSON.STRLEN")]
fn strlen(store: &View, key: Key, path: Option<Path>) -> Result<Option<Encoded>> {
    let path = path.unwrap_or_else(Path::legacy_root);
    let Some(document) = DOCUMENT.get(store, &key)? else { return if path.is_legacy { Ok(None) } else { Err(NO_KEY) } };
    let reply =
        describe_kind(&document, &path, (Kind::String, |found: &[u8]| wrong_type("string", found)), |value, out| {
            string::content(value).len().write(out);
        })?;
    reply.ok_or_else(|| path.missing("")).map(Some)
}

/// JSON.ARRLEN key [path] -- returns the lengths of arrays.
#[command(read, name = "JSON.ARRLEN")]
fn arrlen(store: &View, key: Key, path: Option<Path>) -> Result<Option<Encoded>> {
    let path = path.unwrap_or_else(Path::legacy_root);
    let Some(document) = DOCUMENT.get(store, &key)? else { return if path.is_legacy { Ok(None) } else { Err(NO_KEY) } };
    let reply =
        describe_kind(&document, &path, (Kind::Array, |_: &[u8]| unsuitable(&path, Kind::Array)), write_length)?;
    reply.ok_or_else(|| path.missing("")).map(Some)
}

/// JSON.OBJLEN key [path] -- returns the numbers of members of objects.
#[command(read, name = "JSON.OBJLEN")]
fn objlen(store: &View, key: Key, path: Option<Path>) -> Result<Option<Encoded>> {
    let path = path.unwrap_or_else(Path::legacy_root);
    match DOCUMENT.get(store, &key)? {
        None if path.is_legacy => Ok(None),
        None => Err(unsuitable(&path, Kind::Object)),
        Some(text) => {
            describe_kind(&text, &path, (Kind::Object, |found: &[u8]| wrong_type("object", found)), write_length)
        }
    }
}

fn write_length(container: &[u8], out: &mut Vec<u8>) {
    children(container).count().write(out);
}

/// JSON.OBJKEYS key [path] -- returns the names of the members of objects.
#[command(read, name = "JSON.OBJKEYS")]
fn objkeys(store: &View, key: Key, path: Option<Path>) -> Result<Option<Encoded>> {
    let path = path.unwrap_or_else(Path::legacy_root);
    let Some(document) = DOCUMENT.get(store, &key)? else { return if path.is_legacy { Ok(None) } else { Err(NO_KEY) } };
    describe_kind(&document, &path, (Kind::Object, |_: &[u8]| unsuitable(&path, Kind::Object)), |object, out| {
        write_array_header(out, children(object).count());
        children(object).for_each(|member| write_bytes(out, &string::content(member.name())));
    })
}

/// JSON.DEBUG MEMORY key [path] -- returns the sizes of values, in bytes of stored text.
#[command(read, name = "JSON.DEBUG|MEMORY")]
fn debug_memory(store: &View, key: Key, path: Option<Path>) -> Result<Encoded> {
    let path = path.unwrap_or_else(Path::legacy_root);
    let Some(document) = DOCUMENT.get(store, &key)? else {
        return Ok(Encoded(if path.is_legacy { encode(&0) } else { encode(&Vec::<usize>::new()) }));
    };
    let reply = describe(&document, &path, |found, out| {
        found.value(&document).len().write(out);
        Ok(())
    })?;
    reply.ok_or_else(|| path.missing(""))
}

/// JSON.DEBUG HELP -- lists the subcommands.
#[command(read, finds_keys, name = "JSON.DEBUG|HELP")]
fn debug_help(_: &View) -> Result<[&'static str; 2]> {
    Ok(["MEMORY <key> [path] - returns the sizes of values, in bytes", "HELP - lists the subcommands"])
}
