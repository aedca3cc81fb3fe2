//! Finds the command that a client means.

use std::sync::atomic::{AtomicU16, Ordering::Relaxed};

use crate::engine::{Command, FLAGS, name_code};
use crate::error::{Error, Result, until_zero};

/// Finds the command or subcommand that these words call, in any case, and checks the number of its
/// arguments. The errors are those of Redis. No two commands may have the same name.
pub fn find<'a>(commands: &'a [Command], words: &[Vec<u8>]) -> Result<&'a Command> {
    let found = match words.first().and_then(|name| named(commands, name)) {
        Some(found) => found,
        None => subcommand(commands, words)?,
    };
    let given = words.len() - 1;
    let too_many = found.arguments.max.is_some_and(|max| given > max as usize);
    if given < found.arguments.min as usize || too_many {
        return Err(Error::wrong_count(found.name));
    }
    Ok(found)
}

/// Where the last search has found a name, by a hash of its code. A hint is checked before it is
/// used, so it affects only the cost of a lookup.
static HINTS: [AtomicU16; 512] = [const { AtomicU16::new(0) }; 512];

/// Finds a command that is not a subcommand.
#[inline(always)]
pub(crate) fn named<'a>(commands: &'a [Command], name: &[u8]) -> Option<&'a Command> {
    let code = name_code(name);
    let hint = &HINTS[(code.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - HINTS.len().ilog2())) as usize];
    let hinted = commands.get(usize::from(hint.load(Relaxed))).filter(|command| has_name(command, code, name));
    hinted.or_else(|| search(commands, code, name, hint))
}

/// Whether a command has this name and is no subcommand. The code has the first eight bytes.
#[inline(always)]
fn has_name(command: &Command, code: u64, name: &[u8]) -> bool {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let bars = code ^ (ONES * b'|' as u64);
    let has_bar = bars.wrapping_sub(ONES) & !bars & (ONES << 7) != 0;
    let is_same = |(known, given): (&u8, &u8)| known.eq_ignore_ascii_case(given) && *given != b'|';
    command.code & !FLAGS == code
        && command.name.len() == name.len()
        && !has_bar
        && (name.len() <= 8 || command.name.as_bytes()[8..].iter().zip(&name[8..]).all(is_same))
}

#[cold]
#[inline(never)]
fn search<'a>(commands: &'a [Command], code: u64, name: &[u8], hint: &AtomicU16) -> Option<&'a Command> {
    // Every round of a loop is metered, so this passes eight commands at a time.
    let may_have_it =
        |eight: &[Command; 8]| eight.iter().fold(false, |is, command| is | (command.code & !FLAGS == code));
    let eights = commands.as_chunks().0;
    let passed = 8 * eights.iter().position(may_have_it).unwrap_or(eights.len());
    let place = passed + commands[passed..].iter().position(|command| has_name(command, code, name))?;
    hint.store(place as u16, Relaxed);
    Some(&commands[place])
}

#[inline(never)]
fn subcommand<'a>(commands: &'a [Command], words: &[Vec<u8>]) -> Result<&'a Command> {
    let name = words.first().map_or(&[][..], Vec::as_slice);
    let mut container = None;
    for command in commands.iter().filter(|command| command.name.as_bytes().get(name.len()) == Some(&b'|')) {
        let (first, rest) = command.name.split_at(name.len());
        if first.as_bytes().eq_ignore_ascii_case(name) {
            if words.get(1).is_some_and(|word| word.eq_ignore_ascii_case(&rest.as_bytes()[1..])) {
                return Ok(command);
            }
            container = Some(first);
        }
    }
    Err(match (container, words.get(1)) {
        (None, _) => Error::unknown_command(words),
        (Some(container), None) => Error::wrong_count(container),
        (Some(container), Some(word)) => {
            let word = String::from_utf8_lossy(until_zero(&word[..word.len().min(128)]));
            Error::new(format!("ERR unknown subcommand '{word}'. Try {container} HELP."))
        }
    })
}
