//! The commands through which a listener serves CONFIG for an engine whose modules have settings.
//!
//! The manifest lists [`SET`], [`GET_ALL`], and a subcommand of [`GET`] for each setting, from which
//! the listener learns the names. The first two include the settings that the base keeps behind its
//! [hooks](crate::hooks), so that one CONFIG SET is one transaction.

use super::declared::{self, Declared};
use super::{TABLE, stored};
use crate::args::{Args, FromArgs};
use crate::call::{AnyReply, FromReply};
use crate::engine::{Command, Handler};
use crate::error::{Error, Result};
use crate::hooks::name;
use crate::housekeeping::{command, running};
use crate::reply::encode;
use crate::store::{Store, View};

pub(crate) const SET: Command = command("HOUSEKEEPING.SETTINGS", 2, None, Handler::Write(set));
pub(crate) const GET_ALL: Command = command("HOUSEKEEPING.SETTINGS_RO", 0, Some(0), Handler::Read(get_all));
pub(crate) const GET: Command = command("HOUSEKEEPING.SETTING", 1, Some(1), Handler::Read(get));

/// Maximum length of the text of a setting, in bytes. With it, a record stays in a node's cache.
const TEXT_BYTES_MAX: usize = 4_000;

/// The names that the contract's interface `settings` carries.
const OF_BASE: [&str; 2] = ["hash-max-listpack-entries", "hash-max-listpack-value"];

/// HOUSEKEEPING.SETTINGS name value [name value ...]
fn set(store: &mut Store<'_>, mut args: Args) -> Result<Vec<u8>> {
    let hook = running(store.scope()).command(name::SET_SETTINGS.as_bytes()).copied();
    let mut for_hook = vec![name::SET_SETTINGS.into()];
    while !args.is_empty() {
        let (name, value) = <(String, Vec<u8>)>::from_args(&mut args)?;
        if hook.is_some() && OF_BASE.contains(&name.as_str()) {
            for_hook.extend([name.into_bytes(), value]);
            continue;
        }
        let name = Error::quote(name.as_bytes());
        let Some(setting) = find(&name) else {
            return Err(format!("ERR Unknown option or number of arguments for CONFIG SET - '{name}'").into());
        };
        if let Err(error) = check(setting, &value) {
            let reason = declared::reason(&error);
            return Err(format!("ERR CONFIG SET failed (possibly related to argument '{name}') - {reason}").into());
        }
        store.put(TABLE, setting.name.as_bytes(), &value);
    }
    match hook.filter(|_| for_hook.len() > 1) {
        Some(hook) => hook.apply(store, for_hook),
        None => Ok(encode(&())),
    }
}

/// HOUSEKEEPING.SETTINGS_RO -- pairs of a name and a value.
fn get_all(view: &View<'_>, _: Args) -> Result<Vec<u8>> {
    let mut pairs = Vec::from_iter(declared::all().map(|setting| (setting.name.to_owned(), current(view, setting))));
    if let Some(hook) = running(view.scope()).command(name::GET_SETTINGS.as_bytes()) {
        let reply = AnyReply::parse(&hook.query(view, Vec::new())?)?;
        let of_base = Vec::<(String, i64)>::from_reply(reply).ok_or("ERR the hook returns no names and numbers")?;
        pairs.extend(of_base.into_iter().map(|(name, value)| (name, value.to_string())));
    }
    Ok(encode(&pairs))
}

/// HOUSEKEEPING.SETTING name -- the name and the value, or an empty array.
fn get(view: &View<'_>, mut args: Args) -> Result<Vec<u8>> {
    let found = find(&String::from_args(&mut args)?);
    Ok(encode(&found.map_or(Vec::new(), |setting| vec![setting.name.to_owned(), current(view, setting)])))
}

fn find(name: &str) -> Option<&'static Declared> {
    declared::all().find(|setting| setting.name.eq_ignore_ascii_case(name))
}

fn check(setting: &Declared, value: &[u8]) -> Result<()> {
    if value.len() > TEXT_BYTES_MAX {
        return Err(format!("argument must have at most {TEXT_BYTES_MAX} bytes").into());
    }
    setting.parser.check(str::from_utf8(value).map_err(|_| "argument must be valid UTF-8")?)
}

/// The text from which commands get their value.
fn current(view: &View<'_>, setting: &Declared) -> String {
    let chosen = stored(*view, setting.name).filter(|text| setting.parser.check(text).is_ok());
    chosen.unwrap_or_else(|| setting.default.to_owned())
}
