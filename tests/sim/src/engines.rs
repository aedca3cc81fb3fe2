//! The engines of the simulated clusters. They are compiled once per process and shared by all
//! simulations; only their instances are separate.

use anyhow::{Context, Result};
use outboard_sandbox::{Component, Limits, Sandbox};
use outboard_wire::command::Digest;
use std::sync::Arc;
use std::time::Duration;

/// The sandbox and the compiled engines.
#[derive(Clone)]
pub struct Engines {
    /// Runs the engines.
    pub sandbox: Sandbox,
    /// The default engine.
    pub kv: Arc<Component>,
    /// An engine with fewer commands.
    pub kv_basic: Arc<Component>,
    /// An engine that fails on command. It has queues.
    pub chaos: Arc<Component>,
    /// An engine for which the tables have to be converted. It has queues too.
    pub chaos_2: Arc<Component>,
    /// `chaos-2` with conversions that lose or change records.
    pub faulty: Vec<Arc<Component>>,
}

impl Engines {
    /// Compiles the engines.
    pub fn compile() -> Result<Engines> {
        let limits = Limits {
            // Enough for every command that should succeed, but low, because commands that exhaust
            // it cost real time.
            apply_fuel: 8_000_000,
            open_fuel: 10_000_000,
            memory_bytes_max: 8 << 20,
            // Real time must not affect the result.
            query_timeout: Duration::from_secs(24 * 60 * 60),
            ..Limits::default()
        };
        let sandbox = outboard_test_engines::sandbox_with(limits);
        let admit = |bytes: &[u8], name| {
            outboard_test_engines::admit(&sandbox, bytes).with_context(|| format!("the sandbox rejects engine {name}"))
        };
        Ok(Engines {
            kv: admit(outboard_embedded::KV, "kv")?,
            kv_basic: admit(outboard_embedded::KV_BASIC, "kv-basic")?,
            chaos: admit(outboard_test_engines::CHAOS, "chaos")?,
            chaos_2: admit(outboard_test_engines::CHAOS_2, "chaos-2")?,
            faulty: Result::from_iter(
                [b"skips.", b"drops.", b"swaps."]
                    .map(|fault| admit(&outboard_test_engines::misbehaving(fault), "chaos-2")),
            )?,
            sandbox,
        })
    }

    /// Returns all engines whose conversions are correct.
    pub fn all(&self) -> [&Arc<Component>; 4] {
        [&self.kv, &self.kv_basic, &self.chaos, &self.chaos_2]
    }

    /// Returns the engine with this digest.
    pub fn find(&self, digest: &Digest) -> Option<&Arc<Component>> {
        self.all().into_iter().chain(&self.faulty).find(|component| component.digest().0 == digest.0)
    }
}
