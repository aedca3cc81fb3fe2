//! Generates a sequence of commands from a seed. Some of the commands are invalid.

use outboard_sdk::args::parse_i64;

use crate::redis::meant::OWN_COMMANDS;
use crate::redis::real::DATABASES;
use crate::redis::sequence::{Argument, Sequence};
use crate::redis::usage::{Item, Usage};
use crate::redis::vocabulary::RandomArguments;

/// Number of commands in a sequence: minimum, and maximum plus one.
const LENGTH: (usize, usize) = (5, 31);
/// One in this many commands is made invalid, and one in this many is unknown to both sides.
const CORRUPT_EVERY: usize = 6;
const UNKNOWN_EVERY: usize = 40;
/// Maximum number of options for a command. It is high enough for combinations that are not
/// allowed.
const OPTIONS_MAX: usize = 4;

/// Generates random sequences.
pub(crate) struct Generator {
    usages: Vec<Usage>,
}

impl Generator {
    pub(crate) fn new() -> Generator {
        Generator { usages: Usage::all() }
    }

    pub(crate) fn sequence(&self, seed: u64) -> Sequence {
        let mut random = RandomArguments::new(seed);
        let weighted = self.weighted_usages(&mut random);
        let length = LENGTH.0 + random.below(LENGTH.1 - LENGTH.0);
        let mut first: Vec<Vec<Argument>> = (0..length).map(|_| command(&weighted, &mut random)).collect();
        let second = first.split_off(if random.once_in(2) { random.below(length) } else { length });
        Sequence { seed, phases: vec![first, second] }
    }

    /// Returns the commands to choose from, each as often as its weight: either all commands, or a
    /// few that are likely to affect each other's results.
    fn weighted_usages(&self, random: &mut RandomArguments) -> Vec<&Usage> {
        let few: Vec<usize> = (0..2 + random.below(6)).map(|_| random.below(self.usages.len())).collect();
        let all = random.once_in(3);
        let drawn = self.usages.iter().enumerate().filter(|(at, usage)| all || usage.name == "SET" || few.contains(at));
        drawn.flat_map(|(_, usage)| std::iter::repeat_n(usage, weight(usage.name))).collect()
    }
}

fn command(weighted: &[&Usage], random: &mut RandomArguments) -> Vec<Argument> {
    if random.once_in(UNKNOWN_EVERY) {
        return unknown(random);
    }
    let usage = weighted[random.below(weighted.len())];
    let mut arguments = vec![random.in_any_case(usage.name)];
    for item in &usage.items {
        extend(&mut arguments, item, random);
    }
    if random.once_in(CORRUPT_EVERY) {
        corrupt(&mut arguments, random);
    }
    // Each database belongs to another sequence.
    if names_another_database(&arguments) { command(weighted, random) } else { arguments }
}

const WEIGHT_MAX: usize = 12;

/// Returns the weight of a command. Commands that add keys are frequent, and those that remove all
/// keys are rare. Commands that Redis does not have are never used.
fn weight(name: &str) -> usize {
    match name {
        name if OWN_COMMANDS.contains(&name) => 0,
        "FLUSHALL" | "FLUSHDB" => 1,
        "SET" => WEIGHT_MAX,
        "MSET" | "GETEX" | "EXPIRE" | "PEXPIRE" | "COPY" | "SCAN" => 6,
        _ => 4,
    }
}

fn extend(arguments: &mut Vec<Argument>, item: &Item, random: &mut RandomArguments) {
    match item {
        Item::One(kind) => arguments.push(random.argument(kind)),
        Item::Repeated(row) => (0..random.below(4)).for_each(|_| extend_row(arguments, row, random)),
        // Usually takes one of the alternatives or none, sometimes several in any order.
        Item::Options(rows) => {
            let times = if random.once_in(4) { random.below(OPTIONS_MAX + 1) } else { random.below(2) };
            (0..times).for_each(|_| extend_row(arguments, &rows[random.below(rows.len())], random));
        }
    }
}

fn extend_row(arguments: &mut Vec<Argument>, row: &[&str], random: &mut RandomArguments) {
    arguments.extend(row.iter().map(|kind| random.argument(kind)).collect::<Vec<_>>());
}

/// Makes a command invalid: removes, adds, swaps or replaces an argument.
fn corrupt(arguments: &mut Vec<Argument>, random: &mut RandomArguments) {
    let after_name = |random: &mut RandomArguments, end: usize| 1 + random.below(end.max(2) - 1);
    let stray = ["key", "value", "number", "NX", "GET", "EX", "COUNT", "KEEPTTL", "PERSIST", "ASYNC", "JUNK"];
    match random.below(6) {
        0 if arguments.len() > 1 => {
            let at = after_name(random, arguments.len());
            arguments.remove(at);
        }
        1 if arguments.len() > 2 => {
            let one = after_name(random, arguments.len());
            let other = after_name(random, arguments.len());
            arguments.swap(one, other);
        }
        2 if arguments.len() > 1 => {
            let at = after_name(random, arguments.len());
            let kind = random.pick(&stray);
            arguments[at] = random.argument(kind);
        }
        3 => arguments.truncate(1 + random.below(arguments.len())),
        4 if arguments.len() > 1 => {
            let at = after_name(random, arguments.len());
            if let Argument::Bytes(bytes) = &mut arguments[at] {
                bytes.push(b'\0');
            }
        }
        _ => {
            let at = after_name(random, arguments.len() + 1);
            let kind = random.pick(&stray);
            arguments.insert(at.min(arguments.len()), random.argument(kind));
        }
    }
}

fn names_another_database(arguments: &[Argument]) -> bool {
    let is_db = |argument: &Argument| matches!(argument, Argument::Bytes(bytes) if bytes.eq_ignore_ascii_case(b"DB"));
    let names_one = |argument: &Argument| match argument {
        Argument::Bytes(bytes) => parse_i64(bytes).is_some_and(|number| (0..DATABASES as i64).contains(&number)),
        Argument::UnixSeconds(_) | Argument::UnixMs(_) => false,
    };
    arguments.windows(2).any(|pair| is_db(&pair[0]) && names_one(&pair[1]))
}

/// Returns an unknown command, with arguments that the error quotes and truncates.
fn unknown(random: &mut RandomArguments) -> Vec<Argument> {
    let name = match random.below(4) {
        0 => Argument::new(random.pick(&["", "GETT", "FOO", "se\r\nt", "zero\0byte", "get ", "\u{e9}t\u{e9}"])),
        1 => Argument::Bytes([b"x-", &*random.bytes(200)].concat()),
        _ => Argument::new("x-command"),
    };
    let length_max = [3, 20, 60, 200][random.below(4)];
    std::iter::once(name)
        .chain((0..random.below(8)).map(|_| Argument::Bytes(random.bytes(length_max))).collect::<Vec<_>>())
        .collect()
}
