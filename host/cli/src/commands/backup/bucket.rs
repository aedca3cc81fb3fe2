//! Tells addresses in object storage from paths, and converts the errors of a store.

use crate::error::{CliError, Code};
use crate::remote::patience::timeout_or;
use outboard_node::backup::archive::Location;
use outboard_objects::{Address, Bucket, Error, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// How long one request is retried without `--timeout`.
const PATIENCE: Duration = Duration::from_secs(30);

/// Returns the address that an argument names, or `None` for a path.
pub(super) fn address(argument: &Path) -> Result<Option<Address>, CliError> {
    let text = argument.to_string_lossy();
    let is_scheme = |word: &&str| word.chars().all(|letter| letter.is_ascii_alphanumeric() || "+-".contains(letter));
    if text.to_ascii_lowercase().starts_with("s3:/") {
        return Ok(Some(Address::parse(&text)?));
    }
    match text.split_once("://").map(|(scheme, _)| scheme).filter(is_scheme) {
        Some(scheme) => Err(CliError::new(Code::Input, format!("addresses with {scheme}:// are not supported"))
            .help("name a path, or s3://BUCKET/PREFIX with AWS_ENDPOINT_URL for any store that is compatible with S3")),
        None => Ok(None),
    }
}

/// How long a store can hold up an upload without failing it: the start and one part can each be
/// silent at first, and are then retried.
pub(super) fn longest_stall() -> Duration {
    timeout_or(PATIENCE).saturating_mul(4)
}

pub(super) fn open(address: Address) -> Result<Bucket, Error> {
    Bucket::from_environment(address, timeout_or(PATIENCE))
}

/// Takes an argument for the directory or the prefix of an archive.
pub(super) fn location(argument: &Path) -> Result<Location, CliError> {
    let Some(address) = address(argument)? else { return Ok(Location::directory(argument)) };
    Ok(Location::bucket(Arc::new(open(address.clone())?), &address.to_string()))
}

/// Returns the store and the name of one object. `None` if the argument can only be a prefix.
pub(super) fn object(argument: &Path, address: &Address) -> Result<Option<(Bucket, String)>, Error> {
    let split = address.split_last().filter(|_| !argument.to_string_lossy().ends_with('/'));
    split.map(|(parent, name)| Ok((open(parent)?, name.to_owned()))).transpose()
}

impl From<Error> for CliError {
    fn from(error: Error) -> CliError {
        use ErrorKind as Kind;
        let code = match error.kind() {
            Kind::Address | Kind::Settings | Kind::NoSuchBucket | Kind::WrongRegion => Code::Input,
            Kind::NoCredentials | Kind::BadCredentials | Kind::Denied => Code::StoreDenied,
            Kind::NotFound => Code::ReadFile,
            Kind::Unreachable
            | Kind::Tls
            | Kind::ClockSkew
            | Kind::Throttled
            | Kind::Unavailable
            | Kind::Full
            | Kind::Changed
            | Kind::Aborted
            | Kind::Unsupported
            | Kind::Protocol
            | Kind::Other => Code::StoreFailed,
        };
        error.help().into_iter().fold(CliError::new(code, error.to_string()), CliError::help)
    }
}
