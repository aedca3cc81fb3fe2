//! The measured rate of false positives.

use crate::client::{count, engine, items, send};

const PROBES: usize = 40_000;

/// Fills a filter, and returns the share of other items that it claims to have.
fn measure(parameters: &str, added: usize) -> f64 {
    let engine = &mut engine();
    send(engine, &format!("BF.RESERVE k {parameters}"), &[]).expect("valid parameters");
    let added = items("in", added);
    count(engine, "BF.MADD k", &added);
    assert_eq!(count(engine, "BF.MEXISTS k", &added), added.len(), "{parameters} has lost an item");
    count(engine, "BF.MEXISTS k", &items("out", PROBES)) as f64 / PROBES as f64
}

/// The expected rate of these filters is close to the promised one, so chance gets a margin of
/// three standard deviations.
fn assert_near_limit(measured: f64, promised: f64) {
    let margin = 3.0 * (promised / PROBES as f64).sqrt();
    assert!(promised / 2.0 < measured && measured < promised + margin, "{measured} instead of {promised}");
}

#[test]
fn a_scaling_filter_stays_below_its_error_rate_at_its_capacity() {
    for rate in [0.1, 0.01, 0.001] {
        let measured = measure(&format!("{rate} 5000"), 5000);
        assert!(0.0 < measured && measured < rate, "{measured} instead of {rate}");
    }
}

#[test]
fn a_full_filter_that_does_not_scale_has_its_error_rate() {
    for rate in [0.01, 0.001] {
        assert_near_limit(measure(&format!("{rate} 5000 NONSCALING"), 5000), rate);
    }
}

#[test]
fn a_filter_keeps_its_error_rate_while_it_scales() {
    assert_near_limit(measure("0.01 500", 15_500), 0.01);
    assert_near_limit(measure("0.01 1000 EXPANSION 1", 6000), 0.01);
    assert_near_limit(measure("0.002 200 EXPANSION 4", 17_000), 0.002);
}
