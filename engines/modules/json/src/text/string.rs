//! Strings. In compact text, only the quote, the backslash and control characters are escaped.

use std::borrow::Cow;

/// Returns the offset of the first quote, backslash or control character at or after `at`, or the
/// length of the text.
#[inline]
pub(super) fn next_special(text: &[u8], mut at: usize) -> usize {
    const ONES: u64 = u64::MAX / 0xff;
    // Tests eight bytes at once. The lowest marked byte is always a real match.
    while let Some(chunk) = text.get(at..).and_then(<[u8]>::first_chunk) {
        let word = u64::from_le_bytes(*chunk);
        let is = |byte: u8| (word ^ (ONES * u64::from(byte))).wrapping_sub(ONES);
        let marks = (is(b'"') | is(b'\\') | word.wrapping_sub(ONES * 0x20)) & !word & (ONES << 7);
        if marks != 0 {
            return at + marks.trailing_zeros() as usize / 8;
        }
        at += 8;
    }
    while text.get(at).is_some_and(|byte| !matches!(byte, b'"' | b'\\' | ..0x20)) {
        at += 1;
    }
    at.min(text.len())
}

/// Returns the offset after the string whose opening quote is at `start`.
#[inline]
pub(super) fn end(text: &[u8], start: usize) -> usize {
    let mut at = start + 1;
    loop {
        at = next_special(text, at);
        match text.get(at) {
            None => return text.len(),
            Some(b'"') => return at + 1,
            Some(_) => at += 2,
        }
    }
}

/// Decodes the escape sequence at the start of `text`. Returns its character and its length.
pub(crate) fn unescape(text: &[u8]) -> Option<(char, usize)> {
    let unit = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix(b"\\u")?;
        digits.iter().try_fold(0, |unit, digit| Some(unit << 4 | char::from(*digit).to_digit(16)?))
    };
    let character = match *text.get(1)? {
        byte @ (b'"' | b'\\' | b'/') => char::from(byte),
        b'b' => '\x08',
        b'f' => '\x0c',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        _ => {
            let first = unit(0)?;
            if !(0xd800..0xdc00).contains(&first) {
                return Some((char::from_u32(first)?, 6));
            }
            let second = unit(6).filter(|second| (0xdc00..0xe000).contains(second))?;
            return Some((char::from_u32(0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00))?, 12));
        }
    };
    Some((character, 2))
}

/// Appends a character of a string in its compact spelling.
pub(crate) fn push(out: &mut Vec<u8>, character: char) {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    match character {
        '"' | '\\' => out.extend([b'\\', character as u8]),
        '\x08' => out.extend(b"\\b"),
        '\x0c' => out.extend(b"\\f"),
        '\n' => out.extend(b"\\n"),
        '\r' => out.extend(b"\\r"),
        '\t' => out.extend(b"\\t"),
        ..' ' => {
            out.extend([b'\\', b'u', b'0', b'0', DIGITS[character as usize >> 4], DIGITS[character as usize & 15]])
        }
        _ => out.extend(character.encode_utf8(&mut [0; 4]).as_bytes()),
    }
}

/// Returns the compact text of a string, with its quotes.
pub(crate) fn quoted(content: &str) -> Vec<u8> {
    let mut out = vec![b'"'];
    content.chars().for_each(|character| push(&mut out, character));
    out.push(b'"');
    out
}

/// Returns the content of a string, given its text with the quotes.
pub(crate) fn content(text: &[u8]) -> Cow<'_, [u8]> {
    let mut rest = text.get(1..text.len().saturating_sub(1)).unwrap_or_default();
    let mut out = Vec::new();
    loop {
        let (plain, escaped) = rest.split_at(next_special(rest, 0));
        if escaped.is_empty() && out.is_empty() {
            return Cow::Borrowed(plain);
        }
        out.extend_from_slice(plain);
        let Some((character, length)) = unescape(escaped) else { return Cow::Owned(out) };
        out.extend(character.encode_utf8(&mut [0; 4]).as_bytes());
        rest = &escaped[length..];
    }
}
