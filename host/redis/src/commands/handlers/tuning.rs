//! The settings that tune the memory and the encodings of Redis. A node keeps their values until it
//! restarts, and they have no effect.
//!
//! The exceptions decide how long a hash keeps the order of its fields. An engine that has the
//! interface `settings` stores these, so they hold for the whole cluster.

use crate::commands::engine::catalog::Commands;
use crate::protocol::request::integer;
use outboard_wire::hooks::Hook;

/// The names of each setting, and its default. The first name is the one for the engine.
const SETTINGS: &[(&[&str], &str)] = &[
    (&["busy-reply-threshold", "lua-time-limit"], "5000"),
    (&["hash-max-listpack-entries", "hash-max-ziplist-entries"], "512"),
    (&["hash-max-listpack-value", "hash-max-ziplist-value"], "64"),
    (&["hll-sparse-max-bytes"], "3000"),
    (&["lazyfree-lazy-eviction"], "no"),
    (&["lazyfree-lazy-expire"], "no"),
    (&["lazyfree-lazy-server-del"], "no"),
    (&["lazyfree-lazy-user-del"], "no"),
    (&["lazyfree-lazy-user-flush"], "no"),
    (&["lfu-decay-time"], "1"),
    (&["lfu-log-factor"], "10"),
    (&["list-compress-depth"], "0"),
    (&["list-max-listpack-size", "list-max-ziplist-size"], "-2"),
    (&["maxmemory-eviction-tenacity"], "10"),
    (&["maxmemory-samples"], "5"),
    (&["sanitize-dump-payload"], "no"),
    (&["set-max-intset-entries"], "512"),
    (&["set-max-listpack-entries"], "128"),
    (&["set-max-listpack-value"], "64"),
    (&["stream-node-max-bytes"], "4096"),
    (&["stream-node-max-entries"], "100"),
    (&["zset-max-listpack-entries", "zset-max-ziplist-entries"], "128"),
    (&["zset-max-listpack-value", "zset-max-ziplist-value"], "64"),
];

/// The settings that take a size with a unit.
const SIZES: [&str; 4] =
    ["hash-max-listpack-value", "hll-sparse-max-bytes", "stream-node-max-bytes", "zset-max-listpack-value"];

/// One of the settings, by its index.
#[derive(Copy, Clone)]
pub(super) struct Tuning(pub(super) usize);

impl Tuning {
    /// Iterates over all names, each with its setting.
    pub(super) fn names() -> impl Iterator<Item = (&'static str, Tuning)> {
        SETTINGS.iter().enumerate().flat_map(|(index, (names, _))| names.iter().map(move |name| (*name, Tuning(index))))
    }

    pub(super) fn find(name: &[u8]) -> Option<Tuning> {
        Tuning::names().find(|(known, _)| known.as_bytes().eq_ignore_ascii_case(name)).map(|(_, setting)| setting)
    }

    pub(super) fn name(self) -> &'static str {
        SETTINGS[self.0].0[0]
    }

    pub(super) fn default(self) -> &'static str {
        SETTINGS[self.0].1
    }

    /// Checks that a value is of the same kind as the default. It may be negative only if that is.
    pub(super) fn parse(self, value: &[u8]) -> Result<String, &'static str> {
        if SIZES.contains(&self.name()) {
            let bytes = size(value).and_then(|bytes| i64::try_from(bytes).ok());
            bytes.map(|bytes| bytes.to_string()).ok_or("argument must be a memory value")
        } else if let Some(default) = integer(self.default().as_bytes()) {
            match integer(value) {
                Some(..0) if default >= 0 => Err("argument must be between 0 and 9223372036854775807 inclusive"),
                Some(number) => Ok(number.to_string()),
                None => Err("argument couldn't be parsed into an integer"),
            }
        } else {
            let word = ["yes", "no"].into_iter().find(|word| word.as_bytes().eq_ignore_ascii_case(value));
            word.map(str::to_owned).ok_or("argument must be 'yes' or 'no'")
        }
    }

    pub(super) fn is_of_engine(self, commands: &Commands) -> bool {
        self.name().starts_with("hash-max-") && commands.offers(Hook::GetSettings) && commands.offers(Hook::SetSettings)
    }
}

/// Parses a size in bytes with the units of Redis, such as `100mb`.
pub(super) fn size(text: &[u8]) -> Option<u64> {
    let (digits, unit) = text.split_at(text.iter().take_while(|byte| byte.is_ascii_digit()).count());
    let units = [("", 1), ("b", 1), ("k", 1_000), ("m", 1_000_000), ("g", 1_000_000_000)];
    let mut units = units.into_iter().chain([("kb", 1 << 10), ("mb", 1 << 20), ("gb", 1 << 30)]);
    let (_, factor) = units.find(|(name, _)| name.as_bytes().eq_ignore_ascii_case(unit))?;
    std::str::from_utf8(digits).ok()?.parse::<u64>().ok()?.checked_mul(factor)
}
