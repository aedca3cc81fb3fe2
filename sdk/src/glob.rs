//! Glob patterns as in `KEYS` and `SCAN` of Redis.
//!
//! `*` matches any bytes and `?` one byte. `[ab]`, `[a-z]` and `[^a]` match one byte of a set. `\`
//! removes the special meaning of the next byte.
//!
//! Patterns and keys come from clients, so matching must be fast for every combination of them.
//! Stars divide a pattern into pieces. The first piece must match at the start of the text and the
//! last one at its end. The others are searched from left to right. For each of them, the leftmost
//! match leaves the most text for the rest, so no backtracking is needed.
//!
//! A piece of literal bytes is found in linear time (Knuth-Morris-Pratt). A piece with `?` or sets
//! is searched with the Shift-And algorithm, 64 elements at a time: the time is linear in the text
//! for up to 64 elements, and grows with every further 64.

use std::cell::OnceCell;
use std::ops::Range;

#[allow(deprecated, reason = "for programs of release cf07655")]
pub use crate::deprecated::{literal_prefix, matches};

/// A parsed pattern, which can be matched against many texts.
///
/// ```
/// use outboard_sdk::glob::Glob;
///
/// let users = Glob::new(b"user:*:name");
/// assert!(users.matches(b"user:7:name"));
/// assert!(!users.matches(b"user:7:age"));
/// ```
#[derive(Debug)]
pub struct Glob {
    pattern: Vec<u8>,
    /// All elements of the pattern except the stars.
    elements: Vec<Element>,
    /// The byte sets of the elements that match more than one byte.
    sets: Vec<ByteSet>,
    /// The elements before the first star.
    head: Range<usize>,
    /// The pieces between two stars, without empty ones.
    middle: Vec<Piece>,
    /// The elements after the last star; `None` if the pattern has no star.
    tail: Option<Range<usize>>,
    /// A bit table of which elements match each byte. Computed by the first search that needs it.
    accepting: OnceCell<Vec<u64>>,
}

/// A part of the pattern that matches one byte.
#[derive(Copy, Clone, Debug)]
enum Element {
    Byte(u8),
    /// Index into [`Glob::sets`].
    Set(u32),
}

/// A piece that can match anywhere in the text.
#[derive(Debug)]
enum Piece {
    /// Literal bytes and, for each of them, the length of the longest proper prefix of the piece
    /// that ends there.
    Bytes(Vec<u8>, Vec<u32>),
    /// Elements of which some match several bytes.
    Elements(Range<usize>),
}

impl Glob {
    /// Parses a pattern. Every byte string is a valid pattern.
    pub fn new(pattern: &[u8]) -> Glob {
        let mut elements = Vec::new();
        let mut sets = Vec::new();
        // The first element of each piece, and the end of the last one.
        let mut starts = vec![0];
        let mut rest = pattern;
        while let Some((&first, behind)) = rest.split_first() {
            rest = behind;
            let element = match first {
                b'*' => {
                    starts.push(elements.len());
                    continue;
                }
                b'?' => Element::set(ByteSet::ALL, &mut sets),
                b'[' => {
                    let set;
                    (set, rest) = ByteSet::parse(rest);
                    Element::set(set, &mut sets)
                }
                b'\\' => match rest.split_first() {
                    Some((&escaped, behind)) => {
                        rest = behind;
                        Element::Byte(escaped)
                    }
                    None => Element::Byte(b'\\'),
                },
                literal => Element::Byte(literal),
            };
            elements.push(element);
        }
        starts.push(elements.len());
        let mut pieces: Vec<Range<usize>> = starts.windows(2).map(|ends| ends[0]..ends[1]).collect();
        let tail = if pieces.len() > 1 { pieces.pop() } else { None };
        let head = pieces.remove(0);
        let middle = pieces.into_iter().filter(|piece| !piece.is_empty());
        let middle = middle.map(|piece| Piece::new(piece, &elements)).collect();
        Glob { pattern: pattern.to_vec(), elements, sets, head, middle, tail, accepting: OnceCell::new() }
    }

