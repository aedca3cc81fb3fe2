//! The loads: the tests of redis-benchmark, and BullMQ.

/// Parameters of redis-benchmark.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(super) struct Load {
    /// Name of the test in redis-benchmark, or `bullmq`.
    pub(super) test: &'static str,
    pub(super) pipeline: u32,
    /// Factor for the number of requests, so that all measurements take about the same time.
    pub(super) times: u64,
    /// The command of a test that writes, for peers that need a wait after it.
    pub(super) write: Option<&'static str>,
}

const fn write(test: &'static str, command: &'static str) -> Load {
    Load { test, pipeline: 1, times: 1, write: Some(command) }
}

pub(super) const SET: Load = write("set", "SET key:__rand_int__ VXK");
pub(super) const GET: Load = Load { test: "get", pipeline: 1, times: 2, write: None };
pub(super) const PIPELINED_SET: Load = Load { pipeline: 16, times: 5, ..SET };
pub(super) const PIPELINED_GET: Load = Load { pipeline: 16, times: 15, ..GET };
pub(super) const BULLMQ: Load = Load { test: "bullmq", pipeline: 1, times: 1, write: None };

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
    write("lpush", "LPUSH mylist VXK"),
    write("rpop", "RPOP mylist"),
    write("hset", "HSET myhash element:__rand_int__ VXK"),
    write("sadd", "SADD myset element:__rand_int__"),
    write("zadd", "ZADD myzset __rand_int__ element:__rand_int__"),
    BULLMQ,
];

impl Load {
    pub(super) fn is_set_or_get(self) -> bool {
        ["set", "get"].contains(&self.test)
    }

    pub(super) fn needs_only_strings(self) -> bool {
        self.is_set_or_get() || ["incr", "mset"].contains(&self.test)
    }

    pub(super) fn title(self) -> String {
        let name = if self == BULLMQ { "BullMQ".to_owned() } else { self.test.to_uppercase() };
        if self.pipeline == 1 { name } else { format!("{name} -P {}", self.pipeline) }
    }
}
