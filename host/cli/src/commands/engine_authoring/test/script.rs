//! Runs one script, and shows its result.

use std::io::Read;
use std::path::Path;

use super::fuel::FuelUse;
use super::sandboxed::Sandboxed;
use crate::error::{CliError, Code, unreadable};
use crate::units::size;
use outboard_node::AdmittedEngine;
use outboard_node::rehearsal::{LogLine, Rehearsal};
use outboard_sandbox::{Diagnosis, Frame, Profiler};
use outboard_sdk::testing::backend::{Cause, Driver, ScriptError, play, script_text};
use serde_json::{Value, json};

/// Maximum size of a script, in bytes.
const SCRIPT_BYTES_MAX: u64 = 64 << 20;
/// Number of characters of a command or a line of a reply that the text shows.
const SHOWN_CHARS_MAX: usize = 1_000;

/// The text of a script.
pub(super) struct Script {
    /// Its path, as users see it.
    pub(super) file: String,
    text: String,
}

/// The result of a script.
pub(super) struct Tested {
    file: String,
    error: Option<Box<ScriptError>>,
    log: Vec<(usize, LogLine)>,
    log_lines_omitted: usize,
    /// Why and where the engine has failed in the line of the error.
    diagnosis: Option<Diagnosis>,
}

impl Script {
    pub(super) fn read(path: &Path) -> Result<Script, CliError> {
        let here = std::env::current_dir().unwrap_or_default();
        let file = path.strip_prefix(here).unwrap_or(path).display().to_string();
        let mut bytes = Vec::new();
        let read =
            std::fs::File::open(path).and_then(|opened| opened.take(SCRIPT_BYTES_MAX + 1).read_to_end(&mut bytes));
        if read.map_err(|error| unreadable(path, &error))? as u64 > SCRIPT_BYTES_MAX {
            let message = format!("the script {file} is larger than {}", size(SCRIPT_BYTES_MAX));
            return Err(CliError::new(Code::Input, message).help("create many records with .repeat"));
        }
        let not_text = |why| CliError::new(Code::Input, format!("the script {file} cannot be read: {why}"));
        let text = script_text(&bytes).map_err(not_text)?;
        Ok(Script { file, text })
    }

    /// Runs the script on empty tables.
    pub(super) fn run(&self, engine: &AdmittedEngine, fuel: &mut FuelUse, profiler: &mut Option<Profiler>) -> Tested {
        let mut rehearsal = Rehearsal::new(engine);
        rehearsal.profiler = profiler.take();
        let mut backend = Sandboxed::new(rehearsal, &self.file, fuel);
        let error = play(&mut Driver::default(), &mut backend, &self.text).err();
        *profiler = backend.rehearsal.profiler;
        // A script may expect a failure in one line, and go wrong in a later one.
        let is_of_error = |(line, _): &(usize, Diagnosis)| error.as_ref().is_some_and(|error| error.line == *line);
        let diagnosis = backend.diagnosis.filter(is_of_error).map(|(_, diagnosis)| diagnosis);
        Tested {
            file: self.file.clone(),
            error,
            log: backend.log,
            log_lines_omitted: backend.log_lines_omitted,
            diagnosis,
        }
    }
}

impl Tested {
    /// The code of its failure, and its file and line.
    pub(super) fn failure(&self) -> Option<(Code, String)> {
        let error = self.error.as_ref()?;
        let code = match error.cause {
            Cause::Script => Code::Input,
            Cause::Reply => Code::UnexpectedReply,
            Cause::Engine => Code::EngineFailed,
        };
        Some((code, format!("{}:{}", self.file, error.line)))
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let file = &self.file;
        let logged = |(line, LogLine { level, text }): &(usize, LogLine)| {
            format!("log   {file}:{line}  {level} {}", text.replace('\n', " "))
        };
        let mut lines: Vec<String> = self.log.iter().map(logged).collect();
        if self.log_lines_omitted > 0 {
            lines.push(format!("log   {file}  and {} more lines", self.log_lines_omitted));
        }
        let Some(error) = &self.error else { return [lines, vec![format!("ok    {file}")]].concat() };
        lines.push(format!("FAIL  {file}:{}  {}", error.line, cut(&error.command)));
        for (label, reply) in ["expected", "received"].into_iter().zip(error.replies.iter().flatten()) {
            let labels = std::iter::once(label).chain(std::iter::repeat(""));
            lines
                .extend(labels.zip(reply.split('\n')).map(|(label, line)| format!("        {label:8}  {}", cut(line))));
        }
        // The first line of the detail is the reason, and the others are advice.
        let mut detail = error.detail.iter().flat_map(|it| it.lines()).map(|line| format!("        {}", cut(line)));
        lines.extend(detail.next());
        lines.extend(self.diagnosis.iter().flat_map(Diagnosis::backtrace).map(|line| format!("          {line}")));
        lines.extend(detail);
        lines
    }

    /// Whether a quick build of the engine would add to the backtrace of its failure.
    pub(super) fn lacks_lines(&self) -> bool {
        let has_only_names = !self.frames().is_empty() && self.frames().iter().all(|frame| frame.source.is_none());
        has_only_names || self.diagnosis.as_ref().is_some_and(|diagnosis| diagnosis.lacks_names)
    }

    fn frames(&self) -> &[Frame] {
        self.diagnosis.as_ref().map_or(&[], |diagnosis| &diagnosis.frames)
    }

    pub(super) fn json(&self) -> Value {
        let logged = |(line, LogLine { level, text }): &(usize, LogLine)| {
            let level = level.as_str().to_ascii_lowercase();
            json!({ "line": line, "level": level, "text": text })
        };
        let frame = |Frame { function, source, .. }: &Frame| {
            let (file, line) = source.clone().unzip();
            json!({ "function": function, "file": file, "line": line })
        };
        let failure = self.error.as_ref().zip(self.failure()).map(|(error, (code, _))| {
            let reply = |which: usize| error.replies.as_ref().map(|replies| &replies[which]);
            json!({
                "code": code.text(),
                "line": error.line,
                "command": error.command,
                "expected": reply(0),
                "received": reply(1),
                "detail": error.detail,
                "backtrace": self.frames().iter().map(frame).collect::<Vec<_>>(),
            })
        });
        json!({
            "file": self.file,
            "passed": self.error.is_none(),
            "failure": failure,
            "log": self.log.iter().map(logged).collect::<Vec<_>>(),
            "log_lines_omitted": self.log_lines_omitted,
        })
    }
}

fn cut(text: &str) -> String {
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{}… ({} bytes)", &text[..end], text.len()),
        None => text.to_owned(),
    }
}
