//! The flag `--allow-loss` of `import` and `export`, and the errors that ask for it.

use crate::error::{CliError, Code};
use clap::Args;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use outboard_interchange::loss::{Loss, Losses, NotAllowed};

/// The flag that names what may be left out.
#[derive(Args, Debug)]
pub(crate) struct AllowLoss {
    /// Succeed although these kinds of data are left out, separated by commas
    #[arg(long, value_name = "KIND", value_delimiter = ',', value_parser = kinds())]
    allow_loss: Vec<Loss>,
}

impl AllowLoss {
    pub(crate) fn kinds(&self) -> Losses {
        self.allow_loss.iter().copied().collect()
    }
}

fn kinds() -> impl TypedValueParser<Value = Loss> {
    let values = Loss::ALL.iter().map(|kind| PossibleValue::new(kind.name()).help(kind.description()));
    let named = |name: String| *Loss::ALL.iter().find(|kind| kind.name() == name).expect("the parser knows the names");
    PossibleValuesParser::new(values).map(named)
}

/// Says how to go ahead with a loss.
pub(crate) fn help(needed: Losses) -> String {
    format!("to accept this, repeat the command with --allow-loss {needed}")
}

impl From<NotAllowed> for CliError {
    fn from(refusal: NotAllowed) -> CliError {
        CliError::new(Code::LossNotAllowed, refusal.to_string()).help(help(refusal.needed))
    }
}
