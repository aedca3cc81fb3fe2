//! Files of Redis commands: lines for redis-cli, input for `redis-cli --pipe`, and append-only files.
//!
//! This module reads such a file into batches. `check` refuses it before anything is written, and
//! `run` sends the batches in their order. Commands take effect together if they stand between MULTI
//! and EXEC, or if they follow each other and have the same key. So a key that a file deletes and
//! fills again is replaced whole or not at all.

mod check;
mod expiries;
mod run;
mod syntax;

use std::io::{self, BufRead};

use super::collector::Scope;
use super::digest::parse;
use super::sink::{Sink, weight};
use super::write::Command;
use bytes::Bytes;
pub(super) use check::check;
pub(super) use expiries::{Expiring, Postponed, restore_expiries};
pub(super) use run::run;
use syntax::{Parser, invalid};

/// A batch ends when it has this many commands, so that it delays no other client for long.
const BATCH_COMMANDS: usize = 512;
/// A batch ends when its commands take this much memory, in bytes.
const BATCH_BYTES: usize = 256 << 10;
/// Maximum memory for commands that take effect together, in bytes. They fit into a transaction under
/// the default limits.
const GROUP_BYTES_MAX: usize = 32 << 20;

/// The commands with which a file usually begins. Those of modules have a dot in their names.
const FIRST_COMMANDS: &str = "APPEND AUTH BITFIELD CLIENT CONFIG DECR DECRBY DEL EVAL EXISTS EXPIRE EXPIREAT FCALL \
    FLUSHALL FLUSHDB FUNCTION GEOADD GET GETSET HDEL HELLO HINCRBY HINCRBYFLOAT HMSET HSET HSETEX HSETNX INCR INCRBY \
    INCRBYFLOAT LPUSH LREM LSET LTRIM MSET MSETEX MSETNX MULTI PERSIST PEXPIRE PEXPIREAT PFADD PING PSETEX RENAME \
    RESTORE RPUSH SADD SCRIPT SELECT SET SETBIT SETEX SETNX SETRANGE SREM UNLINK XADD XGROUP ZADD ZINCRBY ZREM";
const MODULES: [&str; 8] = ["BF", "CF", "CMS", "FT", "JSON", "TDIGEST", "TOPK", "TS"];

/// The commands that concern only the connection or the files of a server.
const WITHOUT_EFFECT: [&str; 10] =
    ["AUTH", "BGREWRITEAOF", "BGSAVE", "ECHO", "EXIT", "HELLO", "PING", "QUIT", "SAVE", "UNWATCH"];

/// How a file writes its commands.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) enum Syntax {
    Lines,
    Resp,
}

impl Syntax {
    /// Returns the syntax of a text that begins like a file of commands.
    pub(super) fn of(head: &[u8]) -> Option<Syntax> {
        let mut lines = lines_of(head);
        let first = lines.next()?;
        let has_number = |line: &[u8], sign: &[u8]| line.strip_prefix(sign).and_then(parse::<u32>).is_some();
        if has_number(first, b"*") && lines.next().is_none_or(|second| has_number(second, b"$") || second == b"$") {
            return Some(Syntax::Resp);
        }

        // A line of TSV has a tab, and its key can be any word.
        let name = first.split(u8::is_ascii_whitespace).next()?;
        let before_quotes = first.split(|byte| b"\"'".contains(byte)).next()?;
        let has_only_tabs = first.get(name.len()) == Some(&b'\t') && first.split(|byte| *byte == b'\t').count() > 2;
        let is_tsv = match is_in_capitals(name) {
            true => before_quotes.contains(&b'\t') && !has_only_tabs,
            false => first.contains(&b'\t'),
        };
        (is_command(name) && !is_tsv).then_some(Syntax::Lines)
    }
}

/// The lines that are neither blank nor comments.
fn lines_of(head: &[u8]) -> impl Iterator<Item = &[u8]> {
    let lines = head.split(|byte| matches!(byte, b'\n' | b'\r')).map(<[u8]>::trim_ascii);
    // A key of TSV can begin with the sign of a comment.
    lines.filter(|line| !line.is_empty() && (!line.starts_with(b"#") || line.contains(&b'\t')))
}

/// Whether the first lines of a text are enough for [`Syntax::of`].
pub(super) fn shows_syntax(head: &[u8]) -> bool {
    let whole_lines = head.iter().rposition(|byte| matches!(byte, b'\n' | b'\r')).unwrap_or(0);
    lines_of(&head[..whole_lines]).next().is_some()
}

