//! The control table with the subscribers of all nodes (`outboard_wire::subscribers`), and the
//! search for those of one channel. The state machine writes the table.
//!
//! | key | value |
//! | --- | --- |
//! | empty | the version 1, then the five numbers of each [`SubscriberList`], 8 bytes each |
//! | node, 0, hash of a channel | its subscribers on that node (4 bytes); from level 7, its name unless that is long |
//! | node, 1, length of the pattern's literal prefix (2 bytes), pattern | its subscribers on that node (4 bytes) |
//!
//! A node has 8 bytes, and all numbers are big-endian. The order of the patterns lets a search pass
//! over those whose literal prefix does not fit. `host/state` has the tests.

use crate::host::Tables;
use crate::limits::{PATTERNS_TRIED_MAX, price};
use crate::reason::Cause;
use bytes::Bytes;
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::glob::{fits_exactly, literal_prefix, match_cost};
use outboard_wire::subscribers::{KEY_CHANNELS, ListsError, OtherSubscribers, Publish, SHARD_PREFIX, Subject};
use std::sync::Arc;

const VERSION: u8 = 1;
const CHANNEL: u8 = 0;
const PATTERN: u8 = 1;
/// Number of bytes before the pattern in a key.
const PATTERN_START: usize = 11;
/// Number of bytes before the name in a value.
const NAME_START: usize = 4;
/// Number of records that are read at once to list names.
const PAGE_RECORDS: usize = 1_024;

/// What the table says about the list of one node.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub struct SubscriberList {
    /// The node id.
    pub node: u64,
    /// The number of the list. `None` if it is closed and its records are being deleted; this is
    /// stored as 0.
    pub number: Option<u64>,
    /// The sequence of the next update.
    pub sequence: u64,
    /// The number of its channels.
    pub channels: u64,
    /// The number of its patterns.
    pub patterns: u64,
}

impl SubscriberList {
    /// The table of all lists.
    pub const TABLE: Table = Table::control(9);

    /// Decodes the record with the empty key, if there is one.
    pub fn decode_all(record: Option<Bytes>) -> Result<Vec<SubscriberList>, StoreError> {
        let numbers = match record.as_deref() {
            None => return Ok(Vec::new()),
            Some([VERSION, numbers @ ..]) if numbers.len().is_multiple_of(5 * 8) => numbers.as_chunks::<8>().0,
            Some(_) => return Err(StoreError::Corrupt { what: "the lists of subscribers cannot be decoded".into() }),
        };
        let list = |numbers: &[[u8; 8]; 5]| {
            let [node, number, sequence, channels, patterns] = numbers.map(u64::from_be_bytes);
            SubscriberList { node, number: (number != 0).then_some(number), sequence, channels, patterns }
        };
        Ok(numbers.as_chunks().0.iter().map(list).collect())
    }

    /// Writes the record with the empty key.
    pub fn save_all(lists: &[SubscriberList], txn: &mut Transaction) -> Result<(), StoreError> {
        let numbers =
            lists.iter().flat_map(|it| [it.node, it.number.unwrap_or(0), it.sequence, it.channels, it.patterns]);
        let record: Vec<u8> = [VERSION].into_iter().chain(numbers.flat_map(u64::to_be_bytes)).collect();
        txn.put(SubscriberList::TABLE, b"", record)
    }

    /// Sets the subscribers of a subject.
    pub fn set(&mut self, subject: &Subject, count: u32, txn: &mut Transaction) -> Result<(), StoreError> {
        let (key, records) = match subject {
            Subject::Channel(hash) => (self.key(CHANNEL, &[hash]), &mut self.channels),
            Subject::NamedChannel(name) => (self.channel_key(name), &mut self.channels),
            Subject::Pattern(pattern) => (self.pattern_key(literal_prefix(pattern).len(), pattern), &mut self.patterns),
        };
        if count == 0 {
            *records -= u64::from(txn.delete(SubscriberList::TABLE, &key)?);
            return Ok(());
        }
        *records += u64::from(txn.get(SubscriberList::TABLE, &key)?.is_none());
        let name = if let Subject::NamedChannel(name) = subject { &name[..] } else { b"" };
        txn.put(SubscriberList::TABLE, &key, [&count.to_be_bytes(), name].concat())
    }

