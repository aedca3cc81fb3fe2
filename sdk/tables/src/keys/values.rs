//! Walks through values in the compact encoding, and compares them. A key's value can have 256 MiB,
//! so engines never decode it as a whole here.

use super::shape::{Shape, collection, counterparts, default, joined, name, relabeled, simple};
use crate::encoding::Encoding;
use crate::key_form::Input;
use crate::types::{Member, Type};
use crate::value::{Value, brief};

/// Messages show no value with more bytes than this.
const SHOWN_BYTES_MAX: usize = 4_096;
/// Sets and maps with up to this many entries are also compared in any order.
const REORDERED_MAX: usize = 1_024;

/// A member in which two values of one shape differ.
#[derive(Clone, PartialEq, Debug)]
pub struct Difference {
    /// Its name, as in `address.zip`.
    pub path: String,
    /// What each of the values has there, for a message.
    pub shown: [String; 2],
    /// Whether it is a set or a map whose number of entries differs.
    pub is_merged: bool,
}

impl Shape {
    /// Where two values differ, once for each path. Returns `None` if one of them is not valid.
    pub fn differences(&self, values: [&[u8]; 2]) -> Option<Vec<Difference>> {
        let mut found = Vec::new();
        compare("", &self.0, values, &mut found).map(|()| found)
    }

    /// Shows what a value has at a path, unless it has only the default there.
    pub fn sample(&self, value: &[u8], path: &str) -> Option<String> {
        sample(&self.0, value, path)
    }

    /// Whether a value of this shape and one of another shape are equal in all that both shapes
    /// have. What cannot be compared counts as equal.
    pub fn agrees(&self, value: &[u8], other: &Shape, other_value: &[u8]) -> bool {
        let own = self.0.decode_all(value, Encoding::Compact);
        let both = own.zip(other.0.decode_all(other_value, Encoding::Compact));
        both.is_none_or(|(own, theirs)| agree((&self.0, &own), (&other.0, &theirs)))
    }
}

/// The length of every value of a type, if all have the same.
fn fixed_bytes(kind: &Type) -> Option<usize> {
    let add = |sum: usize, inner: &Type| sum.checked_add(fixed_bytes(inner)?);
    match kind {
        Type::Integer { bytes, .. } => Some(*bytes),
        Type::Float => Some(8),
        Type::Bool => Some(1),
        Type::Array(inner, length) => fixed_bytes(inner)?.checked_mul(*length),
        Type::Tuple(parts) => parts.iter().try_fold(0, add),
        Type::Struct(members) => members.iter().map(|(_, inner)| inner).try_fold(0, add),
        Type::Text | Type::Bytes | Type::Custom(_) => None,
        Type::Option(_) | Type::List(_) | Type::Set(_) | Type::Map(_) | Type::Enum(_) => None,
    }
}

/// Takes the number that begins a value: its variant, or how many elements it has. Structs and
/// tuples have none, and count as one element.
pub(super) fn take_head(kind: &Type, input: &mut &[u8]) -> Option<usize> {
    match kind {
        Type::Option(_) => input.split_off_first().filter(|flag| **flag <= 1).map(|flag| usize::from(*flag)),
        Type::Enum(_) => input.split_off_first().map(|variant| usize::from(*variant)),
        Type::Text | Type::Bytes | Type::List(_) | Type::Set(_) | Type::Map(_) => {
            let mut rest = Input(input);
            let length = rest.number()?.try_into().ok();
            *input = rest.0;
            length
        }
        Type::Array(_, length) => Some(*length),
        Type::Integer { .. } | Type::Float | Type::Bool | Type::Custom(_) | Type::Tuple(_) | Type::Struct(_) => Some(1),
    }
}

/// The members that follow the head of a value, if it is a struct or a variant.
pub(super) fn members(kind: &Type, head: usize) -> Option<&[Member]> {
    match kind {
        Type::Struct(members) => Some(members),
        Type::Enum(variants) => variants.get(head).map(|(_, members)| &members[..]),
        simple!() | collection!() => None,
    }
}

/// The types of which each element of a value consists, if it has no members.
pub(super) fn element(kind: &Type) -> &[Type] {
    match kind {
        Type::Option(inner) | Type::List(inner) | Type::Set(inner) | Type::Array(inner, _) => {
            std::slice::from_ref(inner)
        }
        Type::Map(pair) => &pair[..],
        Type::Tuple(parts) => parts,
        simple!() | Type::Struct(_) | Type::Enum(_) => &[],
    }
}

/// Takes one value from the front of `input`.
pub(super) fn take<'a>(kind: &Type, input: &mut &'a [u8]) -> Option<&'a [u8]> {
    if let Some(length) = fixed_bytes(kind) {
        return input.split_off(..length);
    }
    let whole = *input;
    let head = take_head(kind, input)?;
    match kind {
        Type::Text | Type::Bytes => drop(input.split_off(..head)?),
        Type::Struct(_) | Type::Enum(_) => {
            for (_, inner) in members(kind, head)? {
                take(inner, input)?;
            }
        }
        Type::Integer { .. } | Type::Float | Type::Bool | Type::Custom(_) => return None,
        collection!() => {
            match element(kind).iter().try_fold(0_usize, |sum, inner| sum.checked_add(fixed_bytes(inner)?)) {
                Some(length) => drop(input.split_off(..length.checked_mul(head)?)?),
                None => {
                    for inner in (0..head).flat_map(|_| element(kind)) {
                        take(inner, input)?;
                    }
                }
            }
        }
    }
    Some(&whole[..whole.len() - input.len()])
}

