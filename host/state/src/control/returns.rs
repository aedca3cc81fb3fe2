//! The open [returns](outboard_wire::returns), and the patterns of the keys that are exempt from them.
//!
//! Nearly every return is dropped a moment after it was declared. So short ones share a record, the
//! *page* of 32 consecutive entries, which a batch writes once. The others have records of their own.
//!
//! | key | value |
//! | --- | --- |
//! | `e` | the exempt patterns |
//! | `p`, page (8 bytes) | the short returns of its entries: index, number and body |
//! | `s`, index (8 bytes), number and part (4 bytes each) | a part of the body of another return |
//!
//! Numbers in keys are big-endian. A *body* is the database (1 byte), the key after its length (4 bytes,
//! little-endian), and the packed command.
//!
//! Invariant: the records depend only on the applied entries, and not on where batches end.

use super::job_ids::JobIds;
use super::{damaged, decode_record, encode_record, put_record};
use bytes::Bytes;
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::Blob;
use outboard_wire::client::Response;
use outboard_wire::glob::PATTERN_BYTES_MAX;
use outboard_wire::limits::{EXEMPT_PATTERNS_MAX, OPEN_RETURN_BYTES_MAX, OPEN_RETURNS_MAX};
use outboard_wire::packed::{pack, unpack};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The table of the returns.
pub const RETURNS: Table = Table::control(16);
const WHAT: &str = "list of returns";
const EXEMPT: &[u8] = b"e";
/// Number of entries in a page.
const PAGE_ENTRIES: u64 = 32;
/// Maximum size of the bodies that one entry adds to its page, in bytes.
const PAGED_BYTES_MAX: usize = 4 << 10;
/// Size of a part of a body, in bytes.
const PART_BYTES: usize = 256 << 10;
/// Number of slots in the filter of keys.
const FILTER_SLOTS: usize = 1 << 12;

/// The index of an entry, and the position of a return among those of the entry.
pub type Id = (u64, u32);

/// All open returns.
#[derive(Debug)]
pub(crate) struct Returns {
    /// The returns of each page that has any, in ascending order of their ids.
    pages: BTreeMap<u64, Vec<Open>>,
    len: usize,
    /// The returns that have failed since this node has loaded them. This is not replicated.
    failing: BTreeSet<Id>,
    /// Total size of the bodies in pages, in bytes.
    paged_bytes: usize,
    /// The number of returns whose key has each slot. With it, most deletions need no search.
    filter: Box<[u32]>,
    /// The pages that have changed since the last save.
    changed: Vec<u64>,
    shared: Arc<OpenReturns>,
    /// What remains known of the returns after they have ended.
    pub(crate) job_ids: JobIds,
}

#[derive(Debug)]
struct Open {
    id: Id,
    database: u8,
    key_hash: u64,
    place: Place,
}

#[derive(Debug)]
enum Place {
    Page(Vec<u8>),
    /// The body has this many records of its own.
    Parts(u32),
}

/// The parts of a body.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Undo<'a> {
    pub(crate) database: u8,
    pub(crate) key: &'a [u8],
    /// The packed command.
    pub(crate) command: &'a [u8],
}

/// The open returns as of the last batch. The state machine and the core share it.
#[derive(Debug, Default)]
pub struct OpenReturns(Mutex<BTreeMap<u64, Vec<Id>>>);

