//! What earlier releases have spelled in the names of commands. No other module of the host knows
//! these names; `tests/layers.rs` checks that.
//!
//! Up to contract 0.4, each [`Hook`] was a command. Its words remain the encoding of a call in
//! requests and log entries, and its reply that of the result, because one entry must run on both
//! engines of a change. An earlier engine gets the words as they are. For a later one, the sandbox
//! decodes them and calls the typed export.

use crate::hooks::{ExportScope, Hook, HookCall, ImportedRow, TimerQueue};
use crate::manifest::{CommandSpec, KeyPositions};
use bytes::Bytes;
use std::str::FromStr;

const PREFIX: &str = "HOUSEKEEPING";

/// In the order of [`Hook`]: its command, whether that writes, and its least and most arguments.
const COMMANDS: [(Hook, &str, bool, u32, Option<u32>); 20] = [
    (Hook::Run, "HOUSEKEEPING", true, 0, Some(0)),
    (Hook::Due, "HOUSEKEEPING-DUE", false, 0, Some(0)),
    (Hook::RunPart, "HOUSEKEEPING-PART", true, 1, Some(1)),
    (Hook::PartDue, "HOUSEKEEPING-PART-DUE", false, 1, Some(1)),
    (Hook::RunTimers, "HOUSEKEEPING-TIMERS", true, 3, Some(4)),
    (Hook::TimersDue, "HOUSEKEEPING-TIMERS-DUE", false, 1, Some(1)),
    (Hook::PostponeTimer, "HOUSEKEEPING-TIMERS-FAILED", true, 3, Some(3)),
    (Hook::BeforeWatch, "HOUSEKEEPING-WATCH", true, 1, None),
    (Hook::ApplyInPatterns, "HOUSEKEEPING-PATTERNS", true, 2, None),
    (Hook::QueryInPatterns, "HOUSEKEEPING-PATTERNS_RO", false, 2, None),
    (Hook::ApplyInRules, "HOUSEKEEPING-RULES", true, 2, None),
    (Hook::QueryInRules, "HOUSEKEEPING-RULES_RO", false, 2, None),
    (Hook::GetSettings, "HOUSEKEEPING-CONFIG_RO", false, 0, Some(0)),
    (Hook::SetSettings, "HOUSEKEEPING-CONFIG", true, 2, None),
    (Hook::CountExpiries, "HOUSEKEEPING-EXPIRES", false, 0, Some(1)),
    (Hook::CountScripts, "HOUSEKEEPING-SCRIPTS", false, 0, Some(1)),
    (Hook::ExportKeys, "HOUSEKEEPING-EXPORT", false, 3, Some(3)),
    (Hook::ImportKey, "HOUSEKEEPING-IMPORT", true, 2, None),
    (Hook::ImportRows, "HOUSEKEEPING-ROWS", true, 5, None),
    (Hook::CheckAccess, "HOUSEKEEPING-CHECK", false, 1, None),
];

/// The writes that run above `maxmemory` if an engine declares no kinds of writes, as none could
/// before format level 8. The list is frozen.
pub(crate) const FREEING_BY_NAME: &str = "BLMPOP,BLPOP,BRPOP,BZMPOP,BZPOPMAX,BZPOPMIN,DEL,DELEX,DELIFEQ,EXPIRE,\
    EXPIREAT,FLUSHALL,FLUSHDB,FUNCTION|DELETE,FUNCTION|FLUSH,GETDEL,GETEX,HDEL,HEXPIRE,HEXPIREAT,HGETDEL,HGETEX,\
    HPERSIST,HPEXPIRE,HPEXPIREAT,LMPOP,LPOP,LREM,LTRIM,MOVE,PERSIST,PEXPIRE,PEXPIREAT,RENAME,RENAMENX,RPOP,SMOVE,SPOP,\
    SREM,SWAPDB,UNLINK,XACK,XACKDEL,XAUTOCLAIM,XCFGSET,XCLAIM,XDEL,XDELEX,XGROUP|DELCONSUMER,XGROUP|DESTROY,\
    XGROUP|SETID,XNACK,XREADGROUP,XTRIM,ZMPOP,ZPOPMAX,ZPOPMIN,ZREM,ZREMRANGEBYLEX,ZREMRANGEBYRANK,ZREMRANGEBYSCORE";