    /// Deletes up to `limit` records of the list. Returns true if none is left.
    pub fn delete_some(&self, limit: usize, txn: &mut Transaction) -> Result<bool, StoreError> {
        let (start, end) = (self.key(CHANNEL, &[]), self.key(PATTERN + 1, &[]));
        let (page, _) = txn.scan(SubscriberList::TABLE, &start, Some(&end), limit, false)?;
        page.iter().try_for_each(|(key, _)| txn.remove(SubscriberList::TABLE, key))?;
        Ok(page.len() < limit)
    }

    fn key(&self, kind: u8, parts: &[&[u8]]) -> Vec<u8> {
        [&self.node.to_be_bytes()[..], &[kind], &parts.concat()].concat()
    }

    fn channel_key(&self, name: &[u8]) -> Vec<u8> {
        self.key(CHANNEL, &[blake3::hash(name).as_bytes()])
    }

    fn pattern_key(&self, literal_bytes: usize, pattern: &[u8]) -> Vec<u8> {
        self.key(PATTERN, &[&(literal_bytes as u16).to_be_bytes(), pattern])
    }
}

/// The open lists of all nodes but one.
pub struct OtherLists {
    view: Arc<dyn View>,
    own: u64,
}

impl OtherLists {
    /// The lists in this view, without that of the node `own`.
    pub fn new(view: Arc<dyn View>, own: u64) -> OtherLists {
        OtherLists { view, own }
    }

    fn for_each(&self, read: impl FnMut(&SubscriberList) -> Result<(), StoreError>) -> Result<(), ListsError> {
        let lists = self.view.get(SubscriberList::TABLE, b"").and_then(SubscriberList::decode_all);
        let ended =
            lists.and_then(|all| all.iter().filter(|it| it.number.is_some() && it.node != self.own).try_for_each(read));
        ended.map_err(|error| {
            tracing::error!(%error, "cannot read the lists of subscribers");
            ListsError::Unreadable
        })
    }

    fn records(&self, kind: u8, mut visit: impl FnMut(&[u8], &[u8])) -> Result<(), ListsError> {
        self.for_each(|list| {
            let (mut start, end) = (list.key(kind, &[]), list.key(kind + 1, &[]));
            loop {
                let page = self.view.scan(SubscriberList::TABLE, &start, Some(&end), PAGE_RECORDS, false)?;
                page.iter().for_each(|(key, record)| visit(key, record));
                let Some((last, _)) = page.last() else { return Ok(()) };
                start = [&last[..], &[0]].concat();
            }
        })
    }
}

impl OtherSubscribers for OtherLists {
    fn count(&self, channel: &[u8]) -> Result<u64, ListsError> {
        let mut count = 0;
        self.for_each(|list| {
            count += self.view.get(SubscriberList::TABLE, &list.channel_key(channel))?.map_or(0, |it| to_count(&it));
            Ok(())
        })?;
        Ok(count)
    }

    fn channels(&self, visit: &mut dyn FnMut(&[u8])) -> Result<(), ListsError> {
        // A record without a name looks like that of the empty name.
        let empty = blake3::hash(b"");
        self.records(CHANNEL, |key, record| {
            let name = record.get(NAME_START..).filter(|name| !name.is_empty() || key.ends_with(empty.as_bytes()));
            name.into_iter().for_each(&mut *visit);
        })
    }

    fn patterns(&self, visit: &mut dyn FnMut(&[u8])) -> Result<(), ListsError> {
        self.records(PATTERN, |key, _| visit(&key[PATTERN_START..]))
    }
}

/// Where an [`Audience`] is searched: in the tables of a guest, or in those of the state machine.
trait Records {
    type Error: From<StoreError>;

    fn record(&self, key: &[u8]) -> Result<Option<Bytes>, Self::Error>;
    fn page(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, Self::Error>;
}

impl Records for Tables {
    type Error = Cause;

    fn record(&self, key: &[u8]) -> Result<Option<Bytes>, Cause> {
        self.get(SubscriberList::TABLE, key)
    }

    fn page(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, Cause> {
        Ok(self.scan(SubscriberList::TABLE, start, Some(end), limit, false)?.0)
    }
}

impl Records for Transaction {
    type Error = StoreError;

    fn record(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.get(SubscriberList::TABLE, key)
    }

