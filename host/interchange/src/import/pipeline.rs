//! Writes the pieces of a source with many concurrent requests, and continues through elections.
//!
//! Each write has a request id in a session. If a response is lost, the request is repeated, but
//! applied only once. Two pieces with the same key are never in flight at the same time, so the
//! pieces of a value keep their order, and the last value wins. A key of which only a part can be
//! written keeps its old value (`replace`).

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use super::commands;
use super::error::ImportError;
use super::gathering::{Gathered, Gathering};
use super::indexes::Indexes;
use super::library;
use super::modules::{self, TypeNames, describe_type};
pub(super) use super::replace::Place;
use super::replace::{Replacements, Step};
use super::rows::Rows;
use super::series::Rule;
use super::sink::{Event, Events, Name, Omission, Share};
use super::tally::{NAMED_MAX, Size, Tally, UPGRADE};
use super::timers::{Timers, WantedTimers};
use super::write::argument_bytes_max;
use crate::encoding::show;
use crate::loss::{LeftOut, Loss, Losses};
use crate::piece::{LIBRARY, Piece, RDB_VALUE, STRING};
use crate::rows::Nearest;
use crate::types::Types;
use bytes::Bytes;
use outboard_client::{Client, ClientError};
use outboard_wire::command::Layout;
use outboard_wire::limits::VALUE_BYTES_MAX;
use tokio::task::JoinSet;

/// Rows wait for further ones as long as the source is not silent for this time.
const ROWS_PAUSE: Duration = Duration::from_millis(50);

/// A write that has ended.
struct Done {
    place: Place,
    result: Result<(), ClientError>,
}

/// Where and how to write.
pub struct Target {
    /// `None` for a dry run, which only reads and checks the source.
    pub client: Option<Client>,
    /// The database for the keys that name none, instead of 0. If it is given, only one database of
    /// a Redis is imported.
    pub database: Option<u8>,
    /// Maximum number of concurrent writes; at least 1.
    pub writes_max: usize,
    /// The timeout of each request, retries included.
    pub timeout: Duration,
    /// Says what to do about a record that the engine has not accepted.
    pub advice: fn(&ClientError) -> Option<String>,
    /// Names the command that installs a module for a type, if one is at hand.
    pub module_for: fn(&str) -> Option<&'static str>,
    /// Suggests a table or a field for a misspelled one.
    pub nearest: Nearest,
    /// The layouts that the rows and timers have, whatever their lines say.
    pub assumed_layouts: Vec<Layout>,
    /// Which timers are imported.
    pub timers: WantedTimers,
    /// What may be left out or repeated.
    pub allowed: Losses,
}

pub(super) struct Pipeline<'a> {
    target: &'a Target,
    tally: &'a mut Tally,
    writes: JoinSet<Done>,
    /// The keys that are being written, each with the number of its line or key.
    in_flight: HashMap<Place, (u64, Size)>,
    /// The keys with a piece that was not written. Their further pieces are dropped.
    failed: HashSet<Place>,
    replacements: Replacements,
    /// Whether the first key for the database of `--database` has named that database itself.
    names_target: Option<bool>,
    /// The cluster's limit for an argument, once a piece has needed more than the least one.
    argument_bytes_max: Option<usize>,
    /// The types of Redis' modules that the engine can read, once a key has needed one.
    readable: Option<TypeNames>,
    /// Those that it takes in pieces, once a key has had several.
    with_steps: Option<TypeNames>,
    gathering: Gathering,
    /// The types of modules about which the user has got a note.
    noted: TypeNames,
    rows: Rows,
    timers: Timers,
    indexes: Indexes,
}

