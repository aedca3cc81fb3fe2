//! The engine `redis-stack`, which is a file beside the program instead of a part of it, so that
//! only those who use it wait for its build.
//!
//! The name of the file identifies the program's sources. So a program never takes the engine that
//! another version has left behind.

use crate::error::{CliError, Code};
use outboard_sandbox::Installation;

/// The name of the engine, and of its package.
pub(crate) const NAME: &str = "redis-stack";

pub(crate) fn file_name() -> String {
    format!("{NAME}-{}.wasm", outboard_embedded::BUILD_ID)
}

/// Reads the component. If there is none, the error has the code [`Code::UnknownEngine`].
pub(crate) fn read() -> Result<Vec<u8>, CliError> {
    let installation = installation()?;
    let path = installation.folder().join(file_name());
    let error = match installation.read(&file_name()) {
        Ok(Some(bytes)) => return Ok(bytes),
        Ok(None) => CliError::new(Code::UnknownEngine, format!("{NAME} is not built: {} is missing", path.display())),
        Err(reason) => CliError::new(Code::ReadFile, format!("cannot use {}: {reason}", path.display())),
    };
    Err(error.help(format!("outboard engine build {NAME}")))
}

pub(crate) fn installation() -> Result<Installation, CliError> {
    let message = format!("cannot look for {NAME}, because the file of this program was moved or replaced");
    Installation::current().ok_or_else(|| CliError::new(Code::ReadFile, message).help("run the command again"))
}
