//! Reads a running Redis, with all of its databases and, if it is a cluster, all of its shards.

mod collections;
mod keys;
mod server;
mod shards;
mod tls;
mod url;

use std::io::{self, ErrorKind};
use std::time::Duration;

use super::collector::Scope;
use super::error::{ImportError, Stage};
use super::sink::{Event, Omission, Sink};
use crate::encoding::show;
use crate::types::Types;
use keys::Keys;
use server::{Server, Value};
use shards::{SLOTS, Shards};
use tls::Tls;
pub use tls::TlsFiles;
use url::{Address, RedisUrl};

/// Minimum time for which a server may be silent. One command on a large value can take long.
const TIMEOUT_MIN: Duration = Duration::from_secs(30);

/// How to reach the servers of a Redis.
struct Access {
    url: RedisUrl,
    tls: Option<Tls>,
    timeout: Duration,
}

impl Access {
    /// Connects and logs in. The password is that of the environment variable `REDISCLI_AUTH`.
    fn connect(&self, address: &Address) -> io::Result<Server> {
        let mut server = Server::connect(address, self.tls.as_ref(), self.timeout)?;
        if let Some(password) = std::env::var("REDISCLI_AUTH").ok().filter(|password| !password.is_empty()) {
            server.call(["AUTH"].into_iter().chain(self.url.user.as_deref()).chain([password.as_str()]))?;
        }
        // Without this, a missing password would be noticed only after the import has begun.
        server.call(["PING"])?;
        Ok(server)
    }

    fn describe(&self, error: &io::Error) -> String {
        if [ErrorKind::WouldBlock, ErrorKind::TimedOut].contains(&error.kind()) {
            format!("the server has not answered for {:.2} s", self.timeout.as_secs_f64())
        } else if error.kind() == ErrorKind::UnexpectedEof {
            "the server has closed the connection".to_owned()
        } else {
            error.to_string()
        }
    }

    fn failure_at(&self, stage: Stage, error: &io::Error) -> ImportError {
        ImportError::Redis { url: self.url.to_string(), stage, reason: self.describe(error) }
    }

    fn failure(&self, error: &io::Error) -> ImportError {
        self.failure_at(Stage::Read, error)
    }

    fn unreachable(&self, error: &io::Error) -> ImportError {
        let stage = match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            Some(rustls::Error::InvalidCertificate(_)) => Stage::Certificate,
            Some(_) => Stage::Handshake,
            None => Stage::Connect,
        };
        self.failure_at(stage, error)
    }
}

/// A Redis that has accepted a connection.
pub struct Redis {
    access: Access,
    server: Server,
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
        Ok(Redis { access, server, shards })
    }

    pub(super) fn read(self, scope: Scope, sink: &Sink) -> Result<(), ImportError> {
        let Redis { access, mut server, shards } = self;
        let url = &access.url;
        name_functions(&mut server, sink).map_err(|error| access.failure(&error))?;
        let mut count = 0;
        let Some(shards) = shards else {
            return read_server(&mut server, url, scope, sink, &mut count).map_err(|error| access.failure(&error));
        };
        drop(server);
        for address in shards.0.keys() {
            let read =
                access.connect(address).and_then(|mut shard| read_server(&mut shard, url, scope, sink, &mut count));
            if let Err(error) = read {
                sink.leave_out(format!("keys of the shard {address}: {}", access.describe(&error)));
            }
        }
        if let unassigned @ 1.. = shards.unassigned() {
            sink.leave_out(format!("any keys in the {unassigned} of {SLOTS} slots that no shard serves"));
        }
        let now = access.connect(&url.address).and_then(|mut server| Shards::of(&mut server, &url.address));
        if now.map_err(|error| access.failure(&error))? != Some(shards) {
            sink.leave_out("any keys that have moved to another shard during the import");
        }
        Ok(())
    }
}

fn name_functions(server: &mut Server, sink: &Sink) -> io::Result<()> {
    // Servers before version 7 have no functions, and answer with an error.
    for library in server.ask(["FUNCTION", "LIST"])?.into_array().unwrap_or_default() {
        let name = library.field("library_name").and_then(Value::to_word).unwrap_or_default();
        sink.leave_out(format!("the function library {}", show(&name)));
    }
    Ok(())
}

/// Reads the database that the address names, or all that the scope has, and names the others.
fn read_server(server: &mut Server, url: &RedisUrl, scope: Scope, sink: &Sink, count: &mut u64) -> io::Result<()> {
    let info = server.ask(["INFO", "keyspace"])?.into_bytes();
    if info.is_none() && url.database.is_none() {
        return Err(io::Error::other(format!("INFO does not list the databases; name one, as in {url}/0")));
    }
    let listed: Vec<_> =
        String::from_utf8_lossy(&info.unwrap_or_default()).lines().filter_map(Database::parse).collect();
    let first = url.database.map_or(0, u64::from);
    let mut chosen = vec![(first, None)];
    for Database { number, keys, .. } in listed.iter().filter(|database| url.database.is_none() && database.number > 0)
    {
        match scope.database(*number) {
            Some(target) => chosen.push((*number, target)),
            None => sink.send(Event::LeftOut(Omission::Database { number: *number, keys: *keys })),
        }
    }
    let mut keys = Keys::new(server, sink, scope.types, count);
    for (number, target) in chosen {
        keys.read(number, target)?;
        let hashes = listed.iter().find(|database| database.number == number).map_or(0, |it| it.expiring_hashes);
        if hashes > 0 && scope.types == Types::All {
            sink.leave_out(format!(
                "the expiries of fields in {hashes} hashes of database {number}; those fields stay"
            ));
        }
    }
    Ok(())
}

/// A line of INFO, such as `db3:keys=2,expires=0,avg_ttl=0,subexpiry=1`.
struct Database {
    number: u64,
    keys: u64,
    /// The number of hashes with fields that expire.
    expiring_hashes: u64,
}

impl Database {
    fn parse(line: &str) -> Option<Database> {
        let (number, counters) = line.strip_prefix("db")?.split_once(':')?;
        let counter = |name: &str| counters.split(',').find_map(|counter| counter.strip_prefix(name)?.parse().ok());
        let expiring_hashes = counter("subexpiry=").or(counter("keys_with_volatile_items=")).unwrap_or(0);
        Some(Database { number: number.parse().ok()?, keys: counter("keys=")?, expiring_hashes })
    }
}