    /// Whether the pattern matches the whole `text`.
    pub fn matches(&self, text: &[u8]) -> bool {
        // Redis does not evaluate a pattern for an empty text: only an empty pattern and a single
        // star match.
        if text.is_empty() {
            return matches!(&*self.pattern, b"" | b"*");
        }
        // This guarantees that head and tail don't overlap.
        if text.len() < self.elements.len() {
            return false;
        }
        let (head, rest) = text.split_at(self.head.len());
        let Some(tail) = &self.tail else { return rest.is_empty() && self.fits(&self.head, head) };
        let (mut rest, end) = rest.split_at(rest.len() - tail.len());
        if !self.fits(&self.head, head) || !self.fits(tail, end) {
            return false;
        }
        self.middle.iter().all(|piece| {
            let end = match piece {
                Piece::Bytes(bytes, prefixes) => find_bytes(bytes, prefixes, rest),
                Piece::Elements(piece) => self.find_elements(piece, rest),
            };
            rest = end.map_or(rest, |end| &rest[end..]);
            end.is_some()
        })
    }

    /// The literal bytes with which every match begins. A search over ordered keys can start there.
    pub fn literal_prefix(&self) -> &[u8] {
        let end = self.pattern.iter().position(|byte| matches!(byte, b'*' | b'?' | b'[' | b'\\'));
        &self.pattern[..end.unwrap_or(self.pattern.len())]
    }

    /// Whether each element matches its byte.
    fn fits(&self, piece: &Range<usize>, text: &[u8]) -> bool {
        self.elements[piece.clone()].iter().zip(text).all(|(element, &byte)| match element {
            Element::Byte(literal) => *literal == byte,
            Element::Set(set) => self.sets[*set as usize].contains(byte),
        })
    }

    /// Finds the leftmost match of a piece and returns its end.
    fn find_elements(&self, piece: &Range<usize>, text: &[u8]) -> Option<usize> {
        let accepting = self.accepting.get_or_init(|| self.accepting());
        let words = piece.start / 64..(piece.end - 1) / 64 + 1;
        // A bit is set if the piece up to that element matches the bytes that end here.
        let mut fitting = vec![0; words.len()];
        let last = 1 << ((piece.end - 1) % 64);
        for (at, &byte) in text.iter().enumerate() {
            let row = &accepting[usize::from(byte) * self.words()..][words.clone()];
            let mut carried: u64 = 1 << (piece.start % 64);
            for (fitting, accepting) in fitting.iter_mut().zip(row) {
                let next = (*fitting << 1 | carried) & accepting;
                carried = *fitting >> 63;
                *fitting = next;
            }
            if fitting[fitting.len() - 1] & last != 0 {
                return Some(at + 1);
            }
        }
        None
    }

    /// Computes the bit table: [`Glob::words`] numbers for each byte, with one bit for each
    /// element.
    fn accepting(&self) -> Vec<u64> {
        let mut accepting = vec![0; 256 * self.words()];
        for (at, element) in self.elements.iter().enumerate() {
            let mut accept = |byte: u8| accepting[usize::from(byte) * self.words() + at / 64] |= 1 << (at % 64);
            match element {
                Element::Byte(literal) => accept(*literal),
                Element::Set(set) => {
                    let set = &self.sets[*set as usize];
                    (0..=u8::MAX).filter(|byte| set.contains(*byte)).for_each(accept);
                }
            }
        }
        accepting
    }

    fn words(&self) -> usize {
        self.elements.len().div_ceil(64)
    }
}

impl Element {
    fn set(set: ByteSet, sets: &mut Vec<ByteSet>) -> Element {
        // Several consecutive elements often have the same set.
        if sets.last() != Some(&set) {
            sets.push(set);
        }
        Element::Set(u32::try_from(sets.len() - 1).expect("a pattern is shorter than 4 GiB"))
    }
}

impl Piece {
    fn new(piece: Range<usize>, elements: &[Element]) -> Piece {
        let literal = |element: &Element| if let Element::Byte(byte) = element { Some(*byte) } else { None };
        match elements[piece.clone()].iter().map(literal).collect::<Option<Vec<u8>>>() {
            Some(bytes) => {
                let prefixes = prefixes(&bytes);
                Piece::Bytes(bytes, prefixes)
            }
            None => Piece::Elements(piece),
        }
    }
}

/// Computes the prefix table of Knuth-Morris-Pratt: for each byte of a piece, the length of the
/// longest proper prefix of the piece that ends there.
fn prefixes(piece: &[u8]) -> Vec<u32> {
    let mut prefixes = vec![0; piece.len()];
    for at in 1..piece.len() {
        prefixes[at] = extend(piece, &prefixes, prefixes[at - 1], piece[at]);
    }
    prefixes
}

