//! Reads the keys of a Redis server: SCAN lists them, and pipelined commands fetch their values and
//! expiries. Keys that cannot be imported are counted by type or by database.
//!
//! SCAN returns every key that exists during the whole import, some of them more than once. Keys
//! that change meanwhile have their old value, their new one or parts of both, so stop all writers
//! first.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fmt, io};

use super::collections::Collection;
use super::lines::{LineError, Record, check_lengths};
use super::reader::Line;
use super::server::{Server, Value, unexpected};
use crate::encoding::show;
use crate::piece::{Kind, Piece, STRING};
use crate::value::Types;
use bytes::Bytes;
use indicatif::ProgressBar;
use outboard_wire::limits::VALUE_BYTES_MAX;

/// Number of keys that the server examines for one page.
const PAGE_KEYS: &str = "1000";
/// Maximum total length of the values that are fetched at once, in bytes.
const VALUES_BYTES_MAX: usize = 8 << 20;
/// Maximum number of collections that are read at the same time.
const COLLECTIONS_AT_ONCE: usize = 32;
const PORT: u16 = 6379;

/// The address of a Redis server: `redis://[USER@]HOST[:PORT][/DATABASE]`.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) struct RedisUrl {
    address: String,
    user: Option<String>,
    database: Option<u32>,
}

impl std::str::FromStr for RedisUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<RedisUrl, String> {
        const EXPECTED: &str = "expected redis://HOST:PORT, such as redis://10.0.0.7:6379";
        if text.starts_with("rediss://") {
            return Err("TLS is not supported here; use a tunnel, such as stunnel or ssh -L".to_owned());
        }
        let rest = text.strip_prefix("redis://").ok_or(EXPECTED)?;
        let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
        let database = if database.is_empty() { Ok(None) } else { database.parse().map(Some) };
        let (user, host) = match authority.rsplit_once('@') {
            Some((user, _)) if user.contains(':') => {
                return Err("a password must not be an argument, which others can see; set REDISCLI_AUTH".to_owned());
            }
            Some((user, host)) => (Some(user.to_owned()), host),
            None => (None, authority),
        };
        let has_port = host.rsplit_once(':').is_some_and(|(before, _)| !before.contains(':') || before.ends_with(']'));
        if host.is_empty() {
            return Err(EXPECTED.to_owned());
        }
        let address = if has_port { host.to_owned() } else { format!("{host}:{PORT}") };
        Ok(RedisUrl { address, user, database: database.map_err(|_| EXPECTED)? })
    }
}

impl fmt::Display for RedisUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "redis://{}", self.address)?;
        self.database.map_or(Ok(()), |database| write!(f, "/{database}"))
    }
}

/// The numbers of keys that were left out.
#[derive(Default)]
pub(super) struct Skipped {
    pub(super) by_type: BTreeMap<String, u64>,
    pub(super) by_database: BTreeMap<u32, u64>,
}

/// What the thread that reads has left out.
#[derive(Clone, Default)]
pub(super) struct SharedSkipped(Arc<Mutex<Skipped>>);

impl SharedSkipped {
    pub(super) fn lock(&self) -> MutexGuard<'_, Skipped> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The keys of a Redis server.
pub(super) struct RedisKeys {
    server: Server,
    types: Types,
    /// The database that is being read, unless it is the first.
    database: Option<u8>,
    /// The databases after it.
    databases: VecDeque<u8>,
    /// Cursor of its next page; `None` after the last page.
    cursor: Option<Bytes>,
    found: VecDeque<Result<Record, LineError>>,
    /// Strings of the current page that were not fetched yet, with their lengths.
    strings: VecDeque<(Piece, usize)>,
    /// Collections of the current page that were not asked for yet, with the numbers of their keys.
    waiting: VecDeque<(u64, Collection)>,
    /// Collections with a request that the server has yet to answer, the oldest first.
    asked: VecDeque<(u64, Collection)>,
    count: u64,
    skipped: SharedSkipped,
    bar: ProgressBar,
}

impl RedisKeys {
    /// Connects and logs in. The password is that of the environment variable `REDISCLI_AUTH`.
    pub(super) fn connect(url: &RedisUrl, skipped: SharedSkipped, bar: ProgressBar) -> io::Result<RedisKeys> {
        let mut server = Server::connect(&url.address)?;
        if let Ok(password) = std::env::var("REDISCLI_AUTH") {
            let login = ["AUTH"].into_iter().chain(url.user.as_deref()).chain([password.as_str()]);
            server.call(login)?;
        }
        // Without this, a missing password would be noticed only after the import has begun.
        server.call(["PING"])?;
        if let Some(database @ 1..) = url.database {
            server.call(["SELECT", &database.to_string()])?;
        }
        Ok(RedisKeys {
            server,
            types: Types::Strings,
            database: None,
            databases: VecDeque::new(),
            cursor: Some("0".into()),
            found: VecDeque::new(),
            strings: VecDeque::new(),
            waiting: VecDeque::new(),
            asked: VecDeque::new(),
            count: 0,
            skipped,
            bar,
        })
    }