const QUEUES: [(TimerQueue, &str); 2] = [(TimerQueue::Pending, "PENDING"), (TimerQueue::Failed, "FAILED")];
const SCOPES: [(ExportScope, &str); 3] =
    [(ExportScope::All, "ALL"), (ExportScope::Database, "DATABASE"), (ExportScope::Key, "KEY")];

/// The write that takes names and values of settings, in an engine whose modules have settings.
pub const SET_SETTINGS: &str = "HOUSEKEEPING.SETTINGS";
/// The read that returns them as pairs.
pub const GET_SETTINGS: &str = "HOUSEKEEPING.SETTINGS_RO";

/// The setting of a module that this command of a manifest stands for.
pub fn setting_of(command: &str) -> Option<String> {
    command.strip_prefix("HOUSEKEEPING.SETTING|").map(str::to_ascii_lowercase)
}

/// Whether a command with this name serves only the engine's own commits, timers and settings.
pub fn is_internal(name: &[u8]) -> bool {
    is_reserved(name) && name.get(PREFIX.len()) == Some(&b'.')
}

/// Whether the name of a command, in any case, is reserved for hooks.
#[inline]
pub fn is_reserved(name: &[u8]) -> bool {
    name.get(..PREFIX.len()).is_some_and(|start| start.eq_ignore_ascii_case(PREFIX.as_bytes()))
}

impl Hook {
    /// All hooks.
    pub fn all() -> impl Iterator<Item = Hook> {
        COMMANDS.iter().map(|(hook, ..)| *hook)
    }

    /// The hook that a command with this name calls, in any case.
    #[inline]
    pub fn of_command(name: &[u8]) -> Option<Hook> {
        if is_reserved(name) { Hook::all().find(|hook| hook.is_called_by(name)) } else { None }
    }

    /// Like [`Hook::of_command`] for a name in a manifest, which may be that of a subcommand.
    pub fn of_listed(name: &str) -> Option<Hook> {
        match name.split_once('|') {
            Some((first, _)) => Hook::of_command(first.as_bytes()).filter(|hook| hook.is_for_leader()),
            None => Hook::of_command(name.as_bytes()),
        }
    }

    /// The name of its command.
    #[inline]
    pub const fn command(self) -> &'static str {
        COMMANDS[self as usize].1
    }

    /// Whether this is the name of its command, in any case.
    #[inline]
    pub fn is_called_by(self, name: &[u8]) -> bool {
        self.command().as_bytes().eq_ignore_ascii_case(name)
    }

    /// Describes its command, so that requests and entries with it are checked like others.
    pub fn spec(self) -> CommandSpec {
        let (_, name, writes, arguments_min, arguments_max) = COMMANDS[self as usize];
        let first = u32::from(matches!(self, Hook::BeforeWatch | Hook::ImportKey));
        let last = if self == Hook::BeforeWatch { -1 } else { first.cast_signed() };
        let (summary, keys) = (format!("Calls `{self}`."), KeyPositions { first, last, step: first });
        CommandSpec { name: name.to_owned(), summary, writes, waits: false, arguments_min, arguments_max, keys }
    }
}

/// Describes the command that does the housekeeping of one part of the layout.
pub fn part_spec(part: u32) -> CommandSpec {
    CommandSpec { name: format!("{}|{part}", Hook::RunPart.command()), ..Hook::RunPart.spec() }
}

