//! Makes Lua programs from `grammar.txt`.
//!
//! A rule is a name with a colon, and indented lines of alternatives between `|`. Deep in a
//! program, only the alternatives of the first line are chosen. Their words mean:
//!
//! | word                         | meaning                                                     |
//! |------------------------------|-------------------------------------------------------------|
//! | `3*`, as the first           | the alternative is three times as likely                    |
//! | `$name`                      | a rule                                                      |
//! | `$name*1..4`                 | one to four times the rule, in which `?` counts from 0      |
//! | `@loop`, `@fixed`, `@vararg` | the body of a loop or a function follows, up to `@end`      |
//! | `$break`, `$dots`            | `break` and `...` where they are allowed, else a substitute |
//! | any other                    | a token, in which `␠`, `␊`, `␍` and `␁` stand for bytes     |

use std::borrow::Cow;

use crate::harness::Dice;

/// From this many tokens on, a program only completes what it has begun.
const TOKENS_MAX: usize = 1_500;

/// What can stand between two tokens beside a space.
const GAPS: &[&str] =
    &["\n", "\n", "\n", "\r\n", "\n\r", "\r", "\n\n", "\t\x0b\x0c", " -- a\n", " --[[\n]]", " --[=[]]]=]", " --[=\n"];

pub(super) type Tokens<'a> = Vec<Cow<'a, str>>;

pub(super) struct Grammar {
    names: Vec<&'static str>,
    rules: Vec<Rule>,
}

#[derive(Default)]
struct Rule {
    alternatives: Vec<Vec<Word>>,
    /// The number of alternatives in the first line.
    simple: usize,
}

#[derive(Clone)]
enum Word {
    Token(String),
    Counted(&'static str),
    Rule(usize),
    Repeated { rule: usize, least: u64, most: u64 },
    Begin(Body),
    End,
    Break,
    Dots,
}

#[derive(Copy, Clone, PartialEq)]
enum Body {
    Loop,
    Fixed,
    Vararg,
}

impl Grammar {
    pub(super) fn new() -> Grammar {
        let lines = include_str!("grammar.txt").lines().filter(|line| !line.is_empty() && !line.starts_with("--"));
        let names = lines.clone().filter(|line| !line.starts_with(' ')).map(|line| line.trim_end_matches(':'));
        let mut grammar = Grammar { names: names.collect(), rules: Vec::new() };
        for line in lines {
            if !line.starts_with(' ') {
                grammar.rules.push(Rule::default());
                continue;
            }
            let alternatives: Vec<_> = line.trim().split(" | ").flat_map(|text| grammar.weighted(text)).collect();
            let rule = grammar.rules.last_mut().expect("a rule begins with its name");
            if rule.simple == 0 {
                rule.simple = alternatives.len();
            }
            rule.alternatives.extend(alternatives);
        }
        grammar
    }

    /// Returns an alternative as often as its weight says.
    fn weighted(&self, text: &'static str) -> Vec<Vec<Word>> {
        let weighted = text.split_once("* ").and_then(|(weight, rest)| Some((weight.parse().ok()?, rest)));
        let (weight, text) = weighted.unwrap_or((1, text));
        vec![text.split(' ').map(|word| self.word(word)).collect(); weight]
    }

    fn word(&self, text: &'static str) -> Word {
        match (text, text.strip_prefix('$')) {
            ("@loop", _) => Word::Begin(Body::Loop),
            ("@fixed", _) => Word::Begin(Body::Fixed),
            ("@vararg", _) => Word::Begin(Body::Vararg),
            ("@end", _) => Word::End,
            ("$break", _) => Word::Break,
            ("$dots", _) => Word::Dots,
            (_, Some(name)) => {
                let Some((name, range)) = name.split_once('*') else { return Word::Rule(self.rule(name)) };
                let (least, most) = range.split_once("..").expect("a range has two ends");
                let [least, most] = [least, most].map(|end| end.parse().expect("an end is a number"));
                Word::Repeated { rule: self.rule(name), least, most }
            }
            _ if text.contains('?') => Word::Counted(text),
            _ => Word::Token(text.replace('␠', " ").replace('␊', "\n").replace('␍', "\r").replace('␁', "\x01")),
        }
    }

    fn rule(&self, name: &str) -> usize {
        self.names.iter().position(|known| *known == name).unwrap_or_else(|| panic!("no rule has the name {name}"))
    }

    pub(super) fn generate(&self, rule: &str, dice: &mut Dice) -> Tokens<'_> {
        let depth = 6 + dice.below(7);
        let mut generator = Generator { grammar: self, dice, bodies: vec![Body::Vararg], tokens: Vec::new() };
        generator.expand(self.rule(rule), depth, 0);
        generator.tokens
    }

    /// Makes a change that most likely is a syntax error.
    pub(super) fn mutate<'a>(&'a self, tokens: &mut Tokens<'a>, dice: &mut Dice) {
        let [at, other] = [(); 2].map(|()| dice.below(tokens.len() as u64) as usize);
        match dice.below(8) {
            0 => tokens.truncate(at),
            1 => tokens.swap(at, other),
            2 | 3 => drop(tokens.remove(at)),
            4 => drop(tokens.splice(at..=at, self.generate("stray", dice))),
            _ => drop(tokens.splice(at..at, self.generate("stray", dice))),
        }
    }
}

struct Generator<'a, 'd> {
    grammar: &'a Grammar,
    dice: &'d mut Dice,
    bodies: Vec<Body>,
    tokens: Tokens<'a>,
}

impl Generator<'_, '_> {
    fn expand(&mut self, rule: usize, depth: u64, count: u64) {
        let Rule { alternatives, simple } = &self.grammar.rules[rule];
        let choices = if depth == 0 || self.tokens.len() > TOKENS_MAX { *simple } else { alternatives.len() };
        let depth = depth.saturating_sub(1);
        for word in &alternatives[self.dice.below(choices as u64) as usize] {
            match word {
                Word::Token(token) => self.tokens.push(token.into()),
                Word::Counted(token) => self.tokens.push(token.replace('?', &count.to_string()).into()),
                Word::Rule(rule) => self.expand(*rule, depth, count),
                Word::Repeated { rule, least, most } => {
                    (0..least + self.dice.below(most - least + 1)).for_each(|count| self.expand(*rule, depth, count));
                }
                Word::Begin(body) => self.bodies.push(*body),
                Word::End => drop(self.bodies.pop()),
                Word::Break => {
                    self.tokens.push(if self.bodies.last() == Some(&Body::Loop) { "break" } else { "do end" }.into());
                }
                Word::Dots => {
                    let function = self.bodies.iter().rfind(|body| **body != Body::Loop);
                    self.tokens.push(if function == Some(&Body::Vararg) { "..." } else { "many(3)" }.into());
                }
            }
        }
    }
}

/// Joins tokens with spaces, line breaks, comments or nothing.
pub(super) fn lay_out(tokens: &Tokens, dice: &mut Dice) -> String {
    let (tokens_per_gap, is_dense) = (dice.pick(&[2, 6, 30]), dice.one_in(2));
    let is_sign = |byte: Option<&u8>| byte.is_some_and(|byte| b"(){},;+*/%^#:".contains(byte));
    let mut text = String::new();
    for token in tokens {
        // Lua refuses a line break before the arguments of a call.
        if token != "(" && dice.one_in(tokens_per_gap) {
            text += dice.pick(GAPS);
        } else if !(is_dense && (is_sign(text.as_bytes().last()) || is_sign(token.as_bytes().first()))) {
            text.push(' ');
        }
        text += token;
    }
    text
}
