//! Parses the commands of the shell.

use crate::commands::decide::checks::Options;
use crate::error::{CliError, Code};

/// The output of `help`.
pub(super) const HELP: &str = "\
put KEY VALUE       set the value of a key       get KEY           print the value of a key
del KEY …           delete keys                  scan [PREFIX]     list keys
call NAME ARG …     run any command of the engine; call can be omitted: incr visits
:status             show the cluster status      :quit             exit (also Ctrl-D)
:kill NODE|leader   kill a node                  :start NODE       start a killed node again
:upgrade FILE|NAME  switch to another engine     :transfer [NODE]  transfer leadership
:rollback           return to the old engine     help COMMAND      explain a command; help commands lists all
Separate commands with ; and quote words with '…' or \"…\". To check a reply, add it: incr visits => 1
";

const COLON_STEPS: [&str; 8] = [":status", ":quit", ":kill", ":start", ":upgrade", ":rollback", ":transfer", ":help"];

/// A parsed command.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) enum Step {
    Help,
    /// `HELP` and the words of a command.
    HelpOn(Vec<Vec<u8>>),
    Quit,
    Status,
    Kill(String),
    Start(String),
    Upgrade(String, Options),
    Rollback(Vec<String>),
    Transfer(Option<String>),
    Get(Vec<u8>),
    Scan(Vec<u8>),
    /// A command for the engine: its name and its arguments.
    Call(Vec<Vec<u8>>),
}

impl Step {
    /// Parses a command. `words` must not be empty.
    pub(super) fn parse(words: &[Vec<u8>]) -> Result<Step, CliError> {
        let (name, rest) = words.split_first().expect("a step has a word");
        let name = String::from_utf8_lossy(name).to_lowercase();
        match (name.as_str(), rest) {
            ("help" | ":help" | "?", []) => Ok(Step::Help),
            ("help" | ":help" | "?", _) => Ok(Step::HelpOn(renamed("HELP", rest))),
            ("quit" | "exit" | ":quit" | ":q", []) => Ok(Step::Quit),
            ("status" | ":status", []) => Ok(Step::Status),
            (":kill", [node]) => Ok(Step::Kill(text(node))),
            (":start", [node]) => Ok(Step::Start(text(node))),
            (":upgrade", [target, flags @ ..]) if let Some(options) = overrides(flags) => {
                Ok(Step::Upgrade(text(target), options))
            }
            (":rollback", flags) => {
                match overrides(flags).filter(|options| options.allow_removed.is_empty() && !options.yes) {
                    Some(options) => Ok(Step::Rollback(options.allow_loss)),
                    None => Err(usage(":rollback [--allow-loss TABLE]")),
                }
            }
            (":transfer", []) => Ok(Step::Transfer(None)),
            (":transfer", [node]) => Ok(Step::Transfer(Some(text(node)))),
            (":kill", _) => Err(usage(":kill NODE|leader")),
            (":start", _) => Err(usage(":start NODE")),
            (":upgrade", _) => {
                Err(usage(":upgrade FILE|DIGEST|NAME [--allow-removed COMMAND] [--allow-loss TABLE] [--yes]"))
            }
            (":transfer", _) => Err(usage(":transfer [NODE]")),
            ("get", [key]) => Ok(Step::Get(key.clone())),
            ("get", _) => Err(usage("get KEY")),
            ("put", [_, _, ..]) => Ok(Step::Call(renamed("SET", rest))),
            ("put", _) => Err(usage("put KEY VALUE")),
            ("del", [_, ..]) => Ok(Step::Call(renamed("DEL", rest))),
            ("del", []) => Err(usage("del KEY …")),
            // With more arguments, this is the SCAN command of the engine.
            ("scan", []) => Ok(Step::Scan(Vec::new())),
            ("scan", [prefix]) => Ok(Step::Scan(prefix.clone())),
            ("call", [_, ..]) => Ok(Step::Call(rest.to_vec())),
            ("call", []) => Err(usage("call NAME ARG …")),
            (unknown, _) if unknown.starts_with(':') => {
                let failure = CliError::new(Code::Usage, format!("unknown command {unknown}"));
                Err(failure.suggest(unknown, COLON_STEPS, "help"))
            }
            _ => Ok(Step::Call(words.to_vec())),
        }
    }
}

fn renamed(name: &str, rest: &[Vec<u8>]) -> Vec<Vec<u8>> {
    std::iter::once(name.as_bytes().to_vec()).chain(rest.iter().cloned()).collect()
}

fn text(word: &[u8]) -> String {
    String::from_utf8_lossy(word).into_owned()
}

/// Parses the flags that give up tables or commands.
fn overrides(words: &[Vec<u8>]) -> Option<Options> {
    let mut options = Options::default();
    let mut words = words.iter();
    while let Some(flag) = words.next() {
        if flag == b"--yes" {
            options.yes = true;
            continue;
        }
        for item in text(words.next()?).split(',').map(str::trim) {
            match &flag[..] {
                b"--allow-loss" => options.allow_loss.push(item.to_owned()),
                b"--allow-removed" => options.allow_removed.push(item.to_owned()),
                _ => return None,
            }
        }
    }
    Some(options)
}

fn usage(usage: &str) -> CliError {
    CliError::new(Code::Usage, "wrong number of arguments").help(usage)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::shell::script::split;

    fn parse(line: &str) -> Result<Step, CliError> {
        Step::parse(&split(line).expect("a line")[0].words)
    }

    fn call(words: &[&str]) -> Step {
        Step::Call(words.iter().map(|word| word.as_bytes().to_vec()).collect())
    }

    #[test]
    fn verbs_become_commands_of_the_engine() {
        assert_eq!(parse("put a 1").expect("a step"), call(&["SET", "a", "1"]));
        assert_eq!(parse("put a 1 EX 5").expect("a step"), call(&["SET", "a", "1", "EX", "5"]));
        assert_eq!(parse("DEL a b").expect("a step"), call(&["DEL", "a", "b"]));
        assert_eq!(parse("get a").expect("a step"), Step::Get(b"a".to_vec()));
        assert_eq!(parse("call mget a b").expect("a step"), call(&["mget", "a", "b"]));
        assert_eq!(parse("incr n").expect("a step"), call(&["incr", "n"]));
        assert_eq!(parse("scan 0 match x*").expect("a step"), call(&["scan", "0", "match", "x*"]));
    }

    #[test]
    fn steps_with_a_colon_are_the_shells_own() {
        assert_eq!(parse(":kill leader").expect("a step"), Step::Kill("leader".into()));
        assert_eq!(parse(":upgrade ./Kv.wasm").expect("a step"), Step::Upgrade("./Kv.wasm".into(), Options::default()));
        let tables = vec!["1".to_owned(), "2".to_owned()];
        assert_eq!(parse(":rollback --allow-loss 1,2").expect("a step"), Step::Rollback(tables));
        assert_eq!(parse(":upgrade kv --allow-loss").expect_err("no table").code, Code::Usage);
        assert_eq!(parse(":transfer").expect("a step"), Step::Transfer(None));
        let failure = parse(":kil n1").expect_err("no such step");
        assert_eq!((failure.code.exit(), failure.help.as_deref()), (2, Some("did you mean :kill?")));
    }

    #[test]
    fn a_step_without_its_arguments_causes_an_error_with_the_usage() {
        for (line, usage) in [("put a", "put KEY VALUE"), ("get", "get KEY"), (":start", ":start NODE")] {
            assert_eq!(parse(line).expect_err("incomplete").help.as_deref(), Some(usage));
        }
    }
}
