//! Questions to the user at a terminal.

use crate::error::{CliError, Code};
use crate::hint;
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

/// Shows the warnings before a step, and asks at a terminal unless the answer is known to be `yes`.
pub(crate) async fn despite(
    warnings: &[String],
    yes: bool,
    step: &str,
    question: &'static str,
) -> Result<(), CliError> {
    hint::warn(warnings);
    if warnings.is_empty() || yes {
        return Ok(());
    }
    if !is_possible() {
        hint::say(&format!("WARNING: {step}ing anyway, because nobody can be asked; --strict refuses such a {step}"));
        return Ok(());
    }
    // The connection must stay alive meanwhile.
    match tokio::task::spawn_blocking(move || ask(question)).await {
        Ok(true) => Ok(()),
        Ok(false) | Err(_) => Err(CliError::new(Code::NotConfirmed, format!("the {step} was not confirmed"))),
    }
}
