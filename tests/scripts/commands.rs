//! Runs the program, in the foreground or as a job, and checks how it ends.

use crate::OUTBOARD;
use crate::fault::Fault;
use crate::nodes::Nodes;
use crate::text::{self, Captures, Case};
use crate::value::check_json;
use crate::words::{Word, split_at_arrow};
use outboard_tests::{CommandResult, Program, Running, read_bytes, write_file};
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

pub(crate) struct Commands {
    dir: PathBuf,
    jobs: BTreeMap<String, Running>,
}

/// A command line that is ready to run.
struct Invocation {
    program: Program,
    arguments: Vec<OsString>,
    input: Option<Vec<u8>>,
    output_file: Option<PathBuf>,
}

impl Commands {
    /// `dir` is the temporary directory of the script, and the program's home.
    pub(crate) fn new(dir: &Path) -> Commands {
        Commands { dir: dir.to_owned(), jobs: BTreeMap::new() }
    }

    /// Runs what stands between `$` and `=>`.
    pub(crate) fn run(&self, words: &[Word], nodes: &mut Nodes) -> Result<CommandResult, Fault> {
        let invocation = self.parse(words, nodes)?;
        let result = invocation.program.run_with_input(&invocation.arguments, &invocation.input.unwrap_or_default());
        if let Some(file) = invocation.output_file {
            write_file(file, &result.stdout);
        }
        Ok(result)
    }

    /// Returns the line of a users file that the program prints.
    pub(crate) fn user_line(&self, name: &Word, password: &Word, flags: &[Word]) -> Vec<u8> {
        let start = ["redis".to_owned(), "user".to_owned(), name.text()];
        let arguments = start.into_iter().chain(flags.iter().map(Word::text));
        Program::new(OUTBOARD, &self.dir).run_with_input(arguments, &password.bytes()).ok().stdout
    }

    pub(crate) fn spawn(&mut self, job: &Word, words: &[Word], nodes: &mut Nodes) -> Result<(), Fault> {
        let invocation = self.parse(words, nodes)?;
        if invocation.input.is_some() || invocation.output_file.is_some() || split_at_arrow(words).1.is_some() {
            return Err(Fault::invalid("a job gets its input from `type`, and its expectations from `finish`"));
        }
        self.jobs.insert(job.text(), invocation.program.spawn(invocation.arguments));
        Ok(())
    }

    pub(crate) fn job(&mut self, job: &Word) -> Result<&mut Running, Fault> {
        self.jobs.get_mut(&job.text()).ok_or_else(|| no_job(job))
    }

    pub(crate) fn finish(&mut self, job: &Word) -> Result<CommandResult, Fault> {
        self.jobs.remove(&job.text()).map(Running::finish).ok_or_else(|| no_job(job))
    }

    /// Checks what a job has printed so far.
    pub(crate) fn check_output(&mut self, job: &Word, stream: &Word, check: &[Word]) -> Result<Captures, Fault> {
        let job = self.job(job)?;
        match stream.text().as_str() {
            "stdout" => text::check(check, job.stdout_text().as_bytes(), Case::Exact),
            "stderr" => text::check(check, job.stderr_text().as_bytes(), Case::Ignored),
            _ => Err(Fault::usage("output JOB stdout|stderr TEXT-CHECK")),
        }
    }

    fn parse(&self, words: &[Word], nodes: &mut Nodes) -> Result<Invocation, Fault> {
        let usage = || Fault::usage("$ [bare] [NAME=VALUE…] outboard ARGUMENTS…");
        let start = words.iter().position(|word| word.is("outboard")).ok_or_else(usage)?;
        let mut program = Program::new(OUTBOARD, &self.dir);
        let mut is_admin = !words.iter().any(|word| word.is("-c") || word.is("--context"));
        for word in &words[..start] {
            if word.is("bare") {
                is_admin = false;
            } else {
                let (name, value) = word.assignment()?;
                program = program.with_variables(&[(&name, &value)]);
            }
        }

        let mut invocation = Invocation { program, arguments: Vec::new(), input: None, output_file: None };
        if is_admin && let Ok(cluster) = nodes.cluster() {
            invocation.arguments.extend(["-c".into(), cluster.context().into()]);
        }
        let mut rest = words[start + 1..].iter();
        while let Some(word) = rest.next() {
            let mut operand = || rest.next().ok_or_else(|| Fault::invalid(format!("a word must follow {word}")));
            if word.is("<<<") {
                invocation.input = Some(operand()?.bytes());
            } else if word.is("<") {
                invocation.input = Some(read_bytes(self.dir.join(operand()?.text())));
            } else if word.is(">") {
                invocation.output_file = Some(self.dir.join(operand()?.text()));
            } else {
                invocation.arguments.push(OsString::from_vec(word.bytes()));
            }
        }
        if let Some(component) = embedded_target(&invocation.arguments) {
            nodes.add_engine(component.to_vec());
        }
        Ok(invocation)
    }
}

/// Returns the embedded engine that a command line sends to the nodes.
fn embedded_target(arguments: &[OsString]) -> Option<&'static [u8]> {
    let sends = |words: &&[OsString]| words[0] == "engine" && (words[1] == "push" || words[1] == "upgrade");
    outboard_embedded::by_name(arguments.windows(3).find(sends)?[2].to_str()?)
}

fn no_job(job: &Word) -> Fault {
    Fault::invalid(format!("there is no job {job}"))
}

/// Whether a check states the exit code.
pub(crate) fn is_exit(check: &[Word]) -> bool {
    check.first().is_some_and(|word| word.is("exit"))
}

/// Checks that the exit code is one of those in a list such as `0|10`.
pub(crate) fn check_exit(codes: &str, result: &CommandResult) -> Result<(), Fault> {
    let is_listed = result.code.is_some_and(|code| codes.split('|').any(|listed| listed == code.to_string()));
    if is_listed { Ok(()) } else { Err(Fault::mismatch(format!("exit {codes}"), result)) }
}

/// Checks what follows `=>`.
pub(crate) fn check_inline(expected: &[Word], result: &CommandResult) -> Result<Captures, Fault> {
    match expected {
        _ if is_exit(expected) => check(expected, result),
        [output] => text::check_whole(output, &result.stdout, Case::Exact),
        _ => Err(Fault::invalid("`=>` takes one word, or `exit CODE TEXT…`")),
    }
}

/// Carries out an indented check.
pub(crate) fn check(words: &[Word], result: &CommandResult) -> Result<Captures, Fault> {
    let Some((subject, rest)) = words.split_first() else { return Err(Fault::invalid("the check is empty")) };
    match (subject.text().as_str(), rest) {
        ("exit", [code, parts @ ..]) => {
            check_exit(&code.text(), result)?;
            text::check_parts(parts, result.stderr.as_bytes(), Case::Ignored)
        }
        ("stdout", _) => text::check(rest, &result.stdout, Case::Exact),
        ("stderr", _) => text::check(rest, result.stderr.as_bytes(), Case::Ignored),
        // These methods also check what every document must have, such as its type.
        ("json", _) => check_json(rest, &result.document()),
        ("jsonl", _) => check_json(rest, &Json::Array(result.documents())),
        ("error", _) => check_json(rest, &result.error()),
        _ => Err(Fault::invalid(format!("there is no check `{subject}` with such arguments"))),
    }
}
