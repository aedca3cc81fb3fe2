//! Credentials with their expiry, as the sources report them.

use crate::error::{Error, ErrorKind};
use rusty_s3::Credentials;
use serde_json::Value;
use std::time::SystemTime;

/// The limit for the answer of a process or an endpoint. A session token has a few kilobytes.
pub(super) const MAX_ANSWER_BYTES: u64 = 64 << 10;

pub(super) struct Keys {
    pub(super) credentials: Credentials,
    pub(super) expiry: Option<SystemTime>,
}

impl Keys {
    /// Reads the fields of an answer in JSON or XML. No error quotes a value.
    pub(super) fn read<'a>(field: impl Fn(&'static str) -> Option<&'a str>) -> Result<Keys, Error> {
        let field = |name| field(name).filter(|value| !value.is_empty());
        let lacks = |name| missing(format!("the answer has no valid {name}"));
        let id = field("AccessKeyId").ok_or_else(|| lacks("AccessKeyId"))?;
        let secret = field("SecretAccessKey").ok_or_else(|| lacks("SecretAccessKey"))?;
        let credentials = match field("SessionToken").or(field("Token")) {
            Some(token) => Credentials::new_with_token(id, secret, token),
            None => Credentials::new(id, secret),
        };
        let time = |text: &str| SystemTime::try_from(text.parse::<jiff::Timestamp>().ok()?).ok();
        let expiry = field("Expiration").map(|text| time(text).ok_or_else(|| lacks("Expiration"))).transpose()?;
        Ok(Keys { credentials, expiry })
    }
}

pub(super) fn json(answer: &[u8]) -> Result<Value, Error> {
    serde_json::from_slice(answer).map_err(|_| missing("the answer is not JSON"))
}

/// The error of a source that has no credentials now, but may have them later.
pub(super) fn missing(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::NoCredentials, message)
}
