//! The commands for streams that Redis 7.2 lacks: what depends on time, size or the stored layout.

mod redis;

use std::collections::BTreeSet;

use outboard_sdk::Wait;
use outboard_sdk::testing::{TestEngine, continue_script};

use crate::harness::{Dice, Value, ask, assert_nothing_is_left, engine};
use crate::list::written;

fn layouts(engine: &TestEngine) -> Vec<String> {
    engine.tables().reported_layouts().iter().map(ToString::to_string).collect()
}

fn run(engine: &mut TestEngine, line: &str) -> Value {
    let reply = ask(engine, &line.split(' ').collect::<Vec<_>>());
    assert!(!reply.is_error(), "{line}: {reply:?}");
    reply
}

/// Returns an engine whose stream `a` has the entries 1 to `len`, and the group `g`.
fn filled(len: u64) -> TestEngine {
    let mut engine = engine();
    for start in (1..=len).step_by(500) {
        let entries: String = (start..=len.min(start + 499)).map(|ms| format!(" {ms}-0 2 f v")).collect();
        run(&mut engine, &format!("HOUSEKEEPING-IMPORT a stream {len}-0 0-0 {len}{entries}"));
    }
    run(&mut engine, "XGROUP CREATE a g 0");
    engine
}

fn ids(entries: &Value) -> Vec<u64> {
    let ms = |entry: &Value| str::from_utf8(entry.elements()[0].bytes()).ok()?.strip_suffix("-0")?.parse().ok();
    entries.elements().iter().map(|entry| ms(entry).expect("the id is a number")).collect()
}

/// Returns the ids that XREADGROUP delivers with these options.
fn read(engine: &mut TestEngine, options: &str) -> Vec<u64> {
    run(engine, &format!("XREADGROUP GROUP g c {options} STREAMS a >")).elements().get(1).map(ids).unwrap_or_default()
}

fn info(engine: &mut TestEngine, name: &str) -> Option<f64> {
    let fields = run(engine, "XINFO STREAM a");
    fields.elements().chunks(2).find(|field| field[0].bytes() == name.as_bytes())?[1].number()
}

#[test]
fn only_producers_and_released_entries_need_the_third_layout() {
    let mut engine = filled(9);
    let lines = "XREADGROUP GROUP g c COUNT 5 CLAIM 0 STREAMS a >;XREADGROUP GROUP g d CLAIM 0 STREAMS a >;\
        XREAD STREAMS a +;XACKDEL a g ACKED IDS 1 1;XDELEX a DELREF IDS 1 2;XTRIM a MAXLEN 6 DELREF;\
        XADD a ACKED MAXLEN 1 * f v;XNACK a g FAIL IDS 1 77;XCFGSET a IDMP-MAXSIZE 100";
    lines.split(';').for_each(|line| drop(run(&mut engine, line)));
    assert_eq!((layouts(&engine), info(&mut engine, "iids-added")), (Vec::new(), None));
    for line in
        ["XNACK a g FAIL IDS 1 1 FORCE", "XADD a IDMPAUTO p * f v", "XCFGSET a IDMP-MAXSIZE 9", "XIDMPRECORD a p x 1"]
    {
        let mut engine = filled(1);
        run(&mut engine, line);
        assert_eq!(layouts(&engine), ["redis/3"], "{line}");
        let (payload, mut other) = (run(&mut engine, "DUMP a"), crate::harness::engine());
        ask(&mut other, &[b"RESTORE", b"a".as_slice(), b"0", payload.bytes()]);
        assert_eq!(layouts(&other), ["redis/3"], "{line}");
    }
}

/// Returns what a consumer waits for, and after how many milliseconds it tries again.
fn wait_of(engine: &mut TestEngine, idle_ms: u64) -> (Wait, String) {
    assert_eq!(read(engine, &format!("BLOCK 0 CLAIM {idle_ms}")), []);
    let wait = engine.tables().effects().wait().expect("the command waits").clone();
    assert_eq!(wait.retry[1], Wait::AFTER.as_bytes());
    let after_ms = String::from_utf8_lossy(&wait.retry[2]).into_owned();
    (wait, after_ms)
}

