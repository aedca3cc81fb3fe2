//! Reads a running Redis, with all of its databases and, if it is a cluster, all of its shards.
//!
//! Each server is asked for a snapshot (`replication`). One that gives none is read key by key
//! (`keys`), and must not change meanwhile (`writes`). `follow` also applies what comes after the
//! snapshot.

mod access;
mod collections;
mod databases;
pub(super) mod follow;
mod hash;
mod indexes;
mod info;
mod keys;
mod libraries;
mod replication;
mod rules;
mod server;
mod shards;
mod tls;
mod unseen;
mod url;
mod writes;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::collector::{Scope, now_ms};
use super::error::ImportError;
use super::sink::{Event, Omission, Sink, lock};
use crate::loss::Loss;
use access::Access;
use databases::Databases;
use follow::MissingCommand;
use info::{Database, Info, other_databases};
use keys::Keys;
use server::Server;
use shards::{SLOTS, Shards};
use tls::Tls;
pub use tls::TlsFiles;
use url::{Address, RedisUrl};
use writes::{Fingerprint, WriteCount};

/// Minimum time for which a server may be silent. One command on a large value can take long.
const TIMEOUT_MIN: Duration = Duration::from_secs(30);

/// A Redis that has accepted a connection.
pub struct Redis {
    access: Access,
    shards: Option<Shards>,
}

impl Redis {
    /// Connects to `redis[s]://[USER@]HOST[:PORT][/DATABASE]`, with the password in the environment
    /// variable `REDISCLI_AUTH`. `timeout` is the time for which a server may be silent; it is
    /// raised to 30 s. This blocks.
    pub fn connect(url: &str, tls: &TlsFiles, timeout: Duration) -> Result<Redis, ImportError> {
        let url: RedisUrl = url.parse().map_err(ImportError::Url)?;
        if tls.is_used() && !url.has_tls {
            return Err(ImportError::NoTls(url.address.to_string()));
        }
        let tls = url.has_tls.then(|| Tls::new(tls, &url.address.host)).transpose()?;
        let access = Access { url, tls, timeout: timeout.max(TIMEOUT_MIN) };
        let mut server = access.connect(&access.url.address).map_err(|error| access.unreachable(&error))?;
        let shards = Shards::of(&mut server, &access.url.address).map_err(|error| access.failure(&error))?;
        Ok(Redis { access, shards })
    }

    /// The `HOST:PORT` of the server.
    pub fn address(&self) -> String {
        self.access.url.address.to_string()
    }

    /// The number of keys in each database that the address leaves out, as far as the user may ask.
    /// This blocks.
    pub fn other_databases(&self) -> BTreeMap<u64, u64> {
        let (url, mut all) = (&self.access.url, BTreeMap::new());
        for address in self.primaries().into_iter().filter(|_| url.database.is_some()) {
            // The import itself reports a server that cannot be reached.
            let found = self.access.connect(address).and_then(|mut server| Databases::of(&mut server));
            let Databases { mut readable, denied, .. } = found.unwrap_or_default();
            readable.extend(denied);
            for (number, keys) in other_databases(&readable, url.database) {
                *all.entry(number).or_default() += keys;
            }
        }
        all
    }

    /// The commands in the statistics of the servers that are not among `commands`. Returns `None`
    /// if no server gives its statistics. This blocks.
    pub fn missing_commands(&self, commands: &[String]) -> Option<Vec<MissingCommand>> {
        // The import itself reports a server that cannot be reached.
        let ask = |address| Info::of(&mut self.access.connect(address).ok()?, "commandstats").ok()?;
        let statistics: Vec<Info> = self.primaries().into_iter().filter_map(ask).collect();
        (!statistics.is_empty()).then(|| follow::missing_in(&statistics, commands))
    }

    fn primaries(&self) -> Vec<&Address> {
        self.shards.as_ref().map_or(vec![&self.access.url.address], |shards| shards.0.keys().collect())
    }

    pub(super) fn read(self, scope: Scope, sink: &Sink) -> Result<(), ImportError> {
        let Redis { access, shards } = self;
        let url = &access.url;
        let scope = Scope { only: url.database.map(u64::from), ..scope };
        let mut reading = Reading { access: &access, scope, sink, count: 0 };
        let Some(shards) = shards else { return reading.read(&url.address).map_err(|error| access.failure(&error)) };
        for address in shards.0.keys() {
            if let Err(error) = reading.read(address) {
                sink.leave_out(Loss::Shards, format!("keys of the shard {address}: {}", access.describe(&error)));
            }
        }
        if let unassigned @ 1.. = shards.unassigned() {
            sink.leave_out(Loss::Shards, format!("any keys in the {unassigned} of {SLOTS} slots that no shard serves"));
        }
        let now = access.connect(&url.address).and_then(|mut server| Shards::of(&mut server, &url.address));
        if now.map_err(|error| access.failure(&error))? != Some(shards) {
            sink.leave_out(Loss::Writes, "any keys that have moved to another shard during the import");
        }
        Ok(())
    }
}

