//! The two ways to run the engine: within the limits of the SDK's test bench, or without any.

use outboard_sdk::testing::{MemoryTables, TestEngine};
use outboard_sdk::{Context, Moment, Random};
use redis_engine::ENGINE;

/// The engine with its tables and its clock.
pub(crate) trait Runner {
    /// Creates an engine with empty tables, whose clock stands at this time or later.
    fn at(now_ms: u64) -> Self;
    fn apply(&mut self, words: &[Vec<u8>]) -> Result<Vec<u8>, String>;
    fn context_mut(&mut self) -> &mut Context;
    fn tables(&self) -> &MemoryTables;
    fn now_ms(&self) -> u64;
}

impl Runner for TestEngine {
    fn at(now_ms: u64) -> TestEngine {
        let mut engine = TestEngine::new(&ENGINE);
        engine.advance_ms(now_ms.saturating_sub(engine.now_ms()));
        engine
    }

    fn apply(&mut self, words: &[Vec<u8>]) -> Result<Vec<u8>, String> {
        self.call(words)
    }

    fn context_mut(&mut self) -> &mut Context {
        TestEngine::context_mut(self)
    }

    fn tables(&self) -> &MemoryTables {
        TestEngine::tables(self)
    }

    fn now_ms(&self) -> u64 {
        TestEngine::now_ms(self)
    }
}

/// Passes arguments and replies of any length. Only the tables limit their records.
#[derive(Default)]
pub(crate) struct Unlimited {
    tables: MemoryTables,
    context: Context,
    moment: Moment,
}

impl Unlimited {
    pub(crate) fn advance_ms(&mut self, by: u64) {
        self.moment.time_ms += by;
    }
}

impl Runner for Unlimited {
    fn at(now_ms: u64) -> Unlimited {
        Unlimited { moment: Moment { time_ms: now_ms, ..Moment::default() }, ..Unlimited::default() }
    }

    fn apply(&mut self, words: &[Vec<u8>]) -> Result<Vec<u8>, String> {
        self.moment.index += 1;
        self.moment.seed = Random::new(self.moment.index).next_u64();
        self.tables.begin();
        let reply = ENGINE.apply_in(&mut self.tables, self.moment, self.context, words.to_vec());
        match reply {
            Ok(_) => self.tables.keep(),
            Err(_) => self.tables.discard(),
        }
        reply.map_err(|error| error.text().to_owned())
    }

    fn context_mut(&mut self) -> &mut Context {
        &mut self.context
    }

    fn tables(&self) -> &MemoryTables {
        &self.tables
    }

    fn now_ms(&self) -> u64 {
        self.moment.time_ms
    }
}
