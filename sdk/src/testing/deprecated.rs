//! The names of release cf07655, for tests that were written against it.
#![allow(deprecated, reason = "this module defines the deprecated items")]

use std::ops::{Deref, DerefMut};

use super::{TestEngine, continue_script, no_way_back, run_script};
use crate::engine::Engine;

/// A [`TestEngine`] whose [`Bench::upgrade`] compares only the numbers of layouts.
#[deprecated(note = "use `TestEngine`")]
pub struct Bench(TestEngine);

impl Bench {
    /// Creates an engine with empty tables.
    pub fn new(engine: &'static Engine) -> Bench {
        Bench(TestEngine::new(engine))
    }

    /// Lets another engine use the tables as they are. A cluster also compares the names of the
    /// layouts, as [`TestEngine::upgrade`] does.
    ///
    /// # Panics
    ///
    /// Panics if the engine does not read the schema of the tables.
    pub fn upgrade(&mut self, engine: &'static Engine) {
        let schema = self.0.engine.schema;
        let reads = engine.schema == schema || engine.reads_schemas.contains(&schema);
        assert!(reads, "{} does not read schema {schema}", engine.name);
        self.0.engine = engine;
        self.0.previous = no_way_back();
        self.0.repeats_writes = false;
    }
}

impl Deref for Bench {
    type Target = TestEngine;

    fn deref(&self) -> &TestEngine {
        &self.0
    }
}

impl DerefMut for Bench {
    fn deref_mut(&mut self) -> &mut TestEngine {
        &mut self.0
    }
}

/// The same as [`run_script`].
#[deprecated(note = "use `run_script`")]
pub fn script(engine: &'static Engine, story: &str) -> Bench {
    Bench(run_script(engine, story))
}

/// The same as [`continue_script`].
#[deprecated(note = "use `continue_script`")]
pub fn play(bench: &mut Bench, story: &str) {
    continue_script(bench, story);
}
