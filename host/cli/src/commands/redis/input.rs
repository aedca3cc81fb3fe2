//! Reads passwords from stdin, and the users of a Redis server. As arguments, they would be visible in
//! the process list. No error repeats a word that may be a password.

use crate::error::{CliError, Code};
use crate::node::reload::PASSWORD_BYTES_MAX;
use outboard_interchange::text;
use std::io::{IsTerminal, Read};

/// A user of a Redis server.
#[derive(Eq, PartialEq)]
pub(super) struct RedisUser {
    /// The number of its line, starting at 1.
    pub(super) line: usize,
    pub(super) name: String,
    pub(super) rules: Vec<String>,
}

/// Reads a password from each of the first lines of stdin.
pub(super) fn passwords(count: usize) -> Result<Vec<Vec<u8>>, CliError> {
    if count == 0 {
        return Ok(Vec::new());
    }
    if std::io::stdin().is_terminal() {
        eprintln!("Type the password and press Enter. It is visible; to avoid that, read it from a file with < FILE.");
    }
    let lines: Vec<_> = text::decode(std::io::stdin().lock().take((4 * count * PASSWORD_BYTES_MAX) as u64))
        .and_then(|input| text::Lines::new(input, PASSWORD_BYTES_MAX).take(count).collect())
        .map_err(|error| CliError::new(Code::Input, format!("cannot read stdin: {error}")))?;
    let passwords: Vec<Vec<u8>> = lines.into_iter().filter_map(|line| line.bytes).filter(|it| !it.is_empty()).collect();
    if passwords.len() < count {
        let what = if count == 1 { "a password".to_owned() } else { format!("{count} lines, each with a password") };
        return Err(CliError::new(Code::Input, format!("expected {what} of 1 to {PASSWORD_BYTES_MAX} bytes on stdin")));
    }
    if passwords.iter().any(|password| password.trim_ascii().len() < password.len()) {
        crate::hint::say("the password begins or ends with a space, which clients have to send too");
    }
    Ok(passwords)
}

/// Parses an ACL file of Redis, or what redis-cli prints for ACL LIST.
pub(super) fn redis_users(text: &str) -> Result<Vec<RedisUser>, String> {
    let mut users = Vec::<RedisUser>::new();
    let mut names = std::collections::BTreeSet::new();
    for (line, text) in (1..).zip(text.lines().map(str::trim)) {
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        // On a terminal, redis-cli numbers and quotes the lines.
        let numbered = text.split_once(") \"").filter(|(number, _)| number.parse::<u32>().is_ok());
        let quoted = numbered.and_then(|(_, rest)| rest.strip_suffix('"'));
        if quoted.is_some_and(|text| text.contains('\\')) {
            return Err(format!("line {line} has escapes of redis-cli; use redis-cli --raw acl list"));
        }
        let mut words = quoted.unwrap_or(text).split_ascii_whitespace();
        let (Some("user"), Some(name)) = (words.next(), words.next()) else {
            return Err(format!("line {line} does not begin with the word user and a name"));
        };
        if !names.insert(name) {
            return Err(format!("line {line} has the same user as an earlier line"));
        }
        users.push(RedisUser { line, name: name.to_owned(), rules: words.map(str::to_owned).collect() });
    }
    if users.is_empty() { Err("there is no line with a user".to_owned()) } else { Ok(users) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_users_of_redis_come_from_its_file_or_from_redis_cli() {
        let ana = RedisUser { line: 2, name: "ana".into(), rules: vec!["on".into(), "~a:*".into()] };
        for text in ["# users\n user ana  on\t~a:*\r\n", "\n 1) \"user ana on ~a:*\""] {
            assert!(redis_users(text).is_ok_and(|users| users.len() == 1 && users[0] == ana), "{text}");
        }
        for text in ["", "ana >secret", "user", "user ana\nuser ana >secret", "1) \"user ana ~\\xc3\""] {
            assert!(redis_users(text).is_err_and(|error| !error.contains("secret")), "{text}");
        }
    }
}
