//! Lua's patterns. As in Lua, a flaw in a pattern is an error only when the search reaches it.

use std::ops::Range;

use crate::api::{Outcome, failure, until_zero};
use crate::numbers::is_space;

const CAPTURES_MAX: usize = 32;

/// The most items of a pattern that can wait to try another length. Each needs a stack frame.
const CHOICES_MAX: u32 = 200;

#[derive(Clone)]
pub(super) enum Capture {
    /// It begins at this offset, and has not ended.
    Open(usize),
    Position(usize),
    Text(Range<usize>),
}

pub(super) struct Match {
    pub(super) range: Range<usize>,
    pub(super) captures: Vec<Capture>,
}

impl Match {
    /// The captures, or the whole match if the pattern has none.
    pub(super) fn results(&self) -> Vec<Capture> {
        if self.captures.is_empty() { vec![Capture::Text(self.range.clone())] } else { self.captures.clone() }
    }
}

pub(super) struct Pattern<'a> {
    items: &'a [u8],
    is_anchored: bool,
}

impl Pattern<'_> {
    pub(super) fn new(pattern: &[u8]) -> Pattern<'_> {
        match pattern.strip_prefix(b"^") {
            Some(items) => Pattern { is_anchored: true, ..Pattern::unanchored(items) },
            None => Pattern::unanchored(pattern),
        }
    }

    /// Creates a pattern in which a leading `^` stands for itself.
    pub(super) fn unanchored(pattern: &[u8]) -> Pattern<'_> {
        Pattern { items: until_zero(pattern), is_anchored: false }
    }

    pub(super) fn is_anchored(&self) -> bool {
        self.is_anchored
    }

    /// Finds the first match that begins at the offset `start` or later.
    pub(super) fn search(&self, text: &[u8], start: usize) -> Outcome<Option<Match>> {
        let mut attempt = Attempt { text, captures: Vec::new() };
        for start in (start..=text.len()).take(if self.is_anchored { 1 } else { usize::MAX }) {
            if let Some(end) = attempt.end(self.items, start, 0)? {
                return Ok(Some(Match { range: start..end, captures: attempt.captures }));
            }
        }
        Ok(None)
    }
}

struct Attempt<'a> {
    text: &'a [u8],
    captures: Vec<Capture>,
}

