//! What commands cost while many expired keys or fields are still stored.

use outboard_sandbox::{Applier, Moment, Outcome};
use outboard_store::Transaction;
use outboard_wire::entry_limits::EntryLimits;
use outboard_wire::limits::{PRICE_FACTOR, SHORT_ENTRY_FUEL_MAX};

use crate::common;

const KEYS: u64 = 6_000;

/// Runs a command at a time in milliseconds, and returns its reply and its fuel.
fn run(applier: &mut Applier, txn: &mut Transaction, time_ms: u64, line: &str) -> (String, u64) {
    // With this seed, a write does not sweep.
    let at = Moment { index: 1, time_ms, seed: 1 };
    let outcome = applier.apply(txn, at, &common::words(line)).expect("no fault");
    txn.commit_command();
    let Outcome::Reply(reply) = outcome else { panic!("{line}: {outcome:?}") };
    (String::from_utf8_lossy(&reply).into_owned(), applier.fuel_spent())
}

/// Holds for `kv` and for `redis`.
pub(crate) fn a_backlog_of_expired_keys_is_cheap(applier: Applier) {
    let (applier, txn) = (&mut applier.with_limits(Some(EntryLimits::default().short())), &mut common::transaction());
    (0..KEYS).for_each(|key| drop(run(applier, txn, 0, &format!("SET key:{key} value PXAT 10"))));
    // A lookup alone costs 6,000 units before the factor.
    let search_max = KEYS * (PRICE_FACTOR * 800 + 2_500);
    for (write, reply, fuel_max) in [
        ("DEL none", "_\r\n", search_max),
        ("SET key:5000+ x", "$9\r\nkey:5000+\r\n", search_max),
        ("SET key:5000+ x PXAT 99", "$9\r\nkey:5000+\r\n", search_max / 10),
    ] {
        run(applier, txn, 20, write);
        for time_ms in 20..24 {
            let found = run(applier, txn, time_ms, "RANDOMKEY");
            assert!(found.0 == reply && found.1 <= fuel_max, "after {write}: {found:?}");
        }
    }
    let steps = sweep_until_100(applier, txn);
    assert!(steps <= KEYS / 400, "{steps} steps");
}

/// A hash has this many expired fields beside a few others, and then many hashes have one each.
pub(crate) fn a_backlog_of_expired_fields_is_cheap(applier: Applier, fields: u64) {
    let (applier, txn) = (&mut applier.with_limits(Some(EntryLimits::default().short())), &mut common::transaction());
    for batch in 0..fields / 100 {
        let pairs: String = (0..100).map(|number| format!(" field:{batch}:{number} value")).collect();
        let expires_ms = if batch == 0 { 99 } else { 10 + batch % 10 };
        run(applier, txn, 0, &format!("HSETEX hash PXAT {expires_ms} FIELDS 100{pairs}"));
    }
    for key in 0..500 {
        run(applier, txn, 0, &format!("HSETEX {key} PXAT 25 FIELDS 1 token value"));
        run(applier, txn, 0, &format!("HSET {key} name value"));
    }
    for (line, reply) in [("HLEN hash", ":100\r\n"), ("HGET hash field:1:1", "_\r\n")] {
        let found = run(applier, txn, 30, line);
        assert!(found.0 == reply && found.1 < 200_000, "{line}: {found:?}");
    }
    let steps = sweep_until_100(applier, txn);
    assert!(steps <= fields / 350 + 10, "{steps} steps");
}

/// Removing them one by one would move the fields behind each.
pub(crate) fn expired_fields_of_the_largest_small_hashes_are_cheap(applier: Applier) {
    let (applier, txn) = (&mut applier.with_limits(Some(EntryLimits::default().short())), &mut common::transaction());
    run(applier, txn, 0, "HOUSEKEEPING-CONFIG hash-max-listpack-value 1000");
    for key in 0..4 {
        // The fields expire from the first on in one hash, and from the last on in the next.
        for number in 0..510 {
            let name = if key % 2 == 0 { number } else { 999 - number };
            run(applier, txn, 0, &format!("HSETEX {key} PXAT 10 FIELDS 1 {name:03}:field {number:0240}"));
        }
        run(applier, txn, 0, &format!("HSETEX {key} PXAT 99 FIELDS 1 stays value"));
        assert_eq!(run(applier, txn, 0, &format!("OBJECT ENCODING {key}")).0, "$10\r\nlistpackex\r\n");
        let (fields, fuel) = run(applier, txn, 30, &format!("HKEYS {key}"));
        assert!(fields == "*1\r\n$5\r\nstays\r\n" && fuel < WARM_FUEL / 2, "{fuel} for {fields}");
    }
    sweep_until_100(applier, txn);
}

/// Runs HOUSEKEEPING until it is next due at 100 ms, and returns the number of steps.
fn sweep_until_100(applier: &mut Applier, txn: &mut Transaction) -> u64 {
    let mut steps = 0;
    loop {
        let (due, fuel) = run(applier, txn, 30, "HOUSEKEEPING");
        assert!(fuel < WARM_FUEL * 3 / 4, "a step needs {fuel} fuel, and is close to running twice");
        steps += 1;
        if due == ":100\r\n" {
            return steps;
        }
    }
}

/// The fuel of a warm instance. A command that needs more runs again on a fresh one.
const WARM_FUEL: u64 = SHORT_ENTRY_FUEL_MAX / 16;
