//! The optional first line of a script: `#!lua flags=no-writes`.

use outboard_sdk::{Error, Result};

/// What a script declares about its writes. The numbers are stored.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Access {
    /// It has no shebang, and may write unless it runs as a read.
    Undeclared = 0,
    Writes = 1,
    NoWrites = 2,
}

/// Returns what a script declares, and its code. The code keeps the numbers of its lines.
pub(super) fn split(source: &[u8]) -> Result<(Access, &[u8])> {
    if !source.starts_with(b"#!") {
        return Ok((Access::Undeclared, source));
    }
    let end = source.iter().position(|byte| *byte == b'\n').ok_or("ERR Invalid script shebang")?;
    let (line, code) = source.split_at(end);
    let mut words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    if let Some(engine) = words.next().filter(|engine| engine != b"#!lua") {
        return Err(refusal("Unexpected engine in script shebang", engine));
    }
    let mut access = Access::Writes;
    for word in words {
        let flags = word.strip_prefix(b"flags=").ok_or_else(|| refusal("Unknown lua shebang option", word))?;
        for flag in flags.split(|byte| *byte == b',').filter(|_| !flags.is_empty()) {
            match flag {
                b"no-writes" => access = Access::NoWrites,
                b"allow-oom" | b"allow-stale" | b"no-cluster" | b"allow-cross-slot-keys" => {}
                _ => return Err(refusal("Unexpected flag in script shebang", flag)),
            }
        }
    }
    Ok((access, code))
}

fn refusal(problem: &str, word: &[u8]) -> Error {
    Error::new(format!("ERR {problem}: {}", String::from_utf8_lossy(&word[..word.len().min(128)])))
}
