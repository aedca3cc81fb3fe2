//! Runs the steps of a script, and hands each to the part that carries it out.

use crate::clients::{Clients, UNNAMED};
use crate::commands::{self, Commands};
use crate::fault::{Failure, Fault};
use crate::nodes::Nodes;
use crate::source::{self, Line, Step};
use crate::text::{self, Captures, Case};
use crate::value;
use crate::variables::Variables;
use crate::words::{self, Word, split_at_arrow};
use outboard_tests::{CommandResult, TestFolder, read, write_file};
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The pause between two attempts of `wait`.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// One run of a script.
pub(crate) struct Session {
    variant: Option<String>,
    /// How long `wait` tries.
    timeout: Duration,
    /// Number of stated expectations that have held.
    checks: usize,
    variables: Variables,
    clients: Clients,
    commands: Commands,
    nodes: Nodes,
    // Must be the last field, so that the directory is deleted after the processes have ended.
    folder: TestFolder,
}

impl Session {
    pub(crate) fn new(variant: Option<String>, timeout: Duration) -> Session {
        let folder = TestFolder::create();
        Session {
            variant,
            timeout,
            checks: 0,
            variables: Variables::new(folder.path()),
            clients: Clients::default(),
            commands: Commands::new(folder.path()),
            nodes: Nodes::default(),
            folder,
        }
    }

    /// Runs the text of a script. `file` names it, and locates the files that it includes.
    pub(crate) fn run_script(&mut self, file: &Path, script: &str) -> Result<(), Failure> {
        self.checks = 0;
        self.run_steps(file, script)?;
        if self.checks == 0 {
            return Err(Fault::invalid(format!("{} states no expectation", file.display())).into());
        }
        Ok(())
    }

    fn run_steps(&mut self, file: &Path, script: &str) -> Result<(), Failure> {
        for step in source::steps(file, script)? {
            // The harness panics, for example after a timeout. The failure still names the line.
            let outcome = catch_unwind(AssertUnwindSafe(|| self.run_step(file, &step))).unwrap_or_else(|panic| {
                let message = panic.downcast_ref::<String>().map_or("the harness has panicked", String::as_str);
                Err(Fault::invalid(message).into())
            });
            outcome.map_err(|failure| failure.at(step.line.place))?;
        }
        Ok(())
    }

    fn run_step(&mut self, file: &Path, step: &Step) -> Result<(), Failure> {
        let deadline = Instant::now() + self.timeout;
        loop {
            let words = self.split(&step.line)?;
            if !words.first().is_some_and(|word| word.is("wait")) {
                return self.attempt(file, &words, &step.checks);
            }
            match self.attempt(file, &words[1..], &step.checks) {
                Err(Failure { fault: Fault::Mismatch { .. }, .. }) if Instant::now() < deadline => {
                    std::thread::sleep(POLL_INTERVAL);
                }
                outcome => return outcome,
            }
        }
    }

    fn attempt(&mut self, file: &Path, words: &[Word], checks: &[Line]) -> Result<(), Failure> {
        let (first, arguments) = words.split_first().ok_or_else(|| Fault::invalid("the line is empty"))?;
        let directive = first.text();
        // A pipeline ends with the first line that does not extend it.
        if !words.last().is_some_and(|word| word.is("&")) {
            self.clients.flush()?;
        }
        let (command, expected) = split_at_arrow(arguments);
        match (directive.as_str(), command) {
            ("$", _) => {
                let result = self.commands.run(command, &mut self.nodes)?;
                self.check_result(&result, expected, checks)
            }
            ("finish", [job]) => {
                let result = self.commands.finish(job)?;
                self.check_result(&result, expected, checks)
            }
            _ if !checks.is_empty() => Err(Fault::invalid("only `$` and `finish` take indented checks").into()),
            _ if directive.ends_with(['>', '<']) => Ok(self.talk(&directive, arguments)?),
            _ if expected.is_some() => Err(Fault::invalid(format!("`{directive}` takes no `=>`")).into()),
            ("include", [name, assignments @ ..]) => {
                self.assign(assignments)?;
                let included = file.with_file_name(name.text());
                self.run_steps(&included, &read(&included))
            }
            _ => Ok(self.run_directive(&directive, arguments)?),
        }
    }