impl Attempt<'_> {
    /// Returns where `items` end if they match from `at` on. If not, the captures are unchanged.
    fn end(&mut self, mut items: &[u8], mut at: usize, choices: u32) -> Outcome<Option<usize>> {
        if choices > CHOICES_MAX {
            return Err(failure("pattern too complex"));
        }
        loop {
            let (taken, rest) = match items {
                [] => return Ok(Some(at)),
                b"$" => return Ok((at == self.text.len()).then_some(at)),
                [b'(', b')', rest @ ..] => return self.open(Capture::Position(at), rest, at, choices),
                [b'(', rest @ ..] => return self.open(Capture::Open(at), rest, at, choices),
                [b')', rest @ ..] => return self.close(rest, at, choices),
                [b'%', b'b', open, close, rest @ ..] => (balanced(&self.text[at..], *open, *close), rest),
                [b'%', b'b', ..] => return Err(failure("unbalanced pattern")),
                [b'%', b'f', rest @ ..] => {
                    if !rest.starts_with(b"[") {
                        return Err(failure("missing '[' after '%f' in pattern"));
                    }
                    let (set, rest) = split_class(rest)?;
                    let has = |at: usize| accepts(set, self.text.get(at).copied().unwrap_or(0));
                    ((!has(at.wrapping_sub(1)) && has(at)).then_some(0), rest)
                }
                [b'%', digit @ b'0'..=b'9', rest @ ..] => (self.repeated_capture(*digit, at)?, rest),
                _ => {
                    let (class, rest) = split_class(items)?;
                    if let [quantifier @ (b'*' | b'+' | b'-' | b'?'), rest @ ..] = rest {
                        return self.repetition(class, *quantifier, rest, at, choices + 1);
                    }
                    (self.text.get(at).is_some_and(|byte| accepts(class, *byte)).then_some(1), rest)
                }
            };
            let Some(taken) = taken else { return Ok(None) };
            (items, at) = (rest, at + taken);
        }
    }

    fn repetition(&mut self, class: &[u8], kind: u8, rest: &[u8], at: usize, choices: u32) -> Outcome<Option<usize>> {
        let accepted = self.text[at..].iter().take_while(|byte| accepts(class, **byte));
        let (mut shortest_first, mut longest_first);
        let lengths: &mut dyn Iterator<Item = usize> = if kind == b'-' {
            shortest_first = [0].into_iter().chain(accepted.zip(1..).map(|(_, length)| length));
            &mut shortest_first
        } else {
            let longest = accepted.take(if kind == b'?' { 1 } else { usize::MAX }).count();
            longest_first = (usize::from(kind == b'+')..longest + 1).rev();
            &mut longest_first
        };
        for length in lengths {
            if let Some(end) = self.end(rest, at + length, choices)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn open(&mut self, capture: Capture, rest: &[u8], at: usize, choices: u32) -> Outcome<Option<usize>> {
        if self.captures.len() == CAPTURES_MAX {
            return Err(failure("too many captures"));
        }
        self.captures.push(capture);
        let end = self.end(rest, at, choices)?;
        if end.is_none() {
            self.captures.pop();
        }
        Ok(end)
    }

    fn close(&mut self, rest: &[u8], at: usize, choices: u32) -> Outcome<Option<usize>> {
        for index in (0..self.captures.len()).rev() {
            if let Capture::Open(start) = self.captures[index] {
                self.captures[index] = Capture::Text(start..at);
                let end = self.end(rest, at, choices)?;
                if end.is_none() {
                    self.captures[index] = Capture::Open(start);
                }
                return Ok(end);
            }
        }
        Err(failure("invalid pattern capture"))
    }

    /// The length of a capture, if the text repeats it at this offset.
    fn repeated_capture(&self, digit: u8, at: usize) -> Outcome<Option<usize>> {
        match self.captures.get(usize::from(digit.wrapping_sub(b'1'))) {
            Some(Capture::Text(range)) => {
                Ok(self.text[at..].starts_with(&self.text[range.clone()]).then_some(range.len()))
            }
            Some(Capture::Position(_)) => Ok(None),
            Some(Capture::Open(_)) | None => Err(failure("invalid capture index")),
        }
    }
}

/// The length of the bracketed part with which the text begins.
fn balanced(text: &[u8], open: u8, close: u8) -> Option<usize> {
    let mut depth = 1;
    let is_end = |byte: &u8| {
        depth += if *byte == close { -1 } else { i32::from(*byte == open) };
        depth == 0
    };
    Some(text.strip_prefix(&[open])?.iter().position(is_end)? + 2)
}

/// Splits off the first item, which stands for one byte: `a`, `.`, `%d` or `[a-z]`.
fn split_class(items: &[u8]) -> Outcome<(&[u8], &[u8])> {
    let length = match items {
        b"%" => return Err(failure("malformed pattern (ends with '%')")),
        [b'%', ..] => 2,
        [b'[', set @ ..] => {
            // The first member may be `]`.
            let mut at = 1 + usize::from(set.starts_with(b"^"));
            loop {
                let member = items.get(at).ok_or_else(|| failure("malformed pattern (missing ']')"))?;
                at += if *member == b'%' { 2 } else { 1 };
                if items.get(at) == Some(&b']') {
                    break at + 1;
                }
            }
        }
        _ => 1,
    };
    Ok(items.split_at(length))
}

fn accepts(class: &[u8], byte: u8) -> bool {
    match class {
        b"." => true,
        [b'%', name] => is_in_named_class(*name, byte),
        [b'[', b'^', members @ .., b']'] => !is_in_set(members, byte),
        [b'[', members @ .., b']'] => is_in_set(members, byte),
        _ => class == [byte],
    }
}

fn is_in_set(mut members: &[u8], byte: u8) -> bool {
    loop {
        let is_member;
        (is_member, members) = match members {
            [] => return false,
            [b'%', name, rest @ ..] => (is_in_named_class(*name, byte), rest),
            [low, b'-', high, rest @ ..] => ((*low..=*high).contains(&byte), rest),
            [member, rest @ ..] => (*member == byte, rest),
        };
        if is_member {
            return true;
        }
    }
}

fn is_in_named_class(name: u8, byte: u8) -> bool {
    let is_in = match name.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => is_space(byte),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return name == byte,
    };
    is_in == name.is_ascii_lowercase()
}
