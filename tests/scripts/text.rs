//! Compares text with expectations that have wildcards and captures.

use crate::fault::Fault;
use crate::words::{Token, Word};

/// The names and values that a match has captured.
pub(crate) type Captures = Vec<(String, Vec<u8>)>;

/// Whether upper and lower case differ.
#[derive(Copy, Clone, Debug)]
pub(crate) enum Case {
    Exact,
    Ignored,
}

/// A wildcard or a capture, and the text that must follow it.
struct Gap<'a> {
    capture: Option<&'a str>,
    then: Vec<u8>,
}

/// Matches a whole text. Each gap takes as little as it can.
pub(crate) fn matches(pattern: &[Token], text: &[u8], case: Case) -> Option<Captures> {
    let fold = |bytes: &[u8]| match case {
        Case::Exact => bytes.to_vec(),
        Case::Ignored => bytes.to_ascii_lowercase(),
    };
    let (start, gaps) = split_at_gaps(pattern);
    let folded = fold(text);
    let mut rest = folded.strip_prefix(fold(&start).as_slice())?;
    let mut captures = Captures::new();
    for (index, gap) in gaps.iter().enumerate() {
        let then = fold(&gap.then);
        let length = if index + 1 == gaps.len() {
            rest.strip_suffix(then.as_slice())?.len()
        } else if !then.is_empty() {
            rest.windows(then.len()).position(|window| window == then)?
        } else if gap.capture.is_some() {
            // Only another gap follows, so the capture takes one word.
            rest.iter().take_while(|byte| !byte.is_ascii_whitespace()).count()
        } else {
            0
        };
        if let Some(name) = gap.capture {
            captures.push((name.to_owned(), text[text.len() - rest.len()..][..length].to_vec()));
        }
        rest = &rest[length + then.len()..];
    }
    let has_empty_capture = captures.iter().any(|(_, value)| value.is_empty());
    (rest.is_empty() && !has_empty_capture).then_some(captures)
}

/// Returns the text before the first gap, and the gaps.
fn split_at_gaps(pattern: &[Token]) -> (Vec<u8>, Vec<Gap<'_>>) {
    let mut start = Vec::new();
    let mut gaps: Vec<Gap<'_>> = Vec::new();
    for token in pattern {
        let text = gaps.last_mut().map_or(&mut start, |gap| &mut gap.then);
        match token {
            Token::Bare(letter) => text.extend(letter.to_string().bytes()),
            Token::Literal(bytes) => text.extend(bytes),
            Token::Wildcard => gaps.push(Gap { capture: None, then: Vec::new() }),
            Token::Capture(name) => gaps.push(Gap { capture: Some(name), then: Vec::new() }),
        }
    }
    (start, gaps)
}

/// Carries out `is TEXT`, `has TEXT…` or `lacks TEXT…`.
pub(crate) fn check(words: &[Word], text: &[u8], case: Case) -> Result<Captures, Fault> {
    match words {
        [verb, expected] if verb.is("is") => check_whole(expected, text, case),
        [verb, parts @ ..] if verb.is("has") && !parts.is_empty() => check_parts(parts, text, case),
        [verb, parts @ ..] if verb.is("lacks") && !parts.is_empty() => {
            match parts.iter().find(|part| find(part, text, case).is_some()) {
                Some(part) => Err(mismatch(format!("a text without {part}"), text)),
                None => Ok(Captures::new()),
            }
        }
        _ => Err(Fault::invalid("a check of a text is `is TEXT`, `has TEXT…` or `lacks TEXT…`")),
    }
}

/// Checks a whole text. The final newlines of both sides do not count.
pub(crate) fn check_whole(expected: &Word, text: &[u8], case: Case) -> Result<Captures, Fault> {
    let mut pattern = expected.0.clone();
    while let Some(Token::Literal(last)) = pattern.last_mut() {
        last.truncate(without_final_newlines(last).len());
        if !last.is_empty() {
            break;
        }
        pattern.pop();
    }
    matches(&pattern, without_final_newlines(text), case).ok_or_else(|| mismatch(expected.to_string(), text))
}

/// Checks that a text has all of these parts, in any order.
pub(crate) fn check_parts(parts: &[Word], text: &[u8], case: Case) -> Result<Captures, Fault> {
    let mut captures = Captures::new();
    for part in parts {
        captures.extend(find(part, text, case).ok_or_else(|| mismatch(format!("a text with {part}"), text))?);
    }
    Ok(captures)
}

fn find(part: &Word, text: &[u8], case: Case) -> Option<Captures> {
    matches(&[&[Token::Wildcard][..], &part.0, &[Token::Wildcard]].concat(), text, case)
}

fn without_final_newlines(mut text: &[u8]) -> &[u8] {
    while let Some(shorter) = text.strip_suffix(b"\n") {
        text = shorter;
    }
    text
}

fn mismatch(expected: String, text: &[u8]) -> Fault {
    Fault::mismatch(expected, format!("{:?}", String::from_utf8_lossy(text)))
}
