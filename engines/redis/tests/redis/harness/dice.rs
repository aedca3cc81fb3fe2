//! Random choices and random commands.

use outboard_sdk::Random;

use super::Step;

pub(crate) struct Dice(Random);

impl Dice {
    pub(crate) fn new(seed: u64) -> Dice {
        Dice(Random::new(seed))
    }

    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0.below(bound)
    }

    pub(crate) fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    pub(crate) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize].clone()
    }

    /// Makes a command from a pattern, such as `SET <key> <value> [NX|XX] [EX,<1..100>]`. From the
    /// weakest to the strongest binding:
    ///
    /// | Pattern   | Meaning                                             |
    /// |-----------|-----------------------------------------------------|
    /// | `a b`     | both                                                |
    /// | `a...`    | one to four times                                   |
    /// | `[a]`     | in half of the cases; brackets do not nest          |
    /// | `a\|b`    | one of them                                         |
    /// | `a,b`     | both                                                |
    /// | `<name>`  | the pattern of this name in `names`                 |
    /// | `m<-2..9>`| a word with a number from -2 to 9                   |
    /// | `m<300x>` | a word that ends with 300 times `x`                 |
    /// | `"\xff"`  | a word as for `redis-cli`; `""` is the empty one    |
    pub(crate) fn step(&mut self, pattern: &str, names: &[(&str, &str)]) -> Step {
        let mut words = Vec::new();
        self.expand(pattern, names, &mut words);
        Step::from(words)
    }

    /// Makes a command from one of these patterns.
    pub(crate) fn step_of(&mut self, patterns: &[&str], names: &[(&str, &str)]) -> Step {
        let pattern = self.pick(patterns);
        self.step(pattern, names)
    }

    /// Removes, repeats or replaces an argument in one of `one_in` cases.
    pub(crate) fn spoil(&mut self, mut step: Step, one_in: u64) -> Step {
        if step.words.len() > 1 && self.one_in(one_in) {
            let at = 1 + self.below(step.words.len() as u64 - 1) as usize;
            match self.below(3) {
                0 => drop(step.words.remove(at)),
                1 => step.words.push(step.words[at].clone()),
                _ => step.words[at] = self.pick(&["", "x", "-1", "0", "1.5", "99999999999999999999"]).into(),
            }
        }
        step
    }

    fn expand(&mut self, pattern: &str, names: &[(&str, &str)], words: &mut Vec<Vec<u8>>) {
        for part in pattern.split_whitespace() {
            let (part, times) = part.strip_suffix("...").map_or((part, 1), |part| (part, 1 + self.below(4)));
            let optional = part.strip_prefix('[').and_then(|part| part.strip_suffix(']'));
            for _ in 0..times {
                if optional.is_none() || self.one_in(2) {
                    let choice = self.pick(&optional.unwrap_or(part).split('|').collect::<Vec<_>>());
                    choice.split(',').for_each(|word| self.expand_word(word, names, words));
                }
            }
        }
    }

    fn expand_word(&mut self, word: &str, names: &[(&str, &str)], words: &mut Vec<Vec<u8>>) {
        let Some((prefix, name)) = word.strip_suffix('>').and_then(|word| word.split_once('<')) else {
            return words.extend(outboard_sdk::testing::words(word));
        };
        if let Some((low, high)) = name.split_once("..") {
            let [low, high] = [low, high].map(|end| end.parse::<i64>().expect("a range has two integers"));
            words.push(format!("{prefix}{}", low + self.below(high.abs_diff(low) + 1) as i64).into());
        } else if let Some(Ok(count)) = name.strip_suffix('x').map(str::parse) {
            words.push([prefix, &"x".repeat(count)].concat().into());
        } else {
            let found = names.iter().find(|(known, _)| *known == name);
            let first = words.len();
            self.expand(found.unwrap_or_else(|| panic!("no pattern has the name {name}")).1, names, words);
            if let Some(word) = words.get_mut(first) {
                word.splice(..0, prefix.bytes());
            }
        }
    }
}
