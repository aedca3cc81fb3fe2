//! Why a request to a store has failed, and what an operator can do about it.

use std::io;

/// A failure. Its text is one line without credentials or signatures.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    kind: ErrorKind,
    message: String,
    /// Replaces the advice that follows from the kind.
    advice: Option<&'static str>,
}

/// The cause of a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The address or the name of an object is malformed.
    Address,
    /// A variable, or a file that it names, is unusable.
    Settings,
    /// No source of credentials is configured, or the source gives none.
    NoCredentials,
    /// The credentials are unknown, wrong or expired.
    BadCredentials,
    /// A permission is missing, or a policy, a lock or a proxy forbids the request.
    Denied,
    /// The store has no space, or a quota is used up. Deleting objects may help.
    Full,
    /// The bucket does not exist.
    NoSuchBucket,
    /// The bucket is in another region.
    WrongRegion,
    /// The clocks of this machine and of the store differ too much.
    ClockSkew,
    /// The connection has failed, broken or stalled.
    Unreachable,
    /// The TLS handshake has failed.
    Tls,
    /// The store asks for fewer requests.
    Throttled,
    /// The store reports a failure of its own, or has received a damaged request.
    Unavailable,
    /// The object does not exist.
    NotFound,
    /// The object was replaced or deleted while it was read.
    Changed,
    /// Somebody else has aborted the upload.
    Aborted,
    /// The store does not implement the request.
    Unsupported,
    /// The answer is not one of S3's.
    Protocol,
    /// Any other refusal.
    Other,
}

impl Error {
    /// Makes an error whose message says what has happened and why.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Error {
        Error { kind, message: message.into(), advice: None }
    }

    pub(crate) fn advise(self, advice: &'static str) -> Error {
        Error { advice: Some(advice), ..self }
    }

    /// Replaces the advice that follows from the kind, but keeps more exact advice.
    pub(crate) fn or_advise(self, advice: &'static str) -> Error {
        Error { advice: self.advice.or(Some(advice)), ..self }
    }

    /// Puts `context` before the message, and keeps the kind and the advice.
    pub(crate) fn context(&self, context: &str) -> Error {
        Error { message: format!("{context}: {self}"), ..*self }
    }

    /// Finds the error that a download or an upload has returned through `Read` or `Write`.
    pub fn within(error: &io::Error) -> Option<&Error> {
        error.get_ref()?.downcast_ref()
    }

    /// The cause.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Whether the same request may succeed later, with no change by an operator.
    pub fn is_transient(&self) -> bool {
        matches!(self.kind, ErrorKind::Unreachable | ErrorKind::Throttled | ErrorKind::Unavailable)
    }

    /// What an operator should do next, unless that depends on the caller.
    pub fn help(&self) -> Option<&'static str> {
        if self.advice.is_some() {
            return self.advice;
        }
        Some(match self.kind {
            ErrorKind::Address => "write the address as s3://BUCKET/PREFIX",
            ErrorKind::Settings => "correct or unset the variable",
            ErrorKind::NoCredentials => {
                "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE; to take the role of an EC2 \
                 instance from the instance metadata, set AWS_EC2_METADATA_DISABLED=false"
            }
            ErrorKind::BadCredentials => {
                "check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN, or renew the keys of the \
                 profile or the role"
            }
            ErrorKind::Denied => {
                "allow s3:ListBucket, s3:GetObject, s3:PutObject, s3:DeleteObject, s3:ListBucketMultipartUploads and \
                 s3:AbortMultipartUpload; reading needs only the first two; if the bucket's policy demands \
                 encryption, set AWS_S3_SERVER_SIDE_ENCRYPTION"
            }
            ErrorKind::Full => "free space in the bucket, or raise its quota",
            ErrorKind::NoSuchBucket => "create the bucket, or check its name and AWS_ENDPOINT_URL",
            ErrorKind::WrongRegion => "set AWS_REGION to the region of the bucket",
            ErrorKind::ClockSkew => "synchronize the clock of this machine: timedatectl set-ntp true",
            ErrorKind::Unreachable => "check the network, AWS_ENDPOINT_URL, AWS_REGION and any HTTP proxy",
            ErrorKind::Tls => {
                "check AWS_ENDPOINT_URL; for a private CA or a self-signed certificate, set AWS_CA_BUNDLE to its \
                 PEM file"
            }
            ErrorKind::Throttled => "check the health of the store, and try again",
            // A full SeaweedFS answers with a plain InternalError.
            ErrorKind::Unavailable => "check the health, the free space and the quotas of the store, and try again",
            ErrorKind::Changed | ErrorKind::Aborted => "run the command again",
            ErrorKind::Unsupported | ErrorKind::Protocol => "check that AWS_ENDPOINT_URL names the store's S3 API",
            ErrorKind::NotFound | ErrorKind::Other => return None,
        })
    }
}

impl From<Error> for io::Error {
    /// The kind is never `UnexpectedEof` or `InvalidData`, which readers take for a damaged file.
    fn from(error: Error) -> io::Error {
        let kind = if error.kind == ErrorKind::NotFound { io::ErrorKind::NotFound } else { io::ErrorKind::Other };
        io::Error::new(kind, error)
    }
}