/// Whether a text consists of commands beyond doubt, although the user has named another format.
pub(super) fn is_certain(head: &[u8]) -> bool {
    let first = lines_of(head).next().unwrap_or_default();
    let name = first.split(u8::is_ascii_whitespace).next().unwrap_or_default();
    // In CSV, a quote cannot begin within a field.
    let first_field = first.split(|byte| b",;\t".contains(byte)).next().unwrap_or_default();
    let has_quoted_word = first_field.windows(2).any(|pair| pair == b" \"");
    Syntax::of(head).is_some() && (is_in_capitals(name) || has_quoted_word)
}

fn is_in_capitals(word: &[u8]) -> bool {
    !word.iter().any(u8::is_ascii_lowercase)
}

fn is_command(word: &[u8]) -> bool {
    let name = String::from_utf8_lossy(word).to_ascii_uppercase();
    match name.trim_matches(['"', '\'']).split_once('.') {
        Some((module, rest)) => MODULES.contains(&module) && rest.bytes().all(|byte| byte.is_ascii_alphabetic()),
        None => FIRST_COMMANDS.split(' ').any(|known| known == name.trim_matches(['"', '\''])),
    }
}

/// A command of a file. Its name is in capitals.
pub(super) struct Call {
    /// The number of its line, or of the command itself in RESP.
    at: u64,
    /// `None` stands for that of `--database`.
    database: Option<u8>,
    words: Command,
    standing: Standing,
}

/// Where a command stands in its file, which shows whether its group is complete.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Standing {
    /// Between MULTI and EXEC.
    Transaction,
    /// Another command follows its group.
    Closed,
    /// The file ends after its group, so more of that may be cut off.
    Last,
    /// The file ends within its line, so the command itself may be cut off.
    OpenLine,
}

impl Call {
    fn name(&self) -> &str {
        str::from_utf8(&self.words[0]).unwrap_or_default()
    }

    /// The first key of most commands.
    fn key(&self) -> Option<&Bytes> {
        self.words.get(if self.name() == "XGROUP" { 2 } else { 1 })
    }
}

/// Commands in their order, in groups that take effect together.
#[derive(Default)]
pub(super) struct Batch {
    groups: Vec<Vec<Call>>,
    /// Whether the file has the whole history of its keys, as an append-only file does.
    is_history: bool,
}

/// Reads the commands of a file. Those after a snapshot get its number of keys and its expiries.
pub(super) fn read(
    text: impl BufRead,
    snapshot: Option<(u64, Postponed)>,
    scope: Scope,
    sink: &Sink,
) -> io::Result<()> {
    let mut parser = Parser::new(text);
    let is_resp = parser.peek()? == Some(b'*');
    let (mut at, postponed) = snapshot.map_or((0, None), |(keys, postponed)| (keys, Some(postponed)));
    let unit = if postponed.is_some() {
        "record"
    } else if is_resp {
        "command"
    } else {
        "line"
    };
    let located = |at, error: io::Error| io::Error::new(error.kind(), format!("{unit} {at}: {error}"));

    let mut reader = Reader { scope, database: None, multi: None, postponed, batches: Batches::new(sink) };
    while parser.peek()?.is_some() {
        at = if is_resp { at + 1 } else { parser.line() };
        let words = parser.command().map_err(|error| located(at, error))?;
        // Every append-only file begins like this.
        if is_resp && at == 1 && words[0].eq_ignore_ascii_case(b"SELECT") {
            reader.postponed.get_or_insert_with(Postponed::new);
        }
        reader.add(at, words, parser.has_open_line()).map_err(|error| located(at, error))?;
    }

    if let Some(begun_at) = reader.multi {
        return Err(located(begun_at, invalid("this MULTI has no EXEC; is the file cut off?")));
    }
    for call in reader.batches.group.iter_mut().filter(|call| call.standing == Standing::Closed) {
        call.standing = Standing::Last;
    }
    reader.batches.end_group();
    reader.batches.send();
    if let Some(postponed) = reader.postponed {
        postponed.send(at, sink);
    }
    Ok(())
}

/// The state of the connection that a file assumes.
struct Reader<'a> {
    scope: Scope,
    database: Option<u8>,
    /// Where the open transaction has begun.
    multi: Option<u64>,
    /// Only an append-only file has this.
    postponed: Option<Postponed>,
    batches: Batches<'a>,
}

