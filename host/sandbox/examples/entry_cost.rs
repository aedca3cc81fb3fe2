//! Measures the cost of the most expensive entries:
//! `cargo run --release -p outboard-sandbox --example entry_cost -- [KEYS] [TITLE]`.
//!
//! It fills tables on disk with KEYS keys (default: 300,000), and runs entries that a client could
//! send to slow down a cluster, without a limit of fuel. TITLE selects the entries whose titles
//! contain it. For each entry it prints the processor time to apply and to commit it, its fuel, and
//! the nanoseconds per unit of fuel. The prices of host calls (`limits.rs`) are right if no entry
//! takes more than a nanosecond per unit. These are the prices before format level 5, which
//! multiplies them by `PRICE_FACTOR`.
#![allow(clippy::print_stdout, reason = "a program that prints")]

use outboard_wire::invocation::Invocation;
use std::time::Duration;

use outboard_sandbox::{Applier, Call, Limits, Moment, Sandbox, TransactionOutcome};
use outboard_store::{DiskStore, Options, Store, Transaction};
use outboard_wire::limits::ENTRY_FUEL_MAX;

/// The commands of a transaction, each a list of words.
type Entry = Vec<Vec<Vec<u8>>>;

struct Fixture {
    store: DiskStore,
    applier: Applier,
    index: u64,
}

fn main() {
    let keys = std::env::args().nth(1).map_or(300_000, |keys| keys.parse().expect("a number of keys"));
    let folder = tempfile::tempdir().expect("a directory");
    let limits = Limits { apply_fuel: 1 << 50, ..Limits::default() };
    let sandbox = Sandbox::new(limits, None).expect("a sandbox");
    let kv = sandbox.admit(outboard_embedded::KV).expect("kv is admitted");
    let open = || DiskStore::open(folder.path().join("tables"), Options::default()).expect("tables");
    let mut fixture = Fixture { store: open(), applier: Applier::new(&sandbox, kv.clone(), 1), index: 0 };
    let value = "v".repeat(100);
    for first in (0..keys).step_by(1_000) {
        let pairs = (first..first + 1_000).flat_map(|n| [key(n), value.clone()]);
        fixture.run(&vec![command("MSET", pairs)]);
    }
    println!("{keys} keys; an entry has {} million units of fuel", ENTRY_FUEL_MAX / 1_000_000);
    println!("{:<44}{:>10}{:>10}{:>12}{:>12}", "entry", "apply ms", "commit ms", "fuel M", "ns per unit");
    // Reopen the store, so that the recent writes are not in memory.
    drop(fixture.store);
    fixture.store = open();
    let some = |count: u64, step: u64| (0..count).map(move |n| key(n * step % keys));
    let big = |n: u64| vec![b"SETRANGE".to_vec(), format!("big{n}").into_bytes(), b"1048570".to_vec(), b"x".to_vec()];
    let new = |count: u64| (0..count).flat_map(|n| [format!("new{n}"), "x".to_owned()]);
    let expiring = |n: u64| command("SET", [format!("e{n}"), "x".to_owned(), "EX".to_owned(), "1000".to_owned()]);
    for (title, entry) in [
        ("MGET of 30,000 keys all over", vec![command("MGET", some(30_000, 7_919))]),
        ("the same again", vec![command("MGET", some(30_000, 7_919))]),
        ("MGET of 30,000 keys that are not there", vec![command("MGET", (0..30_000).map(|n| format!("none{n}")))]),
        ("KEYS *", vec![command("KEYS", ["*".to_owned()])]),
        ("DBSIZE 1,000 times", vec![command("DBSIZE", []); 1_000]),
        ("RANDOMKEY 1,000 times", vec![command("RANDOMKEY", []); 1_000]),
        ("SCAN 0 COUNT 1000, 300 times", vec![words("SCAN 0 COUNT 1000"); 300]),
        (
            "MSET of 30,000 keys that are there",
            vec![command("MSET", some(30_000, 104_729).flat_map(|k| [k, "x".into()]))],
        ),
        ("MSET of 30,000 new keys", vec![command("MSET", new(30_000))]),
        ("DEL of 30,000 keys all over", vec![command("DEL", some(30_000, 7_919))]),
        ("SETRANGE of 1 MiB to 30 keys", (0..30).map(big).collect()),
        ("STRLEN of 1 MiB, 300 times", vec![words("STRLEN big1"); 300]),
        ("APPEND to 1 MiB, 300 times", vec![words("SETRANGE big1 1048570 y"); 300]),
        ("COPY of 1 MiB, 300 times", vec![words("COPY big1 big2 REPLACE"); 300]),
        ("INCR 1,000 times", vec![words("INCR n"); 1_000]),
    ] {
        fixture.report(title, &entry);
    }
    loop {
        let found = fixture.run(&vec![command("KEYS", ["*".to_owned()])]).0;
        let TransactionOutcome::Done(done) = found else { panic!("KEYS failed: {found:?}") };
        let left: Vec<String> = names(&done[0].reply);
        if left.is_empty() {
            break;
        }
        left.chunks(20_000).for_each(|some| drop(fixture.run(&vec![command("DEL", some.iter().cloned())])));
    }
    fixture.report("SCAN 0 after all was deleted, 100 times", &vec![words("SCAN 0"); 100]);
    fixture.report("RANDOMKEY after all was deleted, 100 times", &vec![command("RANDOMKEY", []); 100]);
    for first in (0..50_000).step_by(1_000) {
        fixture.run(&(first..first + 1_000).map(expiring).collect());
    }
    fixture.report("FLUSHALL of 50,000 keys that expire", &vec![command("FLUSHALL", [])]);
    fixture.report("SCAN 0 after it, 100 times", &vec![words("SCAN 0"); 100]);
}