fn compare(path: &str, kind: &Type, values: [&[u8]; 2], found: &mut Vec<Difference>) -> Option<()> {
    let [mut one, mut other] = values;
    if one == other {
        return Some(());
    }
    let head = take_head(kind, &mut one)?;
    let is_alike = take_head(kind, &mut other)? == head;
    if is_alike && let Some(members) = members(kind, head) {
        for (label, inner) in members {
            let values = [take(inner, &mut one)?, take(inner, &mut other)?];
            if values[0] != values[1] {
                compare(&joined(path, name(label)), inner, values, found)?;
            }
        }
    } else if is_alike && !element(kind).is_empty() {
        for inner in (0..head).flat_map(|_| element(kind)) {
            compare(path, inner, [take(inner, &mut one)?, take(inner, &mut other)?], found)?;
        }
    } else {
        let path = if path.is_empty() { super::WHOLE_VALUE } else { path };
        if found.iter().all(|known| known.path != path) {
            let shown = values.map(|value| show(kind, value));
            found.push(Difference {
                path: path.to_owned(),
                shown,
                is_merged: matches!(kind, Type::Set(_) | Type::Map(_)),
            });
        }
    }
    Some(())
}

fn sample(kind: &Type, mut input: &[u8], path: &str) -> Option<String> {
    let head = take_head(kind, &mut input)?;
    let (first, rest) = path.split_once('.').unwrap_or((path, ""));
    for member @ (label, inner) in members(kind, head).unwrap_or_default() {
        let value = take(inner, &mut input)?;
        if name(label) == first && rest.is_empty() {
            return default(member).is_none_or(|default| default != value).then(|| show(inner, value));
        } else if name(label) == first {
            return sample(inner, value, rest);
        }
    }
    // Elements without bytes are all the same, however many the head claims.
    for inner in (0..head.min(input.len())).flat_map(|_| element(kind)) {
        if let Some(found) = sample(inner, take(inner, &mut input)?, path) {
            return Some(found);
        }
    }
    None
}

fn show(kind: &Type, bytes: &[u8]) -> String {
    let value =
        Some(bytes).filter(|it| it.len() <= SHOWN_BYTES_MAX).and_then(|it| kind.decode_all(it, Encoding::Compact));
    value.map_or_else(|| format!("a value of {} bytes", bytes.len()), |it| brief(relabeled(kind, name).show(&it)))
}

fn agree((own, value): (&Type, &Value), (other, theirs): (&Type, &Value)) -> bool {
    let members_agree = |(own, values): (&[Member], &[Value]), (other, theirs): (&[Member], &[Value])| {
        let mut pairs = counterparts(own, other).into_iter().enumerate();
        pairs
            .all(|(at, same)| same.is_none_or(|same| agree((&own[at].1, &values[at]), (&other[same].1, &theirs[same]))))
    };
    match (own, value, other, theirs) {
        (Type::Struct(own), Value::List(values), Type::Struct(other), Value::List(theirs)) => {
            members_agree((own, values), (other, theirs))
        }
        (Type::Enum(own), Value::Variant(at, values), Type::Enum(other), Value::Variant(chosen, theirs)) => {
            let [at, chosen] = [*at, *chosen].map(usize::from);
            let same = counterparts(own, other)[at];
            same.is_none_or(|same| same == chosen && members_agree((&own[at].1, values), (&other[same].1, theirs)))
        }
        (Type::Option(own), Value::Option(Some(value)), Type::Option(other), Value::Option(Some(theirs))) => {
            agree((own, value), (other, theirs))
        }
        (_, Value::Option(value), _, Value::Option(theirs)) => value.is_none() == theirs.is_none(),
        (_, _, Type::Option(other), Value::Option(Some(theirs))) => agree((own, value), (other, theirs)),
        (Type::Option(own), Value::Option(Some(value)), ..) => agree((own, value), (other, theirs)),
        (Type::Struct(_), ..) | (_, _, Type::Struct(_), _) => true,
        (_, Value::List(values), _, Value::List(theirs)) => {
            let is_unordered = matches!(own, Type::Set(_) | Type::Map(_)) && values.len() <= REORDERED_MAX;
            let [own, other] = [own, other].map(Type::elements);
            let is_same = |at: usize, same: usize| {
                agree((&own[at % own.len()], &values[at]), (&other[same % other.len()], &theirs[same]))
            };
            let is_found = |at: usize| is_same(at, at) || is_unordered && (0..theirs.len()).any(|it| is_same(at, it));
            values.len() == theirs.len() && (0..values.len()).all(is_found)
        }
        (_, Value::Float(value), _, Value::Float(theirs)) => value.to_bits() == theirs.to_bits(),
        (_, Value::Signed(signed), _, Value::Unsigned(unsigned))
        | (_, Value::Unsigned(unsigned), _, Value::Signed(signed)) => u128::try_from(*signed) == Ok(*unsigned),
        _ => value == theirs || std::mem::discriminant(value) != std::mem::discriminant(theirs),
    }
}
