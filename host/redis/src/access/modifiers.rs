//! The arguments of ACL SETUSER, which Redis calls modifiers.
//!
//! An error never repeats a word that may be a password.

use super::narrowing::{gain, has_passwords_of};
use super::passwords::{Password, Secret, random};
use super::patterns;
use super::rules::{Rule, with_rule};
use super::user::User;
use bytes::Bytes;
use outboard_access::{Access, Channels, Patterns};
use outboard_wire::limits::redis::{PASSWORD_BYTES_MAX, USER_PASSWORDS_MAX};

const SELECTORS: &str = "selectors are not supported; create a user for each set of rights";
const NOT_A_DIGEST: &str =
    "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters";
const NO_SUCH_PASSWORD: &str = "The password you are trying to remove from the user does not exist";
const READER: &str = "this user has the role reader from a users file; begin its new rules with -@all or +@all";

/// One change of a user.
#[derive(Clone)]
enum Modifier {
    Switch(bool),
    NoPassword,
    ResetPasswords,
    /// Adds or removes a password, or the one with this digest.
    Password {
        adds: bool,
        is_digest: bool,
        text: Bytes,
    },
    /// `None` removes all patterns.
    Keys(Option<(Access, String)>),
    Channels(Option<(Access, String)>),
    Command(Rule),
    Reset,
    /// Refuses the whole change if the user gains anything by it, or loses a password.
    NoWider,
    Nothing,
}

/// The checked arguments of one command, each with the way in which an error names it.
#[derive(Clone)]
pub(crate) struct Modifiers(Vec<(String, Modifier)>);

impl Modifiers {
    /// `check_rule` refuses the rules for commands that could not be enforced.
    pub(crate) fn parse(
        words: &[Bytes],
        check_rule: impl Fn(&Rule) -> Result<(), String>,
    ) -> Result<Modifiers, String> {
        let mut modifiers = Vec::new();
        for (place, word) in words.iter().enumerate() {
            let is_shown = matches!(word[..], [b'+' | b'-' | b'~' | b'&' | b'%', ..]) && word.len() <= 128;
            let label =
                if is_shown { format!("'{}'", String::from_utf8_lossy(word)) } else { format!("number {}", place + 1) };
            let modifier = parse(word).map_err(|why| error(&label, &why))?;
            if let Modifier::Command(rule) = &modifier {
                check_rule(rule).map_err(|why| error(&label, &why))?;
            }
            modifiers.push((label, modifier));
        }
        if modifiers.iter().filter(|it| matches!(it.1, Modifier::Password { .. })).count() > 2 * USER_PASSWORDS_MAX {
            return Err(too_many_passwords());
        }
        Ok(Modifiers(modifiers))
    }

    /// Returns the changed user. Each password costs tens of milliseconds of CPU time.
    pub(crate) fn apply(self, before: &User) -> Result<User, String> {
        let may_widen = !self.0.iter().any(|(_, modifier)| matches!(modifier, Modifier::NoWider));
        let mut user = before.clone();
        for (label, modifier) in self.0 {
            apply(modifier, before, &mut user).map_err(|why| error(&label, &why))?;
        }

        if !may_widen {
            check_no_wider(before, &user)?;
        }
        if user.passwords.len() > USER_PASSWORDS_MAX {
            return Err(too_many_passwords());
        }

        if let Some(link) = &mut user.link {
            let removed = before.passwords.iter().filter(|it| !it.is_of_digest && !user.passwords.contains(it));
            link.removed.extend(removed.cloned());
            link.is_unlisted = false;
        }
        if !user.is_on {
            user.epoch = u64::from_le_bytes(random());
        }
        Ok(user)
    }
}

fn check_no_wider(before: &User, after: &User) -> Result<(), String> {
    if !has_passwords_of(after, before) {
        let which = if after.passwords.is_empty() { "its passwords" } else { "a password" };
        return Err(format!("ERR the user would lose {which}"));
    }
    gain(before, after).map_or(Ok(()), |gain| Err(format!("ERR the user would {gain}")))
}

fn error(label: &str, why: &str) -> String {
    format!("ERR Error in ACL SETUSER modifier {label}: {why}")
}

fn too_many_passwords() -> String {
    format!("ERR a user has at most {USER_PASSWORDS_MAX} passwords; remove some with <password or resetpass")
}

