//! Questions to the user at a terminal.

use std::io::{self, BufRead, IsTerminal, Write};

/// Whether a user can read a question and answer it.
pub(crate) fn is_possible() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Asks a question, and returns whether the answer is yes.
pub(crate) fn ask(question: &str) -> bool {
    eprint!("{} [y/N] ", crate::terminal::one_line(question));
    let mut answer = String::new();
    let asked = io::stderr().flush().and_then(|()| io::stdin().lock().read_line(&mut answer));
    asked.is_ok() && matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
}
