//! Random arguments. Each kind includes common values, limits and invalid values.

use outboard_sdk::Random;

use crate::redis::sequence::Argument;

/// A source of random choices and arguments.
pub(crate) struct RandomArguments {
    random: Random,
    /// The keys that this sequence uses.
    keys: Vec<&'static [u8]>,
}

/// There are only a few keys, so that commands affect each other. They include an empty key, one
/// with special bytes and one that looks like a pattern.
const KEYS: [&[u8]; 8] = [b"a", b"b", b"c", b"user:1", b"user:2", b"", b"k\0\r\n\xff", b"*[x-]?"];

/// Integers at the limits, and texts that are almost integers.
const NUMBERS: [&str; 32] = [
    "0",
    "1",
    "-1",
    "7",
    "10",
    "100",
    "9223372036854775807",
    "9223372036854775806",
    "9223372036854775808",
    "-9223372036854775808",
    "-9223372036854775807",
    "-9223372036854775809",
    "18446744073709551615",
    "18446744073709551616",
    "99999999999999999999999999",
    "2147483648",
    "",
    "-",
    "+1",
    "01",
    "-0",
    "--1",
    " 1",
    "1 ",
    "1.0",
    "1e3",
    "0x10",
    "ten",
    "1\0",
    "inf",
    "nan",
    "\u{663}",
];

const VALUES: [&[u8]; 10] =
    [b"Ana", b"", b"\0\r\n\xff\xfe", b"a b", b"3.14", b"abcdefghij", b"+OK\r\n", b"\"'\\", b"new", b"\xc3\xa9\xc3"];

const PATTERNS: [&[u8]; 26] = [
    b"*",
    b"?",
    b"a",
    b"user:*",
    b"user:?",
    b"*:1",
    b"[ab]",
    b"[^a]",
    b"[a-c]",
    b"[c-a]",
    b"[a-",
    b"[a",
    b"[]",
    b"[^]",
    b"[",
    b"\\*",
    b"\\",
    b"*\\",
    b"[\\]]",
    b"",
    b"**",
    b"*r*:*1",
    b"u[s-t]er:[^2]",
    b"k*\xff",
    b"[\\*]*",
    b"*\0*",
];

const CURSORS: [&[u8]; 14] = [
    b"0",
    b"0",
    b"0",
    b"00",
    b"+0",
    b"-0",
    b"",
    b"5",
    b"-5",
    b" 0",
    b"0 ",
    b"zero",
    b"18446744073709551615",
    b"18446744073709551616",
];

/// Databases that no other sequence uses.
const DATABASES: [&str; 7] = ["-1", "999999", "2147483647", "2147483648", "-2147483649", "x", ""];

/// Invalid and extreme durations, in seconds or milliseconds.
const LENGTHS: [&str; 14] = [
    "0",
    "-1",
    "-100000",
    "9223372036854775",
    "9223372036854776",
    "9223372036854774",
    "-9223372036854775",
    "-9223372036854776",
    "9223370000000000000",
    "9223372036854775807",
    "-9223372036854775808",
    "9223372036854775808",
    "1.5",
    "soon",
];

impl RandomArguments {
    /// Creates a source for one sequence. It uses either one or two keys, so that much happens to
    /// each, or all of them.
    pub(crate) fn new(seed: u64) -> RandomArguments {
        let mut random = RandomArguments { random: Random::new(seed), keys: KEYS.to_vec() };
        if !random.once_in(3) {
            random.keys = (0..1 + random.below(2)).map(|_| random.pick(&KEYS)).collect();
        }
        random
    }

