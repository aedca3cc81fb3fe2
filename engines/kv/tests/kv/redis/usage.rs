//! Parses the syntax of a command from its summary in the manifest, such as
//! `SET key value [NX|XX] [EX seconds|KEEPTTL]`. Random commands are generated from it. So the
//! tests cover exactly what the engine documents, and new commands automatically.

use kv::ENGINE;

/// The name of a command and the syntax of its arguments.
pub(crate) struct Usage {
    pub(crate) name: &'static str,
    pub(crate) items: Vec<Item>,
}

pub(crate) enum Item {
    /// One argument. A word in capitals is literal; any other word is the kind of argument.
    One(&'static str),
    /// `[A x|B]`: one of these groups of arguments, or none.
    Options(Vec<Vec<&'static str>>),
    /// `[key value ...]`: this group of arguments, any number of times.
    Repeated(Vec<&'static str>),
}

impl Usage {
    /// Returns the syntax of all commands of the engine.
    pub(crate) fn all() -> Vec<Usage> {
        ENGINE.commands.iter().map(|command| Usage::parse(command.summary)).collect()
    }

    fn parse(summary: &'static str) -> Usage {
        let (usage, _) =
            summary.split_once(" -- ").expect("a summary is a usage, two dashes, and what the command does");
        let (name, mut rest) = usage.split_once(' ').unwrap_or((usage, ""));
        let mut items = Vec::new();
        while !rest.is_empty() {
            let (item, behind) = match rest.strip_prefix('[') {
                Some(bracket) => {
                    let (inside, behind) = bracket.split_once(']').expect("a bracket is closed");
                    (Item::in_brackets(inside), behind)
                }
                None => {
                    let (word, behind) = rest.split_once(' ').unwrap_or((rest, ""));
                    (Item::One(word), behind)
                }
            };
            items.push(item);
            rest = behind.trim_start();
        }
        Usage { name, items }
    }
}

impl Item {
    fn in_brackets(inside: &'static str) -> Item {
        let row = |text: &'static str| text.split_whitespace().collect();
        match inside.strip_suffix(" ...") {
            Some(repeated) => Item::Repeated(row(repeated)),
            None => Item::Options(inside.split('|').map(row).collect()),
        }
    }
}