impl Reader<'_> {
    fn add(&mut self, at: u64, mut words: Command, is_open_line: bool) -> io::Result<()> {
        words[0] = words[0].to_ascii_uppercase().into();
        let standing = match self.multi {
            Some(_) => Standing::Transaction,
            None if is_open_line => Standing::OpenLine,
            None => Standing::Closed,
        };
        let mut call = Call { at, database: self.database, words, standing };
        match (call.name(), self.multi) {
            ("SELECT", _) => self.database = self.selected(&call.words[1..])?,
            ("MULTI", None) => {
                self.batches.end_group();
                self.multi = Some(at);
            }
            ("EXEC", Some(_)) => {
                self.batches.end_group();
                self.multi = None;
            }
            ("DISCARD", Some(_)) => {
                self.batches.take_group();
                self.multi = None;
            }
            ("MULTI", Some(_)) => return Err(invalid("MULTI stands within a transaction")),
            (name @ ("EXEC" | "DISCARD"), None) => return Err(invalid(format!("{name} has no MULTI"))),
            ("QUIT" | "EXIT", None) => self.batches.end_group(),
            (name, _) if WITHOUT_EFFECT.contains(&name) => {}
            (_, multi) => {
                if let Some(postponed) = &mut self.postponed {
                    postponed.on_call(&mut call);
                    self.batches.batch.is_history = true;
                }
                if multi.is_none() && !self.batches.continues_group(&call) {
                    self.batches.end_group();
                }
                self.batches.push(call)?;
            }
        }
        Ok(())
    }

    fn selected(&self, arguments: &[Bytes]) -> io::Result<Option<u8>> {
        let [number] = arguments else { return Err(invalid("SELECT takes the number of a database")) };
        let number = parse::<u8>(number).ok_or_else(|| invalid("SELECT takes the number of a database"))?;
        self.scope.database(number.into()).ok_or_else(|| {
            let why = if self.scope.has_one_database { "--database allows" } else { "the engine has" };
            invalid(format!("the file selects database {number}, but {why} only one"))
        })
    }
}

/// Collects commands into groups, and groups into batches.
struct Batches<'a> {
    sink: &'a Sink,
    batch: Batch,
    commands: usize,
    bytes: usize,
    group: Vec<Call>,
    group_bytes: usize,
}

impl<'a> Batches<'a> {
    fn new(sink: &'a Sink) -> Batches<'a> {
        Batches { sink, batch: Batch::default(), commands: 0, bytes: 0, group: Vec::new(), group_bytes: 0 }
    }

    /// Whether a command must take effect together with the commands before it.
    fn continues_group(&self, call: &Call) -> bool {
        let Some(first) = self.group.first() else { return false };
        let is_cut_from_key =
            |key: &Bytes| call.standing == Standing::OpenLine && call.key().is_none_or(|it| key.starts_with(it));
        let is_same_key = first.database == call.database
            && first.key().is_some_and(|key| Some(key) == call.key() || is_cut_from_key(key));

        // Commands that are too large for a transaction are divided, unless that could destroy a value.
        let has_room = self.group_bytes + weight(&call.words) <= GROUP_BYTES_MAX;
        is_same_key && (has_room || matches!(first.name(), "DEL" | "UNLINK"))
    }

    fn push(&mut self, call: Call) -> io::Result<()> {
        // A single command can be longer.
        if self.group_bytes > GROUP_BYTES_MAX {
            let first = self.group[0].at;
            return Err(invalid(format!(
                "the commands from number {first} on must take effect together, but are too large for a transaction; \
                 import the data as an RDB file, or build the value under another name and RENAME it"
            )));
        }
        self.group_bytes += weight(&call.words);
        self.group.push(call);
        Ok(())
    }

    fn take_group(&mut self) -> (Vec<Call>, usize) {
        (std::mem::take(&mut self.group), std::mem::take(&mut self.group_bytes))
    }

    fn end_group(&mut self) {
        let (group, bytes) = self.take_group();
        if group.is_empty() {
            return;
        }
        if self.commands + group.len() > BATCH_COMMANDS || self.bytes + bytes > BATCH_BYTES {
            self.send();
        }
        self.commands += group.len();
        self.bytes += bytes;
        self.batch.groups.push(group);
    }

    fn send(&mut self) {
        let groups = std::mem::take(&mut self.batch.groups);
        self.commands = 0;
        if !groups.is_empty() {
            self.sink.commands(Batch { groups, is_history: self.batch.is_history }, std::mem::take(&mut self.bytes));
        }
    }
}
