//! Reads lines of input on a separate thread, so that the runtime can keep connections alive while
//! it waits for the user.
//!
//! The thread reads a line only on request, so that the prompt appears after the previous answer.

use std::sync::mpsc;

use super::Prompt;
use crate::error::{CliError, Code};
use outboard_interchange::text;
use outboard_wire::limits::LONG_VALUE_BYTES_MAX;
use rustyline::Editor;
use rustyline::error::ReadlineError;
use rustyline::history::DefaultHistory;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// Maximum length of a line of a script, in bytes. It holds the longest value, even if each byte
/// is an escape of four.
const LINE_BYTES_MAX: usize = 5 * LONG_VALUE_BYTES_MAX;

/// A source of input lines.
pub(super) struct Lines {
    ask: mpsc::Sender<()>,
    answers: UnboundedReceiver<Result<String, String>>,
}

impl Lines {
    /// Reads from a terminal, with line editing and a history.
    pub(super) fn terminal(prompt: Prompt) -> Lines {
        Lines::start(move |asked, answers| match Editor::new() {
            Ok(editor) => serve_terminal(editor, prompt, asked, answers),
            Err(error) => answers.send(Err(error.to_string())).unwrap_or_default(),
        })
    }

    /// Reads from a pipe or a file.
    pub(super) fn plain() -> Lines {
        Lines::start(|asked, answers| {
            let mut lines = match text::decode(std::io::stdin().lock()) {
                Ok(input) => text::Lines::ending_at_every_cr(input, LINE_BYTES_MAX),
                Err(error) => return answers.send(Err(error.to_string())).unwrap_or_default(),
            };
            while asked.recv().is_ok() {
                let Some(line) = lines.next() else { return };
                if answers.send(line.and_then(text::Line::into_text).map_err(|error| error.to_string())).is_err() {
                    return;
                }
            }
        })
    }

    /// Returns the next line, or `None` at the end of the input.
    pub(super) async fn next(&mut self) -> Result<Option<String>, CliError> {
        // A thread that has ended may have left an error.
        self.ask.send(()).unwrap_or_default();
        match self.answers.recv().await {
            Some(Ok(line)) => Ok(Some(line)),
            Some(Err(error)) => Err(CliError::new(Code::ReadFile, format!("cannot read stdin: {error}"))),
            None => Ok(None),
        }
    }

    fn start(
        serve: impl FnOnce(mpsc::Receiver<()>, UnboundedSender<Result<String, String>>) + Send + 'static,
    ) -> Lines {
        let (ask, asked) = mpsc::channel();
        let (sender, answers) = unbounded_channel();
        // The thread is not joined, because it can block in a read until the process exits.
        std::thread::spawn(move || serve(asked, sender));
        Lines { ask, answers }
    }
}

fn serve_terminal(
    mut editor: Editor<Prompt, DefaultHistory>,
    prompt: Prompt,
    asked: mpsc::Receiver<()>,
    answers: UnboundedSender<Result<String, String>>,
) {
    editor.set_helper(Some(prompt.clone()));
    while asked.recv().is_ok() {
        let answer = match prompt.while_shown(|text| editor.readline(text)) {
            Ok(line) => {
                // An error of the history does not matter here.
                editor.add_history_entry(&line).map(drop).unwrap_or_default();
                Ok(line)
            }
            // Ctrl-C clears the line, and Ctrl-D exits.
            Err(ReadlineError::Interrupted) => Ok(String::new()),
            Err(ReadlineError::Eof) => return,
            Err(error) => Err(error.to_string()),
        };
        if answers.send(answer).is_err() {
            return;
        }
    }
}
