//! Builds the new text of a document. Nothing here writes to the store, so a command that fails at
//! any match has changed nothing.

use std::ops::Range;

use outboard_sdk::Result;

use crate::limits::{DOCUMENT_BYTES_MAX, TOO_LARGE};
use crate::path::{Match, NewMember};
use crate::text::{Kind, value_end};

/// Room for a document to grow without being copied again, in bytes.
const SPARE_BYTES: usize = 256;

/// Replaces each match by what `change` appends, given the match's index and its value.
///
/// If matches are nested, the inner ones change first, and the outer one is given the result. A
/// value that is matched twice changes twice.
pub(crate) fn rewrite(
    document: &[u8],
    matches: &[Match],
    mut change: impl FnMut(usize, &[u8], &mut Vec<u8>) -> Result<()>,
) -> Result<Vec<u8>> {
    /// A match whose text is being copied.
    struct Open {
        index: usize,
        end: usize,
        start_in_output: usize,
    }
    let mut order: Vec<u32> = (0..matches.len() as u32).collect();
    order.sort_unstable_by_key(|index| (matches[*index as usize].start(), !*index));
    let mut order = order.into_iter().map(|index| index as usize).peekable();

    let mut out = Vec::with_capacity(document.len() + SPARE_BYTES);
    let (mut copied, mut open) = (0, Vec::<Open>::new());
    loop {
        let next_start = order.peek().map_or(usize::MAX, |index| matches[*index].start());
        if let Some(done) = open.pop_if(|innermost| innermost.end <= next_start) {
            let rest = &document[copied.min(done.end)..done.end];
            if out.len() == done.start_in_output {
                change(done.index, rest, &mut out)?;
            } else {
                out.extend_from_slice(rest);
                let value = out.split_off(done.start_in_output);
                change(done.index, &value, &mut out)?;
            }
            copied = copied.max(done.end);
            check_size(&out)?;
        } else if let Some(index) = order.next() {
            out.extend_from_slice(&document[copied.min(next_start)..next_start]);
            copied = copied.max(next_start);
            open.push(Open { index, end: value_end(document, next_start), start_in_output: out.len() });
        } else {
            out.extend_from_slice(&document[copied..]);
            return check_size(&out).map(|()| out);
        }
    }
}

/// Keeps only the matches that do not lie in another one, once each and in the order of the text.
pub(crate) fn keep_outermost(document: &[u8], matches: &mut Vec<Match>) {
    if matches.len() < 2 {
        return;
    }
    matches.sort_unstable_by_key(|found| found.start());
    let mut end = 0;
    matches.retain(|found| {
        let is_outermost = found.child_start() >= end;
        if is_outermost {
            end = value_end(document, found.start());
        }
        is_outermost
    });
}

/// Removes members and elements, given as [`keep_outermost`] leaves them.
pub(crate) fn remove(document: &[u8], matches: &[Match]) -> Vec<u8> {
    let (mut out, mut copied) = (Vec::with_capacity(document.len()), 0);
    for found in matches {
        out.extend_from_slice(&document[copied.min(found.child_start())..found.child_start()]);
        copied = value_end(document, found.start());
        if out.pop_if(|last| *last == b',').is_none() && document.get(copied) == Some(&b',') {
            copied += 1;
        }
    }
    out.extend_from_slice(&document[copied..]);
    out
}

/// Appends a container without the child in a range.
pub(crate) fn push_without(container: &[u8], child: Range<usize>, out: &mut Vec<u8>) {
    let (before, after) = (&container[..child.start], &container[child.end..]);
    let (before, after) = match before.strip_suffix(b",") {
        Some(before) => (before, after),
        None => (before, after.strip_prefix(b",").unwrap_or(after)),
    };
    out.extend_from_slice(before);
    out.extend_from_slice(after);
}

/// Adds a member to its parent. Returns `None` if the parent is not an object.
pub(crate) fn add_member(document: &[u8], member: &NewMember, value: &[u8]) -> Result<Option<Vec<u8>>> {
    if member.parent.kind(document) != Kind::Object {
        return Ok(None);
    }
    let added = rewrite(document, &[member.parent], |_, object, out| {
        insert(object, object.len() - 1, &[member.label, value], out);
        Ok(())
    });
    added.map(Some)
}

/// Appends a container with a text inserted before one of its children or its closing bracket.
pub(crate) fn insert(container: &[u8], offset: usize, pieces: &[&[u8]], out: &mut Vec<u8>) {
    let (before, after) = container.split_at(offset);
    let is_last = after.len() == 1;
    out.reserve(container.len() + 1 + pieces.iter().map(|piece| piece.len()).sum::<usize>());
    out.extend_from_slice(before);
    out.extend((is_last && before.len() > 1).then_some(b','));
    pieces.iter().for_each(|piece| out.extend_from_slice(piece));
    out.extend((!is_last).then_some(b','));
    out.extend_from_slice(after);
}

pub(crate) fn check_size(text: &[u8]) -> Result<()> {
    if text.len() > DOCUMENT_BYTES_MAX { Err(TOO_LARGE) } else { Ok(()) }
}
