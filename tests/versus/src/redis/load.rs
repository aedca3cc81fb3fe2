//! The loads: the commands of redis-benchmark's tests, BullMQ, and SETs on more data.

use super::data::Data;
use super::peer::Peer;

/// Stands for a random number with as many digits.
pub(super) const NUMBER: &str = "############";
/// Stands for a value of 1 KB.
pub(super) const LONG_VALUE: &str = "<value>";

#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct Load {
    pub(crate) title: &'static str,
    /// The first words of the command.
    pub(super) head: &'static str,
    /// The words for one key or element, each after a space.
    pub(super) item: &'static str,
    /// Number of items in a command.
    pub(super) items: usize,
    pub(super) pipeline: usize,
    /// Number of values that [`NUMBER`] can have.
    pub(super) range: u64,
    /// What the servers have before the load.
    pub(super) data: Data,
}

const fn load(title: &'static str, head: &'static str, item: &'static str) -> Load {
    Load { title, head, item, items: 1, pipeline: 1, range: Data::FewKeys.keys(), data: Data::FewKeys }
}

pub(crate) const SET: Load = load("SET", "SET", " key:############ VXK");
pub(crate) const GET: Load = load("GET", "GET", " key:############");
pub(super) const PIPELINED_SET: Load = Load { title: "SET -P 16", pipeline: 16, ..SET };
pub(super) const PIPELINED_GET: Load = Load { title: "GET -P 16", pipeline: 16, ..GET };
pub(super) const LPUSH: Load = load("LPUSH", "LPUSH mylist", " VXK");
pub(super) const RPOP: Load = load("RPOP", "RPOP mylist", "");
/// The value varies, because a server can skip a write that leaves a field as it is.
pub(super) const HSET: Load = load("HSET", "HSET myhash", " element:############ ############");
/// The range is so large that practically every member is new.
const SADD: Load = Load { range: i32::MAX as u64, ..load("SADD", "SADD myset", " element:############") };
pub(super) const ZADD: Load = load("ZADD", "ZADD myzset", " ############ element:############");
/// It has a client of its own.
pub(super) const BULLMQ: Load = load("BullMQ", "", "");
pub(super) const SET_OF_MANY: Load = SET.on(Data::ManyKeys, "SET, 3 million keys");
pub(super) const PIPELINED_SET_OF_MANY: Load = PIPELINED_SET.on(Data::ManyKeys, "SET -P 16, 3 million keys");
pub(super) const PIPELINED_LONG_SET: Load =
    Load { item: " key:############ <value>", ..PIPELINED_SET.on(Data::LongValues, "SET -P 16, 1 KB") };

/// The loads that add no keys come first, so that they meet the same data as in `distant`. Those
/// whose data grows with the speed of the server are the last of their data set.
pub(super) const LOADS: [Load; 15] = [
    SET,
    GET,
    PIPELINED_SET,
    PIPELINED_GET,
    Load { items: 10, ..load("MSET", "MSET", SET.item) },
    HSET,
    ZADD,
    BULLMQ,
    load("INCR", "INCR", " counter:############"),
    LPUSH,
    RPOP,
    SADD,
    SET_OF_MANY,
    PIPELINED_SET_OF_MANY,
    PIPELINED_LONG_SET,
];

impl Load {
    /// The same commands for all keys of another data set.
    const fn on(self, data: Data, title: &'static str) -> Load {
        Load { title, range: data.keys(), data, ..self }
    }

    /// The name that chooses only this load in `--tests`.
    pub(super) fn name(self) -> String {
        if !self.is_set_or_get() {
            return self.title.to_lowercase();
        }
        format!("{}{}:{}", self.head.to_lowercase(), self.data.suffix(), self.pipeline)
    }

    /// Whether a word of `--tests` chooses this load. A test includes its pipelined load.
    pub(super) fn is_named(self, word: &str) -> bool {
        word == self.name() || self.name().split(':').next() == Some(word)
    }

    /// Whether a server takes part in this load.
    pub(crate) fn suits(self, peer: Peer) -> bool {
        match peer {
            // These are left out where each further server takes long to fill.
            Peer::ValkeyThreaded | Peer::RaftKv | Peer::Redis if self.data != Data::FewKeys => false,
            Peer::Outboard | Peer::OtherBuild(_) | Peer::RedisSynced => true,
            Peer::Leased => self.is_get(),
            // BullMQ does not wait for replicas.
            Peer::Valkey | Peer::ValkeyThreaded | Peer::Kvrocks => self != BULLMQ,
            Peer::ValkeySeparateWait => self != BULLMQ && !self.is_get(),
            Peer::RaftKv | Peer::Redis => self.is_set_or_get(),
            Peer::Etcd => false,
        }
    }

    pub(crate) fn is_get(self) -> bool {
        self.head == GET.head
    }

    fn is_set_or_get(self) -> bool {
        self.head == SET.head || self.is_get()
    }
}