    fn run_directive(&mut self, directive: &str, arguments: &[Word]) -> Result<(), Fault> {
        match (directive, arguments) {
            ("variant", [label, assignments @ ..]) => {
                if self.variant == Some(label.text()) {
                    self.variables.set("variant", label.bytes());
                    self.assign(assignments)?;
                }
            }
            ("set", [name, value]) => self.variables.set(&name.text(), value.bytes()),
            ("write", [file, content]) => write_file(self.path(file), content.bytes()),
            ("append", [file, content]) => append(&self.path(file), &content.bytes()),
            ("remove", [file]) => std::fs::remove_file(self.path(file)).expect("the file can be removed"),
            ("user", [name, password, flags @ ..]) => {
                append(&self.folder.path().join("users"), &self.commands.user_line(name, password, flags));
            }
            ("file", [file, check @ ..]) => self.count(check_file(&self.path(file), check)?),
            ("log", [node, check @ ..]) => {
                let n = self.nodes.number(&node.text())?;
                self.count(text::check(check, self.nodes.cluster()?.log(n).as_bytes(), Case::Exact)?);
            }
            ("spawn", [job, command @ ..]) => self.commands.spawn(job, command, &mut self.nodes)?,
            ("signal", [job, signal]) => self.commands.job(job)?.signal(&signal.text()),
            ("type", [job, line]) => self.commands.job(job)?.type_line(&line.text()),
            ("output", [job, stream, check @ ..]) => {
                let captures = self.commands.check_output(job, stream, check)?;
                self.count(captures);
            }
            ("connect", _) => self.clients.connect(arguments, &mut self.nodes)?,
            ("close", []) => self.clients.close(UNNAMED)?,
            ("close", names) => names.iter().try_for_each(|name| self.clients.close(&name.text()))?,
            ("cluster" | "create", _) => {
                self.clients = Clients::default();
                self.nodes.run(directive, arguments)?;
            }
            _ => self.nodes.run(directive, arguments)?,
        }
        Ok(())
    }

    /// Carries out a line that begins with `NAME>` or `NAME<`.
    fn talk(&mut self, prompt: &str, words: &[Word]) -> Result<(), Fault> {
        let (name, direction) = prompt.split_at(prompt.len() - 1);
        let client = self.clients.get(name, &self.nodes)?;
        let expected = match (direction, split_at_arrow(words)) {
            ("<", _) => Some(words).filter(|words| !words.is_empty()),
            (_, ([], _)) => return Err(Fault::usage("NAME> COMMAND… [=> VALUE]")),
            (_, ([command @ .., last], None)) if last.is("&") => {
                client.queue(command);
                return Ok(());
            }
            (_, (command, expected)) => {
                client.queue(command);
                expected
            }
        };
        let reply = client.read()?;
        match expected {
            Some(expected) => self.count(value::check(expected, reply.as_ref())?),
            None => drop(value::check_success(reply.as_ref())?),
        }
        Ok(())
    }

    /// Checks how the program has ended: against what follows `=>`, and the indented lines.
    fn check_result(&mut self, result: &CommandResult, inline: Option<&[Word]>, lines: &[Line]) -> Result<(), Failure> {
        let states_exit = lines.iter().any(|line| line.text.starts_with("exit "));
        if !states_exit && !inline.is_some_and(commands::is_exit) {
            commands::check_exit("0", result)?;
        }
        if let Some(expected) = inline {
            self.count(commands::check_inline(expected, result)?);
        }
        for line in lines {
            let outcome = self.split(line).and_then(|check| commands::check(&check, result));
            self.count(outcome.map_err(|fault| Failure::from(fault).at(line.place.clone()))?);
        }
        Ok(())
    }

    /// Notes that a stated expectation has held.
    fn count(&mut self, captures: Captures) {
        self.checks += 1;
        self.variables.store(captures);
    }

    fn assign(&mut self, assignments: &[Word]) -> Result<(), Fault> {
        for assignment in assignments {
            let (name, value) = assignment.assignment()?;
            self.variables.set(&name, value);
        }
        Ok(())
    }

    fn split(&mut self, line: &Line) -> Result<Vec<Word>, Fault> {
        words::split(line, &mut |name| self.variables.get(name, &mut self.nodes))
    }

    fn path(&self, file: &Word) -> PathBuf {
        self.folder.path().join(file.text())
    }
}

fn append(file: &Path, bytes: &[u8]) {
    let opened = std::fs::OpenOptions::new().create(true).append(true).open(file);
    opened.and_then(|mut file| file.write_all(bytes)).expect("the file can be written");
}

fn check_file(file: &Path, check: &[Word]) -> Result<Captures, Fault> {
    match check {
        [word] if word.is("absent") && file.exists() => Err(Fault::mismatch("no such file", "it exists")),
        [word] if word.is("absent") => Ok(Captures::new()),
        _ => text::check(check, &std::fs::read(file).map_err(|error| Fault::mismatch("a file", error))?, Case::Exact),
    }
}