#[test]
fn a_consumer_waits_until_the_oldest_entry_is_idle() {
    let mut engine = filled(2);
    read(&mut engine, "COUNT 1");
    engine.advance_ms(300);
    read(&mut engine, "COUNT 1");
    let ((wait, after_ms), (other, _)) = (wait_of(&mut engine, 500), wait_of(&mut engine, 600));
    assert!(after_ms == "200" && wait.class != other.class);
    engine.advance_ms(200);
    assert_eq!(ask(&mut engine, &wait.retry), Value::Line('-', "ERR syntax error".to_owned()));
    engine.context_mut().has_waited = true;
    assert_eq!(ids(&ask(&mut engine, &wait.retry).elements()[1]), [1]);
    assert_eq!(wait_of(&mut engine, 500).1, "300");
    for line in ["XNACK a g FAIL IDS 1 1", "XCLAIM a g d 0 2 IDLE 900"] {
        run(&mut engine, line);
        assert_eq!(engine.tables().effects().wakes, [(0, b"a".to_vec(), u32::MAX)], "{line}");
    }
    run(&mut engine, "XACK a g 1 2");
    assert_eq!([0, 5000].map(|idle_ms| wait_of(&mut engine, idle_ms).1), ["1000", "5000"]);
}

#[test]
fn xread_waits_for_the_last_entry() {
    let mut engine = engine();
    engine.run("XREAD BLOCK 0 STREAMS a +");
    let retry = engine.tables().effects().wait().expect("the command waits").retry.clone();
    ["XADD a 1 f v", "XADD a 2 f v"].into_iter().for_each(|line| drop(run(&mut engine, line)));
    assert_eq!(ids(&ask(&mut engine, &retry).elements()[1]), [2]);
}

#[test]
fn claims_among_many_pending_entries_begin_with_the_oldest_and_stay_cheap() {
    let mut engine = filled(40_000);
    (0..4).for_each(|_| drop(read(&mut engine, "COUNT 10000")));
    engine.advance_ms(1000);
    run(&mut engine, "XCLAIM a g d 0 39000 IDLE 5000");
    run(&mut engine, "XNACK a g FAIL IDS 2 39999 38000");
    assert_eq!(read(&mut engine, "CLAIM 1000 COUNT 5"), [39_999, 38_000, 39_000, 1, 2]);
    run(&mut engine, "XTRIM a MINID 20000");
    assert_eq!(read(&mut engine, "CLAIM 1000 COUNT 2"), [20_000, 20_001]);
    assert_eq!(read(&mut engine, "CLAIM 1000 COUNT 1"), [20_002]);
    assert!(written(&mut engine, "XREADGROUP GROUP g c CLAIM 1000 COUNT 1 STREAMS a >").len() <= 16);
    assert_eq!(read(&mut engine, "CLAIM 1000").len(), 20_001 - 7);
    run(&mut engine, "XGROUP DESTROY a g");
    run(&mut engine, "XTRIM a MAXLEN 0");
    while engine.run("HOUSEKEEPING") != "(nil)" {}
    assert_eq!(engine.tables().records().count(), 2, "only the key and the database's counters are left");
}

#[test]
fn a_claim_finds_an_idle_entry_behind_many_that_are_busy_or_deleted() {
    for is_trimmed in [false, true] {
        let mut engine = filled(40_000);
        (0..4).for_each(|_| drop(read(&mut engine, "COUNT 10000")));
        if is_trimmed {
            // The index gets the ids whose entries the trim removes.
            (0..3).for_each(|_| assert_eq!(read(&mut engine, "CLAIM 1000"), []));
        }
        engine.advance_ms(1000);
        run(
            &mut engine,
            if is_trimmed { "XTRIM a MINID 39000" } else { "XREADGROUP GROUP g c COUNT 38999 STREAMS a 0" },
        );
        assert_eq!(read(&mut engine, "CLAIM 1000 COUNT 1"), [39_000]);
    }
}

#[test]
#[ignore = "slow"]
fn a_claim_that_cannot_sort_all_pending_entries_says_so_and_the_next_one_continues() {
    let mut engine = filled(530_000);
    (0..53).for_each(|_| drop(read(&mut engine, "COUNT 10000")));
    run(&mut engine, "XCLAIM a g d 0 529000 IDLE 5000");
    assert!(engine.run("XREADGROUP GROUP g c CLAIM 1000 STREAMS a >").contains("send the command again"));
    assert_eq!(read(&mut engine, "CLAIM 1000"), [529_000]);
}

