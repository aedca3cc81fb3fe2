//! Shows the progress of an import on stderr.

use crate::hint::{self, hint};
use crate::output::progress::{self, style};
use indicatif::{ProgressBar, ProgressFinish};
use outboard_interchange::import::{Pass, Progress};

/// The template that counts bytes without a total.
const BYTES: &str = "{prefix} {spinner} {bytes}";

/// A progress bar. It counts the bytes that were read of a file with a length, and otherwise those
/// that were written. It is hidden if stderr is not a terminal.
pub(super) struct Bar {
    pub(super) line: ProgressBar,
    has_length: bool,
}

impl Bar {
    /// Creates the bar for an input of this length, in bytes.
    pub(super) fn new(length: Option<u64>) -> Bar {
        let template = if length.is_some() { "{prefix} {wide_bar} {bytes}/{total_bytes} {eta}" } else { BYTES };
        let line = progress::bar(length)
            .with_style(style(template))
            .with_prefix("import")
            .with_finish(ProgressFinish::AndClear);
        Bar { line, has_length: length.is_some() }
    }

    /// Shows the name of a step, and a text in place of the bytes.
    pub(super) fn show(&self, step: &'static str, text: String) {
        self.line.set_style(style("{prefix:10} {wide_msg}"));
        self.line.set_prefix(step);
        self.line.set_message(text);
    }

    /// Shows the name of a step, and the bytes that it has written.
    pub(super) fn show_bytes(&self, step: &'static str) {
        self.line.set_style(style(BYTES));
        self.line.set_prefix(step);
    }
}

impl Progress for Bar {
    fn on_pass(&self, pass: Pass) {
        if self.has_length {
            self.line.set_prefix(match pass {
                Pass::Check => "check",
                Pass::Import => "import",
            });
            self.line.reset();
        }
    }

    fn on_read(&self, bytes: u64) {
        if self.has_length {
            self.line.inc(bytes);
        }
    }

    fn on_written(&self, total_bytes: u64) {
        if !self.has_length {
            self.line.set_position(total_bytes);
        }
    }

    fn on_note(&self, text: &str) {
        self.line.suspend(|| hint!("{text}"));
    }

    fn on_missing(&self, text: &str) {
        self.line.suspend(|| hint::say(text));
    }
}
