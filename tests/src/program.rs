//! Runs the program under test and other programs, and checks their exit codes and output.
//!
//! Every run has a clean environment and its own home directory, so the user's contexts and
//! settings do not affect tests.

use crate::{PATIENT_ELECTION_TIMEOUT, TEST_TIMEOUT};
use serde_json::Value;
use std::ffi::{OsStr, OsString};
use std::io::{Read, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Prefixes of the environment variables that configure the program and redis-cli. They are
/// removed.
const SETTINGS: [&str; 3] = ["OUTBOARD_", "AWS_", "REDISCLI_"];

/// The timeout of commands without `--timeout`. The default of ten seconds can pass on a busy
/// machine, and this also bounds the compiling of engines.
const COMMAND_TIMEOUT: &str = "115s";

/// The engine of nodes for which a test selects none. The default one takes five times as long
/// to load and to compile.
pub(crate) const QUICK_ENGINE: &str = "kv";

/// Programs of earlier releases ignore this variable, but would refuse the flag.
pub(crate) const ELECTION_TIMEOUT_VARIABLE: &str = "OUTBOARD_ELECTION_TIMEOUT";

/// Number of log lines that are printed for each process when a test fails.
const LOG_LINES_SHOWN: usize = 40;

/// A program and the home directory that it runs with.
#[derive(Clone, Debug)]
pub struct Program {
    path: PathBuf,
    home: PathBuf,
    variables: Vec<(String, String)>,
}

impl Program {
    /// Uses the program at `path`, with `home` as its home directory.
    pub fn new(path: impl Into<PathBuf>, home: impl Into<PathBuf>) -> Program {
        Program { path: path.into(), home: home.into(), variables: Vec::new() }
    }

    /// Returns the same program with further environment variables.
    pub fn with_variables(&self, variables: &[(&str, &str)]) -> Program {
        let mut program = self.clone();
        program.variables.extend(variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
        program
    }

    /// Returns a command that inherits no settings.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        for (name, _) in std::env::vars_os() {
            if SETTINGS.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
                command.env_remove(name);
            }
        }
        command.env("HOME", &self.home).env("XDG_CONFIG_HOME", self.home.join("config")).env("TMPDIR", &self.home);
        command.env_remove("XDG_STATE_HOME");
        command.env("OUTBOARD_TIMEOUT", COMMAND_TIMEOUT).envs(self.variables.clone());
        command
    }

    /// Returns a command with the settings of a node in a test.
    pub(crate) fn node_command(&self) -> Command {
        let mut command = self.command();
        command.env("OUTBOARD_ENGINE", QUICK_ENGINE);
        command.env(ELECTION_TIMEOUT_VARIABLE, format!("{}s", PATIENT_ELECTION_TIMEOUT.as_secs()));
        command
    }

    /// Runs the program until it exits.
    pub fn run<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> CommandResult {
        self.spawn(arguments).finish()
    }

    /// Runs the program with `input` on stdin until it exits.
    pub fn run_with_input<A: AsRef<OsStr>>(
        &self,
        arguments: impl IntoIterator<Item = A>,
        input: &[u8],
    ) -> CommandResult {
        let mut running = self.spawn(arguments);
        let mut stdin = running.child.stdin.take().expect("stdin is piped");
        // This fails if the program exits without reading all input; its result then shows why.
        stdin.write_all(input).ok();
        drop(stdin);
        running.finish()
    }

    /// Starts the program.
    pub fn spawn<A: AsRef<OsStr>>(&self, arguments: impl IntoIterator<Item = A>) -> Running {
        let arguments: Vec<OsString> = arguments.into_iter().map(|argument| argument.as_ref().to_owned()).collect();
        let is_node = arguments.iter().any(|argument| argument.to_string_lossy().contains("--data-dir"));
        let mut command = if is_node { self.node_command() } else { self.command() };
        command.args(&arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap_or_else(|error| panic!("{} can't be run: {error}", self.path.display()));
        let stdout = drain(child.stdout.take().expect("stdout is piped"));
        let stderr = drain(child.stderr.take().expect("stderr is piped"));
        let name = self.path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Running { name, arguments, child, stdout, stderr }
    }
}

/// Reads a pipe in its own thread, so that the program never blocks on its output.
#[derive(Debug)]
struct Drain {
    bytes: Arc<Mutex<Vec<u8>>>,
    reader: Option<JoinHandle<()>>,
}

fn drain(mut pipe: impl Read + Send + 'static) -> Drain {
    let bytes = Arc::new(Mutex::new(Vec::new()));
    let output = bytes.clone();
    let reader = std::thread::spawn(move || {
        let mut chunk = [0; 8 << 10];
        loop {
            let count = pipe.read(&mut chunk).expect("the pipe can be read");
            if count == 0 {
                return;
            }
            output.lock().expect("no thread panics while it holds this lock").extend_from_slice(&chunk[..count]);
        }
    });
    Drain { bytes, reader: Some(reader) }
}

impl Drain {
    fn so_far(&self) -> Vec<u8> {
        self.bytes.lock().expect("no thread panics while it holds this lock").clone()
    }

    /// Returns all output. Call it after the program has exited.
    fn all(&mut self) -> Vec<u8> {
        self.reader.take().expect("the thread is joined only once").join().expect("the reader does not panic");
        self.so_far()
    }
}

/// A running program. Dropping it kills the process.
#[derive(Debug)]
pub struct Running {
    name: String,
    arguments: Vec<OsString>,
    child: Child,
    stdout: Drain,
    stderr: Drain,
}