    /// Chooses what to read. Unless the address or `target` names a database, that includes all
    /// databases which the engine can hold.
    pub(super) fn choose(&mut self, url: &RedisUrl, target: Option<u8>, types: Types) -> io::Result<()> {
        self.types = types;
        if url.database.is_some() || target.is_some() {
            return Ok(());
        }
        let info = match self.server.call(["INFO", "keyspace"]) {
            Ok(info) => info.into_bytes().ok_or_else(|| unexpected("INFO"))?,
            Err(error) if types == Types::All => {
                return Err(io::Error::other(format!(
                    "INFO does not list the databases; name one, as in {url}/0: {error}"
                )));
            }
            Err(_) => return Ok(()),
        };
        // A line is `db3:keys=2,expires=0,avg_ttl=0`.
        let parse = |line: &str| {
            let (database, rest) = line.strip_prefix("db")?.split_once(":keys=")?;
            Some((database.parse::<u32>().ok()?, rest.split(',').next()?.parse::<u64>().ok()?))
        };
        for (database, keys) in String::from_utf8_lossy(&info).lines().filter_map(parse) {
            match (u8::try_from(database), types) {
                (Ok(0), _) => {}
                (Ok(database), Types::All) => self.databases.push_back(database),
                (Ok(_), Types::Strings) | (Err(_), _) => _ = self.skipped.lock().by_database.insert(database, keys),
            }
        }
        Ok(())
    }