impl Fixture {
    fn run(&mut self, entry: &Entry) -> (TransactionOutcome, Duration, Duration) {
        self.index += 1;
        let at = Moment { index: self.index, time_ms: 1_700_000_000_000, seed: self.index };
        let entry: Vec<Vec<&[u8]>> = entry.iter().map(|words| words.iter().map(Vec::as_slice).collect()).collect();
        let calls: Vec<Call<'_>> =
            entry.iter().map(|command| Call { at, command: Invocation::plain(command) }).collect();
        let began = spent();
        let mut txn = Transaction::new(self.store.view());
        let outcome = self.applier.transaction(&mut txn, &calls).expect("no fault");
        txn.commit_command();
        let applied = spent() - began;
        self.store.commit(txn.into_batch(self.index)).expect("the disk takes it");
        (outcome, applied, spent() - began - applied)
    }

    fn report(&mut self, title: &str, entry: &Entry) {
        if !std::env::args().nth(2).is_none_or(|wanted| title.contains(&wanted)) {
            return;
        }
        let (outcome, applied, committed) = self.run(entry);
        let ms = |time: Duration| time.as_secs_f64() * 1e3;
        let fuel = self.applier.fuel_spent() as f64;
        let all = ms(applied + committed);
        let failed = !matches!(outcome, TransactionOutcome::Done(_));
        let note = if failed { format!("  {outcome:?}") } else { String::new() };
        let applied = ms(applied);
        let committed = ms(committed);
        let per_unit = all * 1e6 / fuel;
        println!("{title:<44}{applied:>10.1}{committed:>10.1}{:>12.2}{per_unit:>12.2}{note}", fuel / 1e6);
    }
}

/// Processor time of this thread, which does not include the time of other programs.
fn spent() -> Duration {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux counts it");
    Duration::from_nanos(text.split(' ').next().and_then(|ns| ns.parse().ok()).expect("a number comes first"))
}

fn key(n: u64) -> String {
    format!("key:{n:08}")
}

fn words(line: &str) -> Vec<Vec<u8>> {
    line.split(' ').map(|word| word.as_bytes().to_vec()).collect()
}

fn command(name: &str, arguments: impl IntoIterator<Item = String>) -> Vec<Vec<u8>> {
    std::iter::once(name.to_owned()).chain(arguments).map(String::into_bytes).collect()
}

/// The strings of a RESP3 array. None of them contains a line end.
fn names(reply: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(reply);
    text.split("\r\n").skip(2).step_by(2).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}