/// Returns how many bytes of the piece match after `byte`, if `fitting` bytes matched before it.
fn extend(piece: &[u8], prefixes: &[u32], mut fitting: u32, byte: u8) -> u32 {
    while piece[fitting as usize] != byte {
        if fitting == 0 {
            return 0;
        }
        fitting = prefixes[fitting as usize - 1];
    }
    fitting + 1
}

/// Finds the leftmost match of a piece of literal bytes and returns its end.
fn find_bytes(piece: &[u8], prefixes: &[u32], text: &[u8]) -> Option<usize> {
    let mut fitting = 0;
    for (at, &byte) in text.iter().enumerate() {
        fitting = extend(piece, prefixes, fitting, byte);
        if fitting as usize == piece.len() {
            return Some(at + 1);
        }
    }
    None
}

/// A set of bytes, with one bit for each.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
struct ByteSet([u64; 4]);

impl ByteSet {
    const ALL: ByteSet = ByteSet([u64::MAX; 4]);

    fn contains(&self, byte: u8) -> bool {
        self.0[usize::from(byte / 64)] & 1 << (byte % 64) != 0
    }

    /// Parses a set after its `[`. Returns the set and the rest of the pattern. As in Redis, a set
    /// without `]` extends to the end of the pattern.
    fn parse(mut rest: &[u8]) -> (ByteSet, &[u8]) {
        let negated = rest.first() == Some(&b'^');
        rest = &rest[usize::from(negated)..];
        let mut set = ByteSet([0; 4]);
        loop {
            let (low, high);
            (low, high, rest) = match *rest {
                [] => break,
                [b']', ref behind @ ..] => {
                    rest = behind;
                    break;
                }
                [b'\\', escaped, ref behind @ ..] => (escaped, escaped, behind),
                [low, b'-', high, ref behind @ ..] => (low.min(high), low.max(high), behind),
                [literal, ref behind @ ..] => (literal, literal, behind),
            };
            for byte in low..=high {
                set.0[usize::from(byte / 64)] |= 1 << (byte % 64);
            }
        }
        if negated {
            set.0 = set.0.map(|bits| !bits);
        }
        (set, rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    fn fits(pattern: &str, text: &str) -> bool {
        Glob::new(pattern.as_bytes()).matches(text.as_bytes())
    }

    #[test]
    fn patterns_accept_what_redis_accepts() {
        let accepted = [
            ("", ""),
            ("*", ""),
            ("*", "abc"),
            ("**", "abc"),
            ("abc**", "abc"),
            ("a*", "a"),
            ("*c", "abc"),
            ("a*c", "abbbc"),
            ("a*b*c", "axbxbxc"),
            ("h?llo", "hello"),
            ("h[ae]llo", "hallo"),
            ("h[^e]llo", "hallo"),
            ("h[a-b]llo", "hbllo"),
            ("h[b-a]llo", "hallo"),
            ("\\*", "*"),
            ("[\\]]", "]"),
            ("[a-", "-"),
            ("[a", "a"),
            ("\\", "\\"),
            ("user:*:name", "user:7:name"),
            ("*ab", "aab"),
            ("*a*a*b", "aaaaab"),
        ];
        for (pattern, text) in accepted {
            assert!(fits(pattern, text), "{pattern} should accept {text}");
        }
    }

    #[test]
    fn patterns_refuse_what_redis_refuses() {
        let refused = [
            ("", "a"),
            ("a", ""),
            ("?", ""),
            ("a", "ab"),
            ("ab", "a"),
            ("a*c", "abd"),
            ("h[^e]llo", "hello"),
            ("h[a-b]llo", "hcllo"),
            ("\\*", "a"),
            ("[]", "a"),
            ("*a", "ab"),
            ("a?", "a"),
            ("[^a]", ""),
            ("**", ""),
        ];
        for (pattern, text) in refused {
            assert!(!fits(pattern, text), "{pattern} should refuse {text}");
        }
    }

    /// Matches by backtracking, as Redis 7.0 does.
    fn plainly_matches(mut pattern: &[u8], mut text: &[u8]) -> bool {
        while let (Some(&first), Some(&byte)) = (pattern.first(), text.first()) {
            let length = match first {
                b'*' => {
                    let behind = pattern.iter().position(|byte| *byte != b'*').map_or(&b""[..], |at| &pattern[at..]);
                    return behind.is_empty() || (0..text.len()).any(|at| plainly_matches(behind, &text[at..]));
                }
                b'?' => 1,
                b'[' => match plainly_matches_set(&pattern[1..], byte) {
                    Some(length) => 1 + length,
                    None => return false,
                },
                b'\\' if pattern.len() > 1 && pattern[1] == byte => 2,
                b'\\' if pattern.len() > 1 => return false,
                literal if literal == byte => 1,
                _ => return false,
            };
            (pattern, text) = (&pattern[length..], &text[1..]);
            if text.is_empty() {
                pattern = pattern.iter().position(|byte| *byte != b'*').map_or(b"", |at| &pattern[at..]);
            }
        }
        pattern.is_empty() && text.is_empty()
    }

    /// Returns the length of the set's text if the set contains the byte.
    fn plainly_matches_set(pattern: &[u8], byte: u8) -> Option<usize> {
        let negated = pattern.first() == Some(&b'^');
        let mut at = usize::from(negated);
        let mut found = false;
        loop {
            match pattern[at..] {
                [b'\\', escaped, ..] => (found, at) = (found || escaped == byte, at + 2),
                [b']', ..] => return (found != negated).then_some(at + 1),
                [] => return (found != negated).then_some(at),
                [low, b'-', high, ..] => {
                    found |= (low..=high).contains(&byte) || (high..=low).contains(&byte);
                    at += 3;
                }
                [literal, ..] => (found, at) = (found || literal == byte, at + 1),
            }
        }
    }

    fn draw(random: &mut Random, from: &[u8], length_max: u64) -> Vec<u8> {
        let length = random.below(length_max + 1);
        (0..length).map(|_| from[random.below(from.len() as u64) as usize]).collect()
    }

    #[test]
    fn random_patterns_match_the_same_texts_as_in_a_brute_force_search() {
        let mut random = Random::new(1);
        let mut accepted = 0;
        for _ in 0..100_000 {
            let pattern = draw(&mut random, b"aaabb*?*?[]^-\\", 12);
            let text = draw(&mut random, b"aaaabb]^-", 10);
            // An empty text is a special case, see `matches`.
            let expected =
                if text.is_empty() { pattern.is_empty() || pattern == b"*" } else { plainly_matches(&pattern, &text) };
            accepted += u32::from(expected);
            let shown = || [&pattern, &text].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
            assert_eq!(Glob::new(&pattern).matches(&text), expected, "{:?}", shown());
        }
        assert!(accepted > 4_000, "{accepted}");
    }

    #[test]
    fn patterns_with_long_literals_match_the_same_texts_as_in_a_brute_force_search() {
        let mut random = Random::new(2);
        let mut accepted = 0;
        for _ in 0..2_000 {
            let text = draw(&mut random, b"aaaaaaaaab", 400);
            // Parts of the text, so that they often match, with some bytes replaced.
            let mut pattern = draw(&mut random, b"*", 1);
            for _ in 0..random.below(3) {
                let start = random.below(text.len() as u64 + 1) as usize;
                let part = text[start..].iter().take(random.below(200) as usize);
                pattern.extend(part.map(|byte| if random.below(9) == 0 { b'?' } else { *byte }));
                pattern.push(b'*');
            }
            let expected =
                if text.is_empty() { pattern.is_empty() || pattern == b"*" } else { plainly_matches(&pattern, &text) };
            accepted += u32::from(expected);
            assert_eq!(Glob::new(&pattern).matches(&text), expected);
        }
        assert!((200..1_800).contains(&accepted), "{accepted}");
    }

    /// Backtracking would take minutes for these patterns, and years for the last one.
    #[test]
    fn hostile_patterns_take_no_longer_than_others() {
        let text = "a".repeat(60_000);
        assert!(!fits(&format!("*{}b", "a".repeat(30_000)), &text));
        assert!(!fits(&format!("*{}b*", "a".repeat(30_000)), &text));
        assert!(!fits(&format!("*{}b*", "a?[ab]".repeat(1_000)), &text));
        assert!(!fits(&format!("{}b*", "*a".repeat(29_000)), &text));
    }

    #[test]
    fn a_walk_may_start_at_the_literal_prefix() {
        for (pattern, prefix) in [("user:*", "user:"), ("user", "user"), ("\\*", ""), ("*", "")] {
            assert_eq!(Glob::new(pattern.as_bytes()).literal_prefix(), prefix.as_bytes());
        }
    }
}