#[test]
fn trimming_with_acked_removes_the_oldest_entries_that_no_group_needs() {
    for seed in 0..6 {
        let (mut engine, mut dice) = (filled(3_000), Dice::new(seed));
        let read_until = 2_000 + dice.below(1_000);
        read(&mut engine, &format!("COUNT {read_until}"));
        let (mut entries, mut pending): (BTreeSet<u64>, BTreeSet<u64>) =
            ((1..=3_000).collect(), (1..=read_until).collect());
        for _ in 0..30 {
            let start = if dice.one_in(4) { entries.first().copied().unwrap_or(1) } else { dice.below(3_000) };
            let longest = dice.pick(&[1, 5, 900]);
            let range: Vec<u64> = (start..=start + dice.below(longest)).collect();
            let is_deleted = seed % 2 == 1 && dice.one_in(5);
            let words: String = range.iter().map(|ms| format!(" {ms}")).collect();
            run(&mut engine, &format!("{}{words}", if is_deleted { "XDEL a" } else { "XACK a g" }));
            (if is_deleted { &mut entries } else { &mut pending }).retain(|ms| !range.contains(ms));
            let length = entries.len().saturating_sub(dice.below(200) as usize);
            let free = entries.iter().copied().filter(|ms| *ms <= read_until && !pending.contains(ms));
            let removed: Vec<u64> = free.take(entries.len() - length).collect();
            assert_eq!(
                run(&mut engine, &format!("XTRIM a MAXLEN {length} ACKED")).number(),
                Some(removed.len() as f64)
            );
            removed.iter().for_each(|ms| _ = entries.remove(ms));
        }
        assert!(ids(&run(&mut engine, "XRANGE a - +")).iter().eq(&entries), "seed {seed}");
        let left = run(&mut engine, "XTRIM a MAXLEN 0 DELREF").number();
        let dangling = run(&mut engine, "XPENDING a g").elements()[0].number();
        assert_eq!(
            [left, dangling],
            [entries.len(), pending.difference(&entries).count()].map(|count| Some(count as f64))
        );
        assert_nothing_is_left(&mut engine);
    }
}

#[test]
fn messages_are_forgotten_after_their_duration() {
    let mut engine = engine();
    continue_script(
        &mut engine,
        r#"
        XADD a IDMP p x * f v     => "1700000000000-0"
        .wait 99999
        XADD a IDMP q x * f v     => "1700000099999-0"
        XADD a IDMP p x * f w     => "1700000000000-0"
        RENAME a b                => OK
        RENAME b a                => OK
        .wait 1
        "#,
    );
    assert_eq!(["pids-tracked", "iids-tracked"].map(|name| info(&mut engine, name)), [Some(1.0); 2]);
    continue_script(&mut engine, r#"XADD a IDMP p x * f v => "1700000100000-0""#);
    assert!(
        engine.call(&["XADD", "a", "IDMP", "p", &"x".repeat(1 << 20), "*", "f", "v"]).unwrap_err().contains("64 KiB")
    );
}

#[test]
fn producers_that_never_return_leave_nothing_behind_and_a_trim_keeps_the_others() {
    let mut engine = filled(20_000);
    run(&mut engine, "XCFGSET a IDMP-DURATION 1");
    for producer in 0..3_000 {
        engine.advance_ms(10);
        run(&mut engine, &format!("XADD a IDMP p{producer} x * f v"));
    }
    let copied: usize = written(&mut engine, "XTRIM a MAXLEN 1").into_iter().sum();
    assert!((1_000..30_000).contains(&copied), "the trim copies {copied} bytes");
    while engine.run("HOUSEKEEPING") != "(nil)" {}
    assert_eq!(["pids-tracked", "iids-tracked"].map(|name| info(&mut engine, name)), [Some(100.0); 2]);
    continue_script(&mut engine, r#"XADD a IDMP p2990 x * f v => "1700000029910-0""#);
    assert_nothing_is_left(&mut engine);
}

#[test]
fn a_replicated_message_is_added_even_if_it_is_remembered() {
    let mut engine = engine();
    continue_script(
        &mut engine,
        r#"
        XADD a REPLICATED IDMP p x 1700000000000-5 f v => "1700000000000-5"
        XADD a REPLICATED IDMP p x 1700000000000-6 f v => "1700000000000-6"
        XADD a IDMP p x * f v                          => "1700000000000-6"
        XLEN a                                         => (integer) 2
        "#,
    );
    assert_eq!(["iids-tracked", "iids-duplicates"].map(|name| info(&mut engine, name)), [Some(1.0); 2]);
}
