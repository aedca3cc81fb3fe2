//! The fuel that common commands of the engine `redis` use on a warm instance. The limits are about
//! a fifth above it, so they notice a further read or a further pass over a page.

pub(crate) mod backlogs;
pub(crate) mod expired;

use outboard_sandbox::{Applier, Outcome};
use outboard_store::Transaction;

use crate::common;

const CALLS: u64 = 2_000;

/// Runs a command, and returns its reply and its fuel.
fn run(applier: &mut Applier, txn: &mut Transaction, index: u64, command: &[&[u8]]) -> (Vec<u8>, u64) {
    let outcome = applier.apply(txn, common::at(index), command).expect("no fault");
    txn.commit_command();
    let Outcome::Reply(reply) = outcome else { panic!("{outcome:?}") };
    (reply, applier.fuel_spent())
}

pub(crate) fn common_commands_stay_cheap(mut applier: Applier) {
    let txn = &mut common::transaction();
    let mut exceeded = Vec::new();
    // `#` stands for a number that is new in each call.
    for (line, fuel_max) in [
        ("SET key:# value", 12_000),
        ("GET key:#", 10_000),
        ("SET session value EX 100", 22_000),
        ("LPUSH list abc", 20_000),
        ("LMOVE list other RIGHT LEFT", 49_000),
        ("RPOP other", 22_000),
        ("SADD set element:#", 40_000),
        ("ZADD ranks # element:#", 50_000),
        ("ZPOPMIN ranks", 38_000),
        ("HSET hash element:# abc", 23_000),
        ("XADD stream MAXLEN ~ 1000 * event added id #", 29_000),
    ] {
        let call = |index: u64| {
            let line = line.replace('#', &(100_000_000_000 + index * 7_919 % CALLS).to_string());
            run(&mut applier, txn, index, &common::words(&line)).1
        };
        let fuel = (0..CALLS).map(call).sum::<u64>() / CALLS;
        if fuel > fuel_max {
            exceeded.push((line, fuel));
        }
    }
    assert_eq!(exceeded, []);
}

pub(crate) fn a_script_is_decoded_once_and_replies_alike(new_applier: impl Fn() -> Applier) {
    let (warm, txn) = (&mut new_applier(), &mut common::transaction());
    let unused: String = (0..1_000).map(|number| format!("redis.call('set', 'key {number}', 1) ")).collect();
    let source = format!("local function unused() {unused} end return tostring({{}}) .. collectgarbage('count')");
    let (loaded, _) = run(warm, txn, 1, &[b"SCRIPT", b"LOAD", source.as_bytes()]);
    let call: &[&[u8]] = &[b"EVALSHA", &loaded[5..45], b"0"];
    run(warm, txn, 2, call);
    let (reply, fuel) = run(warm, txn, 3, call);
    let (fresh_reply, fresh_fuel) = run(&mut new_applier(), txn, 3, call);
    assert_eq!(reply, fresh_reply);
    assert!(fuel < 160_000 && 4 * fuel < fresh_fuel, "{fuel} when warm, {fresh_fuel} when fresh");
}
