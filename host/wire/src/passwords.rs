//! The commands of Redis that may contain a password.
//!
//! The Redis listener answers them itself. Over the native protocol they would be commands of the
//! engine, and even an unknown one goes into the log. So clients don't send them, and the leader
//! doesn't log them, unless the engine has a command of that name.

const USERS: &str = "change users with `outboard redis acl setuser NAME --add-password`, or over the Redis listener";
const LOGIN: &str = "this client needs no login; for a Redis user, run `redis-cli --user NAME --askpass`";
const COPY: &str = "copy keys with `outboard export` and `outboard import`";

/// The first word of each, and what to do instead.
const COMMANDS: [(&str, &str); 7] = [
    ("ACL", USERS),
    ("AUTH", LOGIN),
    ("HELLO", LOGIN),
    ("CONFIG", "send CONFIG to the Redis listener, and set passwords with `outboard redis acl setuser`"),
    ("MIGRATE", COPY),
    ("SENTINEL", "send SENTINEL to the Redis listener"),
    ("REDIS-CLI", "run redis-cli in a terminal of its own"),
];

/// A command that may contain a password.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct WithPassword<'a> {
    /// Its first word, which is no secret.
    pub name: &'a [u8],
    advice: &'static str,
}

impl<'a> WithPassword<'a> {
    /// Recognizes such a command, also if it is all in one word, and SETUSER after any other words.
    pub fn find<W: AsRef<[u8]>>(words: &'a [W]) -> Option<WithPassword<'a>> {
        let (first, rest) = words.split_first()?;
        let name = first.as_ref().trim_ascii_start().split(u8::is_ascii_whitespace).next()?;
        let known = COMMANDS.iter().find(|(known, _)| name.eq_ignore_ascii_case(known.as_bytes()));
        let sets_password = || {
            words.iter().take(4).any(|word| word.as_ref().eq_ignore_ascii_case(b"setuser"))
                && rest.iter().any(|word| matches!(word.as_ref(), [b'>' | b'<' | b'#', ..]))
        };
        let advice = known.map(|(_, advice)| *advice).or_else(|| sets_password().then_some(USERS))?;
        Some(WithPassword { name, advice })
    }

    /// Returns the error if the engine does not have the command. It shows no argument.
    pub fn rejection(self) -> String {
        let name = String::from_utf8_lossy(&self.name[..self.name.len().min(128)]);
        format!(
            "ERR unknown command '{name}', whose arguments may contain a password and were dropped; {}",
            self.advice
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejection_names_the_right_command_and_no_argument() {
        for (words, advice) in [
            (&["acl", "setuser", "app", ">pw"][..], Some(USERS)),
            (&["ALC", "SETUSER", "app", "on", ">pw"], Some(USERS)),
            (&["outboard", "redis", "acl", "setuser", "app", "<pw"], Some(USERS)),
            (&[" ACL SETUSER app >pw"], Some(USERS)),
            (&["Auth", "pw"], Some(LOGIN)),
            (&["hello", "3", "auth", "app", "pw"], Some(LOGIN)),
            (&["MIGRATE", "host", "1", "k", "0", "5", "AUTH", "pw"], Some(COPY)),
            (&["SET", "setuser", "pw"], None),
            (&["AUTHOR", "pw"], None),
            (&[""], None),
            (&[], None),
        ] {
            let found = WithPassword::find(words);
            assert_eq!(found.map(|found| found.advice), advice, "{words:?}");
            assert!(found.is_none_or(|found| !found.rejection().contains("pw")));
        }
    }
}
