//! Adds the white space that JSON.GET is asked for.

use outboard_sdk::Result;

use super::string;
use crate::limits::{REPLY_BYTES_MAX, REPLY_TOO_LARGE};

/// The options INDENT, NEWLINE and SPACE.
#[derive(Default)]
pub(crate) struct Format {
    /// Written at the start of a line, once for each level.
    pub(crate) indent: Vec<u8>,
    /// Written at the end of each line but the last.
    pub(crate) newline: Vec<u8>,
    /// Written after the colon of a member.
    pub(crate) space: Vec<u8>,
}

impl Format {
    /// Formats compact text. An empty array or object stays on one line.
    pub(crate) fn apply(&self, text: Vec<u8>) -> Result<Vec<u8>> {
        if self.indent.is_empty() && self.newline.is_empty() && self.space.is_empty() {
            return Ok(text);
        }
        let mut out = Vec::with_capacity(text.len());
        let (mut at, mut depth) = (0, 0usize);
        while let Some(&byte) = text.get(at) {
            let start = at;
            at = match (byte, text.get(at + 1)) {
                (b'"', _) => string::end(&text, at),
                (b'[', Some(b']')) | (b'{', Some(b'}')) => at + 2,
                _ => at + 1,
            };
            let token = &text[start..at];
            if let b"]" | b"}" = token {
                depth = depth.saturating_sub(1);
                self.break_line(depth, &mut out)?;
            }
            push(&mut out, token)?;
            depth += usize::from(matches!(token, b"[" | b"{"));
            match token {
                b"[" | b"{" | b"," => self.break_line(depth, &mut out)?,
                b":" => push(&mut out, &self.space)?,
                _ => {}
            }
        }
        Ok(out)
    }

    fn break_line(&self, depth: usize, out: &mut Vec<u8>) -> Result<()> {
        push(out, &self.newline)?;
        if self.indent.is_empty() { Ok(()) } else { (0..depth).try_for_each(|_| push(out, &self.indent)) }
    }
}

/// Appends to a reply, unless the reply would become too large.
pub(crate) fn push(out: &mut Vec<u8>, bytes: &[u8]) -> Result<()> {
    let length = out.len() + bytes.len();
    if length > out.capacity() {
        if length > REPLY_BYTES_MAX {
            return Err(REPLY_TOO_LARGE);
        }
        // The capacity never exceeds the limit, and has room for the brackets around a long value.
        out.reserve_exact((length + 64).max(2 * out.len()).min(REPLY_BYTES_MAX) - out.len());
    }
    out.extend_from_slice(bytes);
    Ok(())
}
