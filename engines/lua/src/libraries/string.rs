//! The library `string`.

use std::ops::Range;

use super::patterns::{Capture, Match, Pattern};
use super::{chunks, format};
use crate::api::{Lua, Outcome, VALUES_MAX, Val, failure, until_zero};
use crate::machine::Member::Function;
use crate::machine::Members;

/// The members of the library.
pub const LIBRARY: Members = &[
    ("sub", Function(sub)),
    ("format", Function(format::format)),
    ("find", Function(find)),
    ("match", Function(first_match)),
    ("gmatch", Function(all_matches)),
    ("gfind", Function(all_matches)),
    ("gsub", Function(substitute)),
    ("len", Function(|lua| lua.give(Val::Num(lua.text_at(1)?.len() as f64)))),
    ("byte", Function(byte)),
    ("char", Function(char)),
    ("rep", Function(repeat)),
    ("lower", Function(|lua| lua.give_string(lua.text_at(1)?.to_ascii_lowercase()))),
    ("upper", Function(|lua| lua.give_string(lua.text_at(1)?.to_ascii_uppercase()))),
    ("reverse", Function(|lua| lua.give_string(lua.text_at(1)?.iter().rev().copied().collect()))),
    ("dump", Function(chunks::dump)),
];

/// `string.rep` refuses longer results, which no string of Redis could hold.
const REPEATED_BYTES_MAX: u64 = 512 << 20;

/// Turns a position that may count from the end into one that counts from 1.
fn absolute(position: i64, length: usize) -> i64 {
    if position < 0 { (position + length as i64 + 1).max(0) } else { position }
}

/// The offsets of the bytes from one position up to and including another.
fn span(first: i64, last: i64, length: usize) -> Range<usize> {
    let end = absolute(last, length).min(length as i64);
    (absolute(first, length) - 1).clamp(0, end) as usize..end as usize
}

fn sub(lua: &mut Lua) -> Outcome {
    let string = lua.string_at(1)?;
    let range = span(lua.integer_at(2)?, lua.integer_or(3, -1)?, lua.heap.strings.get(string).len());
    let part = lua.substring(string, range);
    lua.give(part)
}

fn byte(lua: &mut Lua) -> Outcome {
    let text = lua.text_at(1)?;
    let first = absolute(lua.integer_or(2, 1)?, text.len());
    let part = text[span(first, lua.integer_or(3, first)?, text.len())].to_vec();
    if part.len() + lua.argument_count() > VALUES_MAX {
        return Err(failure("stack overflow (string slice too long)"));
    }
    part.iter().for_each(|byte| lua.push(Val::Num(f64::from(*byte))));
    Ok(part.len() as u32)
}

fn char(lua: &mut Lua) -> Outcome {
    let byte = |n| u8::try_from(lua.integer_at(n)?).map_err(|_| lua.arg_error(n, "invalid value"));
    let bytes = (1..=lua.argument_count()).map(byte).collect::<Outcome<Vec<u8>>>()?;
    lua.give_string(bytes)
}

fn repeat(lua: &mut Lua) -> Outcome {
    let text = lua.text_at(1)?;
    let times = lua.integer_at(2)?.max(0) as u64;
    if times.saturating_mul(text.len() as u64) > REPEATED_BYTES_MAX {
        return Err(failure("not enough memory"));
    }
    let repeated = text.repeat(times as usize);
    lua.give_string(repeated)
}

/// The offset at which the search begins, from the third argument.
fn search_start(lua: &Lua, length: usize) -> Outcome<usize> {
    Ok((absolute(lua.integer_or(3, 1)?, length) - 1).clamp(0, length as i64) as usize)
}

fn find(lua: &mut Lua) -> Outcome {
    let (text, pattern) = (lua.text_at(1)?, lua.text_at(2)?);
    let start = search_start(lua, text.len())?;
    let is_special = |byte: &u8| b"^$*+?.([%-".contains(byte);
    let found = if lua.argument(4).is_truthy() || !until_zero(&pattern).iter().any(is_special) {
        let at = find_plain(&text[start..], &pattern).map(|at| start + at);
        at.map(|at| Match { range: at..at + pattern.len(), captures: Vec::new() })
    } else {
        Pattern::new(&pattern).search(&text, start)?
    };
    let Some(found) = found else { return lua.give(Val::Nil) };
    lua.push(Val::Num(found.range.start as f64 + 1.0));
    lua.push(Val::Num(found.range.end as f64));
    Ok(2 + push_captures(lua, lua.argument(1), &found.captures)?)
}

fn find_plain(text: &[u8], wanted: &[u8]) -> Option<usize> {
    let Some(first) = wanted.first() else { return Some(0) };
    text.windows(wanted.len()).position(|part| part[0] == *first && part == wanted)
}

fn first_match(lua: &mut Lua) -> Outcome {
    let (text, pattern) = (lua.text_at(1)?, lua.text_at(2)?);
    match Pattern::new(&pattern).search(&text, search_start(lua, text.len())?)? {
        Some(found) => push_captures(lua, lua.argument(1), &found.results()),
        None => lua.give(Val::Nil),
    }
}

