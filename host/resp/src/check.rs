//! Checks that a reply is exactly one valid RESP3 value. Replies of an engine are sent to Redis
//! clients unchanged. An incomplete value, or additional data after it, would shift all later
//! replies on the connection.
//!
//! Some values are refused deliberately: pushes, attributes and streamed values, which are not
//! valid inside a reply; RESP2's `$-1` and `*-1`, which RESP3 writes as `_`; and an error as the
//! whole reply, because a client would take it for a rejection and assume that nothing was written.
//! An error inside an array is allowed. Engines of contract 0.3 may also reply `*-1` and an error.

use crate::DEPTH_MAX;
use crate::token::{self, Token};

/// Whether `bytes` is exactly one valid RESP3 value that an engine may reply.
pub fn is_one_value(bytes: &[u8]) -> bool {
    match bytes {
        // A fast path for the most common replies.
        b"+OK\r\n" | b"_\r\n" | b":0\r\n" | b":1\r\n" => true,
        [b'-' | b'!', ..] => false,
        _ => skip_value(bytes, false) == Some(&[]),
    }
}

/// Like [`is_one_value`], but also allows the nil array of RESP2, and a simple error as the whole
/// reply.
pub fn is_one_reply(bytes: &[u8]) -> bool {
    match bytes {
        b"+OK\r\n" | b"_\r\n" | b":0\r\n" | b":1\r\n" => true,
        [b'!', ..] => false,
        _ => skip_value(bytes, true) == Some(&[]),
    }
}

/// Returns the length of the value with which `bytes` begins, if it is a valid one.
pub fn first_value_bytes(bytes: &[u8]) -> Option<usize> {
    skip_value(bytes, true).map(|rest| bytes.len() - rest.len())
}

/// Reads one value with all its children and returns the remaining bytes. The numbers of children
/// that are left to read are kept in a fixed array instead of using recursion, so that an engine
/// can't overflow the stack of the host.
fn skip_value(mut rest: &[u8], has_nil_arrays: bool) -> Option<&[u8]> {
    let mut open = [0; DEPTH_MAX];
    let mut depth = 0;
    loop {
        let (token, after) = token::next(rest).ok()?;
        rest = after;
        let mut children = match token {
            Token::Line(b'*', _) if has_nil_arrays => 0,
            Token::Line(kind, text) => is_scalar(kind, text).then_some(0)?,
            Token::Blob(b'=', text) => (text.get(3) == Some(&b':')).then_some(0)?,
            Token::Blob(..) => 0,
            Token::Aggregate(b'>', _) => return None,
            Token::Aggregate(_, children) => children,
        };
        if children == 0 {
            while depth > 0 && open[depth - 1] == 0 {
                depth -= 1;
            }
            if depth == 0 {
                return Some(rest);
            }
            open[depth - 1] -= 1;
            continue;
        }
        // The next iteration reads the first child.
        children -= 1;
        *open.get_mut(depth)? = children;
        depth += 1;
    }
}

/// Whether the text is valid for a value of this type.
fn is_scalar(kind: u8, text: &[u8]) -> bool {
    match kind {
        b'+' | b'-' => true,
        b':' => integer(text),
        b'_' => text.is_empty(),
        b'#' => matches!(text, b"t" | b"f"),
        b',' => double(text),
        b'(' => digits(unsigned(text)),
        _ => false,
    }
}

fn integer(text: &[u8]) -> bool {
    digits(unsigned(text)) && str::from_utf8(text).is_ok_and(|text| text.parse::<i64>().is_ok())
}

fn double(text: &[u8]) -> bool {
    if matches!(text, b"inf" | b"-inf" | b"nan") {
        return true;
    }
    let letters = text.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E'));
    letters && str::from_utf8(text).is_ok_and(|text| text.parse::<f64>().is_ok())
}

fn unsigned(text: &[u8]) -> &[u8] {
    text.strip_prefix(b"-").or_else(|| text.strip_prefix(b"+")).unwrap_or(text)
}

fn digits(text: &[u8]) -> bool {
    !text.is_empty() && text.iter().all(u8::is_ascii_digit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn well_formed_values_pass() {
        for good in [
            "+OK\r\n",
            "+\r\n",
            "_\r\n",
            ":0\r\n",
            ":-7\r\n",
            ":+9223372036854775807\r\n",
            "$3\r\nAna\r\n",
            "$0\r\n\r\n",
            "$2\r\n\r\n\r\n",
            "*0\r\n",
            "*2\r\n:1\r\n$1\r\na\r\n",
            "*3\r\n*0\r\n*1\r\n_\r\n+x\r\n",
            "#t\r\n",
            ",1.5\r\n",
            ",-inf\r\n",
            ",1e9\r\n",
            "(123456789012345678901234567890\r\n",
            "%1\r\n+k\r\n:1\r\n",
            "~2\r\n:1\r\n:2\r\n",
            "=7\r\ntxt:abc\r\n",
            "*2\r\n-ERR no\r\n:1\r\n",
            "*1\r\n!3\r\nERR\r\n",
        ] {
            assert!(is_one_value(good.as_bytes()), "{good:?}");
        }
    }

    #[test]
    fn malformed_values_are_refused() {
        for bad in [
            "",
            "OK",
            "+OK",
            "+OK\n",
            "+O\rK\r\n",
            "+OK\r\n+OK\r\n",
            ":\r\n",
            ":x\r\n",
            ":9223372036854775808\r\n",
            ": 1\r\n",
            "$3\r\nAn\r\n",
            "$3\r\nAnna\r\n",
            "$-1\r\n",
            "*-1\r\n",
            "$+1\r\na\r\n",
            "*1\r\n",
            "*2\r\n:1\r\n",
            "*1\r\n:1\r\n:2\r\n",
            "*9999999999\r\n",
            "$99999999999\r\n",
            "_x\r\n",
            "#y\r\n",
            ",\r\n",
            ",infinity\r\n",
            "%1\r\n+k\r\n",
            "=2\r\nab\r\n",
            ">1\r\n+x\r\n",
            "|1\r\n+a\r\n+b\r\n+OK\r\n",
            "$?\r\n",
            "-ERR no\r\n",
            "!3\r\nERR\r\n",
            "\0",
        ] {
            assert!(!is_one_value(bad.as_bytes()), "{bad:?}");
        }
    }

    #[test]
    fn nesting_is_limited() {
        let nested = |depth: usize| [b"*1\r\n".repeat(depth), b"_\r\n".to_vec()].concat();
        assert!(is_one_value(&nested(DEPTH_MAX)));
        assert!(!is_one_value(&nested(DEPTH_MAX + 1)));
        assert!(!is_one_value(&nested(1_000_000)));
    }

    #[test]
    fn every_prefix_of_a_value_is_refused() {
        let whole = b"*3\r\n$3\r\nAna\r\n%1\r\n+k\r\n,1.5\r\n#t\r\n";
        assert!(is_one_value(whole));
        for end in 0..whole.len() {
            assert!(!is_one_value(&whole[..end]), "{end}");
        }
    }
}
