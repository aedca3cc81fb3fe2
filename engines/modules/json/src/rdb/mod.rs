//! Documents as RedisJSON and valkey-json save them, for RDB files, DUMP and RESTORE.
//!
//! | Version | Written by                         | Fields                                 |
//! |---------|------------------------------------|----------------------------------------|
//! | 0       | RedisJSON 1                        | a tree, with a number before each node |
//! | 2       | previews of RedisJSON 2            | the text, and the name of an index     |
//! | 3       | RedisJSON 2 to 8.6, valkey-json    | the text                               |
//! | 4       | RedisJSON 8.8                      | one string of CBOR                     |

pub(crate) mod cbor;

use outboard_sdk::{Error, Result};
use redis_commands::Raw;
use redis_commands::rdb::{Reader, Writer};

use crate::limits::{DOCUMENT_BYTES_MAX, LEVELS_MAX, TOO_DEEP, TOO_LARGE};
use crate::text::{Document, Number, string};

/// The version that is written. Every server since RedisJSON 2 reads it.
pub(crate) const VERSION: u16 = 3;

const DAMAGED: Error = Error::constant("ERR Bad data format: the JSON document is damaged");

pub(crate) fn save(text: &Raw, fields: &mut Writer) {
    fields.string(text);
}

pub(crate) fn load(version: u16, fields: &mut Reader<'_>) -> Result<Raw> {
    let mut built = Vec::new();
    let text = match version {
        0 => push_node(fields, 0, &mut built).map(|()| &built[..])?,
        2 | 3 => fields.string()?,
        4 => cbor::push_all(fields.string()?, &mut built).map(|()| &built[..])?,
        _ => {
            return Err(format!("ERR the JSON document has the version {version}, and this module reads 0 to 4").into());
        }
    };
    if version == 2 && fields.unsigned()? > 0 {
        fields.string().and_then(|_| fields.string())?;
    }
    Ok(Document::parse(text)?.into_text().into())
}

/// Appends the text of a node of version 0, which lies in `depth` arrays and objects.
fn push_node(fields: &mut Reader<'_>, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    const MEMBER: u64 = 0x80;
    match fields.unsigned()? {
        0x01 => out.extend_from_slice(b"null"),
        0x02 => push_string(fields.string()?, out)?,
        0x04 => push_float(fields.double()?, out)?,
        0x08 => push_integer(fields.signed()?.into(), out)?,
        0x10 => out.extend_from_slice(if fields.string()? == b"1" { b"true" } else { b"false" }),
        0x20 => push_container(*b"{}", fields.unsigned()?, depth, out, &mut |out| {
            if fields.unsigned()? != MEMBER {
                return Err(DAMAGED);
            }
            push_string(fields.string()?, out)?;
            out.push(b':');
            push_node(fields, depth + 1, out)
        })?,
        0x40 => push_container(*b"[]", fields.unsigned()?, depth, out, &mut |out| push_node(fields, depth + 1, out))?,
        _ => return Err(DAMAGED),
    }
    Ok(())
}

/// Appends an array or an object with `count` children, within the limits of a document.
fn push_container(
    [open, close]: [u8; 2],
    count: u64,
    depth: usize,
    out: &mut Vec<u8>,
    push_child: &mut dyn FnMut(&mut Vec<u8>) -> Result<()>,
) -> Result<()> {
    if depth >= LEVELS_MAX {
        return Err(TOO_DEEP);
    }
    out.push(open);
    for index in 0..count {
        if out.len() > DOCUMENT_BYTES_MAX {
            return Err(TOO_LARGE);
        }
        out.extend((index > 0).then_some(b','));
        push_child(out)?;
    }
    out.push(close);
    Ok(())
}

fn push_string(bytes: &[u8], out: &mut Vec<u8>) -> Result<()> {
    out.push(b'"');
    for character in str::from_utf8(bytes).or(Err(DAMAGED))?.chars() {
        if out.len() > DOCUMENT_BYTES_MAX {
            return Err(TOO_LARGE);
        }
        string::push(out, character);
    }
    out.push(b'"');
    Ok(())
}

fn push_integer(value: i128, out: &mut Vec<u8>) -> Result<()> {
    Number::integer(value).map(|number| number.push_to(out)).ok_or(DAMAGED)
}

fn push_float(value: f64, out: &mut Vec<u8>) -> Result<()> {
    Number::float(value).map(|number| number.push_to(out)).ok_or(DAMAGED)
}
