//! Turns the refusals of a store into errors.

use crate::error::{Error, ErrorKind};
use crate::xml::Element;
use std::time::SystemTime;
use ureq::http::HeaderMap;

/// How long a signature is valid. S3 allows clocks to differ by the same time.
pub(crate) const SIGNATURE_SECONDS: u64 = 15 * 60;
const MAX_QUOTED_CHARS: usize = 400;

/// Explains an answer with an `<Error>`, which is empty if the answer had none.
pub(crate) fn explain(status: u16, headers: &HeaderMap, error: &Element, secrets: &[&str]) -> Error {
    let header = |name| headers.get(name)?.to_str().ok();
    let quote = |text: Option<&str>| {
        // Some stores and proxies repeat the request.
        let is_secret = |text: &str| secrets.iter().chain(&["X-Amz-S"]).any(|secret| text.contains(secret));
        let letters = text.filter(|text| !is_secret(text))?.trim_end_matches('.').chars().take(MAX_QUOTED_CHARS);
        Some(letters.map(|letter| if letter.is_control() { ' ' } else { letter }).collect::<String>())
    };
    let kind = kind(status, error.text("Code").unwrap_or(""));
    if let Some(theirs) = header("date").and_then(|date| httpdate::parse_http_date(date).ok())
        && matches!(status, 400 | 403)
    {
        // S3 answers an outdated signature with a plain AccessDenied.
        let seconds = SystemTime::now().duration_since(theirs).unwrap_or_else(|early| early.duration()).as_secs();
        if seconds >= SIGNATURE_SECONDS - 5 {
            let message = format!("the clocks of this machine and the store differ by {} min", (seconds + 30) / 60);
            return Error::new(ErrorKind::ClockSkew, message);
        }
    }
    if kind == ErrorKind::WrongRegion
        && let Some(region) = quote(error.text("Region").or(header("x-amz-bucket-region")))
    {
        return Error::new(kind, format!("the bucket is in the region {region}"));
    }
    let code = quote(error.text("Code")).map_or(String::new(), |code| format!(" {code}"));
    let reason = quote(error.text("Message")).map_or(String::new(), |reason| format!(" ({reason})"));
    Error::new(kind, format!("the store answered {status}{code}{reason}"))
}

fn kind(status: u16, code: &str) -> ErrorKind {
    match (status, code) {
        (_, "NoSuchKey") => ErrorKind::NotFound,
        (_, "NoSuchBucket") => ErrorKind::NoSuchBucket,
        (_, "NoSuchUpload" | "InvalidPart") => ErrorKind::Aborted,
        (_, "RequestTimeTooSkewed") => ErrorKind::ClockSkew,
        (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "ExpiredToken" | "InvalidToken")
        | (_, "TokenRefreshRequired" | "InvalidTokenId")
        | (401, _) => ErrorKind::BadCredentials,
        (_, "PermanentRedirect" | "AuthorizationQueryParametersError" | "AuthorizationHeaderMalformed")
        | (_, "IllegalLocationConstraintException" | "InvalidRegion" | "TemporaryRedirect") => ErrorKind::WrongRegion,
        (412, _) | (_, "PreconditionFailed") => ErrorKind::Changed,
        (429, _) | (_, "SlowDown" | "Throttling") => ErrorKind::Throttled,
        (405 | 501, _) | (_, "NotImplemented") => ErrorKind::Unsupported,
        (408 | 500..=599, _)
        | (_, "InternalError" | "ServiceUnavailable" | "RequestTimeout" | "IDPCommunicationError")
        | (_, "ConditionalRequestConflict" | "OperationAborted" | "BadDigest" | "IncompleteBody") => {
            ErrorKind::Unavailable
        }
        (403, _) | (_, "AccessDenied") => ErrorKind::Denied,
        // A web server's 404 does not prove that an object is missing.
        (_, "") => ErrorKind::Protocol,
        _ => ErrorKind::Other,
    }
}
