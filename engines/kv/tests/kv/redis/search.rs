//! Compares the sequences of many seeds. Repeats and shortens a sequence that differs, and reports
//! it.

use std::ops::Range;

use kv::ENGINE;
use outboard_sdk::Protocol;
use outboard_test_support::print_line;

use crate::redis::compare::{Comparison, Difference, Seen};
use crate::redis::generate::Generator;
use crate::redis::meant::OWN_COMMANDS;
use crate::redis::real::{self, DATABASES};
use crate::redis::sequence::Sequence;
use crate::redis::tolerated::TOLERATED;

/// The default range of seeds.
const SEEDS: Range<u64> = 0..6000;

/// Compares all seeds for a protocol. Each protocol gets half of them.
pub(crate) fn compare_seeds(protocol: Protocol) {
    let server = real::start();
    let chosen = std::env::var("KV_SEEDS").ok().map(|text| parse_range(&text));
    let parity = u64::from(protocol == Protocol::Resp3);
    let seeds: Vec<u64> = chosen.clone().unwrap_or(SEEDS).filter(|seed| seed % 2 == parity).collect();
    let generator = Generator::new();
    let mut comparison = Comparison::new(server.connect(), protocol);
    for seeds in seeds.chunks(DATABASES) {
        let sequences: Vec<Sequence> = seeds.iter().map(|seed| generator.sequence(*seed)).collect();
        if let Some((sequence, difference)) = comparison.run(&sequences) {
            let seed = sequence.seed;
            report(&format!("seed {seed}"), &mut comparison, sequence, difference);
        }
    }
    if chosen.is_none() {
        assert_all_was_reached(&comparison.seen);
    }
}

fn parse_range(text: &str) -> Range<u64> {
    let ends = text.split_once("..").and_then(|(start, end)| Some(start.parse().ok()?..end.parse().ok()?));
    ends.unwrap_or_else(|| panic!("KV_SEEDS is a range such as 0..100000, not {text:?}"))
}

/// Panics with the difference and the shortest sequence that shows it.
///
/// A difference that can't be reproduced is only printed. If the machine stalls between two moments
/// at which Redis reads its clock, a reply may be one that no sequence explains.
pub(crate) fn report(title: &str, comparison: &mut Comparison, mut sequence: Sequence, mut difference: Difference) {
    const TRIES: u32 = 3;
    if !(0..TRIES).any(|_| comparison.run(std::slice::from_ref(&sequence)).is_some()) {
        return print_line(&format!(
            "{title} differed once, but not when it was repeated: {difference}\n{}",
            sequence.show()
        ));
    }
    loop {
        let differing = sequence.shorter().find_map(|shorter| comparison.run(&[shorter]));
        let Some(shorter) = differing else { break };
        (sequence, difference) = shorter;
    }
    panic!("{title} differs. The shortest sequence that shows it:\n{}{difference}", sequence.show());
}

/// Checks that the sequences covered all commands and errors. Otherwise the comparison proves
/// little.
fn assert_all_was_reached(seen: &Seen) {
    for command in ENGINE.commands.iter().filter(|command| !OWN_COMMANDS.contains(&command.name)) {
        let (answers, errors) = seen.answers.get(command.name).copied().unwrap_or_default();
        assert!(answers > 0 && errors > 0, "{}: {answers} answers and {errors} errors compared", command.name);
    }
    let texts = [
        "ERR DB index is out of range",
        "ERR GT and LT options at the same time are not compatible",
        "ERR NX and XX, GT or LT options at the same time are not compatible",
        "ERR Unsupported option ",
        "ERR decrement would overflow",
        "ERR increment or decrement would overflow",
        "ERR invalid cursor",
        "ERR invalid expire time in 'expire' command",
        "ERR invalid expire time in 'getex' command",
        "ERR invalid expire time in 'psetex' command",
        "ERR invalid expire time in 'set' command",
        "ERR no such key",
        "ERR offset is out of range",
        "ERR source and destination objects are the same",
        "ERR string exceeds maximum allowed size (proto-max-bulk-len)",
        "ERR syntax error",
        "ERR unknown command '",
        "ERR value is not an integer or out of range",
        "ERR value is out of range, value must between -2147483648 and 2147483647",
        "ERR wrong number of arguments for 'get' command",
        "ERR wrong number of arguments for 'mset' command",
    ];
    for text in texts {
        assert!(seen.errors.keys().any(|seen| seen.starts_with(text)), "no sequence caused the error {text:?}");
    }
    // The contract between host and engine defines errors as text, while Redis quotes any bytes.
    // `Value` replaces invalid UTF-8 as the engine must.
    assert!(seen.errors.keys().any(|seen| seen.contains('\u{fffd}')), "no error quoted invalid UTF-8");
    for tolerance in TOLERATED.iter().filter(|tolerance| tolerance.must_occur) {
        assert!(
            seen.tolerated.contains_key(tolerance.name),
            "no sequence showed the tolerated difference: {}",
            tolerance.name
        );
    }
}
