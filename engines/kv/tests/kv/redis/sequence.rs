//! A sequence of commands as data, which can be generated, repeated and shortened.

use std::fmt::Write;

/// The name of a command and its arguments.
pub(crate) type Command = Vec<Vec<u8>>;

/// Commands that run on empty tables. Between two phases, all keys with a short time to live
/// expire.
#[derive(Clone)]
pub(crate) struct Sequence {
    pub(crate) seed: u64,
    pub(crate) phases: Vec<Vec<Vec<Argument>>>,
}

/// An argument. Points in time are relative to the start of the run, so that a seed always has the
/// same meaning.
#[derive(Clone, Eq, PartialEq)]
pub(crate) enum Argument {
    Bytes(Vec<u8>),
    /// A number of seconds after the start, sent as seconds since 1970.
    UnixSeconds(i64),
    /// A number of milliseconds after the start, sent as milliseconds since 1970.
    UnixMs(i64),
}

impl Argument {
    pub(crate) fn new(text: impl AsRef<[u8]>) -> Argument {
        Argument::Bytes(text.as_ref().to_vec())
    }

    fn resolve(&self, now_ms: i64) -> Vec<u8> {
        match self {
            Argument::Bytes(bytes) => bytes.clone(),
            Argument::UnixSeconds(after) => (now_ms / 1000 + after).to_string().into_bytes(),
            Argument::UnixMs(after) => (now_ms + after).to_string().into_bytes(),
        }
    }
}

impl Sequence {
    /// Returns the commands of each phase for a run that starts at `now_ms`.
    pub(crate) fn resolve(&self, now_ms: i64) -> Vec<Vec<Command>> {
        let command = |arguments: &Vec<Argument>| arguments.iter().map(|argument| argument.resolve(now_ms)).collect();
        self.phases.iter().map(|phase| phase.iter().map(command).collect()).collect()
    }

    /// Returns every sequence that lacks one command of this one, beginning with the last command.
    pub(crate) fn shorter(&self) -> impl Iterator<Item = Sequence> + '_ {
        let places =
            self.phases.iter().enumerate().flat_map(|(phase, commands)| (0..commands.len()).map(move |at| (phase, at)));
        places.collect::<Vec<_>>().into_iter().rev().map(|(phase, at)| {
            let mut shorter = self.clone();
            shorter.phases[phase].remove(at);
            shorter
        })
    }

    /// Formats the sequence as lines for `redis-cli`.
    pub(crate) fn show(&self) -> String {
        let mut text = String::new();
        for (number, phase) in self.phases.iter().enumerate() {
            if number > 0 {
                text.push_str("  … wait until keys with a short time to live have expired …\n");
            }
            for arguments in phase {
                let arguments: Vec<String> = arguments.iter().map(show_argument).collect();
                writeln!(text, "  {}", arguments.join(" ")).expect("a string takes all");
            }
        }
        text
    }
}

fn show_argument(argument: &Argument) -> String {
    const SHOWN_MAX: usize = 200;
    match argument {
        Argument::UnixSeconds(after) => format!("<now {after:+} s>"),
        Argument::UnixMs(after) => format!("<now {after:+} ms>"),
        Argument::Bytes(bytes) if bytes.len() > SHOWN_MAX => {
            format!("\"{}\"…({} bytes)", bytes[..SHOWN_MAX].escape_ascii(), bytes.len())
        }
        Argument::Bytes(bytes) => format!("\"{}\"", bytes.escape_ascii()),
    }
}
