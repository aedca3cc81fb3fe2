//! Questions to the user at a terminal. If nobody can be asked, the answer is no.

use crate::error::{CliError, Code};
use crate::hint;
use std::io::{self, BufRead, IsTerminal, Write};

/// Whether a user can read a question and answer it.
pub(crate) fn is_possible() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Returns whether a user at a terminal answers a question with yes.
pub(crate) fn ask(question: &str) -> bool {
    if !is_possible() {
        return false;
    }
    eprint!("{} [y/N] ", crate::terminal::one_line(question));
    let mut answer = String::new();
    let asked = io::stderr().flush().and_then(|()| io::stdin().lock().read_line(&mut answer));
    asked.is_ok() && matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
}

/// Shows the warnings before a step, and fails unless `yes` or the user's answer accepts them.
/// `way_out` says how to accept them without a question.
pub(crate) async fn despite(
    warnings: &[String],
    yes: bool,
    step: &str,
    question: &'static str,
    way_out: &str,
) -> Result<(), CliError> {
    hint::warn(warnings);
    let Some(first) = warnings.first().filter(|_| !yes) else { return Ok(()) };

    // The connection must stay alive meanwhile.
    if tokio::task::spawn_blocking(move || ask(question)).await.is_ok_and(|is_yes| is_yes) {
        return Ok(());
    }
    let why = if is_possible() { String::new() } else { format!(", because there is no terminal to ask at: {first}") };
    Err(CliError::new(Code::NotConfirmed, format!("the {step} was not confirmed{why}")).help(way_out))
}
