//! Runs `outboard bench` on a cluster.

use super::{KEYS, Load, Measured, VALUE_BYTES, WARMUP};
use crate::outboard::Cluster;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::time::Duration;

/// Writes a value to every key.
pub(super) fn fill(cluster: &Cluster) -> Result<()> {
    let keys = KEYS.to_string();
    let load =
        ["bench", "put", "--distribution", "sequential", "--requests", &keys, "--keys", &keys, "--clients", "256"];
    cluster.document(&load).map(drop)
}

/// Runs `outboard bench` with its default number of connections.
pub(super) fn measure(cluster: &Cluster, load: Load, duration: Duration) -> Result<Measured> {
    let operation = if load.is_get { "get" } else { "put" };
    let clients = load.clients.to_string();
    let keys = KEYS.to_string();
    let bytes = VALUE_BYTES.to_string();
    let duration = format!("{}s", duration.as_secs());
    let warmup = format!("{}s", WARMUP.as_secs());
    let document = cluster.document(&[
        "bench",
        operation,
        "--clients",
        &clients,
        "--keys",
        &keys,
        "--value-size",
        &bytes,
        "--duration",
        &duration,
        "--warmup",
        &warmup,
    ])?;
    let number = |value: &Value| value.as_f64().with_context(|| format!("a measurement is missing: {document}"));
    ensure!(document["durability"] == "sync", "the nodes do not sync: {document}");
    ensure!(document["missing"] == 0, "some gets found no value: {document}");
    let errors = document["errors"].as_object().context("`outboard bench` did not report errors")?;
    let latency = &document["latency_us"][operation];
    Ok(Measured {
        per_second: number(&document["requests_per_second"])?,
        p50_us: number(&latency["p50"])?,
        p99_us: number(&latency["p99"])?,
        errors: errors.values().filter_map(Value::as_u64).sum(),
    })
}
