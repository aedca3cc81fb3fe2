//! Users, and what their rules allow. It shares no code with the product.

use outboard_raft::SplitMix64;

/// The first letters of keys and channels.
pub(super) const LETTERS: [char; 3] = ['a', 'b', 'c'];

/// A command. `{0}` and `{1}` stand for two names that no other trial uses.
#[derive(Debug)]
pub(super) struct Command {
    pub(super) line: &'static str,
    categories: &'static str,
    /// For each name: the letters of `%RW~` that a key needs, after `*` for all keys with this
    /// prefix, or `&` for a channel.
    pub(super) needs: &'static [&'static str],
}

const fn command(line: &'static str, categories: &'static str, needs: &'static [&'static str]) -> Command {
    Command { line, categories, needs }
}

pub(super) const OF_REDIS: &[Command] = &[
    command("GET {0}", "read string fast", &["R"]),
    command("STRLEN {0}", "read string fast", &[""]),
    command("MGET {0} {1}", "read string fast", &["R", "R"]),
    command("SET {0} new", "write string slow", &["W"]),
    command("SET {0} new GET", "write string slow", &["RW"]),
    command("APPEND {0} more", "write string fast", &["W"]),
    command("INCR {0}", "write string fast", &["RW"]),
    command("DEL {0} {1}", "write keyspace slow", &["W", "W"]),
    command("COPY {0} {1} REPLACE", "write keyspace slow", &["R", "W"]),
    command("RENAME {0} {1}", "write keyspace slow", &["RW", "W"]),
    command("BITOP NOT {0} {1}", "write bitmap slow", &["W", "R"]),
    command("PUBLISH {0} text", "pubsub fast", &["&"]),
    command("PUBLISH {0} more", "pubsub fast", &["&"]),
];
pub(super) const OF_JSON: &[Command] =
    &[command("JSON.GET {0}", "read json slow", &["R"]), command("JSON.SET {0} $ 7", "write json slow", &["RW"])];
/// The index `{0}` has the prefix `{1}`.
pub(super) const OF_SEARCH: &[Command] = &[
    command("FT.SEARCH {0} *", "read search", &["R", "*R"]),
    command("FT.DROPINDEX {0} DD", "write search slow dangerous", &["RW", "*RW"]),
];
/// An extension declares no categories.
pub(super) const STAMP: &Command = &command("STAMP {0}", "write slow", &["RW"]);
pub(super) const AFTER: &Command = &command("AFTER {0} 0", "write slow", &["RW"]);
pub(super) const EVAL: &Command = &command("EVAL return(redis.call(unpack(ARGV))) 0", "scripting slow", &[]);
pub(super) const FCALL: &Command = &command("FCALL call 0", "scripting slow", &[]);
pub(super) const BLPOP: &Command = &command("BLPOP {0} 0", "write list slow blocking", &["RW"]);
pub(super) const SUBSCRIBE: &Command = &command("SUBSCRIBE {0}", "pubsub slow", &["&"]);
pub(super) const PSUBSCRIBE: &Command = &command("PSUBSCRIBE *{0}", "pubsub slow", &["&"]);

const SUBJECTS: &str = "@read @write @string @keyspace @fast @slow @dangerous @pubsub @scripting @blocking \
    get set del incr publish eval fcall subscribe blpop";

impl Command {
    pub(super) fn name(&self) -> String {
        self.line.split(' ').next().expect("it has a name").to_lowercase()
    }

    pub(super) fn is_in(&self, category: &str) -> bool {
        self.categories.split(' ').any(|own| own == category)
    }

    /// Whether it changes a key or sends a message.
    pub(super) fn has_effect(&self) -> bool {
        self.is_in("write") || self.name() == "publish"
    }
}

/// A source of random choices.
pub(super) struct Dice(pub(super) SplitMix64);

impl Dice {
    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.0.below(bound as u64) as usize
    }

    pub(super) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// Returns some globs, each with one of the signs.
    fn patterns(&mut self, signs: &[&str]) -> Vec<String> {
        if self.below(4) == 0 {
            return vec![format!("{}*", self.pick(signs))];
        }
        let globs =
            ["a:*", "b:*", "[ac]:*"].map(|glob| (self.below(3) > 0).then(|| self.pick(signs).to_owned() + glob));
        globs.into_iter().flatten().collect()
    }
}

/// The rights of a user. The default allows nothing, as for a user that is gone.
#[derive(Clone, Default, Debug)]
pub(super) struct Rights {
    pub(super) keys: Vec<String>,
    pub(super) channels: Vec<String>,
    pub(super) rules: Vec<String>,
    /// In a file, no key patterns mean all keys, and no channels mean those named like the keys.
    pub(super) is_of_file: bool,
    pub(super) is_reader: bool,
}

impl Rights {
    /// `subjects` are further names for rules.
    pub(super) fn generate(dice: &mut Dice, is_of_file: bool, subjects: &[&str]) -> Rights {
        let subjects: Vec<&str> = SUBJECTS.split(' ').chain(subjects.iter().copied()).collect();
        let (start, signs, count) = match dice.below(4) {
            0 => ("-@all", ["+", "+", "+", "-"], 3 + dice.below(5)),
            _ => ("+@all", ["-", "-", "-", "+"], dice.below(3)),
        };
        let mut rules = vec![start.to_owned()];
        rules.extend((0..count).map(|_| dice.pick(&signs).to_owned() + dice.pick(&subjects)));
        if start != "+@all" || count > 0 {
            rules.extend(["+multi", "+exec", "+ping"].map(str::to_owned));
        }
        let (keys, mut channels) = (dice.patterns(&["~", "~", "~", "%R~", "%W~"]), dice.patterns(&["&"]));
        channels.retain(|_| !is_of_file || dice.below(2) == 0);
        Rights { keys, channels, rules, is_of_file, is_reader: is_of_file && dice.below(6) == 0 }
    }

    pub(super) fn may_run(&self, command: &Command) -> bool {
        let is_about = |rule: &&String| match rule[1..].strip_prefix('@') {
            Some(category) => category == "all" || command.is_in(category.trim_start_matches("module:")),
            None => rule[1..] == command.name(),
        };
        let may_change = command.has_effect() || command.is_in("scripting");
        self.rules.iter().rfind(is_about).is_some_and(|rule| rule.starts_with('+')) && !(self.is_reader && may_change)
    }

    /// Whether it has the names that begin with these letters.
    pub(super) fn has(&self, needs: &[&str], letters: [char; 2]) -> bool {
        needs.iter().zip(letters).all(|(need, letter)| match *need {
            "&" if self.is_of_file && self.channels.is_empty() => self.has(&["RW"], [letter; 2]),
            "&" => self.channels.iter().any(|rule| fits(&rule[1..], letter)),
            _ if self.is_of_file && self.keys.is_empty() => true,
            need => self.keys.iter().any(|rule| {
                let (sign, glob) = rule.split_once('~').expect("it is a key pattern");
                // Only a plain prefix and a star count for all keys with a prefix.
                let permits =
                    |kind| if kind == '*' { !glob.starts_with('[') } else { sign.is_empty() || sign.contains(kind) };
                fits(glob, letter) && need.chars().all(permits)
            }),
        })
    }

    pub(super) fn allows(&self, command: &Command, letters: [char; 2]) -> bool {
        self.may_run(command) && self.has(command.needs, letters)
    }
}

fn fits(glob: &str, letter: char) -> bool {
    glob == "*" || glob.contains(letter)
}
