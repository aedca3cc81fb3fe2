//! Scripts: lines of the form `command => reply`. The parent module describes the format.

use std::fmt;
use std::path::{Path, PathBuf};

use super::backend::{Backend, Failure};
use super::driver::{DIRECTIVES, Driver, Problem, first_word};
use super::notation::{split_reply, try_words};

/// The first line of a script that has failed.
#[derive(Debug)]
pub struct ScriptError {
    /// The number of the line, from 1.
    pub line: usize,
    /// The line without its reply.
    pub command: String,
    /// Who is at fault.
    pub cause: Cause,
    /// The expected reply and the received one, if the line has got that far.
    pub replies: Option<[String; 2]>,
    /// More about the failure, such as the message of a panic.
    pub detail: Option<String>,
}

/// The kind of a [`ScriptError`].
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Cause {
    /// The script is not valid.
    Script,
    /// The reply is not the expected one.
    Reply,
    /// The engine has panicked, exceeded a limit or broken a rule.
    Engine,
}

impl fmt::Display for ScriptError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.command)?;
        if let Some([expected, received]) = &self.replies {
            write!(f, "\n  expected {expected}\n  received {received}")?;
        }
        self.detail.iter().try_for_each(|detail| write!(f, "\n  {detail}"))
    }
}

/// Runs a script up to its first line that fails.
pub fn play(driver: &mut Driver, backend: &mut dyn Backend, script: &str) -> Result<(), Box<ScriptError>> {
    let script = script.strip_prefix('\u{feff}').unwrap_or(script);
    let is_blank = |line: &str| line.is_empty() || line.starts_with('#');
    let mut lines = (1..).zip(script.lines().map(str::trim)).peekable();
    while let Some((number, line)) = lines.next() {
        if is_blank(line) {
            continue;
        }
        let is_directive = DIRECTIVES.contains(&first_word(line).0);
        let split = if is_directive { Some((line, "")) } else { split_reply(line) };
        let command = split.map_or(line, |(command, _)| command.trim());
        let error = |cause, replies, detail| {
            Err(Box::new(ScriptError { line: number, command: command.to_owned(), cause, replies, detail }))
        };
        let Some((_, reply)) = split else {
            let no_arrow = || format!("the line has no =>, and begins with none of {}", DIRECTIVES.join(" "));
            return error(Cause::Script, None, Some(try_words(line).err().map_or_else(no_arrow, str::to_owned)));
        };
        let mut expected = reply.trim().to_owned();
        while let Some((_, more)) = lines.next_if(|(_, line)| line.starts_with('|')) {
            expected.push_str(if expected.is_empty() { "" } else { "\n" });
            expected.push_str(more[1..].trim());
        }
        backend.on_line(number);
        let (received, cause, detail) = match driver.step(backend, command) {
            Ok(reply) => (reply, Cause::Reply, driver.has_skipped_housekeeping.then(|| SKIPPED.to_owned())),
            Err(Problem::Failed(Failure { error, detail })) => {
                (format!("(error) {error}"), Cause::Engine, Some(detail))
            }
            Err(Problem::Syntax(why) | Problem::Busy(why)) => return error(Cause::Script, None, Some(why)),
            Err(Problem::Unexpected(why)) => return error(Cause::Reply, None, Some(why)),
            Err(Problem::Broken(why)) => return error(Cause::Engine, None, Some(why)),
        };
        let received = received.lines().map(str::trim).collect::<Vec<_>>().join("\n");
        if received != expected {
            return error(cause, Some([expected, received]), detail);
        }
        let is_last = lines.clone().all(|(_, line)| is_blank(line));
        if let Err(problem) = driver.compare_derived(backend, is_last) {
            return error(Cause::Engine, None, Some(problem.into_text()));
        }
    }
    Ok(())
}

const SKIPPED: &str = "`.wait` has advanced the clock without a timer or HOUSEKEEPING; `.sleep` runs it when it is due";

/// Writes a line of a script that expects this reply.
pub(super) fn line(command: &str, reply: &str) -> String {
    if DIRECTIVES.contains(&first_word(command).0) {
        return command.to_owned();
    }
    format!("{command} => {}", reply.replace('\n', "\n  | "))
}

/// Lists the scripts in a folder, which are its files `*.txt`, in the order of their names.
pub fn scripts_in(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut paths = std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<std::io::Result<Vec<_>>>()?;
    paths.retain(|path| {
        path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("txt")) && !path.is_dir()
    });
    paths.sort();
    Ok(paths)
}
