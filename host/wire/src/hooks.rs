//! Hooks: the functions of an engine that nodes and the program call by themselves. They are the
//! optional interfaces of `wit/engine.wit`, which explains their arguments. [`crate::adapter`]
//! encodes a call for requests and log entries.

use std::fmt;

/// The first cursor of an export that lists keys with parts as Redis saves them, in several pieces of
/// the kind `rdb_value`. Only an engine with the command RDB.LOAD knows it.
pub const FIRST_CURSOR_FOR_RDB: &[u8] = b"rdb";

/// A kind of call that an engine may offer.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Hook {
    /// Does some housekeeping of all parts of the layout.
    Run,
    /// Tells when that is due.
    Due,
    /// Does some housekeeping of one part.
    RunPart,
    /// Tells when that is due.
    PartDue,
    /// Runs some timers.
    RunTimers,
    /// Describes a queue of timers.
    TimersDue,
    /// Postpones a timer whose command has failed.
    PostponeTimer,
    /// Tells when keys expire that a client begins to watch.
    BeforeWatch,
    /// Runs a write within key patterns.
    ApplyInPatterns,
    /// Runs a read within key patterns.
    QueryInPatterns,
    /// Runs a script within rules.
    ApplyInRules,
    /// Runs a script that only reads within rules.
    QueryInRules,
    /// Lists the settings.
    GetSettings,
    /// Stores settings.
    SetSettings,
    /// Counts some keys that have an expiry.
    CountExpiries,
    /// Counts some scripts.
    CountScripts,
    /// Lists some keys with their values.
    ExportKeys,
    /// Adds to the value of a key.
    ImportKey,
    /// Writes rows past the rules of the engine. Only admins may call it.
    ImportRows,
    /// Tells whether the limits of a user allow a command, without running it.
    CheckAccess,
}

impl Hook {
    /// The hooks of an engine that enforces key patterns: for a write, and for a read.
    pub const PATTERNS: [Hook; 2] = [Hook::ApplyInPatterns, Hook::QueryInPatterns];
    /// The same for the rules of scripts.
    pub const RULES: [Hook; 2] = [Hook::ApplyInRules, Hook::QueryInRules];

    /// Whether only the leader may call it.
    pub fn is_for_leader(self) -> bool {
        matches!(self, Hook::RunPart | Hook::PartDue | Hook::RunTimers | Hook::TimersDue | Hook::PostponeTimer)
    }

    /// Its interface and its function in the contract.
    pub fn function(self) -> (&'static str, &'static str) {
        match self {
            Hook::Run | Hook::RunPart => ("housekeeping", "run"),
            Hook::Due | Hook::PartDue => ("housekeeping", "due"),
            Hook::RunTimers => ("timers", "run"),
            Hook::TimersDue => ("timers", "due"),
            Hook::PostponeTimer => ("timers", "postpone"),
            Hook::BeforeWatch => ("expiry", "before-watch"),
            Hook::ApplyInPatterns | Hook::ApplyInRules => ("access", "apply"),
            Hook::QueryInPatterns | Hook::QueryInRules => ("access", "query"),
            Hook::CheckAccess => ("access", "check"),
            Hook::GetSettings => ("settings", "get"),
            Hook::SetSettings => ("settings", "set"),
            Hook::CountExpiries | Hook::CountScripts => ("counts", "count"),
            Hook::ExportKeys => ("key-export", "read"),
            Hook::ImportKey => ("key-import", "add"),
            Hook::ImportRows => ("row-import", "write"),
        }
    }
}

/// Shows the function, as in `housekeeping.due`.
impl fmt::Display for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (interface, function) = self.function();
        write!(f, "{interface}.{function}")
    }
}

/// A queue of timers.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum TimerQueue {
    /// The timers that have not run yet.
    Pending,
    /// The timers that wait for another attempt.
    Failed,
}

/// Which keys an export lists.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum ExportScope {
    /// The keys of all databases that begin with the prefix.
    All,
    /// The keys of the selected database that begin with the prefix.
    Database,
    /// Only the key that equals the prefix.
    Key,
}

/// A stored record for [`Hook::ImportRows`].
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub struct ImportedRow<'a> {
    /// The name of its table.
    pub table: &'a str,
    /// Its key.
    pub key: &'a [u8],
    /// Its value in two parts, because it can be longer than an argument.
    pub value: [&'a [u8]; 2],
}

/// A call of a [`Hook`]. The database is in its [`crate::context`]. Limits are no call of their own:
/// they travel in the [`crate::sender`] of a command.
#[derive(Clone, Eq, PartialEq, Debug)]
#[expect(missing_docs, reason = "the contract explains the functions and their arguments")]
pub enum HookCall<'a> {
    Run {
        part: Option<u32>,
    },
    Due {
        part: Option<u32>,
    },
    RunTimers {
        queue: TimerQueue,
        count: u32,
        report_keys: bool,
        only: Option<&'a [u8]>,
    },
    TimersDue {
        queue: TimerQueue,
    },
    PostponeTimer {
        queue: TimerQueue,
        id: &'a [u8],
        reason: &'a [u8],
    },
    BeforeWatch {
        keys: &'a [&'a [u8]],
    },
    GetSettings,
    SetSettings {
        settings: Vec<(&'a str, i64)>,
    },
    CountExpiries {
        cursor: Option<&'a [u8]>,
    },
    CountScripts {
        cursor: Option<&'a [u8]>,
    },
    /// The first cursor is empty.
    ExportKeys {
        scope: ExportScope,
        prefix: &'a [u8],
        cursor: &'a [u8],
    },
    /// The kind and the words are those of a piece of an export. The words end the encoded call.
    ImportKey {
        key: &'a [u8],
        kind: &'a str,
        words: &'a [&'a [u8]],
    },
    ImportRows {
        first: u32,
        rows: Vec<ImportedRow<'a>>,
    },
    CheckAccess {
        command: &'a [&'a [u8]],
    },
}

impl<'a> HookCall<'a> {
    /// The call that reads the pieces of one key from a cursor on.
    pub fn export_key(key: &'a [u8], cursor: &'a [u8]) -> HookCall<'a> {
        HookCall::ExportKeys { scope: ExportScope::Key, prefix: key, cursor }
    }
}
