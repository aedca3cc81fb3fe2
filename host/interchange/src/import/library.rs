//! Libraries of functions, from every source. Each is one piece, and belongs to no database.

use std::time::Duration;

use super::collector::Word;
use super::sink::Sink;
use crate::encoding::show;
use crate::loss::Loss;
use crate::piece::Piece;
use bytes::Bytes;
use outboard_client::{Client, ClientError};
use outboard_wire::limits::LONG_VALUE_BYTES_MAX;

/// The name is sought in this many bytes of the code.
const FIRST_LINE_BYTES_MAX: usize = 4 << 10;

/// Passes on the library with this code.
pub(super) fn offer(sink: &Sink, at: u64, code: Word) {
    match code.ok().filter(|code| code.len() <= LONG_VALUE_BYTES_MAX) {
        Some(code) => sink.piece(at, Piece::library(name(&code), code)),
        None => {
            sink.leave_out(Loss::Functions, format!("a function library of more than {LONG_VALUE_BYTES_MAX} bytes"))
        }
    }
}

/// The name in a first line such as `#!lua name=shop`. The engine reads the line itself, and
/// refuses an invalid one.
pub(super) fn name(code: &[u8]) -> Bytes {
    let line = code[..code.len().min(FIRST_LINE_BYTES_MAX)].split(|byte| *byte == b'\n').next().unwrap_or_default();
    let line: Vec<u8> = line.iter().copied().filter(|byte| !matches!(byte, b'"' | b'\'')).collect();
    let mut options = line.split(u8::is_ascii_whitespace).filter_map(|word| word.split_at_checked("name=".len()));
    let found = options.find(|(option, _)| option.eq_ignore_ascii_case(b"name="));
    found.map(|(_, name)| Bytes::copy_from_slice(name)).unwrap_or_default()
}

/// Names a library in a message.
pub(super) fn title(name: &[u8]) -> String {
    if name.is_empty() {
        "a function library without a name".into()
    } else {
        format!("the function library {}", show(name))
    }
}

/// Loads a library, in the place of one with the same name.
pub(super) async fn write(client: &Client, library: Piece, timeout: Duration) -> Result<(), ClientError> {
    let command = ["FUNCTION", "LOAD", "REPLACE"].into_iter().map(Bytes::from).chain(library.header).collect();
    client.select(0).command_bytes(command).timeout(timeout).send_raw().await.map(drop)
}

/// Asks whether the engine has functions.
pub(super) async fn are_supported(client: &Client, timeout: Duration) -> Result<bool, ClientError> {
    match client.select(0).command(["FUNCTION", "STATS"]).idempotent(true).timeout(timeout).await {
        Ok(_) => Ok(true),
        Err(ClientError::Rejected(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_comes_from_the_first_line() {
        for code in ["#!lua name=shop\nlocal name=1", "#!lua  NAME=\"shop\"\r\n", "#!lua 'name=shop'"] {
            assert_eq!(name(code.as_bytes()), "shop", "{code}");
        }
        assert_eq!(name(b"#!lua\nlocal name=1"), "");
    }
}
