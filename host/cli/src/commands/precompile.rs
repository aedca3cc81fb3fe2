//! `precompile`: compiles the embedded engines for a package.

use std::path::PathBuf;

use crate::component::file::EMBEDDED;
use crate::error::{CliError, unwritable};
use clap::Args;
use outboard_sandbox::{Limits, Sandbox};

/// Flags of `precompile`.
#[derive(Args, Debug)]
pub(crate) struct PrecompileArgs {
    /// The directory for the files; PREFIX/bin/outboard looks for them in PREFIX/lib/outboard
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
}

pub(crate) fn run(PrecompileArgs { out }: &PrecompileArgs) -> Result<(), CliError> {
    let failed = |reason: String| unwritable(out, &std::io::Error::other(reason));
    std::fs::create_dir_all(out).and_then(|()| tempfile::tempfile_in(out)).map_err(|error| unwritable(out, &error))?;
    let sandbox = Sandbox::new(Limits::default(), Some(out.clone())).map_err(|error| failed(error.to_string()))?;
    for bytes in EMBEDDED.into_iter().filter_map(outboard_embedded::by_name) {
        let component = sandbox.admit(bytes).map_err(|error| failed(error.to_string()))?;
        if !sandbox.has_compiled(component.digest()) {
            return Err(failed("a compiled engine could not be saved".to_owned()));
        }
    }
    Ok(())
}