    pub(crate) fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.random.below(bound as u64)).expect("below what fits")
    }

    /// Returns true with a probability of one in `times`.
    pub(crate) fn once_in(&mut self, times: usize) -> bool {
        self.below(times) == 0
    }

    pub(crate) fn pick<'t, T: ?Sized>(&mut self, of: &[&'t T]) -> &'t T {
        of[self.below(of.len())]
    }

    /// Returns a random argument of a kind. A word in capitals is returned as it is, in any case.
    pub(crate) fn argument(&mut self, kind: &str) -> Argument {
        match kind {
            "key" | "newkey" | "source" | "destination" => {
                let at = self.below(self.keys.len());
                Argument::new(self.keys[at])
            }
            "value" | "expected" | "new" => self.value(),
            "number" => self.number(),
            "start" | "end" => self.place(),
            "offset" => self.offset(),
            "seconds" => self.seconds(),
            "ms" => self.ms(),
            "unix-seconds" => self.point(Argument::UnixSeconds, 1),
            "unix-ms" => self.point(Argument::UnixMs, 1000),
            "pattern" => self.pattern(),
            "cursor" => Argument::new(self.pick(&CURSORS)),
            "type" => Argument::new(self.pick(&["string", "STRING", "hash", "none", ""])),
            "database" => Argument::new(self.pick(&DATABASES)),
            literal => {
                assert!(
                    literal.bytes().all(|byte| byte.is_ascii_uppercase()),
                    "no values for arguments of kind {literal}"
                );
                self.in_any_case(literal)
            }
        }
    }

    /// Returns the word, sometimes in lower or mixed case.
    pub(crate) fn in_any_case(&mut self, word: &str) -> Argument {
        match self.below(6) {
            0 => Argument::new(word.to_ascii_lowercase()),
            1 => Argument::new(word.bytes().map(|byte| byte ^ [0, 0x20][self.below(2)]).collect::<Vec<_>>()),
            _ => Argument::new(word),
        }
    }

    /// Returns up to `length_max` random bytes. Half of the results consist of letters only.
    pub(crate) fn bytes(&mut self, length_max: usize) -> Vec<u8> {
        let any = self.once_in(2);
        (0..self.below(length_max + 1))
            .map(|_| if any { self.below(256) as u8 } else { b'a' + self.below(26) as u8 })
            .collect()
    }

    fn value(&mut self) -> Argument {
        match self.below(8) {
            0..=2 => Argument::new(self.pick(&VALUES)),
            3 => Argument::new(self.pick(&NUMBERS)),
            4 => Argument::Bytes(self.bytes(300)),
            _ => Argument::new((self.below(2000) as i64 - 1000).to_string()),
        }
    }

    fn pattern(&mut self) -> Argument {
        if self.once_in(2) {
            return Argument::new(self.pick(&PATTERNS));
        }
        let signs = b"**??[]^-\\abcr:1";
        Argument::Bytes((0..self.below(10)).map(|_| signs[self.below(signs.len())]).collect())
    }

    fn number(&mut self) -> Argument {
        if self.once_in(3) { Argument::new(self.pick(&NUMBERS)) } else { Argument::new(self.below(100).to_string()) }
    }

    fn place(&mut self) -> Argument {
        if self.once_in(6) {
            Argument::new(self.pick(&NUMBERS))
        } else {
            Argument::new((self.below(24) as i64 - 12).to_string())
        }
    }

    fn offset(&mut self) -> Argument {
        match self.below(40) {
            // Offsets that make the value too long. (A value that fills the limit would take Redis
            // too long.)
            0 => Argument::new(((1 << 20) + self.below(16)).to_string()),
            1..=8 => Argument::new(self.pick(&NUMBERS)),
            _ => Argument::new(self.below(20).to_string()),
        }
    }

    fn seconds(&mut self) -> Argument {
        match self.below(8) {
            0 | 1 => Argument::new(self.pick(&LENGTHS)),
            2 => Argument::new(self.pick(&NUMBERS)),
            _ => Argument::new((50 + self.below(5000)).to_string()),
        }
    }

    fn ms(&mut self) -> Argument {
        match self.below(8) {
            0 => Argument::new(self.pick(&LENGTHS)),
            1 => Argument::new(self.pick(&NUMBERS)),
            // Durations at which rounding to seconds matters.
            2 | 3 => {
                Argument::new((1000 * (50 + self.below(5000)) + [0, 1, 499, 500, 501, 999][self.below(6)]).to_string())
            }
            _ => Argument::new((1 + self.below(SOON_MS)).to_string()),
        }
    }

    /// Returns a point in time. It is far enough from the present not to be passed during the
    /// sequence.
    fn point(&mut self, after_now: fn(i64) -> Argument, a_second: i64) -> Argument {
        let away = (1000 + self.below(9000) as i64) * a_second;
        match self.below(8) {
            0 => Argument::new(self.pick(&LENGTHS)),
            1 => Argument::new(self.pick(&NUMBERS)),
            2 | 3 => after_now(-away),
            _ => after_now(away),
        }
    }
}

/// Keys with a time to live of up to this many milliseconds expire between two phases.
pub(crate) const SOON_MS: usize = 30;
