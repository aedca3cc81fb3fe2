//! Trims that remove many elements: those that copy a small rest, and those that work in place.

use outboard_sdk::testing::{TestEngine, continue_script};

use crate::harness::{Dice, Step, assert_nothing_is_left, compare, engine};
use crate::list::written;
use crate::stream::comparable;

/// Paddings that keep an element in its page, or give it a part, or a hashed name too.
const PADDINGS: [&[usize]; 4] = [&[0], &[0, 0, 0, 300], &[1_000], &[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2_100]];

/// Returns elements that ascend.
fn elements(dice: &mut Dice, len: u64) -> Vec<String> {
    let paddings = dice.pick(&PADDINGS);
    (0..len).map(|number| format!("e{number:05}{}", "x".repeat(dice.pick(paddings)))).collect()
}

/// How many of `len` elements stay at one end.
fn rest(dice: &mut Dice, len: u64) -> u64 {
    let bound = dice.pick(&[1, 3, 30, len / 10, len / 2]);
    dice.below(bound)
}

fn lines(lines: &str) -> impl Iterator<Item = Step> {
    lines.split("; ").map(|line| comparable(Step::line(line)))
}

#[test]
#[ignore = "needs outside programs"]
fn outside_trims_of_lists_equal_redis() {
    compare(16, |dice| {
        let len = 600 + dice.below(1_500);
        let (all, push) = (elements(dice, len), dice.pick(&["LPUSH", "RPUSH"]));
        let pushes = all.chunks(dice.pick(&[1, 40, 5_000]));
        let mut steps: Vec<Step> = pushes.map(|chunk| Step::new([push, "a"]).args(chunk)).collect();
        let kept = rest(dice, len);
        let start = dice.pick(&[0, len - kept, (len - kept) / 2]);
        steps.push(Step::line("LREM a 0").arg(dice.pick(&all)));
        steps.extend(lines(&format!(
            "PEXPIREAT a 99999999999999; LTRIM a {} {}; PEXPIRETIME a; RPUSH a y; RPOP a 3; LPOP a; LRANGE a 0 -1",
            start + 1,
            start + kept
        )));
        steps
    });
}

#[test]
#[ignore = "needs outside programs"]
fn outside_trims_and_large_pops_of_sorted_sets_equal_redis() {
    compare(24, |dice| {
        let (len, kind) = (300 + dice.below(700), dice.below(5));
        let (all, mut steps) = (elements(dice, len), Vec::new());
        let pairs = all
            .iter()
            .enumerate()
            .flat_map(|(rank, member)| [if kind == 0 { "0".to_owned() } else { rank.to_string() }, member.clone()]);
        steps.push(Step::line("ZADD a").args(pairs));
        let (first, last) = (rest(dice, len), len - 1 - rest(dice, len));
        let trim = match kind {
            0 => format!("ZREMRANGEBYLEX a [e{first:05} (e{last:05}"),
            1 => format!("ZREMRANGEBYSCORE a {first} {last}"),
            2 => format!("ZREMRANGEBYRANK a {first} {last}"),
            3 => format!("{} a {last}", dice.pick(&["ZPOPMIN", "ZPOPMAX"])),
            _ => format!("ZMPOP 1 a {} COUNT {last}", dice.pick(&["MIN", "MAX"])),
        };
        steps.extend(lines(&format!("PEXPIREAT a 99999999999999; {trim}; PEXPIRETIME a; ZRANGE a 0 -1 WITHSCORES")));
        steps.push(Step::line("ZMSCORE a").args(&all));
        steps.push(Step::line("ZREM a").args(all.iter().step_by(2)));
        steps.extend(lines("ZADD a 5 new; ZRANGE a 0 -1 WITHSCORES"));
        steps
    });
}

#[test]
#[ignore = "needs outside programs"]
fn outside_trims_of_streams_with_groups_equal_redis() {
    compare(16, |dice| {
        let len = 700 + dice.below(800);
        let add = |(ms, value): (usize, String)| Step::line(&format!("XADD a {} f", ms + 1)).arg(value);
        let mut steps: Vec<Step> = elements(dice, len).into_iter().enumerate().map(add).collect();
        let groups = ["g".to_owned(), "h".repeat(300)];
        for group in &groups[..dice.below(3) as usize] {
            steps.push(Step::line(&format!("XGROUP CREATE a {group} 0")));
            for consumer in ["c".to_owned(), "d".repeat(300)] {
                let count = dice.pick(&[1, 20, 300]);
                steps.push(Step::line(&format!("XREADGROUP GROUP {group} {consumer} COUNT {count} STREAMS a >")));
            }
        }
        let kept = rest(dice, len);
        let threshold = dice.pick(&[format!("MAXLEN {kept}"), format!("MINID {}", len - kept)]);
        let trim = dice.pick(&[format!("XTRIM a {threshold}"), format!("XADD a {threshold} {len}-1 f v")]);
        steps.extend(lines(&format!(
            "PEXPIREAT a 99999999999999; {trim}; PEXPIRETIME a; XINFO STREAM a FULL COUNT 0; XADD a 9999 f v; \
             XREADGROUP GROUP g c STREAMS a 0; XREADGROUP GROUP g e STREAMS a >; XACK a g 1 2 30 {len}; \
             XAUTOCLAIM a g e 0 - COUNT 50; XINFO STREAM a FULL COUNT 0; XGROUP DESTROY a g"
        )));
        steps
    });
}

/// Adds elements with these numbers and this many more bytes to the key `a`.
fn add(engine: &mut TestEngine, command: &str, numbers: std::ops::Range<u32>, padding: usize) {
    for number in numbers {
        let (number, element) = (number.to_string(), format!("e{number}{}", "x".repeat(padding)));
        let words = match command {
            "RPUSH" => vec![command, "a", &element],
            "ZADD" => vec![command, "a", &number, &element],
            _ => vec![command, "a", &number, "f", &element],
        };
        engine.call(&words).expect("the command succeeds");
    }
}

const TRIMS: [(&str, &str); 3] =
    [("RPUSH", "LTRIM a -5 -1"), ("ZADD", "ZREMRANGEBYRANK a 0 -6"), ("XADD", "XTRIM a MAXLEN 5")];

#[test]
fn a_trim_to_a_small_rest_writes_little_and_housekeeping_frees_the_garbage_in_steps() {
    for (command, trim) in TRIMS {
        let mut engine = engine();
        add(&mut engine, command, 1..5_000, 1_000);
        if command == "XADD" {
            engine.run("XGROUP CREATE a g 0");
            engine.run("XREADGROUP GROUP g c COUNT 100 STREAMS a >");
        }
        assert!(written(&mut engine, trim).len() < 25, "{trim}");
        let mut steps = 0;
        while engine.run("HOUSEKEEPING-DUE") != "(nil)" {
            assert!(written(&mut engine, "HOUSEKEEPING").len() < 2_100);
            steps += 1;
        }
        assert!(steps > 2 && engine.tables().records().count() < 25, "{trim}: {steps} steps");
        assert_nothing_is_left(&mut engine);
    }
}

#[test]
fn a_rest_that_outweighs_what_goes_is_not_copied() {
    for (command, trim) in TRIMS {
        let mut engine = engine();
        add(&mut engine, command, 1..1_000, 0);
        add(&mut engine, command, 1_000..1_005, 200_000);
        assert!(written(&mut engine, trim).iter().sum::<usize>() < 20_000, "{trim}");
        continue_script(&mut engine, "HOUSEKEEPING-DUE => (nil)");
        assert_nothing_is_left(&mut engine);
    }
}
