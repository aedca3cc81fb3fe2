//! Errors of commands, with the texts that Redis clients expect.

use std::borrow::Cow;
use std::fmt;

/// The result of a command. The text of an `Err` becomes the reply, and none of the command's
/// writes are kept.
pub type Result<T> = std::result::Result<T, Error>;

/// Maximum length of an error that a node accepts, in bytes.
pub(crate) const ERROR_BYTES_MAX: usize = 4 << 10;
/// Maximum length of a quoted argument, in bytes. An error has room for three.
const QUOTED_BYTES_MAX: usize = 1 << 10;

/// The text of an error: a code in capitals, a space and a sentence. It has no leading minus sign.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Error(Cow<'static, str>);

impl Error {
    /// The options of the command are invalid.
    pub const SYNTAX: Error = Error::constant("ERR syntax error");
    /// An argument or a value is not an integer, or out of range.
    pub const NOT_AN_INTEGER: Error = Error::constant("ERR value is not an integer or out of range");
    /// An argument is not a number.
    pub const NOT_A_FLOAT: Error = Error::constant("ERR value is not a valid float");
    /// The result of a calculation does not fit in 64 bits.
    pub const OVERFLOW: Error = Error::constant("ERR increment or decrement would overflow");
    /// An argument is not valid UTF-8.
    pub const NOT_UTF8: Error = Error::constant("ERR value is not valid UTF-8");
    /// The key holds a value of a type that the command does not support.
    pub const WRONG_TYPE: Error = Error::constant("WRONGTYPE Operation against a key holding the wrong kind of value");

    /// Creates an error with a fixed text.
    pub const fn constant(text: &'static str) -> Error {
        Error(Cow::Borrowed(text))
    }

    /// Creates an error. Because a reply is one line, it removes line breaks at both ends of the
    /// text and replaces others with spaces. It cuts the text at 4 KiB, which is all that a node
    /// accepts.
    pub fn new(text: impl Into<String>) -> Error {
        let text: String = text.into();
        let text = text.trim_matches(['\r', '\n']);
        Error(Cow::Owned(text[..text.floor_char_boundary(ERROR_BYTES_MAX)].replace(['\r', '\n'], " ")))
    }

    /// Returns an argument for the text of an error: up to 1 KiB of it, so that the rest of the
    /// sentence is not cut. As in Redis, it ends before a zero byte.
    pub fn quote(argument: &[u8]) -> String {
        // One more character, so that the cut makes no valid one invalid.
        let start = &argument[..argument.len().min(QUOTED_BYTES_MAX + 4)];
        let text = String::from_utf8_lossy(until_zero(start));
        text[..text.floor_char_boundary(QUOTED_BYTES_MAX)].to_owned()
    }

    /// The error of Redis for a wrong number of arguments.
    pub fn wrong_count(command: &str) -> Error {
        Error::new(format!("ERR wrong number of arguments for '{}' command", command.to_ascii_lowercase()))
    }

    /// The error of Redis for an unknown command. It truncates the arguments as Redis does.
    pub fn unknown_command(command: &[Vec<u8>]) -> Error {
        const SHOWN_BYTES_MAX: usize = 128;
        let (name, arguments) = command.split_first().map_or((&[][..], &[][..]), |(name, rest)| (&name[..], rest));
        let mut shown = Vec::new();
        for argument in arguments {
            if shown.len() >= SHOWN_BYTES_MAX {
                break;
            }
            let room = SHOWN_BYTES_MAX - shown.len();
            shown.push(b'\'');
            shown.extend_from_slice(until_zero(&argument[..argument.len().min(room)]));
            shown.extend_from_slice(b"' ");
        }
        let name = String::from_utf8_lossy(until_zero(&name[..name.len().min(SHOWN_BYTES_MAX)]));
        let shown = String::from_utf8_lossy(&shown);
        Error::new(format!("ERR unknown command '{name}', with args beginning with: {shown}"))
    }

    /// The error of Redis for an unknown option, for commands that name it.
    pub fn unsupported_option(option: &[u8]) -> Error {
        Error::new(format!("ERR Unsupported option {}", Error::quote(option)))
    }

    /// The text that is sent to the client.
    pub fn text(&self) -> &str {
        &self.0
    }

    /// Returns the text as an owned string.
    pub fn into_text(self) -> String {
        self.0.into_owned()
    }

    /// Whether it has the code of [`Error::WRONG_TYPE`].
    pub(crate) fn is_wrong_type(&self) -> bool {
        self.text().split(' ').next() == Some("WRONGTYPE")
    }
}

/// Returns the bytes before the first zero byte. Redis ignores the rest when it parses options and
/// when it quotes arguments in an error.
pub(crate) fn until_zero(bytes: &[u8]) -> &[u8] {
    bytes.split(|byte| *byte == 0).next().unwrap_or_default()
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Error {}

impl From<&'static str> for Error {
    fn from(text: &'static str) -> Error {
        Error::constant(text)
    }
}

impl From<String> for Error {
    fn from(text: String) -> Error {
        Error::new(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_arguments_and_texts_are_cut_between_characters() {
        assert_eq!(Error::quote("€".repeat(5_000).as_bytes()), "€".repeat(341));
        assert_eq!(Error::quote(&[0xff; 5_000]), "\u{fffd}".repeat(341));
        assert_eq!(Error::new("€".repeat(5_000)).text(), "€".repeat(1_365));
    }

    #[test]
    fn an_unknown_command_is_named_with_its_first_arguments() {
        let text = |words: &[&str]| {
            Error::unknown_command(&words.iter().map(|w| w.as_bytes().to_vec()).collect::<Vec<_>>()).into_text()
        };
        assert_eq!(text(&["foo"]), "ERR unknown command 'foo', with args beginning with: ");
        assert_eq!(text(&["foo", "a", "b c"]), "ERR unknown command 'foo', with args beginning with: 'a' 'b c' ");
        assert_eq!(text(&["fo\r\no"]), "ERR unknown command 'fo  o', with args beginning with: ");
        assert_eq!(text(&["f\0o", "a\0b"]), "ERR unknown command 'f', with args beginning with: 'a' ");
        assert_eq!(Error::unsupported_option(b"\r\n").text(), "ERR Unsupported option ");
        let long = "x".repeat(200);
        let cut = format!("'{}' ", "x".repeat(128));
        assert_eq!(
            text(&[&long, &long, "y"]),
            format!("ERR unknown command '{}', with args beginning with: {cut}", "x".repeat(128))
        );
    }
}
