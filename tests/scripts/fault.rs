//! Why a step of a script has failed, and where.

use std::fmt;

/// Number of characters of an actual result that a failure shows.
const SHOWN_MAX: usize = 4_000;

/// The reason for the failure of a step.
#[derive(Debug)]
pub(crate) enum Fault {
    /// An expectation does not hold. Only this makes `wait` try again.
    Mismatch { expected: String, actual: String },
    /// The script is wrong, or the step cannot be carried out.
    Invalid(String),
}

impl Fault {
    pub(crate) fn mismatch(expected: impl fmt::Display, actual: impl fmt::Display) -> Fault {
        Fault::Mismatch { expected: shortened(&expected.to_string()), actual: shortened(&actual.to_string()) }
    }

    pub(crate) fn invalid(reason: impl Into<String>) -> Fault {
        Fault::Invalid(reason.into())
    }

    /// The fault of a line that does not have this form.
    pub(crate) fn usage(form: &str) -> Fault {
        Fault::Invalid(format!("the line must have the form `{form}`"))
    }
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}… ({} bytes)", &text[..end], text.len()),
        None => text.to_owned(),
    }
}

/// A fault with the lines that have led to it.
#[derive(Debug)]
pub(crate) struct Failure {
    /// Each is `FILE:LINE: TEXT`. The last one has the fault, and the others have led to it.
    places: Vec<String>,
    pub(crate) fault: Fault,
}

impl Failure {
    /// Adds a line that has led to the places known so far.
    pub(crate) fn at(mut self, place: String) -> Failure {
        self.places.insert(0, place);
        self
    }
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Failure {
        Failure { places: Vec::new(), fault }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for place in &self.places {
            writeln!(f, "{place}")?;
        }
        match &self.fault {
            Fault::Mismatch { expected, actual } => write!(f, "expected: {expected}\n  actual: {actual}"),
            Fault::Invalid(reason) => write!(f, "{reason}"),
        }
    }
}