/// Reads the servers of a Redis, one after the other.
struct Reading<'a> {
    access: &'a Access,
    scope: Scope,
    sink: &'a Sink,
    /// The number of keys that were read one by one.
    count: u64,
}

impl Reading<'_> {
    fn read(&mut self, address: &Address) -> io::Result<()> {
        // Each step has its own connection, because a server may close those that are idle.
        let write_count = || self.access.connect(address).and_then(|mut server| WriteCount::of(&mut server));
        let before = write_count()?;
        let checked = replication::snapshot(self.access.connect(address)?)
            .and_then(|mut snapshot| snapshot.read(self.scope, &Sink::discarding()).map(|names| (snapshot, names)));
        match checked {
            Ok((mut snapshot, names)) => {
                self.sink.send(Event::ModuleTypes(names));
                snapshot.read(self.scope, self.sink)?;
            }
            Err(error) => return self.read_without_snapshot(address, &self.access.describe(&error)),
        }
        if before.zip(write_count().ok().flatten()).is_some_and(|(before, after)| after.shows_writes_since(&before)) {
            let advice = "stop its writers and import again, or use --follow";
            self.sink.leave_out(Loss::Writes, format!("what {address} has written after its snapshot; {advice}"));
        }
        Ok(())
    }

    /// `why` is the reason for which there is no snapshot.
    fn read_without_snapshot(&mut self, address: &Address, why: &str) -> io::Result<()> {
        self.sink.note(format!("{address} is read key by key, because it gives no usable snapshot: {why}"));
        let list_databases = || Databases::within(&mut self.access.connect(address)?, self.scope);
        // A write after this point is noticed, also if it is the first one in its database.
        let (before, began_ms) = (WriteCount::of(&mut self.access.connect(address)?)?, now_ms());
        let databases = list_databases()?;
        self.sink.send(Event::Foreseen(unseen::list(&mut self.access.connect(address)?, &databases, self.scope)?));

        indexes::read(self.access.connect(address)?, self.scope, self.sink)?;
        let mut server = self.access.connect(address)?;
        libraries::read(&mut server, self.sink)?;
        let [first, second] = [(); 2].map(|()| Arc::new(Mutex::new(Fingerprint::new(began_ms))));
        read_keys(&mut server, &databases, self.scope, &self.sink.observed_by(first.clone()), &mut self.count)?;
        if before.is_some() && WriteCount::of(&mut server)? == before {
            return Ok(());
        }
        let again = Sink::discarding().observed_by(second.clone());
        read_keys(&mut self.access.connect(address)?, &list_databases()?, self.scope, &again, &mut 0)?;
        if !lock(&first).matches(&lock(&second)) {
            self.sink.leave_out(
                Loss::Writes,
                format!(
                    "what has changed in {address} while it was read, so keys and elements may be missing or repeated; \
                 stop its writers and import again, or let it give a snapshot"
                ),
            );
        }
        Ok(())
    }
}

/// Reads the databases that the scope has, and names the others.
fn read_keys(server: &mut Server, databases: &Databases, scope: Scope, sink: &Sink, count: &mut u64) -> io::Result<()> {
    let listed = &databases.readable;
    let mut chosen = vec![(scope.only.unwrap_or(0), None)];
    for Database { number, keys, .. } in listed.iter().filter(|database| scope.only.is_none() && database.number > 0) {
        match scope.database(*number) {
            Some(target) => chosen.push((*number, target)),
            None => sink.send(Event::LeftOut(Omission::Database { number: *number, keys: *keys })),
        }
    }
    let mut keys = Keys::new(server, sink, scope.types, count);
    for (number, target) in chosen {
        keys.read(number, target)?;
        let hashes = listed.iter().find(|database| database.number == number).map_or(0, |it| it.expiring_hashes);
        if hashes > 0 && keys.lacks_field_expiries() {
            let what = format!("the expiries of fields in {hashes} hashes of database {number}");
            sink.leave_out(Loss::Expiries, format!("{what}, because HPEXPIRETIME is refused; those fields stay"));
        }
    }
    if !databases.are_listed && keys.are_field_expiries_denied() {
        sink.leave_out(Loss::Expiries, "any expiries of hash fields, because this user may not run HPEXPIRETIME");
    }
    Ok(())
}
