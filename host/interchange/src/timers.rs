//! Timers as JSON lines. `host/docs/reference/row-and-timer-formats.md` describes the fields.
//!
//! A line has neither `key` nor `table`, so earlier programs refuse it.

use crate::json;
use crate::parts::Part;
use outboard_client::ClientError;
use outboard_wire::timers::{Limits, Timer, TimerId};
use serde_json::{Value, json};

/// From this number on, many programs round.
const ROUNDED_MIN: u64 = 1 << 53;

/// A timer of a cluster.
pub struct Listed<'a> {
    /// Where it is stored.
    pub id: TimerId,
    /// The base or the extension that has scheduled it.
    pub part: &'a Part,
    /// Its content.
    pub timer: Timer,
}

impl<'a> Listed<'a> {
    /// Decodes a record of a scan of timers.
    pub fn decode(parts: &'a [Part], key: &[u8], value: &[u8]) -> Result<Listed<'a>, ClientError> {
        let decode = || {
            let (table, key) = key.split_first_chunk()?;
            let id = TimerId::of(u32::from_be_bytes(*table), key)?;
            let part = parts.iter().find(|part| part.timer_table() == id.table)?;
            Some(Listed { id, part, timer: Timer::decode(key, value)? })
        };
        decode().ok_or_else(|| ClientError::Protocol("the engine has stored a malformed timer".to_owned()))
    }

    /// Whether an export has it. An import derives a bound timer from its key, and leaves behind what
    /// an internal one is for.
    pub fn is_exported(&self) -> bool {
        !self.timer.is_bound() && !self.timer.is_internal()
    }

    /// Its line in an export, without the fields that have their defaults.
    pub fn to_json(&self) -> Value {
        let Listed { part, timer, .. } = self;
        let words = |words: &[Vec<u8>]| words.iter().map(|word| json::bytes(word)).collect::<Value>();
        let (Limits { rules, patterns }, at_ms) = (timer.limits(), timer.at_ms);
        let fields = [
            ("$type", Some(json!("timer"))),
            ("layout", Some(json!(part.layout.name))),
            ("layout_number", Some(json!(part.layout.number))),
            ("at_ms", Some(if at_ms < ROUNDED_MIN { json!(at_ms) } else { json!(at_ms.to_string()) })),
            ("database", (timer.database != 0).then(|| json!(timer.database))),
            ("name", timer.name.as_deref().map(words)),
            ("command", Some(words(timer.command()))),
            ("rules", rules.map(json::bytes)),
            ("patterns", patterns.map(json::bytes)),
            ("failures", (timer.failures != 0).then(|| json!(timer.failures))),
            ("reason", (!timer.reason.is_empty()).then(|| json!(timer.reason))),
        ];
        fields.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }
}
