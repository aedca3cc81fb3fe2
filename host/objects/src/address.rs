//! Addresses of the form `s3://bucket/prefix`.

use crate::error::{Error, ErrorKind};
use std::fmt;

/// S3's limit for a key.
const MAX_KEY_BYTES: usize = 1024;

/// A bucket and a path in it, which names one object or the prefix of many.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    bucket: String,
    /// Without a slash at either end. Empty for the whole bucket.
    path: String,
}

impl Address {
    /// What every address begins with.
    pub const SCHEME: &str = "s3://";

    /// Reads an address. The path is literal, so `%20` is three characters.
    pub fn parse(text: &str) -> Result<Address, Error> {
        let rest = text.strip_prefix(Self::SCHEME).ok_or_else(|| malformed("it does not begin with s3://"))?;
        let (bucket, path) = rest.split_once('/').unwrap_or((rest, ""));
        let plain = |letter: char| letter.is_ascii_alphanumeric();
        if !bucket.starts_with(plain) || !bucket.chars().all(|letter| plain(letter) || ".-_".contains(letter)) {
            return Err(malformed("the name of a bucket has letters, digits, dots and hyphens"));
        }
        let path = path.strip_suffix('/').unwrap_or(path);
        if !path.is_empty() {
            check_key(path)?;
        }
        Ok(Address { bucket: bucket.to_owned(), path: path.to_owned() })
    }

    /// The name of the bucket.
    pub fn bucket(&self) -> &str {
        &self.bucket
    }

    /// Splits the address of one object into its prefix and its name. `None` for a whole bucket.
    pub fn split_last(&self) -> Option<(Address, &str)> {
        let (parent, name) = self.path.rsplit_once('/').unwrap_or(("", &self.path));
        (!name.is_empty()).then(|| (Address { bucket: self.bucket.clone(), path: parent.to_owned() }, name))
    }

    /// The key in the bucket of a name below this address.
    pub fn key(&self, name: &str) -> String {
        if self.path.is_empty() { name.to_owned() } else { format!("{}/{name}", self.path) }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.path.is_empty() { "" } else { "/" };
        write!(out, "{}{}{slash}{}", Self::SCHEME, self.bucket, self.path)
    }
}

/// Refuses the keys that URLs, proxies or XML would turn into other keys.
pub(crate) fn check_key(key: &str) -> Result<(), Error> {
    if key.split('/').any(|segment| matches!(segment, "" | "." | "..")) {
        Err(malformed("a segment of its path is empty, `.` or `..`"))
    } else if key.contains(char::is_control) {
        Err(malformed("its path has a control character"))
    } else if key.len() > MAX_KEY_BYTES {
        Err(malformed("its path is longer than 1,024 bytes"))
    } else {
        Ok(())
    }
}

/// The message omits the address, into which somebody may have typed a password.
fn malformed(reason: &str) -> Error {
    Error::new(ErrorKind::Address, format!("the address in the object store is invalid: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_ends_at_a_slash() {
        for (text, key) in [("s3://b", "x"), ("s3://b/", "x"), ("s3://b/jobs", "jobs/x"), ("s3://b/%20/", "%20/x")] {
            let address = Address::parse(text).unwrap();
            assert_eq!(address.key("x"), key);
            assert_eq!(address.to_string(), text.trim_end_matches('/'));
        }
        let parse = |text| Address::parse(text).unwrap();
        assert_eq!(parse("s3://b/a/c/d").split_last(), Some((parse("s3://b/a/c"), "d")));
        assert_eq!(parse("s3://b/d").split_last(), Some((parse("s3://b"), "d")));
        assert_eq!(parse("s3://b").split_last(), None);
    }

    #[test]
    fn a_malformed_address_is_refused_and_not_repeated() {
        for text in ["b/x", "s3://", "s3:///x", "s3://../x", "s3://k:hush@b", "s3://b/../c", "s3://b//c", "s3://b/\n"] {
            let error = Address::parse(text).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Address);
            assert!(!error.to_string().contains("hush"));
        }
    }
}
