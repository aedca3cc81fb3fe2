//! What the command INFO says about a server.

use std::collections::BTreeMap;
use std::io;
use std::str::FromStr;

use super::server::{Server, Value, unexpected};
use super::url::Address;

/// A section of INFO: lines such as `role:master`.
#[derive(Default)]
pub(super) struct Info(String);

impl From<String> for Info {
    fn from(text: String) -> Info {
        Info(text)
    }
}

impl Info {
    /// Returns `None` if the server lacks or forbids the command.
    pub(super) fn of(server: &mut Server, section: &str) -> io::Result<Option<Info>> {
        let text = server.ask(["INFO", section])?.into_bytes();
        Ok(text.map(|text| Info(String::from_utf8_lossy(&text).into_owned())))
    }

    /// Like [`Info::of`], for a task that needs the answer.
    pub(super) fn required(server: &mut Server, section: &str) -> io::Result<Info> {
        match server.ask(["INFO", section])? {
            Value::Bytes(text) => Ok(Info(String::from_utf8_lossy(&text).into_owned())),
            Value::Error(why) => Err(io::Error::other(format!("the server refuses INFO: {why}"))),
            Value::Integer(_) | Value::Nil | Value::Array(_) | Value::TooLong => Err(unexpected("INFO")),
        }
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }

    /// The databases in the section `keyspace`. Those without keys are missing.
    pub(super) fn databases(&self) -> Vec<Database> {
        self.0.lines().filter_map(Database::parse).collect()
    }

    /// The primary, if this section `replication` is that of a replica.
    pub(super) fn primary(&self) -> Option<Address> {
        Some(Address { host: self.get("master_host")?.to_owned(), port: self.get("master_port")?.parse().ok()? })
    }

    /// The `HOST:PORT` of the primary, unless that is an import, which has no port.
    pub(super) fn successor(&self) -> Option<String> {
        self.primary().filter(|primary| primary.port != 0).map(|primary| primary.to_string())
    }

    /// The replicas in the section `replication`, without imports.
    pub(super) fn replicas(&self) -> Vec<Address> {
        let parse = |line: &str| {
            let (number, fields) = line.strip_prefix("slave")?.split_once(':')?;
            let port = number.parse::<u32>().ok().and(field(fields, "port="))?;
            (port != 0).then_some(Address { host: field(fields, "ip=")?, port })
        };
        self.0.lines().filter_map(parse).collect()
    }

    /// For each command in the section `commandstats`, the number of calls without an error.
    pub(super) fn successful_calls(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.lines().filter_map(|line| {
            let (name, fields) = line.strip_prefix("cmdstat_")?.split_once(':')?;
            let calls: u64 = field(fields, "calls=")?;
            Some((name, calls.saturating_sub(field(fields, "failed_calls=").unwrap_or(0))))
        })
    }
}

/// Finds a value in a list such as `keys=2,expires=0`. The name ends with `=`.
fn field<T: FromStr>(fields: &str, name: &str) -> Option<T> {
    fields.split(',').find_map(|field| field.strip_prefix(name)?.parse().ok())
}

/// A line of INFO, such as `db3:keys=2,expires=0,avg_ttl=0,subexpiry=1`.
pub(super) struct Database {
    pub(super) number: u64,
    pub(super) keys: u64,
    /// The number of hashes with fields that expire.
    pub(super) expiring_hashes: u64,
}

/// The number of keys in each database that an address leaves out by naming the database `only`.
pub(super) fn other_databases(listed: &[Database], only: Option<u32>) -> BTreeMap<u64, u64> {
    let others = listed.iter().filter(|database| only.is_some_and(|only| database.number != u64::from(only)));
    others.filter(|database| database.keys > 0).map(|database| (database.number, database.keys)).collect()
}

impl Database {
    fn parse(line: &str) -> Option<Database> {
        let (number, counters) = line.strip_prefix("db")?.split_once(':')?;
        let counter = |name: &str| field(counters, name);
        let expiring_hashes = counter("subexpiry=").or(counter("keys_with_volatile_items=")).unwrap_or(0);
        Some(Database { number: number.parse().ok()?, keys: counter("keys=")?, expiring_hashes })
    }
}