impl<'a> HookCall<'a> {
    /// Encodes the call as a command.
    pub fn words(&self) -> Vec<Bytes> {
        let copy = Bytes::copy_from_slice;
        let all = |words: &[&[u8]]| words.iter().copied().map(copy).collect::<Vec<_>>();
        let digits = |number: u32| Bytes::from(number.to_string());
        let name = |queue: &TimerQueue| Bytes::from(QUEUES[*queue as usize].1);
        let (hook, mut words) = match self {
            HookCall::Run { part: None } => (Hook::Run, Vec::new()),
            HookCall::Due { part: None } => (Hook::Due, Vec::new()),
            HookCall::Run { part: Some(part) } => (Hook::RunPart, vec![digits(*part)]),
            HookCall::Due { part: Some(part) } => (Hook::PartDue, vec![digits(*part)]),
            HookCall::RunTimers { queue, count, report_keys, only } => {
                let start = [name(queue), digits(*count), digits((!report_keys).into())];
                (Hook::RunTimers, start.into_iter().chain(only.map(copy)).collect())
            }
            HookCall::TimersDue { queue } => (Hook::TimersDue, vec![name(queue)]),
            HookCall::PostponeTimer { queue, id, reason } => {
                (Hook::PostponeTimer, vec![name(queue), copy(id), copy(reason)])
            }
            HookCall::BeforeWatch { keys } => (Hook::BeforeWatch, all(keys)),
            HookCall::CheckAccess { command } => (Hook::CheckAccess, all(command)),
            HookCall::GetSettings => (Hook::GetSettings, Vec::new()),
            HookCall::SetSettings { settings } => {
                let pairs = settings.iter().flat_map(|(name, value)| [copy(name.as_bytes()), value.to_string().into()]);
                (Hook::SetSettings, pairs.collect())
            }
            HookCall::CountExpiries { cursor } => (Hook::CountExpiries, all(cursor.as_slice())),
            HookCall::CountScripts { cursor } => (Hook::CountScripts, all(cursor.as_slice())),
            HookCall::ExportKeys { scope, prefix, cursor } => {
                (Hook::ExportKeys, all(&[SCOPES[*scope as usize].1.as_bytes(), prefix, cursor]))
            }
            HookCall::ImportKey { key, kind, words } => {
                (Hook::ImportKey, [all(&[key, kind.as_bytes()]), all(words)].concat())
            }
            HookCall::ImportRows { first, rows } => {
                let rows = rows.iter().flat_map(|row| [row.table.as_bytes(), row.key, row.value[0], row.value[1]]);
                (Hook::ImportRows, [digits(*first)].into_iter().chain(rows.map(copy)).collect())
            }
        };
        words.insert(0, hook.command().into());
        words
    }

    /// Decodes the arguments of a hook's command. Returns `None` if they are malformed.
    pub fn decode(hook: Hook, arguments: &'a [&'a [u8]]) -> Option<HookCall<'a>> {
        let text = |word| str::from_utf8(word).ok();
        Some(match (hook, arguments) {
            (Hook::Run, []) => HookCall::Run { part: None },
            (Hook::Due, []) => HookCall::Due { part: None },
            (Hook::RunPart, [part]) => HookCall::Run { part: Some(number(part)?) },
            (Hook::PartDue, [part]) => HookCall::Due { part: Some(number(part)?) },
            (Hook::RunTimers, [queue, count, reports_keys, only @ ..]) if only.len() <= 1 => HookCall::RunTimers {
                queue: named(&QUEUES, queue)?,
                count: number(count)?,
                report_keys: number::<u32>(reports_keys)? == 0,
                only: only.first().copied(),
            },
            (Hook::TimersDue, [queue]) => HookCall::TimersDue { queue: named(&QUEUES, queue)? },
            (Hook::PostponeTimer, [queue, id, reason]) => {
                HookCall::PostponeTimer { queue: named(&QUEUES, queue)?, id, reason }
            }
            (Hook::BeforeWatch, keys) => HookCall::BeforeWatch { keys },
            (Hook::CheckAccess, command) => HookCall::CheckAccess { command },
            (Hook::GetSettings, []) => HookCall::GetSettings,
            (Hook::SetSettings, words) => {
                let (pairs, []) = words.as_chunks() else { return None };
                let settings = pairs.iter().map(|&[name, value]| text(name).zip(number(value)));
                HookCall::SetSettings { settings: settings.collect::<Option<_>>()? }
            }
            (Hook::CountExpiries, [] | [_]) => HookCall::CountExpiries { cursor: arguments.first().copied() },
            (Hook::CountScripts, [] | [_]) => HookCall::CountScripts { cursor: arguments.first().copied() },
            (Hook::ExportKeys, [scope, prefix, cursor]) => {
                HookCall::ExportKeys { scope: named(&SCOPES, scope)?, prefix, cursor }
            }
            (Hook::ImportKey, [key, kind, words @ ..]) => HookCall::ImportKey { key, kind: text(kind)?, words },
            (Hook::ImportRows, [first, words @ ..]) => {
                let (rows, []) = words.as_chunks() else { return None };
                let rows = rows.iter().map(|&[table, key, value, rest]| {
                    Some(ImportedRow { table: text(table)?, key, value: [value, rest] })
                });
                HookCall::ImportRows { first: number(first)?, rows: rows.collect::<Option<_>>()? }
            }
            _ => return None,
        })
    }
}