impl OpenReturns {
    /// Their ids, in ascending order.
    pub fn list(&self) -> Vec<Id> {
        self.lock().values().flatten().copied().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Vec<Id>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<'a> Undo<'a> {
    /// Splits a body, if it is one.
    pub(crate) fn decode(body: &'a [u8]) -> Option<Undo<'a>> {
        let (&database, rest) = body.split_first()?;
        let (length, rest) = rest.split_first_chunk()?;
        let (key, command) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        Some(Undo { database, key, command })
    }

    /// The words of the command that may be jobs.
    fn texts(self) -> impl Iterator<Item = &'a [u8]> {
        unpack(self.command).into_iter().flatten().filter(move |word| *word != self.key)
    }

    fn encode(self) -> Vec<u8> {
        let mut body = Vec::with_capacity(5 + self.key.len() + self.command.len());
        body.push(self.database);
        pack(self.key, &mut body);
        body.extend_from_slice(self.command);
        body
    }
}

impl Open {
    /// A body that cannot be decoded has no key. It is dropped when it is due.
    fn new(id: Id, body: &[u8], place: Place) -> Open {
        let (database, key) = Undo::decode(body).map_or((0, &[][..]), |undo| (undo.database, undo.key));
        Open { id, database, key_hash: key_hash(database, key), place }
    }

    fn body(&self, txn: &Transaction) -> Result<Vec<u8>, StoreError> {
        match &self.place {
            Place::Page(body) => Ok(body.clone()),
            Place::Parts(count) => (0..*count).try_fold(Vec::new(), |mut body, part| {
                body.extend_from_slice(&txn.get(RETURNS, &part_key(self.id, part))?.ok_or_else(|| damaged(WHAT))?);
                Ok(body)
            }),
        }
    }
}

impl Returns {
    /// Loads the returns, and lists them in `shared`.
    pub(crate) fn load(view: Arc<dyn View>, shared: Arc<OpenReturns>) -> Result<Returns, StoreError> {
        let mut all: Vec<Open> = Vec::new();
        // The id of the return whose parts are being read, its body, and their number.
        let mut long: Option<(Id, Vec<u8>, u32)> = None;
        let whole = |(id, body, count): (Id, Vec<u8>, u32)| Open::new(id, &body, Place::Parts(count));
        for record in view.clone().range(RETURNS, b"p", None, false) {
            let (key, value) = record?;
            match Record::decode(&key, &value)? {
                Record::Patterns => {}
                Record::Page(paged) => {
                    all.extend(paged.into_iter().map(|(id, Blob(body))| Open::new(id, body, Place::Page(body.into()))));
                }
                Record::Part(id) => {
                    all.extend(long.take_if(|(earlier, ..)| *earlier != id).map(whole));
                    let (_, body, count) = long.get_or_insert((id, Vec::new(), 0));
                    body.extend_from_slice(&value);
                    *count += 1;
                }
            }
        }
        all.extend(long.map(whole));
        all.sort_by_key(|open| open.id);
        let mut returns = Returns {
            pages: BTreeMap::new(),
            len: 0,
            failing: BTreeSet::new(),
            paged_bytes: 0,
            filter: vec![0; FILTER_SLOTS].into(),
            changed: Vec::new(),
            shared,
            job_ids: JobIds::load(&*view)?,
        };
        all.into_iter().for_each(|open| returns.insert(open));
        returns.changed.clear();
        *returns.shared.lock() = returns.pages.iter().map(|(page, open)| (*page, ids_of(open))).collect();
        Ok(returns)
    }

    /// Adds all changes since the last save to the batch that is about to be committed.
    pub(crate) fn save(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        if self.changed.is_empty() {
            return Ok(());
        }
        self.changed.sort_unstable();
        self.changed.dedup();
        for page in self.changed.drain(..) {
            let open = self.pages.get(&page).map_or(&[][..], Vec::as_slice);
            let paged = Vec::from_iter(open.iter().filter_map(|open| match &open.place {
                Place::Page(body) => Some((open.id, Blob(body))),
                Place::Parts(_) => None,
            }));
            if paged.is_empty() {
                txn.remove(RETURNS, &page_key(page))?;
            } else {
                put_record(txn, RETURNS, &page_key(page), encode_record(&paged))?;
            }
            if open.is_empty() {
                self.shared.lock().remove(&page);
            } else {
                self.shared.lock().insert(page, ids_of(open));
            }
        }
        self.job_ids.save(txn)?;
        txn.commit_command();
        Ok(())
    }

    pub(crate) fn shared(&self) -> Arc<OpenReturns> {
        self.shared.clone()
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// The number of open returns that are known to fail.
    pub(crate) fn failing(&self) -> usize {
        self.failing.len()
    }

    /// Whether an entry may declare returns. The limit `writes` bounds those of one entry.
    pub(crate) fn has_room(&self) -> bool {
        self.len < OPEN_RETURNS_MAX
    }

    /// Keeps the returns of the current entry, which has this index.
    pub(crate) fn declare<'a>(
        &mut self,
        entry: u64,
        undos: impl Iterator<Item = Undo<'a>> + Clone,
        txn: &mut Transaction,
    ) -> Result<(), StoreError> {
        self.job_ids.add(undos.clone().flat_map(Undo::texts));

        let mut room = PAGED_BYTES_MAX.min(OPEN_RETURN_BYTES_MAX.saturating_sub(self.paged_bytes));
        for (number, undo) in (0..).zip(undos) {
            let (id, body) = ((entry, number), undo.encode());
            let place = if body.len() <= room {
                room -= body.len();
                Place::Page(body)
            } else if body.len() <= PART_BYTES {
                // This saves a copy.
                put_record(txn, RETURNS, &part_key(id, 0), body)?;
                Place::Parts(1)
            } else {
                for (part, bytes) in (0..).zip(body.chunks(PART_BYTES)) {
                    put_record(txn, RETURNS, &part_key(id, part), bytes.to_vec())?;
                }
                Place::Parts(body.len().div_ceil(PART_BYTES) as u32)
            };
            self.insert(Open { id, database: undo.database, key_hash: key_hash(undo.database, undo.key), place });
        }
        Ok(())
    }

    /// Drops the returns of an entry.
    pub(crate) fn close(&mut self, entry: u64, txn: &mut Transaction) -> Result<(), StoreError> {
        self.remove((entry, 0)..=(entry, u32::MAX), txn)
    }

    /// The body of a return, if it is open.
    pub(crate) fn body(&self, id: Id, txn: &Transaction) -> Result<Option<Vec<u8>>, StoreError> {
        let page = self.pages.get(&(id.0 / PAGE_ENTRIES)).map_or(&[][..], Vec::as_slice);
        page.binary_search_by_key(&id, |open| open.id).ok().map(|place| page[place].body(txn)).transpose()
    }

    /// Drops one return.
    pub(crate) fn end(&mut self, id: Id, txn: &mut Transaction) -> Result<(), StoreError> {
        self.remove(id..=id, txn)
    }

    /// Notes that an open return has failed. Returns whether that is news.
    pub(crate) fn note_failure(&mut self, id: Id) -> bool {
        self.failing.insert(id)
    }

    /// Drops the returns for these keys, each with its database. `None` stands for all keys.
    pub(crate) fn cancel<'a>(
        &mut self,
        keys: impl Iterator<Item = (u8, Option<&'a [u8]>)>,
        txn: &mut Transaction,
    ) -> Result<(), StoreError> {
        if self.len == 0 {
            return Ok(());
        }
        let may_be_open = |database, key| self.filter[slot(key_hash(database, key))] > 0;
        let keys =
            BTreeSet::from_iter(keys.filter(|(database, key)| key.is_none_or(|key| may_be_open(*database, key))));
        if keys.is_empty() {
            return Ok(());
        }
        let hashes = BTreeSet::from_iter(keys.iter().filter_map(|(database, key)| Some(key_hash(*database, (*key)?))));
        let mut cancelled = Vec::new();
        for open in self.pages.values().flatten() {
            let is_cancelled = keys.contains(&(open.database, None))
                || hashes.contains(&open.key_hash) && {
                    let body = open.body(txn)?;
                    let key = Undo::decode(&body).map(|undo| undo.key);
                    keys.iter().any(|cancelled| *cancelled == (open.database, key))
                };
            cancelled.extend(is_cancelled.then_some(open.id));
        }
        cancelled.into_iter().rev().try_for_each(|id| self.end(id, txn))
    }

    /// Adds a return whose id is above all others of its page.
    fn insert(&mut self, open: Open) {
        let page = open.id.0 / PAGE_ENTRIES;
        self.len += 1;
        self.filter[slot(open.key_hash)] += 1;
        if let Place::Page(body) = &open.place {
            self.paged_bytes += body.len();
        }
        self.pages.entry(page).or_default().push(open);
        self.note_change(page);
    }

    /// Removes returns of one entry.
    fn remove(&mut self, ids: RangeInclusive<Id>, txn: &mut Transaction) -> Result<(), StoreError> {
        let page = ids.start().0 / PAGE_ENTRIES;
        let Some(all) = self.pages.get_mut(&page) else { return Ok(()) };
        let (before, start) = (self.len, all.partition_point(|open| open.id < *ids.start()));
        let count = all[start..].iter().take_while(|open| open.id <= *ids.end()).count();
        for Open { id, key_hash, place, .. } in all.drain(start..start + count) {
            self.len -= 1;
            self.failing.remove(&id);
            self.filter[slot(key_hash)] -= 1;
            match place {
                Place::Page(body) => self.paged_bytes -= body.len(),
                Place::Parts(count) => (0..count).try_for_each(|part| txn.remove(RETURNS, &part_key(id, part)))?,
            }
        }
        if all.is_empty() {
            self.pages.remove(&page);
        }
        if self.len < before {
            self.note_change(page);
        }
        Ok(())
    }

    fn note_change(&mut self, page: u64) {
        if self.changed.last() != Some(&page) {
            self.changed.push(page);
        }
    }
}

/// A record of the table.
enum Record<'a> {
    Patterns,
    Page(Vec<(Id, Blob<'a>)>),
    Part(Id),
}

impl<'a> Record<'a> {
    fn decode(key: &[u8], value: &'a [u8]) -> Result<Record<'a>, StoreError> {
        match (key, value) {
            (EXEMPT, _) => decode_record::<Vec<Bytes>>(WHAT, value).map(|_| Record::Patterns),
            ([b'p', ..], [1, fields @ ..]) => match postcard::take_from_bytes::<Vec<(Id, Blob<'_>)>>(fields) {
                Ok((paged, [])) if paged.iter().all(|((entry, _), _)| page_key(entry / PAGE_ENTRIES) == key) => {
                    Ok(Record::Page(paged))
                }
                Ok(_) | Err(_) => Err(damaged(WHAT)),
            },
            ([b's', id @ .., _, _, _, _], _) => match id.split_first_chunk() {
                Some((entry, &[a, b, c, d])) => {
                    Ok(Record::Part((u64::from_be_bytes(*entry), u32::from_be_bytes([a, b, c, d]))))
                }
                Some(_) | None => Err(damaged(WHAT)),
            },
            _ => Err(damaged(WHAT)),
        }
    }
}

/// Whether a node can load these records of the table, which are sorted by their keys.
pub(crate) fn are_loadable(records: &[(Bytes, Bytes)]) -> bool {
    let mut next_part = None;
    records.iter().all(|(key, value)| match Record::decode(key, value) {
        Ok(Record::Part(id)) => {
            let part = next_part.filter(|(earlier, _)| *earlier == id).map_or(0, |(_, part)| part);
            next_part = Some((id, part + 1));
            part_key(id, part) == key[..]
        }
        other => other.is_ok(),
    })
}

/// Writes the records of a backup into the tables of a new cluster, whose leader then runs the returns.
pub fn restore(records: &[(Bytes, Bytes)], txn: &mut Transaction) -> Result<(), StoreError> {
    records.iter().try_for_each(|(key, value)| put_record(txn, RETURNS, key, value.to_vec()))
}

pub(super) fn load_patterns(view: &dyn View) -> Result<Vec<Bytes>, StoreError> {
    view.get(RETURNS, EXEMPT)?.map_or(Ok(Vec::new()), |bytes| decode_record(WHAT, &bytes))
}

/// Adds a pattern to the exempt ones, or removes it.
pub(crate) fn set_exempt(
    patterns: &mut Vec<Bytes>,
    pattern: &Bytes,
    is_exempt: bool,
    txn: &mut Transaction,
) -> Result<Response, StoreError> {
    match patterns.binary_search(pattern) {
        Err(_) if is_exempt && (pattern.len() > PATTERN_BYTES_MAX || patterns.len() >= EXEMPT_PATTERNS_MAX) => {
            return Ok(Response::Invalid(format!(
                "a cluster has at most {EXEMPT_PATTERNS_MAX} exempt patterns of up to {PATTERN_BYTES_MAX} bytes; \
                 use a shorter one with *, or remove others (see: outboard queues show)"
            )));
        }
        Err(place) if is_exempt => patterns.insert(place, pattern.clone()),
        Ok(place) if !is_exempt => drop(patterns.remove(place)),
        Ok(_) | Err(_) => return Ok(Response::Done),
    }
    if patterns.is_empty() {
        txn.remove(RETURNS, EXEMPT)?;
    } else {
        put_record(txn, RETURNS, EXEMPT, encode_record(patterns))?;
    }
    Ok(Response::Done)
}

fn ids_of(open: &[Open]) -> Vec<Id> {
    open.iter().map(|open| open.id).collect()
}

fn key_hash(database: u8, key: &[u8]) -> u64 {
    xxh3_64_with_seed(key, database.into())
}

fn slot(key_hash: u64) -> usize {
    key_hash as usize % FILTER_SLOTS
}

fn page_key(page: u64) -> [u8; 9] {
    let mut key = [b'p'; 9];
    key[1..].copy_from_slice(&page.to_be_bytes());
    key
}

fn part_key((entry, number): Id, part: u32) -> Vec<u8> {
    [&b"s"[..], &entry.to_be_bytes(), &number.to_be_bytes(), &part.to_be_bytes()].concat()
}