impl<'a> Pipeline<'a> {
    pub(super) fn new(target: &'a Target, tally: &'a mut Tally) -> Pipeline<'a> {
        Pipeline {
            target,
            tally,
            writes: JoinSet::new(),
            in_flight: HashMap::new(),
            failed: HashSet::new(),
            replacements: Replacements::new(),
            names_target: None,
            argument_bytes_max: None,
            readable: None,
            with_steps: None,
            gathering: Gathering::default(),
            noted: TypeNames::new(),
            rows: Rows::default(),
            timers: Timers::default(),
            indexes: Indexes::default(),
        }
    }

    pub(super) async fn run(mut self, mut events: Events) -> Result<(), ImportError> {
        let taken = self.take_all(&mut events).await;
        if let Err(ImportError::Unfit { line, misfit, .. }) = taken {
            self.settle().await?;
            return Err(ImportError::Unfit { line, misfit, has_written: self.has_written() });
        }
        taken?;
        self.settle().await?;
        // Timers must not run on a part of their data.
        events.finish()?;
        self.rows.check_engine(self.target).await?;
        self.timers.finish(self.target, self.tally).await
    }

    async fn take_all(&mut self, events: &mut Events) -> Result<(), ImportError> {
        loop {
            let event = tokio::select! {
                biased;
                // Handle finished writes first: it is cheap and keeps the set of keys small.
                Some(done) = self.writes.join_next() => {
                    self.on_done(done.expect("writing doesn't panic")).await?;
                    continue;
                }
                event = events.next() => event,
                () = async { tokio::time::sleep(ROWS_PAUSE).await }, if self.rows.is_waiting() => {
                    self.rows.flush(self.target, self.tally).await?;
                    continue;
                }
            };
            match event {
                None => return Ok(()),
                Some(Event::Piece { at, piece, share }) if piece.kind == LIBRARY => {
                    self.on_library(at, piece).await?;
                    drop(share);
                }
                Some(Event::Piece { at, piece, share }) if piece.kind == RDB_VALUE => {
                    self.on_saved(at, piece, share).await?;
                }
                Some(Event::Piece { at, piece, share }) => self.on_piece(at, piece, vec![share]).await?,
                Some(Event::Commands { batch, share }) => {
                    self.settle().await?;
                    commands::run(batch, self.target, self.tally).await?;
                    drop(share);
                }
                Some(Event::Postponed { at, expiring }) => {
                    self.settle().await?;
                    commands::restore_expiries(expiring, self.target, (self.tally.unit, at)).await?;
                }
                Some(Event::Rule { at, database, rule }) => self.on_rule(at, database, &rule).await?,
                Some(Event::Row { at, row, share }) => {
                    self.rows.add(at, row, self.target, self.tally).await?;
                    drop(share);
                }
                Some(Event::Timer { at, timer, share }) => {
                    self.timers.add(at, timer, self.target, self.tally).await?;
                    drop(share);
                }
                Some(Event::Index { at, mut index, share }) => {
                    let Target { client, database, timeout, .. } = self.target;
                    index.database = index.database.or(*database);
                    let added = self.indexes.add(&index, client.as_ref(), *timeout, self.tally).await;
                    added.map_err(|source| ImportError::Stopped { unit: self.tally.unit, at, source })?;
                    drop(share);
                }
                Some(Event::Refused { at, what, abandoned }) => {
                    self.tally.refuse(at, &what);
                    if let Some(place) = abandoned.map(|name| self.place(name)) {
                        self.gathering.abandon();
                        self.wait_for(&place).await?;
                        self.failed.remove(&place);
                        self.abandon(&place).await?;
                    }
                }
                Some(Event::LeftOut(omission)) => self.tally.leave_out(omission),
                Some(Event::Foreseen(left_out)) => self.on_foreseen(left_out)?,
                Some(Event::ModuleTypes(names)) => {
                    for name in names {
                        self.can_read(&name).await?;
                    }
                }
                Some(Event::Expired) => self.tally.add_expired(),
                Some(Event::Note(text)) => self.tally.note(&text),
            }
        }
    }

    fn has_written(&self) -> bool {
        let Tally { written, bytes, expired, libraries, search_indexes, .. } = *self.tally;
        written + bytes + expired + libraries + search_indexes > 0 || !self.writes.is_empty() || self.rows.is_waiting()
    }

    /// A dry run goes on, so that it names all losses at once.
    fn on_foreseen(&mut self, left_out: Vec<LeftOut>) -> Result<(), ImportError> {
        if self.target.client.is_some() && !self.has_written() {
            self.target.allowed.admit(&left_out)?;
        }
        left_out.into_iter().for_each(|it| self.tally.leave_out(Omission::Other(it)));
        Ok(())
    }

    /// Completes the writes that have begun.
    async fn settle(&mut self) -> Result<(), ImportError> {
        self.rows.flush(self.target, self.tally).await?;
        while let Some(done) = self.writes.join_next().await {
            self.on_done(done.expect("writing doesn't panic")).await?;
        }
        // A source that fails leaves its keys open.
        for place in self.replacements.unfinished() {
            self.abandon(&place).await?;
        }
        Ok(())
    }

    fn place(&self, (database, key): Name) -> Place {
        (database.or(self.target.database).unwrap_or(0), key)
    }

    /// Waits until another write of this key may begin.
    async fn wait_for(&mut self, place: &Place) -> Result<(), ImportError> {
        while self.writes.len() >= self.target.writes_max || self.in_flight.contains_key(place) {
            let done = self.writes.join_next().await.expect("a key in flight has a write");
            self.on_done(done.expect("writing doesn't panic")).await?;
        }
        Ok(())
    }

    /// Handles a piece of a value as a module of Redis saves it.
    async fn on_saved(&mut self, at: u64, piece: Piece, share: Share) -> Result<(), ImportError> {
        let name = String::from_utf8_lossy(&piece.header[0]).into_owned();
        if !self.can_read(&name).await? {
            if piece.part == 0 {
                self.tally.leave_out(Omission::Type { name, key: piece.key });
            }
            return Ok(());
        }
        if (piece.part == 0 && !piece.more) || self.takes_pieces(&name).await? {
            return self.on_piece(at, piece, vec![share]).await;
        }
        match self.gathering.add(piece, share) {
            Gathered::Nothing => {}
            Gathered::Refused(what) => self.tally.refuse(at, &what),
            Gathered::Whole(piece, shares) => {
                let alone = shares.is_empty().then(|| self.place((piece.database, piece.key.clone())));
                self.on_piece(at, piece, shares).await?;
                if let Some(place) = alone {
                    self.wait_for(&place).await?;
                }
            }
        }
        Ok(())
    }

    async fn on_rule(&mut self, at: u64, database: Option<u8>, rule: &Rule) -> Result<(), ImportError> {
        let Some(client) = &self.target.client else { return Ok(()) };
        let [source, destination] = [&rule.source, &rule.destination].map(|key| self.place((database, key.clone())));
        self.wait_for(&source).await?;
        self.wait_for(&destination).await?;
        let created = rule.create(&client.select(source.0), self.target.timeout).await;
        if let Some(what) = created.map_err(|source| ImportError::Stopped { unit: self.tally.unit, at, source })? {
            self.tally.leave_out(Omission::Other(Loss::Compactions.of(what)));
        }
        Ok(())
    }

    async fn on_piece(&mut self, at: u64, piece: Piece, shares: Vec<Share>) -> Result<(), ImportError> {
        let (Target { client, timeout, .. }, size) = (self.target, Size::of(&piece));
        if let Some(database) = self.merged_database(&piece) {
            self.tally.leave_out(Omission::Database { number: database.into(), keys: u64::from(piece.part == 0) });
            return Ok(());
        }
        let Some(client) = client else {
            self.tally.add(size);
            return Ok(());
        };
        let place = self.place((piece.database, piece.key.clone()));
        self.wait_for(&place).await?;
        if self.failed.remove(&place) && piece.part > 0 {
            return self.give_up(place, size).await;
        }
        if piece.kind != STRING && self.types(client).await? == Types::Strings {
            let (key, kind) = (show(&piece.key), piece.kind.name);
            self.tally.refuse(at, &format!("{key} is a {kind}, and the engine has only strings; see: {UPGRADE}"));
            return self.give_up(place, size).await;
        }
        let longest = piece.words().map(Bytes::len).max().unwrap_or(0);
        if longest > VALUE_BYTES_MAX && longest > self.argument_bytes_max(client).await? {
            let key = show(&piece.key);
            let what = if piece.kind == STRING { "a value" } else { "an element" };
            let limit = "only the engine redis in a cluster at format level 5 takes more";
            self.tally.refuse(at, &format!("{key}: {what} is longer than {VALUE_BYTES_MAX} bytes; {limit}"));
            return self.give_up(place, size).await;
        }

        let step = self.replacements.add(client, &place, piece, *timeout).await;
        let (writes, alone) = match step.map_err(|source| ImportError::Stopped { unit: self.tally.unit, at, source })? {
            Step::Send(writes) => (writes, None),
            Step::SendAlone(writes) => (writes, Some(place.clone())),
            Step::Refused(why) => {
                self.tally.refuse(at, &format!("{}: {why}", show(&place.1)));
                return self.give_up(place, size).await;
            }
        };

        self.in_flight.insert(place.clone(), (at, size));
        let (client, timeout) = (client.select(place.0), *timeout);
        self.writes.spawn(async move {
            let result = writes.send(&client, timeout).await;
            drop(shares);
            Done { place, result }
        });
        match alone {
            Some(place) => self.wait_for(&place).await,
            None => Ok(()),
        }
    }

    /// Returns the database of the source that a piece is from, if `--database` would merge it with
    /// another one. The keys that come first have the target.
    fn merged_database(&mut self, piece: &Piece) -> Option<u8> {
        let target =
            self.target.database.filter(|target| *target != 0 && piece.database.is_none_or(|own| own == *target))?;
        let names_target = piece.database.is_some();
        (*self.names_target.get_or_insert(names_target) != names_target).then_some(if names_target {
            target
        } else {
            0
        })
    }

    /// Libraries are loaded one after the other, because the names of their functions can collide.
    async fn on_library(&mut self, at: u64, piece: Piece) -> Result<(), ImportError> {
        let title = library::title(&piece.key);
        let written = match &self.target.client {
            Some(client) => library::write(client, piece, self.target.timeout).await,
            None => Ok(()),
        };
        match written {
            Ok(()) => self.tally.libraries += 1,
            Err(error @ (ClientError::Rejected(_) | ClientError::Failed(_) | ClientError::Invalid(_))) => {
                let client = self.target.client.as_ref().expect("a dry run writes nothing");
                let why = if library::are_supported(client, self.target.timeout).await? {
                    error.to_string()
                } else {
                    format!("the engine has no functions; see: {UPGRADE}")
                };
                self.tally.leave_out(Omission::Other(Loss::Functions.of(format!("{title}: {why}"))));
            }
            Err(source) => return Err(ImportError::Stopped { unit: self.tally.unit, at, source }),
        }
        Ok(())
    }

    /// Leaves out the whole key, after this piece of it was not written.
    async fn give_up(&mut self, place: Place, size: Size) -> Result<(), ImportError> {
        self.abandon(&place).await?;
        self.failed.extend((!size.is_last).then_some(place));
        Ok(())
    }

    /// Drops what the cluster has of the new value of a key.
    async fn abandon(&mut self, place: &Place) -> Result<(), ImportError> {
        let Some(client) = &self.target.client else { return Ok(()) };
        Ok(self.replacements.abandon(client, place, self.target.timeout).await?)
    }

    async fn types(&mut self, client: &Client) -> Result<Types, ClientError> {
        match self.tally.types {
            Some(types) => Ok(types),
            None => Ok(*self.tally.types.insert(Types::of(client, self.target.timeout).await?)),
        }
    }

    /// Whether the engine has a module for a type of Redis. If not, this says so once. A dry run
    /// assumes an engine with all modules that are at hand.
    async fn can_read(&mut self, name: &str) -> Result<bool, ClientError> {
        let Target { client, timeout, module_for, .. } = self.target;
        let (can_read, note) = match (client, module_for(name)) {
            (None, None) => (false, None),
            (None, Some(command)) => {
                (true, Some(format!("keys of type {} need a module; see: {command}", describe_type(name))))
            }
            (Some(client), command) => {
                if self.readable.is_none() {
                    self.readable = Some(modules::readable(client, *timeout).await?);
                }
                let can_read = self.readable.as_ref().is_some_and(|names| names.contains(name));
                let help = command.map(|command| format!("; to import them, first run: {command}")).unwrap_or_default();
                let note = || {
                    format!(
                        "the engine has no module for the type {}, so such keys are left out{help}",
                        describe_type(name)
                    )
                };
                (can_read, (!can_read).then(note))
            }
        };
        if let Some(note) = note.filter(|_| self.noted.len() < NAMED_MAX as usize && self.noted.insert(name.into())) {
            self.tally.note(&note);
        }
        Ok(can_read)
    }

    /// Whether the engine takes the values of a type in pieces. A dry run assumes so.
    async fn takes_pieces(&mut self, name: &str) -> Result<bool, ClientError> {
        let Some(client) = &self.target.client else { return Ok(true) };
        if self.with_steps.is_none() {
            self.with_steps = Some(modules::with_steps(client, self.target.timeout).await?);
        }
        Ok(self.with_steps.as_ref().is_some_and(|names| names.contains(name)))
    }

    async fn argument_bytes_max(&mut self, client: &Client) -> Result<usize, ClientError> {
        match self.argument_bytes_max {
            Some(bytes) => Ok(bytes),
            None => Ok(*self.argument_bytes_max.insert(argument_bytes_max(client, self.target.timeout).await?)),
        }
    }

    /// Handles a finished write. A piece that the engine rejects is skipped. Any other error ends
    /// the import.
    async fn on_done(&mut self, Done { place, result }: Done) -> Result<(), ImportError> {
        let (at, size) = self.in_flight.remove(&place).expect("a key with a write is in flight");
        if result.is_ok() && size.is_last {
            self.replacements.complete(&place);
        }
        match result {
            Ok(()) => self.tally.add(size),
            Err(error @ (ClientError::Rejected(_) | ClientError::Failed(_) | ClientError::Invalid(_))) => {
                let help = (self.target.advice)(&error).map(|help| format!(" ({help})")).unwrap_or_default();
                let database = if place.0 == 0 { String::new() } else { format!(" in database {}", place.0) };
                self.tally.refuse(at, &format!("{}{database}: {error}{help}", show(&place.1)));
                self.give_up(place, size).await?;
            }
            Err(
                error @ (ClientError::Unavailable(_)
                | ClientError::Timeout(_)
                | ClientError::Unknown(_)
                | ClientError::WatchFailed
                | ClientError::Auth(_)
                | ClientError::Conflict(_)
                | ClientError::AtRisk(_)
                | ClientError::Forbidden(_)
                | ClientError::Refused(_)
                | ClientError::ChangesGone { .. }
                | ClientError::Protocol(_)),
            ) => {
                return Err(ImportError::Stopped { unit: self.tally.unit, at, source: error });
            }
        }
        Ok(())
    }
}
