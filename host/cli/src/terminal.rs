//! Escapes control characters. Keys, values and errors can contain bytes from anyone who can write
//! to the cluster, or from an engine. A line break in them forges a line of the output, and a
//! terminal executes escape sequences: they can change its title, hide lines or type commands.

use std::borrow::Cow;

/// Replaces everything except printable text, newlines and tabs with an escape such as `\x1b`.
/// Backslashes are not escaped, so the result cannot be converted back.
pub(crate) fn printable(bytes: &[u8]) -> Cow<'_, [u8]> {
    let is_allowed = |character| matches!(character, '\n' | '\t') || is_printable(character);
    if std::str::from_utf8(bytes).is_ok_and(|text| text.chars().all(is_allowed)) {
        return Cow::Borrowed(bytes);
    }
    let mut shown = String::with_capacity(bytes.len() + 16);
    for chunk in bytes.utf8_chunks() {
        shown.push_str(&escaped(chunk.valid(), is_allowed, escape));
        shown.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    Cow::Owned(shown.into_bytes())
}

/// Like [`printable`], for text that must stay on its line: escapes newlines and tabs too.
pub(crate) fn one_line(text: &str) -> Cow<'_, str> {
    escaped(text, is_printable, escape)
}

/// Quotes a name for a command that the user can paste into a shell, unless it needs no quotes.
pub(crate) fn shell_word(text: &str) -> Cow<'_, str> {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "/:._-".contains(character);
    if text.chars().all(is_plain) { Cow::Borrowed(text) } else { format!("'{}'", text.replace('\'', r"'\''")).into() }
}

/// Escapes the control characters that JSON allows in strings. The document keeps its value.
pub(crate) fn printable_json(document: &str) -> Cow<'_, str> {
    let is_allowed = |character| character == '\n' || is_printable(character);
    escaped(document, is_allowed, |character| format!("\\u{:04x}", u32::from(character)))
}

fn escaped(text: &str, is_allowed: impl Fn(char) -> bool, escape: fn(char) -> String) -> Cow<'_, str> {
    if text.chars().all(&is_allowed) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for character in text.chars() {
        if is_allowed(character) { shown.push(character) } else { shown.push_str(&escape(character)) }
    }
    Cow::Owned(shown)
}

fn escape(character: char) -> String {
    if character.is_ascii() {
        std::ascii::escape_default(character as u8).to_string()
    } else {
        character.escape_unicode().to_string()
    }
}

fn is_printable(character: char) -> bool {
    match character {
        // Some programs begin a new line at these characters.
        '\u{2028}' | '\u{2029}' => false,
        // These characters change the direction of the text around them.
        '\u{200e}' | '\u{200f}' | '\u{061c}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => false,
        // The control characters of ASCII and those of Latin-1, which some terminals also execute.
        other => !other.is_control(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(bytes: &[u8]) -> String {
        String::from_utf8(printable(bytes).into_owned()).expect("text")
    }

    #[test]
    fn a_terminal_gets_no_byte_that_it_would_execute() {
        assert_eq!(shown(b"\x1b]0;title\x07"), r"\x1b]0;title\x07");
        assert_eq!(shown(b"visible\rhidden\x08\x7f"), r"visible\rhidden\x08\x7f");
        assert_eq!(shown("\u{9b}31m".as_bytes()), r"\u{9b}31m", "the one-character form of ESC [");
        assert_eq!(shown("abc\u{202e}def".as_bytes()), r"abc\u{202e}def");
        assert_eq!(shown(b"\xff\x9b31m"), r"\xff\x9b31m");
        let all: Vec<u8> = (0..=255).collect();
        assert!(!shown(&all).chars().any(|character| character.is_control() && !"\n\t".contains(character)));
    }

    #[test]
    fn a_line_gets_no_line_break() {
        assert_eq!(one_line("a\nb\r\tc\u{85}\u{2028}\u{2029}ž"), r"a\nb\r\tc\u{85}\u{2028}\u{2029}ž");
    }

    #[test]
    fn an_escaped_document_has_the_same_value() {
        let document = serde_json::json!({ "reason": "ž\n\u{1b}\u{7f}\u{9b}\\\u{202e}" });
        let shown = printable_json(&format!("{document:#}")).into_owned();
        assert_eq!(shown, "{\n  \"reason\": \"ž\\n\\u001b\\u007f\\u009b\\\\\\u202e\"\n}");
        assert_eq!(serde_json::from_str::<serde_json::Value>(&shown).expect("valid JSON"), document);
    }

    #[test]
    fn printable_text_of_any_script_stays_as_it_is() {
        for text in ["", "a\tb\nc", "Ana Müller", "日本語 🙂", r"C:\x1b"] {
            assert!(matches!(printable(text.as_bytes()), Cow::Borrowed(_)), "{text}");
        }
    }
}
