//! Reads lines of input on a separate thread, so that the runtime can keep connections alive while
//! it waits for the user.
//!
//! The thread reads a line only on request, so that the prompt appears after the previous answer.

use std::sync::mpsc;

use super::prompt::Prompt;
use crate::error::{CliError, Code};
use outboard_interchange::text;
use outboard_wire::limits::RAISED_VALUE_BYTES_MAX;
use rustyline::Editor;
use rustyline::error::ReadlineError;
use rustyline::history::DefaultHistory;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// Maximum length of a line of a script, in bytes. It holds the longest value, even if each byte
/// is an escape of four.
const LINE_BYTES_MAX: usize = 5 * RAISED_VALUE_BYTES_MAX;

/// A source of input lines.
pub(super) struct Lines {
    ask: mpsc::Sender<()>,
    answers: UnboundedReceiver<Result<String, String>>,
}

impl Lines {
    /// Reads from a terminal, with line editing and a history.
    pub(super) fn terminal(prompt: Prompt) -> Lines {
        Lines::start(move || {
            let mut editor = Editor::<Prompt, DefaultHistory>::new()?;
            editor.set_helper(Some(prompt.clone()));
            Ok(std::iter::from_fn(move || match prompt.while_shown(|text| editor.readline(text)) {
                Ok(line) => {
                    editor.add_history_entry(&line).ok(); // The shell works without a history.
                    Some(Ok(line))
                }
                // Ctrl-C clears the line, and Ctrl-D exits.
                Err(ReadlineError::Interrupted) => Some(Ok(String::new())),
                Err(ReadlineError::Eof) => None,
                Err(error) => Some(Err(error)),
            }))
        })
    }

    /// Reads from a pipe or a file.
    pub(super) fn plain() -> Lines {
        Lines::start(|| {
            let lines = text::Lines::ending_at_every_cr(text::decode(std::io::stdin().lock())?, LINE_BYTES_MAX);
            Ok(lines.map(|line| line.and_then(text::Line::into_text)))
        })
    }

    /// Returns the next line, or `None` at the end of the input.
    pub(super) async fn next(&mut self) -> Result<Option<String>, CliError> {
        self.ask.send(()).ok(); // A thread that has ended may have left an error.
        let answer = self.answers.recv().await.transpose();
        answer.map_err(|error| CliError::new(Code::ReadFile, format!("cannot read stdin: {error}")))
    }

    fn start<E: ToString + 'static, I: Iterator<Item = Result<String, E>>>(
        open: impl FnOnce() -> Result<I, E> + Send + 'static,
    ) -> Lines {
        let (ask, asked) = mpsc::channel();
        let (sender, answers) = unbounded_channel();
        let send = move |line: Result<String, E>| sender.send(line.map_err(|error| error.to_string()));
        // The thread is not joined, because it can block in a read until the process exits. It
        // fails only when nobody waits for a line any more.
        std::thread::spawn(move || match open() {
            Ok(lines) => asked.iter().zip(lines).try_for_each(|((), line)| send(line)),
            Err(error) => send(Err(error)),
        });
        Lines { ask, answers }
    }
}
