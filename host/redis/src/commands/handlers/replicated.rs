//! The settings that the engine stores, so that they hold for the whole cluster: the thresholds of
//! hashes (`tuning.rs`), and the settings of modules.
//!
//! The hooks for settings carry only numbers. An engine whose modules have settings also has two
//! commands that carry any text. These serve both kinds, so one CONFIG SET is always one write.

use crate::commands::context::expected::Need;
use crate::commands::engine::catalog::Commands;
use crate::commands::spec::Question;
use crate::protocol::request::integer;
use bytes::Bytes;
use outboard_resp::Reply;
use outboard_wire::adapter::{GET_SETTINGS, SET_SETTINGS};
use outboard_wire::hooks::HookCall;
use std::collections::BTreeMap;

/// The values in the engine's reply to [`read`]. The thresholds of hashes are among them only if
/// they have been set.
pub(super) struct Values(BTreeMap<Bytes, Bytes>);

impl Values {
    /// Returns `None` if the reply is no list of pairs.
    pub(super) fn parse(reply: &Bytes) -> Option<Values> {
        let pair = |pair: Reply| {
            let [name, value] = <[Reply; 2]>::try_from(pair.into_array()?).ok()?;
            name.into_bytes().zip(value.into_bytes())
        };
        Reply::parse(reply).ok()?.into_array()?.into_iter().map(pair).collect::<Option<_>>().map(Values)
    }

    pub(super) fn get(&self, name: &str) -> Option<String> {
        self.0.get(name.as_bytes()).map(|value| String::from_utf8_lossy(value).into_owned())
    }
}

/// Returns the command that asks the engine for its settings.
pub(super) fn read(commands: &Commands, need: Need) -> Question {
    let words = if commands.settings.is_empty() { HookCall::GetSettings.words() } else { vec![GET_SETTINGS.into()] };
    Question { command: words.into(), need }
}

/// Returns the command that stores these names and values, unless there are none.
pub(super) fn write(commands: &Commands, settings: Vec<(&str, Bytes)>) -> Option<Question> {
    if settings.is_empty() {
        return None;
    }
    let words = if commands.settings.is_empty() {
        let number = |value: &[u8]| integer(value).expect("the thresholds of hashes were parsed as integers");
        HookCall::SetSettings { settings: settings.iter().map(|(name, value)| (*name, number(value))).collect() }
            .words()
    } else {
        let pairs = settings.into_iter().flat_map(|(name, value)| [Bytes::copy_from_slice(name.as_bytes()), value]);
        std::iter::once(SET_SETTINGS.into()).chain(pairs).collect()
    };
    Some(Question { command: words.into(), need: Need::Write })
}
