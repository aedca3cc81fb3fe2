//! Shows the progress of an import on stderr.

use crate::hint::{self, hint};
use crate::input::global::Global;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use outboard_interchange::import::{Pass, Progress};

/// The template that counts bytes without a total.
const BYTES: &str = "{prefix} {spinner} {bytes}";

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the template is a constant that indicatif knows")
}

/// A progress bar. It counts the bytes that were read of a file with a length, and otherwise those
/// that were written. It is hidden if stderr is not a terminal.
pub(super) struct Bar {
    bar: ProgressBar,
    has_length: bool,
}

impl Bar {
    /// Creates the bar for an input of this length, in bytes.
    pub(super) fn new(global: &Global, length: Option<u64>) -> Bar {
        let (bar, template) = match length {
            _ if global.quiet => return Bar { bar: ProgressBar::hidden(), has_length: false },
            Some(length) => (ProgressBar::new(length), "{prefix} {wide_bar} {bytes}/{total_bytes} {eta}"),
            None => (ProgressBar::new_spinner(), BYTES),
        };
        let bar = bar.with_style(style(template)).with_prefix("import").with_finish(ProgressFinish::AndClear);
        Bar { bar, has_length: length.is_some() }
    }

    /// Shows the name of a step, and a text in place of the bytes.
    pub(super) fn show(&self, step: &'static str, text: String) {
        self.bar.set_style(style("{prefix:10} {wide_msg}"));
        self.bar.set_prefix(step);
        self.bar.set_message(text);
    }

    /// Shows the name of a step, and the bytes that it has written.
    pub(super) fn show_bytes(&self, step: &'static str) {
        self.bar.set_style(style(BYTES));
        self.bar.set_prefix(step);
    }

    pub(super) fn is_hidden(&self) -> bool {
        self.bar.is_hidden()
    }

    /// Hides the bar while something else is printed.
    pub(super) fn suspend(&self, print: impl FnOnce()) {
        self.bar.suspend(print);
    }

    pub(super) fn clear(&self) {
        self.bar.finish_and_clear();
    }
}

impl Progress for Bar {
    fn on_pass(&self, pass: Pass) {
        if self.has_length {
            self.bar.set_prefix(match pass {
                Pass::Check => "check",
                Pass::Import => "import",
            });
            self.bar.reset();
        }
    }

    fn on_read(&self, bytes: u64) {
        if self.has_length {
            self.bar.inc(bytes);
        }
    }

    fn on_written(&self, total_bytes: u64) {
        if !self.has_length {
            self.bar.set_position(total_bytes);
        }
    }

    fn on_note(&self, text: &str) {
        self.bar.suspend(|| hint!("{text}"));
    }

    fn on_missing(&self, text: &str) {
        self.bar.suspend(|| hint::say(text));
    }
}
