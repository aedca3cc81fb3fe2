//! Compiles source code, after a pass that makes up for two flaws of rilua's compiler.
//!
//! - On WebAssembly it rejects hexadecimal numbers, so they become decimal.
//! - It recurses once for each link of a chain such as `a + b + c` or `a.b.c`, without a limit.

use rilua::LuaError;
use rilua::error::SyntaxError;
use rilua::vm::proto::ProtoRef;

use super::api::NESTING_MAX;
use super::{bytecode, numbers};

/// Returns bytecode. The source is never taken for a binary chunk.
pub(super) fn compile(source: &[u8], chunk_name: &str) -> Result<Vec<u8>, LuaError> {
    parse(source, chunk_name).map(|main| bytecode::encode(&[&main]))
}

/// Returns the main function in the form of the compiler.
pub(super) fn parse(source: &[u8], chunk_name: &str) -> Result<ProtoRef, LuaError> {
    let prepared = prepare(source).map_err(|line| {
        let message = "chunk has too many syntax levels".to_owned();
        LuaError::Syntax(SyntaxError { message, source: chunk_name.to_owned(), line, raw_message: None })
    })?;
    rilua::compiler::compile(&prepared, chunk_name)
}

/// An upper bound for the depth of the syntax tree within one pair of brackets, or one block.
#[derive(Copy, Clone, Default)]
struct Depth {
    /// The operators and suffixes of the current expression.
    links: u32,
    /// The deepest brackets in the current expression.
    inner: u32,
    /// The deepest earlier expression.
    earlier: u32,
}

impl Depth {
    fn total(self) -> u32 {
        self.earlier.max(self.links + self.inner)
    }

    fn end_expression(&mut self) {
        *self = Depth { earlier: self.total(), ..Depth::default() };
    }
}

/// Returns the source for the compiler, or the line at which an expression becomes too deep.
fn prepare(source: &[u8]) -> Result<Vec<u8>, u32> {
    // The compiler would skip a first line that begins with `#`.
    let mut prepared = vec![b' '];
    let (mut at, mut copied) = (0, 0);
    let (mut depth, mut outer) = (Depth::default(), Vec::new());
    let mut follows_operand = false;
    while at < source.len() {
        if numbers::is_space(source[at]) {
            at += 1;
            continue;
        }
        let token = &source[at..at + token_length(&source[at..])];
        at += token.len();
        let mut is_operand = false;
        match token {
            [b'-', b'-', ..] => continue,
            b"(" | b"[" | b"{" | b"function" | b"do" | b"if" | b"repeat" => {
                depth.links += u32::from(token.len() == 1);
                outer.push(std::mem::take(&mut depth));
            }
            b")" | b"]" | b"}" | b"end" | b"until" => {
                let closed = std::mem::replace(&mut depth, outer.pop().unwrap_or_default());
                depth.inner = depth.inner.max(closed.total());
                is_operand = token != b"until";
            }
            b"," | b";" | b"=" | b"then" | b"else" | b"elseif" => depth.end_expression(),
            b"and" | b"or" => depth.links += 1,
            [b'0', b'x' | b'X', ..] => {
                if let Some(number) = numbers::parse(token) {
                    prepared.extend_from_slice(&source[copied..at - token.len()]);
                    let decimal = if number.is_finite() { format!("{number:e} ") } else { "1e999 ".to_owned() };
                    prepared.extend_from_slice(decimal.as_bytes());
                    copied = at;
                }
                is_operand = true;
            }
            [first, ..] if is_word(*first) => {
                if follows_operand {
                    depth.end_expression();
                }
                is_operand = true;
            }
            [b'"' | b'\'' | b'[', ..] => {
                depth.links += u32::from(follows_operand);
                is_operand = true;
            }
            _ => depth.links += 1,
        }
        follows_operand = is_operand;
        if depth.total() > NESTING_MAX {
            return Err(1 + source[..at].iter().filter(|byte| **byte == b'\n').count() as u32);
        }
    }
    prepared.extend_from_slice(&source[copied..]);
    Ok(prepared)
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

/// The length of the token or comment at the start. One without an end takes all the rest.
fn token_length(rest: &[u8]) -> usize {
    let end_of = |from: usize, is_part: fn(u8) -> bool| {
        rest[from..].iter().position(|byte| !is_part(*byte)).map_or(rest.len(), |length| from + length)
    };
    match rest {
        [b'-', b'-', comment @ ..] => match long_length(comment) {
            Some(length) => 2 + length,
            None => end_of(2, |byte| !matches!(byte, b'\n' | b'\r')),
        },
        [b'[', ..] => long_length(rest).unwrap_or(1),
        [quote @ (b'"' | b'\''), ..] => {
            let mut at = 1;
            while at < rest.len() && rest[at] != *quote {
                at += if rest[at] == b'\\' { 2 } else { 1 };
            }
            rest.len().min(at + 1)
        }
        [b'0'..=b'9', ..] => end_of(end_of(0, |byte| byte.is_ascii_digit() || byte == b'.'), is_word),
        [b'=' | b'~' | b'<' | b'>', b'=', ..] | [b'.', b'.', ..] => 2,
        _ => end_of(0, is_word).max(1),
    }
}

/// The length of a string such as `[==[ … ]==]`, if one is at the start.
fn long_length(rest: &[u8]) -> Option<usize> {
    let level = rest.strip_prefix(b"[")?.iter().take_while(|byte| **byte == b'=').count();
    let body = rest[1 + level..].strip_prefix(b"[")?;
    let is_end = |part: &[u8]| part[0] == b']' && part[level + 1] == b']' && part[1..=level] == rest[1..=level];
    Some(body.windows(level + 2).position(is_end).map_or(rest.len(), |length| length + 2 * (level + 2)))
}
