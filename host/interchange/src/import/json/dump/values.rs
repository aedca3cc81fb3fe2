//! Walks through the JSON text of a value in its order, without parsing all of it at once.

use crate::import::json::scanner::{Fault, Scanner};
use bytes::Bytes;
use outboard_wire::limits::RAISED_VALUE_BYTES_MAX;

pub(super) type Visited = Result<(), String>;

/// Visits the items of an array. Go writes an empty one as `null`.
pub(super) fn each_item<'a>(text: &'a [u8], mut visit: impl FnMut(&'a [u8]) -> Visited) -> Visited {
    walk(text, (b'[', b']'), "an array", |scanner| Ok(visit(scanner.slice()?)))
}

/// Visits the names and values of an object.
pub(super) fn each_member<'a>(text: &'a [u8], mut visit: impl FnMut(Bytes, &'a [u8]) -> Visited) -> Visited {
    walk(text, (b'{', b'}'), "an object", |scanner| {
        let name = scanner.slice()?;
        scanner.expect(b':', "a colon is missing")?;
        let value = scanner.slice()?;
        Ok(bytes(name).and_then(|name| visit(name, value)))
    })
}

fn walk<'a>(
    text: &'a [u8],
    (open, close): (u8, u8),
    expected: &str,
    mut read: impl FnMut(&mut Scanner<&'a [u8]>) -> Result<Visited, Fault>,
) -> Visited {
    if text == b"null" {
        return Ok(());
    }
    let mut scanner = Scanner::new(text.strip_prefix(&[open]).ok_or_else(|| format!("expected {expected}"))?);
    let mut problem = None;
    let walked = scanner.items(close, |scanner| {
        problem = read(scanner)?.err();
        if problem.is_none() { Ok(()) } else { Err(Fault::Syntax("an item is invalid")) }
    });
    walked.map_err(|fault| match (problem, fault) {
        (Some(what), _) => what,
        (None, Fault::Syntax(what)) => format!("invalid JSON: {what}"),
        (None, Fault::Io(error)) => error.to_string(),
    })
}

/// The text of each of these members of an object. It is `null` if the member is missing.
pub(super) fn members<'a, const N: usize>(text: &'a [u8], names: [&str; N]) -> Result<[&'a [u8]; N], String> {
    let mut values = [&b"null"[..]; N];
    each_member(text, |name, value| {
        let index = names.iter().position(|known| name.eq_ignore_ascii_case(known.as_bytes()));
        values[index.ok_or_else(|| format!("expected an object with the fields {}", names.join(", ")))?] = value;
        Ok(())
    })?;
    Ok(values)
}

/// Decodes a string. A number keeps the digits with which it is written.
pub(super) fn bytes(text: &[u8]) -> Result<Bytes, String> {
    if !text.starts_with(b"\"") {
        let is_number = text.len() <= 1024 && serde_json::from_slice::<serde_json::Number>(text).is_ok();
        return if is_number { Ok(Bytes::copy_from_slice(text)) } else { Err("expected a string".to_owned()) };
    }

    const USE_RDB: &str = "import the RDB file itself, or use --from";
    let string: String = serde_json::from_slice(text).map_err(|_| format!("a string is not valid text; {USE_RDB}"))?;
    if string.contains(char::REPLACEMENT_CHARACTER) {
        return Err(format!("the tool that wrote the file has replaced binary data with U+FFFD; {USE_RDB}"));
    }
    if string.len() > RAISED_VALUE_BYTES_MAX {
        return Err(format!("a value is longer than {RAISED_VALUE_BYTES_MAX} bytes"));
    }
    Ok(string.into())
}

/// Decodes a whole number, unless it is `null`.
pub(super) fn number(text: &[u8]) -> Result<Option<u64>, String> {
    serde_json::from_slice(text).map_err(|_| "expected a whole number".to_owned())
}