    /// Lists the next page of keys, and sorts them by type.
    fn page(&mut self, cursor: &[u8]) -> io::Result<()> {
        let page = self.server.call([b"SCAN".as_slice(), cursor, b"COUNT", PAGE_KEYS.as_bytes()])?;
        let page = page.into_tuple().and_then(|[next, keys]| next.into_bytes().zip(keys.into_words()));
        let (next, mut keys) = page.ok_or_else(|| unexpected("SCAN"))?;
        self.cursor = (next != "0").then_some(next);
        // The pieces of a key must not be mixed with those of its duplicate.
        keys.sort_unstable();
        keys.dedup();
        let kinds = self.server.call_each(keys.clone(), "TYPE")?;
        let expiries = self.server.call_each(keys, "PTTL")?;
        let (now_ms, mut strings) = (now_ms(), Vec::new());
        for ((key, name), (_, left_ms)) in kinds.into_iter().zip(expiries) {
            if let Value::Error(why) = left_ms {
                return Err(io::Error::other(why));
            }
            let name = name.into_bytes().ok_or_else(|| unexpected("TYPE"))?;
            // The key was deleted meanwhile.
            if name == "none" || left_ms == Value::Integer(-2) {
                continue;
            }
            let Some(kind) = Kind::named(&name).filter(|kind| *kind == STRING || self.types == Types::All) else {
                *self.skipped.lock().by_type.entry(String::from_utf8_lossy(&name).into_owned()).or_default() += 1;
                continue;
            };
            let expires_ms = left_ms.to_number().map(|left_ms| now_ms.saturating_add(left_ms));
            let piece = Piece { database: self.database, ..Piece::new(key, kind, expires_ms) };
            if kind == STRING {
                strings.push(piece);
            } else {
                self.add(Collection::new(piece));
            }
        }
        let lengths = self.server.call_each(strings.iter().map(|piece| piece.key.clone()).collect(), "STRLEN")?;
        for (piece, (_, length)) in strings.into_iter().zip(lengths) {
            let Some(length) = of_same_type(length)? else { continue };
            match length.to_number().ok_or_else(|| unexpected("STRLEN"))? {
                length if length <= VALUE_BYTES_MAX as u64 => self.strings.push_back((piece, length as usize)),
                length if self.types == Types::All => self.add(Collection::long_string(piece, length)),
                length => {
                    self.count += 1;
                    self.refuse(self.count, &piece.key, &format!("its value of {length} bytes is too long"));
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, collection: Collection) {
        self.count += 1;
        self.waiting.push_back((self.count, collection));
    }

    /// Fetches the next strings of the current page.
    fn fetch(&mut self) -> io::Result<()> {
        let (mut pieces, mut bytes) = (Vec::new(), 0);
        while bytes < VALUES_BYTES_MAX
            && let Some((piece, length)) = self.strings.pop_front()
        {
            bytes += length;
            pieces.push(piece);
        }
        let values = self.server.call_each(pieces.iter().map(|piece| piece.key.clone()).collect(), "GET")?;
        for (piece, (_, value)) in pieces.into_iter().zip(values) {
            // The key may have been deleted meanwhile.
            let Some(value) = of_same_type(value)?.filter(|value| *value != Value::Nil) else { continue };
            let header = vec![value.into_bytes().ok_or_else(|| unexpected("GET"))?];
            self.count += 1;
            self.offer(self.count, Piece { header, ..piece });
        }
        Ok(())
    }

    /// Asks for the next piece of several collections, and reads one reply.
    fn read_collections(&mut self) -> io::Result<()> {
        while self.asked.len() < COLLECTIONS_AT_ONCE
            && let Some((number, collection)) = self.waiting.pop_front()
        {
            if let Some(request) = collection.request() {
                self.server.send(request)?;
                self.asked.push_back((number, collection));
            }
        }
        let Some((number, mut collection)) = self.asked.pop_front() else { return Ok(()) };
        let reply = self.server.receive()?;
        if let Value::Error(why) = reply {
            self.refuse(number, collection.key(), &why);
        } else if collection.on_reply(reply, now_ms())?.is_none_or(|piece| self.offer(number, piece)) {
            self.waiting.push_front((number, collection));
        }
        Ok(())
    }

    /// Passes a piece on. Returns false if it is refused.
    fn offer(&mut self, number: u64, piece: Piece) -> bool {
        if let Err(what) = check_lengths(&piece) {
            self.refuse(number, &piece.key, &what);
            return false;
        }
        self.bar.inc((piece.key.len() + piece.words().map(Bytes::len).sum::<usize>()) as u64);
        self.found.push_back(Ok(Record { line: number, piece }));
        true
    }

    fn refuse(&mut self, number: u64, key: &[u8], what: &str) {
        self.found.push_back(Err(LineError { line: number, what: format!("{}: {what}", show(key)) }));
    }
}

impl Iterator for RedisKeys {
    type Item = Line;

    fn next(&mut self) -> Option<Line> {
        loop {
            if let Some(found) = self.found.pop_front() {
                return Some(Ok(found));
            }
            let step = if !self.strings.is_empty() {
                self.fetch()
            } else if !self.waiting.is_empty() || !self.asked.is_empty() {
                self.read_collections()
            } else if let Some(cursor) = self.cursor.take() {
                self.page(&cursor)
            } else {
                let database = self.databases.pop_front()?;
                (self.database, self.cursor) = (Some(database), Some("0".into()));
                self.server.call(["SELECT", &database.to_string()]).map(drop)
            };
            if let Err(error) = step {
                (self.strings, self.waiting, self.asked, self.databases, self.cursor) = Default::default();
                return Some(Err(error));
            }
        }
    }
}

/// Returns a reply, unless it says that the key has another type now.
fn of_same_type(reply: Value) -> io::Result<Option<Value>> {
    let Value::Error(why) = reply else { return Ok(Some(reply)) };
    if why.starts_with("WRONGTYPE") { Ok(None) } else { Err(io::Error::other(why)) }
}

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_default_port_and_never_a_password() {
        let parse = |text: &str| text.parse::<RedisUrl>();
        let url = |address: &str, user: Option<&str>, database| {
            Ok(RedisUrl { address: address.to_owned(), user: user.map(str::to_owned), database })
        };
        assert_eq!(parse("redis://db"), url("db:6379", None, None));
        assert_eq!(parse("redis://ana@10.0.0.7:7000/3"), url("10.0.0.7:7000", Some("ana"), Some(3)));
        assert_eq!(parse("redis://[::1]"), url("[::1]:6379", None, None));
        assert!(parse("redis://ana:secret@db").expect_err("a password").contains("REDISCLI_AUTH"));
        for wrong in ["db:6379", "redis://", "rediss://db", "redis://db/x"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
