//! Reads a question whose punctuation a client has not escaped.
//!
//! Spring AI turns each question into `@field:("the whole question" | the | whole | question)`, and
//! escapes only some of its punctuation. With `50%`, `$5` or a lone `?` in it, that is a syntax
//! error. The form shows that these signs are text, so they divide words as they do in a document.

use crate::text::is_in_word;

const OR: &[u8] = b" | ";

/// Returns the query without the punctuation of its question, if it begins with that form.
pub(super) fn without_punctuation(query: &[u8]) -> Option<Vec<u8>> {
    let (field, rest) = query.split_at(find(query, b":(\"")?);
    if !field.starts_with(b"@") {
        return None;
    }
    let rest = &rest[b":(\"".len()..];
    let question = &rest[..find(rest, b"\" | ")?];
    let mut rest = &rest[question.len() + 1..];

    let mut plain = [field, b":(\"", &spaced(question), b"\""].concat();
    for piece in question.split(u8::is_ascii_whitespace) {
        // The client can leave out the stop words that it knows.
        let after = rest.strip_prefix(OR).and_then(|rest| rest.strip_prefix(piece));
        let Some(after) = after.filter(|after| after.starts_with(OR) || after.starts_with(b")")) else { continue };
        rest = after;
        if piece.iter().any(|byte| is_in_word(*byte)) {
            plain.extend_from_slice(OR);
            plain.extend(spaced(piece));
        }
    }
    rest.starts_with(b")").then(|| [&plain, rest].concat())
}

fn find(text: &[u8], part: &[u8]) -> Option<usize> {
    text.windows(part.len()).position(|window| window == part)
}

fn spaced(text: &[u8]) -> Vec<u8> {
    text.iter().map(|byte| if is_in_word(*byte) { *byte } else { b' ' }).collect()
}
