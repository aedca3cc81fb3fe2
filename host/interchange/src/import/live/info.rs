//! What the command INFO says about a server.

use std::io;

use super::server::Server;

/// A section of INFO: lines such as `role:master`.
pub(super) struct Info(String);

impl Info {
    /// Returns `None` if the server lacks or forbids the command.
    pub(super) fn of(server: &mut Server, section: &str) -> io::Result<Option<Info>> {
        let text = server.ask(["INFO", section])?.into_bytes();
        Ok(text.map(|text| Info(String::from_utf8_lossy(&text).into_owned())))
    }

    /// Like [`Info::of`], for a task that needs the answer.
    pub(super) fn required(server: &mut Server, section: &str) -> io::Result<Info> {
        Info::of(server, section)?.ok_or_else(|| io::Error::other("the server or its user lacks the command INFO"))
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }

    /// The databases in the section `keyspace`. Those without keys are missing.
    pub(super) fn databases(&self) -> Vec<Database> {
        self.0.lines().filter_map(Database::parse).collect()
    }
}

/// A line of INFO, such as `db3:keys=2,expires=0,avg_ttl=0,subexpiry=1`.
pub(super) struct Database {
    pub(super) number: u64,
    pub(super) keys: u64,
    /// The number of hashes with fields that expire.
    pub(super) expiring_hashes: u64,
}

impl Database {
    fn parse(line: &str) -> Option<Database> {
        let (number, counters) = line.strip_prefix("db")?.split_once(':')?;
        let counter = |name: &str| counters.split(',').find_map(|counter| counter.strip_prefix(name)?.parse().ok());
        let expiring_hashes = counter("subexpiry=").or(counter("keys_with_volatile_items=")).unwrap_or(0);
        Some(Database { number: number.parse().ok()?, keys: counter("keys=")?, expiring_hashes })
    }
}