fn number<T: FromStr>(word: &[u8]) -> Option<T> {
    str::from_utf8(word).ok()?.parse().ok()
}

fn named<T: Copy>(names: &[(T, &str)], word: &[u8]) -> Option<T> {
    names.iter().find(|(_, name)| name.as_bytes().eq_ignore_ascii_case(word)).map(|(value, _)| *value)
}

/// Marks a command as a [`crate::client::RequestBody::IncidentalRead`] for a node that lacks this
/// request. Its name then begins with one small letter and continues in capitals: `sCAN`.
pub fn spell_as_incidental(command: &mut [Bytes]) {
    if let Some(name) = command.get_mut(usize::from(crate::invocation::Invocation::decode(command).has_context())) {
        let mut spelled = name.to_ascii_uppercase();
        spelled.iter_mut().take(1).for_each(u8::make_ascii_lowercase);
        *name = spelled.into();
    }
}

/// Whether [`spell_as_incidental`] or a program of release 0.3.0 has marked this name.
pub fn is_spelled_as_incidental(name: &[u8]) -> bool {
    matches!(name, [b'a'..=b'z', b'A'..=b'Z', rest @ ..] if !rest.iter().any(u8::is_ascii_lowercase))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::Context;

    #[test]
    fn every_call_has_the_words_of_the_releases_and_comes_back() {
        let (queue, row) = (TimerQueue::Failed, ImportedRow { table: "T", key: b"k", value: [b"a", b"b"] });
        for (call, line) in [
            (HookCall::Run { part: None }, ""),
            (HookCall::Due { part: None }, "-DUE"),
            (HookCall::Run { part: Some(2) }, "-PART 2"),
            (HookCall::Due { part: Some(0) }, "-PART-DUE 0"),
            (HookCall::RunTimers { queue, count: 1, report_keys: true, only: Some(b"id") }, "-TIMERS FAILED 1 0 id"),
            (HookCall::RunTimers { queue, count: 9, report_keys: false, only: None }, "-TIMERS FAILED 9 1"),
            (HookCall::TimersDue { queue: TimerQueue::Pending }, "-TIMERS-DUE PENDING"),
            (HookCall::PostponeTimer { queue, id: b"id", reason: b"why" }, "-TIMERS-FAILED FAILED id why"),
            (HookCall::BeforeWatch { keys: &[b"a", b"b"] }, "-WATCH a b"),
            (HookCall::CheckAccess { command: &[b"GET", b"k"] }, "-CHECK GET k"),
            (HookCall::GetSettings, "-CONFIG_RO"),
            (HookCall::SetSettings { settings: vec![("a", 1), ("b", -2)] }, "-CONFIG a 1 b -2"),
            (HookCall::CountExpiries { cursor: None }, "-EXPIRES"),
            (HookCall::CountScripts { cursor: Some(b"c") }, "-SCRIPTS c"),
            (HookCall::export_key(b"k", b""), "-EXPORT KEY k "),
            (HookCall::ImportKey { key: b"k", kind: "bitmap", words: &[b"7"] }, "-IMPORT k bitmap 7"),
            (HookCall::ImportRows { first: 5, rows: vec![row] }, "-ROWS 5 T k a b"),
        ] {
            let line = format!("{PREFIX}{line}");
            let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            assert_eq!(call.words(), words);
            let hook = Hook::of_command(&words[0].to_ascii_lowercase()).expect("it is a hook");
            assert_eq!(HookCall::decode(hook, &words[1..]), Some(call));
        }
    }

    #[test]
    fn only_the_known_names_are_hooks() {
        assert!(Hook::all().enumerate().all(|(at, hook)| hook as usize == at));
        assert_eq!(Hook::of_listed(&part_spec(3).name), Some(Hook::RunPart));
        assert_eq!(["HOUSEKEEPING-ROOM", "HOUSEKEEPING|ROOM", "GET", ""].map(Hook::of_listed), [None; 4]);
    }

    #[test]
    fn no_usual_spelling_is_incidental() {
        let mut command = Context { database: 1, ..Context::default() }.attach(vec!["Scan".into()]);
        spell_as_incidental(&mut command);
        assert!(command[1] == "sCAN" && is_spelled_as_incidental(&command[1]));
        for name in ["SCAN", "scan", "Scan", "hGet", "hGetAll", "dbSize", "s", ""] {
            assert!(!is_spelled_as_incidental(name.as_bytes()), "{name}");
        }
    }
}
