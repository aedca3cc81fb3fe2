//! Which patterns of keys or channels a user can have.

use outboard_access::{Access, Channels, Patterns};
use outboard_wire::limits::redis::{PATTERN_BYTES_MAX, USER_PATTERNS_BYTES_MAX};

/// Why patterns are invalid.
#[derive(Copy, Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum PatternsError {
    /// One pattern is invalid.
    #[error("a pattern of keys or channels has 1 to {PATTERN_BYTES_MAX} bytes and no white space; ? matches a space")]
    Invalid,
    /// All together are too long.
    #[error(
        "the key patterns of a user have at most {USER_PATTERNS_BYTES_MAX} bytes together, as do its channel patterns; use a common prefix"
    )]
    TooLong,
}

/// Checks rules for keys in a users file, such as `~a:*` or `%R~b:*`. Returns `None` if there are none,
/// which limits nothing.
pub fn parse_keys<R: AsRef<str>>(rules: &[R]) -> Result<Option<Patterns>, PatternsError> {
    let mut patterns = Patterns::default();
    for rule in rules {
        let (access, glob) = Access::of_rule(rule.as_ref()).ok_or(PatternsError::Invalid)?;
        add(&mut patterns, access, glob)?;
    }
    Ok((!patterns.is_empty()).then_some(patterns))
}

/// Checks the globs of channels in a users file. Without any, a user has the channels that are named
/// like its keys.
pub fn parse_channels<G: AsRef<str>>(globs: &[G]) -> Result<Channels, PatternsError> {
    let mut patterns = Patterns::default();
    globs.iter().try_for_each(|glob| add(&mut patterns, Access::BOTH, glob.as_ref()))?;
    Ok(match globs {
        [] => Channels::OfKeys,
        _ if globs.iter().any(|glob| glob.as_ref() == "*") => Channels::All,
        _ => Channels::Only(patterns),
    })
}

/// Adds a glob. After an error, the patterns must be dropped.
pub(super) fn add(patterns: &mut Patterns, access: Access, glob: &str) -> Result<(), PatternsError> {
    let is_blank = |letter: char| letter.is_whitespace() || letter.is_control();
    if !(1..=PATTERN_BYTES_MAX).contains(&glob.len()) || glob.contains(is_blank) {
        return Err(PatternsError::Invalid);
    }
    patterns.add(access, glob);
    let bytes_with_spaces: usize = patterns.iter().map(|(_, glob)| glob.len() + 1).sum();
    if bytes_with_spaces - 1 > USER_PATTERNS_BYTES_MAX { Err(PatternsError::TooLong) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_short_and_have_no_spaces() {
        for rule in ["~", "~a b", "%R~a\n", "~a\u{a0}", "%X~a", "%~a", "a", &format!("~{}", "a".repeat(257))] {
            assert_eq!(parse_keys(&[rule]), Err(PatternsError::Invalid), "{rule:?}");
        }
        assert_eq!(parse_keys(&Vec::from_iter((0..103).map(|it| format!("~{it:09}")))), Err(PatternsError::TooLong));
    }
}