fn all_matches(lua: &mut Lua) -> Outcome {
    lua.text_at(1).and(lua.text_at(2))?;
    let iterator = lua.function(next_match, &[lua.argument(1), lua.argument(2), Val::Num(0.0)]);
    lua.give(iterator)
}

/// The iterator that `string.gmatch` returns.
pub(super) fn next_match(lua: &mut Lua) -> Outcome {
    let [subject, pattern, Val::Num(start)] = *lua.upvalues() else { unreachable!("`all_matches` sets them") };
    let (text, pattern) = (lua.text(subject).unwrap_or_default(), lua.text(pattern).unwrap_or_default());
    let Some(found) = Pattern::unanchored(&pattern).search(&text, start as usize)? else { return Ok(0) };
    lua.upvalues()[2] = Val::Num((found.range.end + usize::from(found.range.is_empty())) as f64);
    push_captures(lua, subject, &found.results())
}

fn push_captures(lua: &mut Lua, subject: Val, captures: &[Capture]) -> Outcome {
    for capture in captures {
        let value = capture_value(lua, subject, capture)?;
        lua.push(value);
    }
    Ok(captures.len() as u32)
}

fn capture_value(lua: &mut Lua, subject: Val, capture: &Capture) -> Outcome<Val> {
    match capture {
        Capture::Open(_) => Err(failure("unfinished capture")),
        Capture::Position(offset) => Ok(Val::Num(*offset as f64 + 1.0)),
        Capture::Text(range) => Ok(if let Val::Str(string) = subject {
            lua.substring(string, range.clone())
        } else {
            lua.owned_string(lua.text(subject).unwrap_or_default()[range.clone()].to_vec())
        }),
    }
}

fn substitute(lua: &mut Lua) -> Outcome {
    let (text, pattern) = (lua.text_at(1)?.to_vec(), lua.text_at(2)?.to_vec());
    let limit = lua.integer_or(4, i64::MAX)?;
    let template = lua.text(lua.argument(3)).map(|template| template.to_vec());
    if template.is_none() && !matches!(lua.argument(3), Val::Table(_) | Val::Function(_)) {
        return Err(lua.arg_error(3, "string/function/table expected"));
    }
    let pattern = Pattern::new(&pattern);
    let (mut out, mut copied, mut start, mut count) = (Vec::new(), 0, 0, 0);
    while count < limit
        && let Some(found) = pattern.search(&text, start)?
    {
        out.extend_from_slice(&text[copied..found.range.start]);
        match &template {
            Some(template) => expand(template, &text, &found, &mut out)?,
            None => look_up(lua, &text, &found, &mut out)?,
        }
        (copied, count) = (found.range.end, count + 1);
        start = copied + usize::from(found.range.is_empty());
        if pattern.is_anchored() {
            break;
        }
    }
    out.extend_from_slice(&text[copied..]);
    lua.give_string(out)?;
    lua.push(Val::Num(count as f64));
    Ok(2)
}

/// Appends a replacement in which `%1` stands for the first capture.
fn expand(template: &[u8], text: &[u8], found: &Match, out: &mut Vec<u8>) -> Outcome<()> {
    let mut bytes = template.iter().copied();
    while let Some(byte) = bytes.next() {
        if byte != b'%' {
            out.push(byte);
            continue;
        }
        match bytes.next().unwrap_or(0) {
            b'0' => out.extend_from_slice(&text[found.range.clone()]),
            digit @ b'1'..=b'9' => match found.results().get(usize::from(digit - b'1')) {
                Some(Capture::Text(range)) => out.extend_from_slice(&text[range.clone()]),
                Some(Capture::Position(offset)) => out.extend_from_slice((offset + 1).to_string().as_bytes()),
                Some(Capture::Open(_)) => return Err(failure("unfinished capture")),
                None => return Err(failure("invalid capture index")),
            },
            escaped => out.push(escaped),
        }
    }
    Ok(())
}

/// Appends the replacement that the table or function in the third argument has for a match.
fn look_up(lua: &mut Lua, text: &[u8], found: &Match, out: &mut Vec<u8>) -> Outcome<()> {
    let (subject, source) = (lua.argument(1), lua.argument(3));
    let replacement = if let Val::Table(_) = source {
        let key = capture_value(lua, subject, &found.results()[0])?;
        lua.index(source, key, None)?
    } else {
        let captures = found.results().into_iter().map(|capture| capture_value(lua, subject, &capture));
        let captures = captures.collect::<Outcome<Vec<Val>>>()?;
        lua.call(source, &captures)?
    };
    match lua.text(replacement) {
        Some(replacement) => out.extend_from_slice(&replacement),
        None if !replacement.is_truthy() => out.extend_from_slice(&text[found.range.clone()]),
        None => return Err(failure(format!("invalid replacement value (a {})", replacement.type_name()))),
    }
    Ok(())
}
