//! Finds values in compact text, by their offsets.

use super::string;
use crate::limits::LEVELS_MAX;

/// The type of a value.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum Kind {
    Null,
    Boolean,
    Number,
    String,
    Array,
    Object,
}

impl Kind {
    /// Returns the type of the value at the start of `text`.
    #[inline]
    pub(crate) fn of(text: &[u8]) -> Kind {
        match text.first() {
            Some(b'"') => Kind::String,
            Some(b'[') => Kind::Array,
            Some(b'{') => Kind::Object,
            Some(b't' | b'f') => Kind::Boolean,
            Some(b'-' | b'0'..=b'9') => Kind::Number,
            _ => Kind::Null,
        }
    }

    pub(crate) fn is_container(self) -> bool {
        matches!(self, Kind::Array | Kind::Object)
    }
}

/// Returns the offset after the value at `start`.
#[inline]
pub(crate) fn value_end(text: &[u8], start: usize) -> usize {
    match text.get(start) {
        Some(b'"') => string::end(text, start),
        Some(b'[' | b'{') => container_end(text, start),
        _ => {
            let mut at = start;
            while !matches!(text.get(at), None | Some(b',' | b']' | b'}')) {
                at += 1;
            }
            at
        }
    }
}

fn container_end(text: &[u8], start: usize) -> usize {
    if start == 0 {
        return text.len();
    }
    let (mut at, mut open) = (start + 1, 1u32);
    while let Some(&byte) = text.get(at) {
        if byte == b'"' {
            at = string::end(text, at);
            continue;
        }
        at += 1;
        // Brackets and braces differ in one bit.
        match byte | 0x20 {
            b'{' => open += 1,
            b'}' if open == 1 => break,
            b'}' => open -= 1,
            _ => {}
        }
    }
    at
}

/// Returns the value at `start`.
pub(crate) fn value_at(text: &[u8], start: usize) -> &[u8] {
    &text[start..value_end(text, start)]
}

/// Returns the offset of the next child of a container, given the offset after its opening bracket
/// or after the previous child.
#[inline]
pub(crate) fn next_child(text: &[u8], at: usize) -> Option<usize> {
    match text.get(at)? {
        b']' | b'}' => None,
        b',' => Some(at + 1),
        _ => Some(at),
    }
}

/// Returns the offset of a child's value, which in an object follows the name.
#[inline]
pub(crate) fn value_start(text: &[u8], container: Kind, child: usize) -> usize {
    if container == Kind::Object { text.len().min(string::end(text, child) + 1) } else { child }
}

/// An element of an array or a member of an object.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Child<'a> {
    /// The offset of the child in its container.
    pub(crate) offset: usize,
    /// The name with its quotes and the colon. An element has none.
    pub(crate) label: &'a [u8],
    pub(crate) value: &'a [u8],
}

impl<'a> Child<'a> {
    /// The name with its quotes.
    pub(crate) fn name(&self) -> &'a [u8] {
        self.label.strip_suffix(b":").unwrap_or_default()
    }

    /// The offset after the child.
    pub(crate) fn end(&self) -> usize {
        self.offset + self.label.len() + self.value.len()
    }
}

/// Returns the children of the array or object at the start of `text`.
pub(crate) fn children(text: &[u8]) -> impl Iterator<Item = Child<'_>> {
    let (kind, mut at) = (Kind::of(text), 1);
    std::iter::from_fn(move || {
        let offset = next_child(text, at)?;
        let start = value_start(text, kind, offset);
        at = value_end(text, start);
        Some(Child { offset, label: &text[offset..start], value: &text[start..at] })
    })
}

/// Whether two values are equal, apart from the order of members. An integer equals no float.
pub(crate) fn equal(one: &[u8], other: &[u8]) -> bool {
    equal_within(one, other, LEVELS_MAX)
}

fn equal_within(one: &[u8], other: &[u8], levels: usize) -> bool {
    let kind = Kind::of(one);
    if one.len() != other.len() || kind != Kind::of(other) {
        return false;
    }
    if one == other || !kind.is_container() || levels == 0 {
        return one == other;
    }
    let same = |(a, b): (Child, Child)| a.label == b.label && equal_within(a.value, b.value, levels - 1);
    if kind == Kind::Array {
        return children(one).count() == children(other).count() && children(one).zip(children(other)).all(same);
    }
    let [ones, others] = [one, other].map(|object| {
        let mut members: Vec<Child> = children(object).collect();
        members.sort_unstable_by_key(|member| member.label);
        members
    });
    ones.len() == others.len() && ones.into_iter().zip(others).all(same)
}
