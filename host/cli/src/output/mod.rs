//! The result of a command: data on stdout or in a file, or an error on stderr.

mod format;
pub(crate) mod json;
pub(crate) mod new_file;
pub(crate) mod progress;
pub(crate) mod reply;
mod stdout;
pub(crate) mod table;

use crate::error::CliError;
use crate::hint;
use crate::terminal::printable_json;
pub(crate) use format::Format;
pub(crate) use stdout::Output;

/// Prints an error to stderr in the given format.
pub(crate) fn print_error(error: &CliError, format: Format, quiet: bool) {
    if format.is_json() || hint::is_json() {
        eprintln!("{}", printable_json(&error.document().to_string()));
    } else {
        eprint!("{}", error.text(quiet));
    }
}
