//! Asks a server of a Redis Cluster which primary holds which slots.

use std::collections::BTreeMap;
use std::io;

use super::server::{Head, Server, Value, unexpected};
use super::url::Address;

pub(super) const SLOTS: u64 = 16_384;

/// The first and the last slot of each range, for each primary.
#[derive(Eq, PartialEq, Debug)]
pub(super) struct Shards(pub(super) BTreeMap<Address, Vec<(u64, u64)>>);

impl Shards {
    /// Returns `None` if the server at `asked` is not part of a cluster.
    pub(super) fn of(server: &mut Server, asked: &Address) -> io::Result<Option<Shards>> {
        let info = server.ask(["INFO", "cluster"])?.into_bytes().unwrap_or_default();
        let info = String::from_utf8_lossy(&info);
        if info.contains("cluster_enabled:0") {
            return Ok(None);
        }
        server.send(["CLUSTER", "SLOTS"]);
        let count = match server.begin()? {
            Head::Array(count @ ..=SLOTS) => count,
            Head::Whole(Value::Error(why)) => {
                // The user may lack the permission for both commands. These keys have different
                // slots.
                let probe = server.ask(["EXISTS", "a", "b"])?;
                let is_cluster = matches!(&probe, Value::Error(text) if text.starts_with("CROSSSLOT"));
                if is_cluster || info.contains("cluster_enabled:1") {
                    return Err(io::Error::other(format!("CLUSTER SLOTS does not list the shards: {why}")));
                }
                return Ok(None);
            }
            Head::Array(_) | Head::Whole(_) => return Err(unexpected("CLUSTER SLOTS")),
        };
        let mut shards = BTreeMap::<_, Vec<_>>::new();
        for _ in 0..count {
            let (primary, range) = parse_range(server.receive()?, asked).ok_or_else(|| unexpected("CLUSTER SLOTS"))?;
            shards.entry(primary).or_default().push(range);
        }
        shards.values_mut().for_each(|ranges| ranges.sort_unstable());
        Ok(Some(Shards(shards)))
    }

    /// The number of slots that no primary holds.
    pub(super) fn unassigned(&self) -> u64 {
        SLOTS.saturating_sub(self.0.values().flatten().map(|(first, last)| last - first + 1).sum())
    }
}

/// A range is its first and last slot, its primary, and its replicas.
fn parse_range(range: Value, asked: &Address) -> Option<(Address, (u64, u64))> {
    let mut range = range.into_array()?.into_iter();
    let (first, last) = (range.next()?.to_number()?, range.next()?.to_number()?);
    let mut primary = range.next()?.into_array()?.into_iter();
    // A server that does not know its own address leaves it out.
    let host = primary.next()?.into_bytes().filter(|host| (1..256).contains(&host.len()) && host != "?");
    let host = host.map_or_else(|| asked.host.clone(), |host| String::from_utf8_lossy(&host).into_owned());
    let port = primary.next()?.to_number()?.try_into().ok()?;
    (first <= last && last < SLOTS).then_some((Address { host, port }, (first, last)))
}
