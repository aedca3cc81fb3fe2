//! Generates random commands, some of them invalid. Their syntax comes from the summaries in the
//! manifest, such as `SET key value [NX|XX] [EX seconds|KEEPTTL] -- …`. So the sequences cover
//! exactly what the engine documents, and new commands automatically.

use std::sync::LazyLock;

use kv::ENGINE;
use outboard_sdk::Command;

use super::intended::OWN_COMMANDS;
use crate::harness::{Dice, SOON_MS, Step, WAIT};

/// There are only a few keys, so that commands affect each other.
const KEYS: [&[u8]; 8] = [b"a", b"b", b"c", b"user:1", b"user:2", b"", b"k\0\r\n\xff", b"*[x-]?"];

const VALUES: [&[u8]; 10] =
    [b"Ana", b"", b"\0\r\n\xff\xfe", b"a b", b"3.14", b"abcdefghij", b"+OK\r\n", b"\"'\\", b"new", b"\xc3\xa9\xc3"];

/// Kinds of arguments with extreme and invalid values, as patterns for [`Dice::step`].
const KINDS: &[(&str, &str)] = &[
    ("cursor", r#"0|0|0|00|+0|-0|""|5|-5|"\x200"|"0\x20"|zero|18446744073709551615|18446744073709551616"#),
    ("type", r#"string|STRING|hash|none|"""#),
    ("database", r#"0|1|-1|999999|2147483647|2147483648|-2147483649|x|"""#),
    ("pattern", "<wildcard>|<class>"),
    ("wildcard", r#"*|?|a|user:*|user:?|*:1|\*|\|*\|""|**|*r*:*1|"k*\xff"|"*\x00*""#),
    ("class", r"u[s-t]er:[^2]|[ab]|[^a]|[a-c]|[c-a]|[a-|[a|[]|[^]|[|[\]]|[\*]*"),
    ("odd", "<small>|<64-bit>|<large>|<almost>|<almost>|<almost>"),
    ("small", "0|1|-1|7|10|100"),
    ("64-bit", "922337203685477580<6..8>|-922337203685477580<7..9>"),
    ("large", "2147483648|1844674407370955161<5..6>|99999999999999999999999999"),
    ("almost", r#"""|-|+1|01|-0|--1|"\x201"|"1\x20"|1.0|1e3|0x10|ten|"1\x00"|inf|nan|"\xd9\xa3""#),
    ("odd-time", "<odd>|<odd>|<invalid-time>|<extreme-time>|<extreme-time>"),
    ("invalid-time", "0|-1|-100000|1.5|soon"),
    ("extreme-time", "922337203685477<4..6>|-922337203685477<5..6>|9223370000000000000|<64-bit>"),
];

/// Kinds of arguments that are put where they do not belong.
const STRAY: [&str; 11] = ["key", "value", "number", "NX", "GET", "EX", "COUNT", "KEEPTTL", "PERSIST", "ASYNC", "JUNK"];

struct Usage {
    name: &'static str,
    /// Each part has alternatives, and each alternative has the kinds of its arguments.
    parts: Vec<(Occurs, Vec<Vec<&'static str>>)>,
}

enum Occurs {
    Once,
    Optional,
    Repeated,
}

static USAGES: LazyLock<Vec<Usage>> = LazyLock::new(|| ENGINE.commands.iter().map(usage).collect());

fn usage(command: &Command) -> Usage {
    let (usage, _) = command.summary.split_once(" -- ").expect("a summary begins with the usage");
    // Every second part is in brackets.
    let parts = usage.split(['[', ']']).enumerate().map(|(at, part)| {
        let (occurs, part) = match part.strip_suffix(" ...") {
            _ if at % 2 == 0 => (Occurs::Once, part),
            Some(repeated) => (Occurs::Repeated, repeated),
            None => (Occurs::Optional, part),
        };
        (occurs, part.split('|').map(|kinds| kinds.split_whitespace().collect()).collect())
    });
    Usage { name: command.name, parts: parts.collect() }
}

/// Returns 5 to 30 commands. Most sequences have few keys and few different commands, so that much
/// happens to each key.
pub(super) fn sequence(mut dice: Dice, now_ms: u64) -> Vec<Step> {
    let keys = if dice.one_in(3) { KEYS.to_vec() } else { (0..=dice.below(2)).map(|_| dice.pick(&KEYS)).collect() };
    let mut commands: Vec<_> = USAGES.iter().collect();
    if !dice.one_in(3) {
        let few: Vec<&str> = (0..2 + dice.below(6)).map(|_| dice.pick(&commands).name).collect();
        commands.retain(|command| command.name == "SET" || few.contains(&command.name));
    }
    let usages = commands.iter().flat_map(|it| std::iter::repeat_n(*it, weight(it.name))).collect();
    let length = 5 + dice.below(26);
    let mut generator = Generator { dice, keys, usages, now_ms };
    let mut steps: Vec<Step> = (0..length).map(|_| generator.command().ignore_events()).collect();
    if generator.dice.one_in(2) {
        steps.insert(generator.dice.below(length) as usize, Step::new([WAIT]));
    }
    steps
}

/// Commands that add keys are frequent, and those that remove all keys are rare.
fn weight(name: &str) -> usize {
    match name {
        name if OWN_COMMANDS.contains(&name) => 0,
        "FLUSHALL" | "FLUSHDB" => 1,
        "SET" => 12,
        "MSET" | "GETEX" | "EXPIRE" | "PEXPIRE" | "COPY" | "SCAN" => 6,
        _ => 4,
    }
}

struct Generator {
    dice: Dice,
    keys: Vec<&'static [u8]>,
    /// The commands, each as often as its weight.
    usages: Vec<&'static Usage>,
    now_ms: u64,
}

impl Generator {
    fn command(&mut self) -> Step {
        if self.dice.one_in(40) {
            return self.unknown();
        }
        let mut words = Vec::new();
        for (occurs, alternatives) in &self.dice.pick(&self.usages).parts {
            let times = match occurs {
                Occurs::Once => 1,
                Occurs::Repeated => self.dice.below(4),
                // Several options of one group make combinations that are not allowed.
                Occurs::Optional if self.dice.one_in(4) => self.dice.below(5),
                Occurs::Optional => self.dice.below(2),
            };
            for _ in 0..times {
                words.extend(self.dice.pick(alternatives).iter().map(|kind| self.argument(kind)));
            }
        }
        if self.dice.one_in(6) {
            self.spoil(&mut words);
        }
        Step::from(words)
    }

    /// Returns an argument of a kind. A word in capitals stands for itself, in any case.
    fn argument(&mut self, kind: &str) -> Vec<u8> {
        let dice = &mut self.dice;
        match kind {
            "key" | "newkey" | "source" | "destination" => dice.pick(&self.keys).to_vec(),
            "value" if dice.one_in(8) => self.bytes(300),
            "value" if dice.below(7) < 3 => dice.pick(&VALUES).to_vec(),
            "value" | "number" | "start" | "end" | "offset" if dice.one_in(4) => self.argument("odd"),
            "value" => self.number(-1000, 999),
            "number" => self.number(0, 99),
            "start" | "end" => self.number(-12, 11),
            // A value that fills the limit would take Redis too long, so these offsets exceed it.
            "offset" if dice.one_in(30) => self.number(1 << 20, (1 << 20) + 15),
            "offset" => self.number(0, 19),
            "seconds" if dice.one_in(3) => self.argument("odd-time"),
            "seconds" => self.number(50, 5049),
            "pattern" if dice.one_in(2) => (0..dice.below(10)).map(|_| dice.pick(b"**??[]^-\\abcr:1")).collect(),
            "ms" | "unix-ms" | "unix-seconds" if dice.one_in(4) => self.argument("odd-time"),
            // Rounding to seconds matters for these.
            "ms" if dice.one_in(3) => {
                format!("{}{:03}", 50 + dice.below(5000), dice.pick(&[0, 1, 499, 500, 501, 999])).into()
            }
            "ms" => self.number(1, SOON_MS as i64),
            "unix-ms" | "unix-seconds" => {
                let away_ms = 1000 * (1000 + dice.below(9000));
                let time_ms = if dice.one_in(3) { self.now_ms - away_ms } else { self.now_ms + away_ms };
                (if kind == "unix-ms" { time_ms } else { time_ms / 1000 }).to_string().into()
            }
            _ if kind.bytes().all(|byte| byte.is_ascii_uppercase()) => match dice.below(6) {
                0 => kind.to_ascii_lowercase().into(),
                1 => kind.bytes().map(|byte| byte ^ dice.pick(&[0, 0x20])).collect(),
                _ => kind.into(),
            },
            _ => dice.step(&format!("<{kind}>"), KINDS).words.remove(0),
        }
    }

    fn number(&mut self, min: i64, max: i64) -> Vec<u8> {
        (min + self.dice.below(max.abs_diff(min) + 1) as i64).to_string().into()
    }

    /// Unlike [`Dice::spoil`], also adds and swaps arguments, and ends them with a zero byte.
    fn spoil(&mut self, words: &mut Vec<Vec<u8>>) {
        let count = words.len() as u64;
        let [at, other, gap] = [count - 1, count - 1, count].map(|bound| 1 + self.dice.below(bound.max(1)) as usize);
        let stray = self.dice.pick(&STRAY);
        match self.dice.below(6) {
            0 if count > 1 => drop(words.remove(at)),
            1 if count > 2 => words.swap(at, other),
            2 if count > 1 => words[at] = self.argument(stray),
            3 if count > 1 => words[at].push(0),
            4 => words.truncate(gap),
            _ => words.insert(gap, self.argument(stray)),
        }
    }

    /// Returns an unknown command, with arguments that the error quotes and truncates.
    fn unknown(&mut self) -> Step {
        let name = match self.dice.below(4) {
            0 => self.dice.pick(&["", "GETT", "FOO", "se\r\nt", "zero\0byte", "get ", "\u{e9}t\u{e9}"]).into(),
            1 => [b"x-", &*self.bytes(200)].concat(),
            _ => "x-command".into(),
        };
        let length_max = self.dice.pick(&[3, 20, 60, 200]);
        Step::new([name]).args((0..self.dice.below(8)).map(|_| self.bytes(length_max)))
    }

    /// Returns random bytes. Half of the results consist of letters only.
    fn bytes(&mut self, length_max: u64) -> Vec<u8> {
        let (first, count) = self.dice.pick(&[(0, 256), (b'a', 26)]);
        (0..self.dice.below(length_max + 1)).map(|_| first + self.dice.below(count) as u8).collect()
    }
}
