//! Arguments that a command parses itself, because Redis finds other errors first.

use outboard_sdk::{Args, ArgumentSpec, FromArgs, Result};

/// All remaining arguments, of which there are at least `MIN`.
pub(crate) struct Rest<const MIN: u32>(pub(crate) Args);

impl<const MIN: u32> FromArgs for Rest<MIN> {
    const SPEC: ArgumentSpec = ArgumentSpec { min: MIN, ..ArgumentSpec::OPTIONS };

    fn from_args(args: &mut Args) -> Result<Rest<MIN>> {
        Ok(Rest(std::mem::replace(args, Args::new("", Vec::new().into_iter()))))
    }
}