    fn page(&self, start: &[u8], end: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        Ok(self.scan(SubscriberList::TABLE, start, Some(end), limit, false)?.0)
    }
}

/// Counts the receivers of a message, and takes the price from `fuel`. Once that is used up, it tries
/// no patterns.
pub fn count_receivers(message: &Publish<'_>, txn: &Transaction, fuel: &mut u64) -> Result<u64, StoreError> {
    let patterns_max = if *fuel > 0 { PATTERNS_TRIED_MAX } else { 0 };
    let audience = Audience::search(message.channel, message.except, patterns_max, txn)?;
    *fuel = fuel.saturating_sub(audience.fuel);
    Ok(if *fuel > 0 { audience.count(message.channel) } else { audience.by_name })
}

/// The subscribers of a channel, and the patterns that may fit it.
#[derive(Default)]
pub(crate) struct Audience {
    by_name: u64,
    patterns_max: usize,
    /// The keys of the patterns, each with its subscribers.
    patterns: Vec<(Bytes, u64)>,
    /// The price of the search, and of [`Audience::count`].
    pub(crate) fuel: u64,
}

impl Audience {
    /// Searches the open lists.
    pub(crate) fn of(channel: &[u8], tables: &Tables) -> Result<Audience, Cause> {
        Audience::search(channel, None, PATTERNS_TRIED_MAX, tables)
    }

    fn search<R: Records>(
        channel: &[u8],
        except: Option<u64>,
        patterns_max: usize,
        tables: &R,
    ) -> Result<Audience, R::Error> {
        let mut audience = Audience { patterns_max, ..Audience::default() };
        let lists = SubscriberList::decode_all(audience.get(tables, b"")?)?;
        for list in lists.iter().filter(|list| list.number.is_some() && Some(list.node) != except) {
            if list.channels > 0 {
                audience.fuel += channel.len() as u64;
                let record = audience.get(tables, &list.channel_key(channel))?;
                audience.by_name += record.map_or(0, |record| to_count(&record));
            }
            if list.patterns > 0 && !channel.starts_with(SHARD_PREFIX) {
                audience.find_patterns(list, channel, tables)?;
            }
        }
        let matching = audience.patterns.iter().map(|(key, _)| match_cost(&key[PATTERN_START..], channel) as u64);
        audience.fuel += matching.sum::<u64>() * price::MATCHED_BYTE;
        Ok(audience)
    }

    /// Tries the patterns, and returns the number of all subscribers.
    pub(crate) fn count(&self, channel: &[u8]) -> u64 {
        let fits = |pattern: &[u8]| {
            (!channel.starts_with(KEY_CHANNELS) || pattern.starts_with(KEY_CHANNELS)) && fits_exactly(pattern, channel)
        };
        let by_pattern = self.patterns.iter().filter(|(key, _)| fits(&key[PATTERN_START..])).map(|(_, count)| count);
        self.by_name + by_pattern.sum::<u64>()
    }

    /// Adds the patterns whose literal prefix begins the channel: one range for each length that
    /// occurs.
    fn find_patterns<R: Records>(&mut self, list: &SubscriberList, channel: &[u8], tables: &R) -> Result<(), R::Error> {
        let end = list.key(PATTERN + 1, &[]);
        let mut length = 0;
        while self.patterns.len() < self.patterns_max
            && let Some((next, _)) = self.scan(tables, &list.pattern_key(length, b""), &end, 1)?.pop()
        {
            length = literal_prefix(&next[PATTERN_START..]).len();
            let Some(literal) = channel.get(..length) else { break };
            let start = list.pattern_key(length, literal);
            // The literal prefix is followed by nothing, or by a byte with a special meaning.
            let after = [&start[..], &[u8::MAX]].concat();
            let found = self.scan(tables, &start, &after, self.patterns_max - self.patterns.len())?;
            self.patterns.extend(found.into_iter().map(|(key, record)| (key, to_count(&record))));
            length += 1;
        }
        Ok(())
    }

    fn get<R: Records>(&mut self, tables: &R, key: &[u8]) -> Result<Option<Bytes>, R::Error> {
        let found = tables.record(key)?;
        self.fuel += if found.is_some() { price::FOUND } else { price::ABSENT };
        Ok(found)
    }

    fn scan<R: Records>(
        &mut self,
        tables: &R,
        start: &[u8],
        end: &[u8],
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, R::Error> {
        let page = tables.page(start, end, limit)?;
        self.fuel += price::SCAN + page.len() as u64 * price::RECORD;
        Ok(page)
    }
}

fn to_count(record: &[u8]) -> u64 {
    record.first_chunk().copied().map_or(0, u32::from_be_bytes).into()
}
