//! The loads: the tests of redis-benchmark, and BullMQ.

use super::KEYS;

/// Parameters of redis-benchmark.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug)]
pub(super) struct Load {
    /// Name of the test in redis-benchmark, or `bullmq`.
    pub(super) test: &'static str,
    pub(super) pipeline: u32,
    /// Factor for the number of requests, so that all measurements take about the same time.
    pub(super) times: u64,
    /// The command of a test that writes.
    pub(super) write: Option<&'static str>,
    /// Number of values that `__rand_int__` can have.
    pub(super) range: u64,
}

const fn write(test: &'static str, command: &'static str) -> Load {
    Load { test, pipeline: 1, times: 1, write: Some(command), range: KEYS }
}

pub(super) const SET: Load = write("set", "SET key:__rand_int__ VXK");
pub(super) const GET: Load = Load { test: "get", pipeline: 1, times: 2, write: None, range: KEYS };
pub(super) const PIPELINED_SET: Load = Load { pipeline: 16, times: 5, ..SET };
pub(super) const PIPELINED_GET: Load = Load { pipeline: 16, times: 15, ..GET };
pub(super) const LPUSH: Load = write("lpush", "LPUSH mylist VXK");
pub(super) const RPOP: Load = write("rpop", "RPOP mylist");
/// The range is the largest that the client accepts, so that practically every member is new.
const SADD: Load = Load { range: i32::MAX as u64, ..write("sadd", "SADD myset element:__rand_int__") };
pub(super) const ZADD: Load = write("zadd", "ZADD myzset __rand_int__ element:__rand_int__");
pub(super) const BULLMQ: Load = Load { test: "bullmq", pipeline: 1, times: 1, write: None, range: KEYS };

/// The measurements of a round. RPOP takes what LPUSH has added.
pub(super) const LOADS: [Load; 12] = [
    SET,
    GET,
    PIPELINED_SET,
    PIPELINED_GET,
    write("incr", "INCR counter:__rand_int__"),
    write(
        "mset",
        "MSET key:__rand_int__ VXK key:__rand_int__ VXK key:__rand_int__ VXK key:__rand_int__ VXK key:__rand_int__ VXK \
         key:__rand_int__ VXK key:__rand_int__ VXK key:__rand_int__ VXK key:__rand_int__ VXK key:__rand_int__ VXK",
    ),
    LPUSH,
    RPOP,
    write("hset", "HSET myhash element:__rand_int__ VXK"),
    SADD,
    ZADD,
    BULLMQ,
];

impl Load {
    /// The name that chooses only this load in `--tests`.
    pub(super) fn name(self) -> String {
        if self.is_set_or_get() { format!("{}:{}", self.test, self.pipeline) } else { self.test.to_owned() }
    }

    /// Whether a word of `--tests` chooses this load. A test includes its pipelined load.
    pub(super) fn is_named(self, word: &str) -> bool {
        word == self.test || word == self.name()
    }

    pub(super) fn is_set_or_get(self) -> bool {
        ["set", "get"].contains(&self.test)
    }

    pub(super) fn is_get(self) -> bool {
        self.test == GET.test
    }

    pub(super) fn needs_only_strings(self) -> bool {
        self.is_set_or_get() || ["incr", "mset"].contains(&self.test)
    }

    pub(super) fn title(self) -> String {
        let name = if self == BULLMQ { "BullMQ".to_owned() } else { self.test.to_uppercase() };
        if self.pipeline == 1 { name } else { format!("{name} -P {}", self.pipeline) }
    }
}