fn parse(word: &Bytes) -> Result<Modifier, String> {
    if let [sign @ (b'>' | b'<' | b'#' | b'!'), text @ ..] = &word[..] {
        let (adds, is_digest) = (matches!(sign, b'>' | b'#'), matches!(sign, b'#' | b'!'));
        if is_digest && (text.len() != 64 || !text.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))) {
            return Err(NOT_A_DIGEST.into());
        }
        if *sign == b'>' && text.len() > PASSWORD_BYTES_MAX {
            return Err(format!("a client could not log in with a password of more than {PASSWORD_BYTES_MAX} bytes"));
        }
        return Ok(Modifier::Password { adds, is_digest, text: word.slice(1..) });
    }
    let word = str::from_utf8(word).map_err(|_| "Syntax error")?;
    let rule = |text| Rule::parse(text).map(Modifier::Command).map_err(|error| error.to_string());
    Ok(match word.to_ascii_lowercase().as_str() {
        "on" => Modifier::Switch(true),
        "off" => Modifier::Switch(false),
        "nopass" => Modifier::NoPassword,
        "resetpass" => Modifier::ResetPasswords,
        "allkeys" => Modifier::Keys(Some((Access::BOTH, "*".into()))),
        "resetkeys" => Modifier::Keys(None),
        "allchannels" => Modifier::Channels(Some((Access::BOTH, "*".into()))),
        "resetchannels" => Modifier::Channels(None),
        "allcommands" => rule("+@all")?,
        "nocommands" => rule("-@all")?,
        "reset" => Modifier::Reset,
        "no-wider" => Modifier::NoWider,
        // Every payload of RESTORE is checked, and every user has all databases.
        "" | "sanitize-payload" | "skip-sanitize-payload" | "clearselectors" | "alldbs" => Modifier::Nothing,
        other if other.starts_with("db=") || other == "resetdbs" => {
            return Err("a user cannot be limited to databases; use key patterns".into());
        }
        _ if let Some((access, glob)) = Access::of_rule(word) => Modifier::Keys(Some((access, glob.into()))),
        _ => match word.as_bytes()[0] {
            b'&' => Modifier::Channels(Some((Access::BOTH, word[1..].into()))),
            b'+' | b'-' => rule(word)?,
            b'(' => return Err(SELECTORS.into()),
            _ => return Err("Syntax error".into()),
        },
    })
}

fn apply(modifier: Modifier, before: &User, user: &mut User) -> Result<(), String> {
    let rights = &mut user.rights;
    match modifier {
        Modifier::Switch(is_on) => user.is_on = is_on,
        Modifier::NoPassword => (user.needs_no_password, user.passwords) = (true, Vec::new()),
        Modifier::ResetPasswords => (user.needs_no_password, user.passwords) = (false, Vec::new()),
        Modifier::Password { adds, is_digest, text } => {
            let secret = if is_digest { Secret::Digest(&text) } else { Secret::Whole(&text) };
            if adds { add_password(before, user, secret) } else { remove_password(user, secret)? }
        }
        Modifier::Keys(pattern) => rights.keys = changed(rights.keys.take(), pattern, "keys")?,
        Modifier::Channels(pattern) => {
            let own = rights.channel_patterns().map(|own| own.globs(Access::BOTH).collect());
            rights.channels = changed(own, pattern, "channels")?.map_or(Channels::All, Channels::Only);
        }
        Modifier::Command(rule) => {
            if rule.is_about_all() {
                rights.is_reader = false;
            } else if rule.allows() && rights.is_reader {
                return Err(READER.into());
            }
            rights.rules = with_rule(&rights.rules, &rule).map_err(|error| error.to_string())?;
        }
        Modifier::Reset => *user = User { epoch: user.epoch, link: user.link.take(), ..User::new(&user.name) },
        Modifier::NoWider | Modifier::Nothing => {}
    }
    Ok(())
}

/// A password that the user had before the command keeps its hash, so that it counts as the same
/// one.
fn add_password(before: &User, user: &mut User, secret: Secret<'_>) {
    user.needs_no_password = false;
    if !user.fitting(secret).is_empty() {
        return;
    }
    let former = if has_passwords_of(user, before) { None } else { before.fitting(secret).first().copied() };
    let password = former.cloned().unwrap_or_else(|| Password::beside(&user.passwords, secret));
    user.passwords.push(password);
}

fn remove_password(user: &mut User, secret: Secret<'_>) -> Result<(), String> {
    let fitting: Vec<_> = user.fitting(secret).into_iter().map(Password::id).collect();
    // ACL GETUSER shows the ids in the place of digests.
    let is_named = |it: &Password| matches!(secret, Secret::Digest(id) if it.id().to_string().as_bytes() == id);
    let removed = user.passwords.extract_if(.., |it| fitting.contains(&it.id()) || is_named(it));
    if removed.count() == 0 { Err(NO_SUCH_PASSWORD.into()) } else { Ok(()) }
}

/// Adds a pattern, or removes all. As patterns, `None` matches every name.
fn changed(own: Option<Patterns>, added: Option<(Access, String)>, what: &str) -> Result<Option<Patterns>, String> {
    match (own, added) {
        (_, None) => Ok(Some(Patterns::default())),
        (_, Some((Access::BOTH, glob))) if glob == "*" => Ok(None),
        (None, Some(_)) => Err(format!(
            "Adding a pattern after the * pattern (or the 'all{what}' flag) is not valid and does not have any effect. \
             Try 'reset{what}' to start with an empty list of {}",
            if what == "keys" { "patterns" } else { what }
        )),
        (Some(mut own), Some((access, glob))) => {
            patterns::add(&mut own, access, &glob).map_err(|error| error.to_string())?;
            let has_all = glob == "*" && own.globs(Access::BOTH).any(|own| own == "*");
            Ok((!has_all).then_some(own))
        }
    }
}
