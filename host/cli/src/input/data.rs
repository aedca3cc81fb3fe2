//! Reads keys and values from the command line. An argument is a literal, `-` for stdin, or `@FILE`
//! for the contents of a file. `--hex` and `--base64` apply to literals.

use std::ffi::OsStr;
use std::io::{self, Read};
use std::path::Path;

use crate::error::{CliError, Code, unreadable};
use clap::Args;
use outboard_interchange::encoding;
use outboard_wire::limits::{KEY_BYTES_MAX, RAISED_VALUE_BYTES_MAX};

/// The encoding of literal arguments.
#[derive(Args, Copy, Clone, Default, Debug)]
pub(crate) struct Encoding {
    /// Decode keys and values on the command line as hexadecimal
    #[arg(long, conflicts_with = "base64")]
    pub(crate) hex: bool,
    /// Decode keys and values on the command line as base64
    #[arg(long)]
    pub(crate) base64: bool,
}

impl Encoding {
    /// Reads a key. A key that every node would reject is rejected here.
    pub(crate) fn key(self, argument: &OsStr) -> Result<Vec<u8>, CliError> {
        within("key", KEY_BYTES_MAX, self.read(argument)?)
    }

    /// Reads a value. A value that every node would reject is rejected here.
    pub(crate) fn value(self, argument: &OsStr) -> Result<Vec<u8>, CliError> {
        within("value", RAISED_VALUE_BYTES_MAX, self.read(argument)?)
    }

    /// Returns the bytes that an argument stands for. `@@x` is the literal `@x`.
    pub(crate) fn read(self, argument: &OsStr) -> Result<Vec<u8>, CliError> {
        let literal = argument.as_encoded_bytes();
        match literal {
            b"-" => read_bounded(&mut io::stdin().lock(), Path::new("stdin")),
            [b'@', b'@', ..] => self.decode(&literal[1..]),
            [b'@', _, ..] => {
                let path = Path::new(argument.to_str().map_or(argument, |text| OsStr::new(&text[1..])));
                let file = std::fs::File::open(path).map_err(|error| unreadable(path, &error))?;
                read_bounded(&mut &file, path)
            }
            _ => self.decode(literal),
        }
    }

    fn decode(self, literal: &[u8]) -> Result<Vec<u8>, CliError> {
        let decoded = match (self.hex, self.base64) {
            (true, _) => encoding::from_hex(literal),
            (_, true) => encoding::from_base64(literal),
            (false, false) => Ok(literal.to_vec()),
        };
        decoded.map_err(|what| CliError::new(Code::Input, format!("{}: {what}", encoding::show(literal))))
    }
}

fn within(what: &str, bytes_max: usize, bytes: Vec<u8>) -> Result<Vec<u8>, CliError> {
    if bytes.len() <= bytes_max {
        return Ok(bytes);
    }
    let message = format!("a {what} is longer than {bytes_max} bytes");
    Err(CliError::new(Code::InvalidRequest, message).help("outboard explain OB2006"))
}

/// Reads a source up to the size limit of an argument, so that an endless source does not fill the
/// memory.
fn read_bounded(from: &mut impl Read, path: &Path) -> Result<Vec<u8>, CliError> {
    let mut bytes = Vec::new();
    from.take(RAISED_VALUE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).map_err(|error| unreadable(path, &error))?;
    if bytes.len() > RAISED_VALUE_BYTES_MAX {
        let message =
            format!("{} is longer than {RAISED_VALUE_BYTES_MAX} bytes, the limit for an argument", path.display());
        return Err(CliError::new(Code::InvalidRequest, message).help("outboard explain OB2006"));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_test_support::write_file;

    #[test]
    fn every_form_of_input_is_understood() {
        let plain = Encoding::default();
        assert_eq!(plain.read(OsStr::new("a b")).expect("literal"), b"a b");
        assert_eq!(plain.read(OsStr::new("@")).expect("literal"), b"@");
        assert_eq!(plain.read(OsStr::new("@@home")).expect("literal"), b"@home");
        let hex = Encoding { hex: true, base64: false };
        assert_eq!(hex.read(OsStr::new("00ff")).expect("hex"), b"\0\xff");
        let base64 = Encoding { hex: false, base64: true };
        assert_eq!(base64.read(OsStr::new("/wA=")).expect("base64"), b"\xff\0");
    }

    #[test]
    fn what_is_over_the_limits_is_a_wrong_request() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let argument = format!("@{}", file.path().display());
        let argument = OsStr::new(&argument);
        let code = |read: Result<Vec<u8>, CliError>| read.err().map(|error| error.code);
        for (bytes, key, value) in [
            (KEY_BYTES_MAX, None, None),
            (KEY_BYTES_MAX + 1, Some(Code::InvalidRequest), None),
            (RAISED_VALUE_BYTES_MAX, Some(Code::InvalidRequest), None),
            (RAISED_VALUE_BYTES_MAX + 1, Some(Code::InvalidRequest), Some(Code::InvalidRequest)),
        ] {
            file.as_file().set_len(bytes as u64).expect("a file of zeros");
            let plain = Encoding::default();
            assert_eq!((code(plain.key(argument)), code(plain.value(argument))), (key, value), "{bytes}");
        }
    }

    #[test]
    fn a_file_is_read_whole_and_a_missing_one_is_named() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        write_file(file.path(), b"\0 bytes\n");
        let argument = format!("@{}", file.path().display());
        assert_eq!(Encoding::default().read(OsStr::new(&argument)).expect("a file"), b"\0 bytes\n");
        let error = Encoding::default().read(OsStr::new("@/no/such/file")).expect_err("no file");
        assert!(error.code == Code::ReadFile && error.message.contains("/no/such/file"));
    }
}
