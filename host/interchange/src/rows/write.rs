//! Writes the values of fields as JSON, so that [`read`](super::read) gets exactly the same back.

use crate::json;
use outboard_tables::{Member, Type, Value};

/// Every program reads the integers up to this one exactly. Larger ones are written as strings.
pub(super) const EXACT_MAX: u128 = (1 << 53) - 1;

/// Whether these are the members of a tuple struct or variant, which have positions as names.
pub(super) fn are_unnamed(members: &[Member]) -> bool {
    members.first().is_some_and(|(name, _)| name == "0")
}

/// Whether a value of this type can be `null`. An option of it wraps its value in an array.
pub(super) fn is_nullable(kind: &Type) -> bool {
    let Type::Struct(members) = kind else { return matches!(kind, Type::Option(_)) };
    members.len() == 1 && are_unnamed(members) && is_nullable(&members[0].1)
}

pub(super) fn text(text: &str, out: &mut String) {
    out.push_str(&serde_json::to_string(text).unwrap_or_default());
}

pub(super) fn object<'a>(members: impl Iterator<Item = (&'a str, &'a Type)>, values: &[Value], out: &mut String) {
    enclosed(['{', '}'], members.zip(values), out, |((name, kind), content), out| {
        text(name, out);
        out.push(':');
        value(kind, content, out);
    });
}

fn array<'a>(types: impl Iterator<Item = &'a Type>, values: &[Value], out: &mut String) {
    enclosed(['[', ']'], types.zip(values), out, |(kind, content), out| value(kind, content, out));
}

fn enclosed<T>(
    [open, close]: [char; 2],
    items: impl Iterator<Item = T>,
    out: &mut String,
    write: impl Fn(T, &mut String),
) {
    out.push(open);
    for (position, item) in items.enumerate() {
        out.extend((position > 0).then_some(','));
        write(item, out);
    }
    out.push(close);
}

fn members(members: &[Member], values: &[Value], out: &mut String) {
    match (members, values) {
        ([(_, kind)], [only]) if are_unnamed(members) => value(kind, only, out),
        _ if are_unnamed(members) => array(members.iter().map(|(_, kind)| kind), values, out),
        _ => object(members.iter().map(|(name, kind)| (&**name, kind)), values, out),
    }
}

fn number(digits: &str, is_exact: bool, out: &mut String) {
    if is_exact { out.push_str(digits) } else { text(digits, out) }
}

fn value(kind: &Type, content: &Value, out: &mut String) {
    match (kind, content) {
        (_, Value::Unsigned(whole)) => number(&whole.to_string(), *whole <= EXACT_MAX, out),
        (_, Value::Signed(whole)) => number(&whole.to_string(), whole.unsigned_abs() <= EXACT_MAX, out),
        // These are the fewest digits that mean the same bits.
        (_, Value::Float(float)) => number(&format!("{float:?}"), float.is_finite(), out),
        (_, Value::Bool(is)) => out.push_str(if *is { "true" } else { "false" }),
        (_, Value::Text(content)) => text(content, out),
        (_, Value::Bytes(bytes)) => out.push_str(&json::bytes(bytes).to_string()),
        (Type::Option(inner), Value::Option(Some(some))) if is_nullable(inner) => {
            array([&**inner].into_iter(), std::slice::from_ref(&**some), out);
        }
        (Type::Option(inner), Value::Option(Some(some))) => value(inner, some, out),
        (Type::List(inner) | Type::Set(inner) | Type::Array(inner, _), Value::List(values)) => {
            array(std::iter::repeat(&**inner), values, out);
        }
        (Type::Tuple(types), Value::List(values)) => array(types.iter(), values, out),
        (Type::Struct(known), Value::List(values)) => members(known, values, out),
        (Type::Map(pair), Value::List(entries)) => {
            let brackets = if pair[0] == Type::Text { ['{', '}'] } else { ['[', ']'] };
            enclosed(brackets, entries.iter(), out, |entry, out| {
                let Value::List(both) = entry else { return };
                if let [Value::Text(name), content] = &both[..] {
                    text(name, out);
                    out.push(':');
                    value(&pair[1], content, out);
                } else {
                    array(pair.iter(), both, out);
                }
            });
        }
        (Type::Enum(variants), Value::Variant(at, values)) => {
            let (name, known) = &variants[usize::from(*at)];
            if known.is_empty() {
                return text(name, out);
            }
            out.push('{');
            text(name, out);
            out.push(':');
            members(known, values, out);
            out.push('}');
        }
        _ => out.push_str("null"),
    }
}
