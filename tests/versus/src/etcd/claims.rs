//! Performance targets, compared with the measurements.

use super::report::Medians;

/// A target and its result.
pub(super) struct Claim {
    pub(super) text: String,
    pub(super) value: f64,
    pub(super) limit: f64,
    pub(super) is_met: bool,
}

/// Minimum throughput, as a multiple of etcd's.
const RATIO_MIN: f64 = 5.0;
/// Maximum latency, as a multiple of one sync plus two round trips.
const LATENCY_MAX: f64 = 2.2;

/// Compares the measurements with the targets.
pub(super) fn check(medians: &Medians) -> Vec<Claim> {
    let at_least = |text: &str, value: f64| Claim {
        text: format!("throughput of {text}, as a multiple of etcd's"),
        value,
        limit: RATIO_MIN,
        is_met: value >= RATIO_MIN,
    };
    let baseline_us = medians.baseline.sync_us + 2.0 * medians.baseline.round_trip_us;
    let latency = medians.loads[3].outboard.p50_us / baseline_us;
    vec![
        at_least("puts with 50 clients", medians.loads[0].ratio),
        at_least("puts with 256 clients", medians.loads[1].ratio),
        at_least("gets with 50 clients", medians.loads[2].ratio),
        Claim {
            text: "median latency of a put with one client, as a multiple of one sync plus two round trips".to_owned(),
            value: latency,
            limit: LATENCY_MAX,
            is_met: latency <= LATENCY_MAX,
        },
    ]
}
