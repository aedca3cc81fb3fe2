//! Writes data to stdout in one of four formats. Colours, hints and messages never go to stdout.
//!
//! If the reader closes the pipe, the program ends without an error. Control characters in the
//! program's own lines are always escaped, and in keys, values and replies only on a terminal:
//! pipes, files and the format `raw` get those unchanged.

use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::Path;

use crate::error::{CliError, Code};
use crate::hint::hint;
use crate::output::Format;
use crate::output::new_file::is_stdout;
use crate::terminal::{one_line, printable, printable_json};
use serde_json::Value;

/// The destination of data.
pub(crate) struct Output {
    format: Format,
    /// Whether control characters are escaped.
    is_escaped: bool,
    to: BufWriter<Box<dyn Write + Send>>,
}

impl Output {
    pub(crate) fn stdout(format: Format) -> Output {
        let stdout = io::stdout();
        let is_escaped = format == Format::Text && stdout.is_terminal();
        Output { is_escaped, ..Output::new(format, Box::new(stdout)) }
    }

    pub(crate) fn new(format: Format, to: Box<dyn Write + Send>) -> Output {
        Output { format, is_escaped: false, to: BufWriter::new(to) }
    }

    pub(crate) fn format(&self) -> Format {
        self.format
    }

    /// Writes bytes. On a terminal, control characters are escaped.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        let written = if self.is_escaped { self.to.write_all(&printable(bytes)) } else { self.to.write_all(bytes) };
        written.map_err(|error| failed(&error))
    }

    /// Writes exactly one line of text. It may quote an engine or a client, because line breaks and
    /// other control characters are escaped.
    pub(crate) fn line(&mut self, text: impl AsRef<str>) -> Result<(), CliError> {
        self.data(one_line(text.as_ref()).as_bytes())
    }

    /// Writes data, which may have several lines, as [`Output::bytes`] does, and ends the line.
    pub(crate) fn data(&mut self, data: impl AsRef<[u8]>) -> Result<(), CliError> {
        self.bytes(data.as_ref())?;
        self.bytes(b"\n")
    }

    /// Writes a JSON document: indented for `json`, on one line for `jsonl`.
    pub(crate) fn document(&mut self, document: &Value) -> Result<(), CliError> {
        check(document);
        let text = if self.format == Format::Jsonl { document.to_string() } else { format!("{document:#}") };
        self.data(printable_json(&text).as_bytes())
    }

    pub(crate) fn lines(&mut self, lines: impl IntoIterator<Item: AsRef<str>>) -> Result<(), CliError> {
        lines.into_iter().try_for_each(|line| self.line(line))
    }

    /// Writes the result of a command in the selected format, and flushes it, so that hints follow.
    pub(crate) fn report(&mut self, lines: impl IntoIterator<Item: AsRef<str>>, json: Value) -> Result<(), CliError> {
        if self.format.is_json() { self.document(&json) } else { self.lines(lines) }?;
        self.flush()
    }

    /// Reports a result. In text, hints about the next step follow it.
    pub(crate) fn conclude(&mut self, line: String, json: Value, hints: &[String]) -> Result<(), CliError> {
        self.report([line], json)?;
        hints.iter().filter(|_| !self.format.is_json()).for_each(|text| hint!("{text}"));
        Ok(())
    }

    /// Reports what was written to a file. If that is stdout, the report becomes a hint.
    pub(crate) fn report_file(&mut self, file: &Path, lines: &[String], json: Value) -> Result<(), CliError> {
        match (is_stdout(file), self.format.is_json()) {
            (true, true) => hint!("{json}"),
            (true, false) => lines.iter().for_each(|line| hint!("{line}")),
            (false, _) => self.report(lines, json)?,
        }
        Ok(())
    }

    /// Reports a dry run. Its document is that of the real run, marked as a plan.
    pub(crate) fn plan(&mut self, lines: impl IntoIterator<Item: AsRef<str>>, mut json: Value) -> Result<(), CliError> {
        json["dry_run"] = true.into();
        self.report(lines, json)
    }

    /// Writes an item of a stream in the selected format.
    pub(crate) fn event(&mut self, lines: impl IntoIterator<Item: AsRef<str>>, json: &Value) -> Result<(), CliError> {
        if self.format.is_json() { self.item(json) } else { self.lines(lines) }
    }

    /// Writes an item of a stream, always on one line.
    pub(crate) fn item(&mut self, document: &Value) -> Result<(), CliError> {
        check(document);
        self.data(printable_json(&document.to_string()).as_bytes())
    }

    pub(crate) fn flush(&mut self) -> Result<(), CliError> {
        self.to.flush().map_err(|error| failed(&error))
    }
}

fn check(document: &Value) {
    assert!(document["$type"].is_string(), "every document has its $type");
}

fn failed(error: &io::Error) -> CliError {
    if error.kind() == io::ErrorKind::BrokenPipe {
        CliError::new(Code::OutputClosed, "the output was closed")
    } else {
        CliError::new(Code::WriteFile, format!("cannot write to stdout: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Arc, Mutex};

    #[derive(Clone, Default)]
    struct Sink(Arc<Mutex<Vec<u8>>>);

    impl Write for Sink {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().expect("unpoisoned").extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_terminal_gets_escaped_text_and_a_pipe_gets_the_bytes() {
        for (is_escaped, written) in [(true, &b"\\x1b[2J\n"[..]), (false, b"\x1b[2J\n")] {
            let sink = Sink::default();
            let mut out = Output { is_escaped, ..Output::new(Format::Text, Box::new(sink.clone())) };
            out.data(b"\x1b[2J").and_then(|()| out.flush()).expect("written");
            assert_eq!(*sink.0.lock().expect("unpoisoned"), written);
        }
    }

    #[test]
    fn a_line_stays_one_line_in_a_pipe() {
        let sink = Sink::default();
        let mut out = Output::new(Format::Text, Box::new(sink.clone()));
        out.line("cancelled: ž\ncompleted\x1b[2J").and_then(|()| out.flush()).expect("written");
        assert_eq!(*sink.0.lock().expect("unpoisoned"), "cancelled: ž\\ncompleted\\x1b[2J\n".as_bytes());
    }
}
