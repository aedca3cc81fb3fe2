//! Follows the source's libraries of functions, and leaves those of other applications alone.
//!
//! Libraries belong to no database, so a cluster that serves several applications has them all in
//! one place. A library is the source's from the moment at which the move has loaded it.

use std::collections::{BTreeSet, HashMap};
use std::sync::Mutex;
use std::time::Duration;

use super::changes::Change;
use super::effect::{Reach, Write};
use super::probe::items;
use super::sides::as_of_source;
use crate::import::library;
use crate::import::sink::lock;
use bytes::Bytes;
use outboard_client::{Client, ClientError};
use redis_rdb::read::{Fixed, Input};
use xxhash_rust::xxh3::xxh3_64;

pub(super) struct Libraries {
    /// The names of the source's libraries.
    own: BTreeSet<Bytes>,
    /// The hash of the code of each library that the cluster had at the last look.
    present: HashMap<Bytes, u64>,
    /// Whether a library of the source takes the place of another with its name. That is so only
    /// if all databases are followed, which leaves no room for another application.
    may_replace: bool,
    /// Why libraries were not loaded, until that is reported.
    pub(super) conflicts: Vec<String>,
}

impl Libraries {
    pub(super) fn new(may_replace: bool) -> Libraries {
        Libraries { own: BTreeSet::new(), present: HashMap::new(), may_replace, conflicts: Vec::new() }
    }

    /// Learns which libraries the cluster has now.
    pub(super) async fn refresh(
        this: &Mutex<Libraries>,
        client: &Client,
        timeout: Duration,
    ) -> Result<(), ClientError> {
        let client = client.select(0);
        let reply = match client.command(["FUNCTION", "LIST", "WITHCODE"]).idempotent(true).timeout(timeout).await {
            Ok(reply) => as_of_source(reply),
            // The engine has no functions, and loading one will say so.
            Err(ClientError::Rejected(_)) => return Ok(()),
            Err(error) => return Err(error),
        };
        let listed = items(&reply).iter().filter_map(|library| {
            let [name, code] = ["library_name", "library_code"].map(|name| library.field(name)?.to_word());
            // A slice would keep the whole reply in memory.
            Some((Bytes::copy_from_slice(&name?), xxh3_64(&code?)))
        });
        let Libraries { own, present, .. } = &mut *lock(this);
        *present = listed.collect();
        own.retain(|name| present.contains_key(name));
        Ok(())
    }

    /// Returns whether a library of the source is to be loaded.
    pub(super) fn admit(&mut self, code: &[u8]) -> bool {
        let name = library::name(code);
        match self.present.get(&name).filter(|_| !self.may_replace && !self.own.contains(&name)) {
            None => {
                self.present.insert(name.clone(), xxh3_64(code));
                self.own.insert(name);
                return true;
            }
            // Two applications share it, so it stays if the source removes it.
            Some(hash) if *hash == xxh3_64(code) => {}
            Some(_) => self.conflicts.push(format!(
                "{}, because the cluster has another with this name; rename it at the source, or, if no other \
                 application uses the cluster's, send FUNCTION DELETE {} to the cluster; then begin again",
                library::title(&name),
                crate::encoding::show(&name)
            )),
        }
        false
    }

    /// The commands that delete all libraries of the source.
    pub(super) fn flush(&mut self) -> Vec<Vec<Bytes>> {
        self.own.clone().into_iter().filter_map(|name| self.delete(name)).collect()
    }

    /// The name stays the source's until [`Libraries::refresh`] shows that the command has worked.
    fn delete(&mut self, name: Bytes) -> Option<Vec<Bytes>> {
        let exists = self.own.contains(&name) && self.present.remove(&name).is_some();
        exists.then(|| vec!["FUNCTION".into(), "DELETE".into(), name])
    }

    fn load(&mut self, code: Bytes) -> Option<Vec<Bytes>> {
        self.admit(&code).then(|| vec!["FUNCTION".into(), "LOAD".into(), "REPLACE".into(), code])
    }

    /// Replaces each FUNCTION of a change by commands that affect only libraries of the source.
    pub(super) fn translate(&mut self, change: Change) -> Change {
        let mut translated = Change::new();
        for write in change {
            match write.words.as_deref().filter(|_| write.reach == Reach::Libraries).map(|words| self.commands(words)) {
                Some(Some(all)) => {
                    translated.extend(all.into_iter().map(|it| Write { words: Some(it), ..write.clone() }))
                }
                Some(None) => translated.push(Write { words: None, ..write }),
                None => translated.push(write),
            }
        }
        translated
    }

    fn commands(&mut self, words: &[Bytes]) -> Option<Vec<Vec<Bytes>>> {
        Some(match (&words.get(1)?.to_ascii_uppercase()[..], &words[2..]) {
            (b"LOAD", [.., code]) => self.load(code.clone()).into_iter().collect(),
            (b"DELETE", [name]) => self.delete(name.clone()).into_iter().collect(),
            (b"FLUSH", _) => self.flush(),
            (b"RESTORE", [payload, policy @ ..]) => {
                let codes = codes(payload)?;
                // A function can move from one of these libraries to another.
                let mut commands = if policy.iter().any(|word| word.eq_ignore_ascii_case(b"FLUSH")) {
                    self.flush()
                } else {
                    codes.iter().filter_map(|code| self.delete(library::name(code))).collect()
                };
                commands.extend(codes.into_iter().filter_map(|code| self.load(code)));
                commands
            }
            _ => return None,
        })
    }
}

/// The code of each library in the payload of FUNCTION DUMP.
fn codes(payload: &[u8]) -> Option<Vec<Bytes>> {
    let (mut body, _) = redis_rdb::payload::open(payload)?;
    let (length, mut codes, mut bytes) = (body.len() as u64, Vec::new(), 0);
    let mut input = Input::of_payload(&mut body);
    while input.offset() < length {
        input.byte().ok().filter(|code| *code == redis_rdb::code::LIBRARY)?;
        let code =
            input.word().ok()?.ok().filter(|code| bytes + code.len() <= outboard_wire::limits::LONG_VALUE_BYTES_MAX)?;
        bytes += code.len();
        codes.push(code.into());
    }
    Some(codes)
}
