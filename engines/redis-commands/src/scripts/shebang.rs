//! The optional first line of a script, `#!lua flags=no-writes`, and that of a library,
//! `#!lua name=shop`.

use std::borrow::Cow;

use outboard_sdk::{Error, Result};

/// What a script declares about its writes. The numbers are stored.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Access {
    /// It has no shebang, and may write unless it runs as a read.
    Undeclared = 0,
    Writes = 1,
    NoWrites = 2,
}

/// Maximum length of the name of a library or a function, in bytes. An error has room for it.
pub(super) const NAME_BYTES_MAX: usize = 1024;

/// The flags of a script or a function, with a bit for each of [`Flags::NAMES`]. They are stored.
#[derive(Copy, Clone, Default)]
pub(super) struct Flags(pub(super) u8);

impl Flags {
    /// Only the first two have an effect. The others concern states that a node is never in.
    const NAMES: [&str; 5] = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

    /// Adds a flag, unless it is unknown.
    pub(super) fn with(self, name: &[u8]) -> Option<Flags> {
        Flags::NAMES.iter().position(|known| known.as_bytes() == name).map(|bit| Flags(self.0 | 1 << bit))
    }

    pub(super) fn names(self) -> impl Iterator<Item = &'static str> {
        Flags::NAMES.into_iter().enumerate().filter(move |(bit, _)| self.0 >> bit & 1 == 1).map(|(_, name)| name)
    }

    pub(super) fn allow_oom(self) -> bool {
        self.0 & 2 == 2
    }

    pub(super) fn access(self) -> Access {
        if self.0 & 1 == 1 { Access::NoWrites } else { Access::Writes }
    }
}

/// Returns the flags of a script that has a shebang, and its code. The code keeps the numbers of its
/// lines.
pub(super) fn split(source: &[u8]) -> Result<(Option<Flags>, &[u8])> {
    if !source.starts_with(b"#!") {
        return Ok((None, source));
    }
    let end = source.iter().position(|byte| *byte == b'\n').ok_or("ERR Invalid script shebang")?;
    let (line, code) = source.split_at(end);
    let mut words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    if let Some(engine) = words.next().filter(|engine| engine != b"#!lua") {
        return Err(refusal("Unexpected engine in script shebang", engine));
    }
    let mut flags = Flags::default();
    for word in words {
        let names = word.strip_prefix(b"flags=").ok_or_else(|| refusal("Unknown lua shebang option", word))?;
        for name in names.split(|byte| *byte == b',').filter(|_| !names.is_empty()) {
            flags = flags.with(name).ok_or_else(|| refusal("Unexpected flag in script shebang", name))?;
        }
    }
    Ok((Some(flags), code))
}

/// Returns the name of a library, and its code. The code keeps the numbers of its lines.
pub(super) fn split_library(source: &[u8]) -> Result<(Vec<u8>, &[u8])> {
    const INVALID: &str = "ERR Invalid library metadata";
    if !source.starts_with(b"#!") {
        return Err("ERR Missing library metadata".into());
    }
    let (line, code) = source.split_at(source.iter().position(|byte| *byte == b'\n').ok_or(INVALID)?);
    let (words, mut name) = (unquoted_words(line).ok_or(INVALID)?, None);
    for word in &words[1..] {
        match word.split_at_checked("name=".len()).filter(|(option, _)| option.eq_ignore_ascii_case(b"name=")) {
            Some((_, value)) if name.is_none() => name = Some(value),
            Some(_) => return Err("ERR Invalid metadata value, name argument was given multiple times".into()),
            None => return Err(refusal("Invalid metadata value given", word)),
        }
    }
    let name = name.ok_or("ERR Library name was not given")?;
    check_name(name).map_err(|problem| format!("ERR {problem}"))?;
    match &words[0]["#!".len()..] {
        engine if engine.eq_ignore_ascii_case(b"lua") => Ok((name.to_vec(), code)),
        engine => Err(format!("ERR Engine '{}' not found", shown(engine)).into()),
    }
}

/// Splits a line into words, which may end with a part in quotes. No valid word needs an escape.
fn unquoted_words(mut line: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut words = Vec::new();
    while !line.is_empty() {
        let end = line.iter().position(|byte| byte.is_ascii_whitespace() || matches!(byte, b'"' | b'\''));
        let (bare, mut rest) = line.split_at(end.unwrap_or(line.len()));
        let mut word = bare.to_vec();
        if let [quote @ (b'"' | b'\''), quoted @ ..] = rest {
            let length = quoted.iter().position(|byte| byte == quote)?;
            word.extend_from_slice(&quoted[..length]);
            rest = Some(&quoted[length + 1..]).filter(|rest| rest.first().is_none_or(u8::is_ascii_whitespace))?;
        }
        words.push(word);
        line = rest.trim_ascii_start();
    }
    Some(words)
}

/// Checks the name of a library or a function. Redis has one text for both.
pub(super) fn check_name(name: &[u8]) -> std::result::Result<(), &'static str> {
    if name.is_empty() || !name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_') {
        Err("Library names can only contain letters, numbers, or underscores(_) and must be at least one \
             character long")
    } else if name.len() > NAME_BYTES_MAX {
        Err("The name of a library or a function can have at most 1024 characters")
    } else {
        Ok(())
    }
}

/// The start of a word, for an error.
pub(super) fn shown(word: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(&word[..word.len().min(128)])
}

fn refusal(problem: &str, word: &[u8]) -> Error {
    Error::new(format!("ERR {problem}: {}", shown(word)))
}