impl Running {
    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns whether the program is still running.
    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().expect("the process can be waited for").is_none()
    }

    /// Returns what the program has written to stdout so far.
    pub fn stdout_text(&self) -> String {
        String::from_utf8_lossy(&self.stdout.so_far()).into_owned()
    }

    /// Returns what the program has written to stderr so far.
    pub fn stderr_text(&self) -> String {
        String::from_utf8_lossy(&self.stderr.so_far()).into_owned()
    }

    /// Writes a line to stdin.
    pub fn type_line(&mut self, line: &str) {
        let stdin = self.child.stdin.as_mut().expect("stdin is open until the program is waited for");
        // This fails if the program has exited; the check of its result reports that.
        stdin.write_all(format!("{line}\n").as_bytes()).ok();
    }

    /// Sends SIGINT, like Ctrl-C.
    pub fn interrupt(&self) {
        signal(&self.child, "INT");
    }

    /// Sends a signal such as `USR1`.
    pub fn signal(&self, name: &str) {
        signal(&self.child, name);
    }

    /// Waits until the program exits. If it hangs, kills it and fails the test.
    pub fn finish(self) -> CommandResult {
        self.finish_within(TEST_TIMEOUT)
    }

    /// Like [`Running::finish`], with a different timeout.
    pub fn finish_within(mut self, timeout: Duration) -> CommandResult {
        // Closing stdin lets a program that reads it finish.
        drop(self.child.stdin.take());
        let deadline = Instant::now() + timeout;
        while self.is_running() {
            assert!(Instant::now() < deadline, "timed out waiting for {} {:?} to exit", self.name, self.arguments);
            std::thread::sleep(Duration::from_millis(5));
        }
        let code = self.child.wait().expect("the process can be waited for").code();
        let stdout = self.stdout.all();
        let stderr = self.stderr.all();
        let name = std::mem::take(&mut self.name);
        let arguments = std::mem::take(&mut self.arguments);
        CommandResult { name, arguments, code, stdout, stderr: String::from_utf8_lossy(&stderr).into_owned() }
    }
}

/// Sends a signal to a child process. Uses the shell, because the standard library can only kill.
pub(crate) fn signal(child: &Child, signal: &str) {
    let kill = format!("kill -{signal} {}", child.id());
    let sent = Command::new("sh").args(["-c", &kill]).status().expect("a shell is installed");
    assert!(sent.success(), "the signal can be sent");
}

impl Drop for Running {
    fn drop(&mut self) {
        outboard_test_support::end_process(&mut self.child);
        if std::thread::panicking() {
            print_log(&format!("{} {:?}", self.name, self.arguments), &self.stderr_text());
        }
    }
}

/// Adds the end of a log to the output of a failed test.
pub(crate) fn print_log(name: &str, log: &str) {
    let lines: Vec<&str> = log.lines().collect();
    let shown = &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..];
    eprintln!("--- last lines of the log of {name}:\n{}", shown.join("\n"));
}

/// The result of a program run.
#[derive(Clone, Debug)]
pub struct CommandResult {
    name: String,
    arguments: Vec<OsString>,
    /// Exit code; `None` if a signal ended the program.
    pub code: Option<i32>,
    /// Output on stdout.
    pub stdout: Vec<u8>,
    /// Output on stderr.
    pub stderr: String,
}

impl CommandResult {
    /// Asserts that the program succeeded.
    #[track_caller]
    pub fn ok(self) -> CommandResult {
        self.assert_exit(0)
    }

    /// Asserts the exit code.
    #[track_caller]
    pub fn assert_exit(self, code: i32) -> CommandResult {
        assert_eq!(self.code, Some(code), "{self}");
        self
    }

    /// Asserts that stderr contains all of these texts, ignoring case.
    #[track_caller]
    pub fn assert_stderr<'a>(self, texts: impl IntoIterator<Item = &'a str>) -> CommandResult {
        let stderr = self.stderr.to_lowercase();
        for text in texts {
            assert!(stderr.contains(&text.to_lowercase()), "stderr does not contain {text:?}: {self}");
        }
        self
    }

    /// Returns stdout as text, without the final newline.
    #[track_caller]
    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.stdout).expect("stdout is valid UTF-8").trim_end_matches('\n')
    }

    /// Parses stdout as one JSON document and asserts that it has a type.
    #[track_caller]
    pub fn document(&self) -> Value {
        typed(serde_json::from_slice(&self.stdout).unwrap_or_else(|error| panic!("invalid JSON: {error}: {self}")))
    }

    /// Parses each line of stdout as a JSON document.
    #[track_caller]
    pub fn documents(&self) -> Vec<Value> {
        let parse =
            |line: &str| serde_json::from_str(line).unwrap_or_else(|error| panic!("invalid JSON: {error}: {self}"));
        self.text().lines().map(|line| typed(parse(line))).collect()
    }

    /// Parses the last line of stderr as the error document.
    #[track_caller]
    pub fn error(&self) -> Value {
        let last = self.stderr.lines().last().unwrap_or_default();
        let parsed = serde_json::from_str(last).unwrap_or_else(|error| panic!("invalid JSON: {error}: {self}"));
        let document = typed(parsed);
        assert_eq!(document["$type"], "error", "{self}");
        assert_eq!(document["exit"].as_i64(), self.code.map(i64::from), "{self}");
        document
    }
}

#[track_caller]
fn typed(document: Value) -> Value {
    assert!(document["$type"].is_string(), "the document has no $type: {document}");
    document
}

impl std::fmt::Display for CommandResult {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        writeln!(f, "{} {:?} exited with code {:?}", self.name, self.arguments, self.code)?;
        let shown: String = String::from_utf8_lossy(&self.stdout).chars().take(2_000).collect();
        writeln!(f, "stdout: {shown}\nstderr: {}", self.stderr)
    }
}
