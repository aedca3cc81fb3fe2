//! The prompt of a shell, which other tasks can interrupt with messages.
//!
//! Rustyline has a printer for this, but with it the editor stalls if several keys arrive at once.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::hint;
use crate::input::confirm;
use crate::terminal;
use rustyline::completion::Completer;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::Validator;
use rustyline::{Context, Helper};

/// A prompt. Its clones share what the user has typed.
#[derive(Clone)]
pub(crate) struct Prompt {
    pub(super) text: &'static str,
    /// `None` while the prompt is not shown.
    typed: Arc<Mutex<Option<String>>>,
}

impl Prompt {
    pub(crate) fn new(text: &'static str) -> Prompt {
        Prompt { text, typed: Arc::default() }
    }

    /// Erases the prompt until the next [`Prompt::say`], so that others can print.
    pub(crate) fn erase(&self) {
        if self.typed().is_some() && confirm::is_possible() {
            eprint!("\r\x1b[K");
        }
    }

    /// Prints one line to stderr, and below it the prompt with what the user has typed.
    pub(crate) fn say(&self, line: &str) {
        self.erase();
        hint::say(line);
        if let Some(typed) = self.typed().as_ref().filter(|_| confirm::is_possible()) {
            eprint!("{}{}", self.text, terminal::one_line(typed));
        }
    }

    /// Calls a function that shows the prompt's text and reads a line.
    pub(super) fn while_shown<T>(&self, read: impl FnOnce(&str) -> T) -> T {
        *self.typed() = Some(String::new());
        let line = read(self.text);
        *self.typed() = None;
        line
    }

    fn typed(&self) -> MutexGuard<'_, Option<String>> {
        self.typed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The editor asks for a hint after every change of its line.
impl Hinter for Prompt {
    type Hint = String;

    fn hint(&self, line: &str, _: usize, _: &Context<'_>) -> Option<String> {
        *self.typed() = Some(line.to_owned());
        None
    }
}

impl Completer for Prompt {
    type Candidate = String;
}

impl Highlighter for Prompt {}

impl Validator for Prompt {}

impl Helper for Prompt {}
