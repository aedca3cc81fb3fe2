//! Hexadecimal and base64 (standard alphabet, padded), and a readable form of bytes for messages.

use std::borrow::Cow;

use data_encoding::{BASE64, BASE64_NOPAD, DecodeError, DecodeKind, HEXLOWER_PERMISSIVE};

/// Decodes pairs of hexadecimal digits. Whitespace is ignored.
pub fn from_hex(text: &[u8]) -> Result<Vec<u8>, String> {
    let digits = without_whitespace(text);
    HEXLOWER_PERMISSIVE.decode(&digits).map_err(|error| cause("hexadecimal", &digits, error))
}

/// Decodes base64 with or without padding. Whitespace is ignored.
pub fn from_base64(text: &[u8]) -> Result<Vec<u8>, String> {
    let digits = without_whitespace(text);
    let encoding = if digits.ends_with(b"=") { &BASE64 } else { &BASE64_NOPAD };
    encoding.decode(&digits).map_err(|error| cause("base64", &digits, error))
}

/// Encodes base64 with padding.
pub(crate) fn to_base64(bytes: &[u8]) -> String {
    BASE64.encode(bytes)
}

fn without_whitespace(text: &[u8]) -> Cow<'_, [u8]> {
    let mut digits = Cow::Borrowed(text);
    if text.iter().any(u8::is_ascii_whitespace) {
        digits.to_mut().retain(|byte| !byte.is_ascii_whitespace());
    }
    digits
}

fn cause(encoding: &str, digits: &[u8], error: DecodeError) -> String {
    match error.kind {
        DecodeKind::Symbol => format!("{:?} is not a {encoding} digit", char::from(digits[error.position])),
        DecodeKind::Length | DecodeKind::Padding => format!("the {encoding} text is incomplete"),
        DecodeKind::Trailing => format!("the last {encoding} digit has extra bits"),
    }
}

/// Formats bytes for a message: text is unchanged, other bytes are escaped, and long values are
/// truncated.
pub fn show(bytes: &[u8]) -> String {
    const SHOWN_MAX: usize = 80;
    let cut = &bytes[..bytes.len().min(SHOWN_MAX)];
    let text = match std::str::from_utf8(cut) {
        Ok(text) if !text.chars().any(char::is_control) && !text.is_empty() => text.to_owned(),
        // Truncation can split a character, so the bytes may not be valid UTF-8.
        Ok(_) | Err(_) => format!("\"{}\"", cut.escape_ascii()),
    };
    if cut.len() < bytes.len() { format!("{text}… ({} bytes)", bytes.len()) } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64_is_read_back_for_every_length() {
        for length in 0..70 {
            let bytes: Vec<u8> = (0..length).map(|i| (i * 37 + length) as u8).collect();
            let text = to_base64(&bytes);
            assert_eq!(from_base64(text.as_bytes()), Ok(bytes.clone()));
            assert_eq!(from_base64(text.trim_end_matches('=').as_bytes()), Ok(bytes));
        }
        assert_eq!(to_base64(b"light wor"), "bGlnaHQgd29y");
        assert_eq!(to_base64(b"light wo"), "bGlnaHQgd28=");
    }

    #[test]
    fn text_that_is_no_encoding_is_refused() {
        for wrong in ["A", "AB=", "A===", "A*BC", "AB==C", "AB"] {
            assert!(from_base64(wrong.as_bytes()).is_err(), "{wrong:?} was taken");
        }
        assert_eq!(from_hex(b"00 fF"), Ok(vec![0, 255]));
        assert!(from_hex(b"0").is_err() && from_hex(b"0g").is_err());
    }

    #[test]
    fn keys_are_shown_without_control_characters() {
        assert_eq!(show(b"user/42"), "user/42");
        assert_eq!(show(b"\x1b[2J\xff"), "\"\\x1b[2J\\xff\"");
        assert_eq!(show(b""), "\"\"");
        assert!(show(&[b'a'; 500]).ends_with("(500 bytes)"));
    }
}
