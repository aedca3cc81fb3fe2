//! What the parsers of the commands share.

use outboard_sdk::args::parse_u64;
use outboard_sdk::{Args, Error, Result};

/// The error for a feature of RediSearch that this module lacks.
pub(crate) fn unsupported(what: &str, advice: &str) -> Error {
    Error::new(format!("ERR {what} is not supported by Outboard's search; {advice}"))
}

pub(crate) fn bad_arguments(option: &str, reason: &str) -> Error {
    Error::new(format!("ERR Bad arguments for {option}: {reason}"))
}

/// Takes the next argument if it is this keyword.
pub(crate) fn take_if(args: &mut Args, keyword: &str) -> bool {
    args.peek().is_some_and(|word| word.eq_ignore_ascii_case(keyword.as_bytes())) && args.take().is_ok()
}

/// Takes the value of an option.
pub(crate) fn value(args: &mut Args, option: &str) -> Result<Vec<u8>> {
    args.take().map_err(|_| bad_arguments(option, "Expected an argument, but none provided"))
}

pub(crate) fn integer(args: &mut Args, option: &str) -> Result<u64> {
    parse_u64(&value(args, option)?).ok_or_else(|| bad_arguments(option, "Expected an integer that is not negative"))
}

/// Takes several values of an option.
pub(crate) fn values<const N: usize>(args: &mut Args, option: &str) -> Result<[Vec<u8>; N]> {
    let mut all = [const { Vec::new() }; N];
    all.iter_mut().try_for_each(|place| value(args, option).map(|value| *place = value))?;
    Ok(all)
}

/// Takes `AS name` if it comes next, and returns that name or else the default.
pub(crate) fn name(args: &mut Args, default: &[u8]) -> Result<Vec<u8>> {
    if take_if(args, "AS") { value(args, "AS") } else { Ok(default.to_vec()) }
}

/// Takes ASC or DESC if it comes next.
pub(crate) fn is_descending(args: &mut Args) -> bool {
    !take_if(args, "ASC") && take_if(args, "DESC")
}

/// Takes a count, and as many arguments.
pub(crate) fn list(args: &mut Args, option: &str) -> Result<Vec<Vec<u8>>> {
    (0..integer(args, option)?).map(|_| value(args, option)).collect()
}
