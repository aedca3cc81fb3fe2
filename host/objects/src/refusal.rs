//! Turns the refusals of a store into errors.

use crate::error::{Error, ErrorKind};
use crate::xml::Element;
use std::time::SystemTime;
use ureq::http::HeaderMap;

/// How long a signature is valid. S3 allows clocks to differ by the same time.
pub(crate) const SIGNATURE_SECONDS: u64 = 15 * 60;
const MAX_QUOTED_CHARS: usize = 400;

/// The codes that AWS's SDKs take for throttling, except for those of DynamoDB and EC2.
const THROTTLING: [&str; 11] = [
    "BandwidthLimitExceeded",
    "KMS.ThrottlingException",
    "LimitExceededException",
    "RequestLimitExceeded",
    "RequestThrottled",
    "RequestThrottledException",
    "SlowDown",
    "ThrottledException",
    "Throttling",
    "ThrottlingException",
    "TooManyRequestsException",
];

pub(crate) const PROXY: &str = "check the rules and the password of any proxy or firewall before the store, or add \
                                the store to NO_PROXY";
const HOST_STYLE: &str = "set AWS_S3_ADDRESSING_STYLE=virtual";
const KMS: &str = "check that the KMS key of the bucket or of AWS_S3_SSE_KMS_KEY_ID is enabled, and allow \
                   kms:GenerateDataKey and kms:Decrypt on that key";
const ENCRYPTION: &str = "set AWS_S3_SERVER_SIDE_ENCRYPTION to a method that the bucket accepts, or unset it";
const POLICY: &str = "a policy forbids this request: check its conditions; if it demands encryption, set \
                      AWS_S3_SERVER_SIDE_ENCRYPTION and AWS_S3_SSE_KMS_KEY_ID to match";
const LOCK: &str = "keep the object until the lock ends, or shorten the bucket's retention period";
const ACCOUNT: &str = "check the state, the bills and the caps of your account with the store's provider";
const IDENTITY: &str = "check that IAM has an OIDC provider for the issuer and the audience of the web identity \
                        token, and that STS can reach that issuer";
const COLD: &str = "restore the object from cold storage, and remove the lifecycle rule that has moved it";

/// Explains an answer with an `<Error>`, which is empty if the answer had none.
pub(crate) fn explain(status: u16, headers: &HeaderMap, error: &Element, secrets: &[&str]) -> Error {
    let header = |name| headers.get(name)?.to_str().ok();
    let quote = |text: Option<&str>| {
        // Some stores and proxies repeat the request.
        let is_secret = |text: &str| secrets.iter().chain(&["X-Amz-S"]).any(|secret| text.contains(secret));
        let letters = text.filter(|text| !is_secret(text))?.trim_end_matches('.').chars().take(MAX_QUOTED_CHARS);
        Some(letters.map(|letter| if letter.is_control() { ' ' } else { letter }).collect::<String>())
    };
    let code = error.text("Code").unwrap_or("");
    let (kind, advice) = cause(status, code, error.text("Message").unwrap_or(""));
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
    let error = Error::new(kind, format!("the store answered {status}{code}{reason}"));
    match advice {
        Some(advice) => error.advise(advice),
        None => error,
    }
}

/// The kind of a refusal, and any advice that is more exact than the advice for that kind.
///
/// Stores answer AccessDenied for many causes, which only the message tells apart. A message may
/// name the object, so no phrase here is a single plain word.
fn cause(status: u16, code: &str, message: &str) -> (ErrorKind, Option<&'static str>) {
    let kind = kind(status, code);
    let message = message.to_ascii_lowercase();
    let says = |phrases: &[&str]| phrases.iter().any(|phrase| message.contains(phrase));
    let is_vague = matches!(kind, ErrorKind::Denied | ErrorKind::Unsupported | ErrorKind::Other);

    // Garage reports a quota in words, and B2 a storage cap.
    if is_vague && says(&["quota is reached", "quota exceeded", "storage cap exceeded"])
        || kind == ErrorKind::Unavailable && says(&["no space left", "disk quota exceeded"])
    {
        return (ErrorKind::Full, None);
    }
    match code {
        "" if matches!(status, 401 | 403 | 407) => (ErrorKind::Denied, Some(PROXY)),
        // STS also gives this answer while it cannot fetch the keys of the token's issuer.
        "InvalidIdentityToken" => (ErrorKind::Unavailable, Some(IDENTITY)),
        _ if !is_vague => (kind, None),
        "SecondLevelDomainForbidden" | "PathStyleDomainForbidden" => (ErrorKind::Settings, Some(HOST_STYLE)),
        "AccountProblem" | "AllAccessDisabled" | "NotSignedUp" | "UserDisable" | "UserSuspended" => {
            (kind, Some(ACCOUNT))
        }
        "InvalidObjectState" => (kind, Some(COLD)),
        // Garage has no codes for a wrong access key.
        _ if says(&["forbidden: no such key", "forbidden: invalid signature"]) => (ErrorKind::BadCredentials, None),
        _ if says(&["virtual host", "virtual-hosted", "virtual-styled"]) => (ErrorKind::Settings, Some(HOST_STYLE)),
        _ if code.starts_with("KMS.") || code.starts_with("kms:") || says(&["perform: kms:"]) => (kind, Some(KMS)),
        _ if says(&["side encryption", "x-amz-server-side-encryption", "encryption method"]) => {
            (kind, Some(ENCRYPTION))
        }
        _ if says(&["object lock", "worm protected"]) => (kind, Some(LOCK)),
        _ if says(&["explicit deny"]) => (kind, Some(POLICY)),
        _ if says(&["cap exceeded"]) => (kind, Some(ACCOUNT)),
        _ => (kind, None),
    }
}

fn kind(status: u16, code: &str) -> ErrorKind {
    match (status, code) {
        (_, "NoSuchKey") => ErrorKind::NotFound,
        (_, "NoSuchBucket") => ErrorKind::NoSuchBucket,
        (_, "NoSuchUpload" | "InvalidPart") => ErrorKind::Aborted,
        (_, "RequestTimeTooSkewed") => ErrorKind::ClockSkew,
        (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "ExpiredToken" | "InvalidToken")
        | (_, "TokenRefreshRequired" | "InvalidTokenId" | "InvalidClientTokenId")
        | (401, _) => ErrorKind::BadCredentials,
        (_, "PermanentRedirect" | "AuthorizationQueryParametersError" | "AuthorizationHeaderMalformed")
        | (_, "IllegalLocationConstraintException" | "InvalidRegion" | "TemporaryRedirect") => ErrorKind::WrongRegion,
        (412, _) | (_, "PreconditionFailed") => ErrorKind::Changed,
        _ if status == 429 || THROTTLING.contains(&code) => ErrorKind::Throttled,
        (507, _) | (_, "XMinioStorageFull" | "InsufficientCapacity" | "StorageLimitExceeded") => ErrorKind::Full,
        _ if code.ends_with("QuotaExceeded") => ErrorKind::Full,
        (405 | 501, _) | (_, "NotImplemented") => ErrorKind::Unsupported,
        (408 | 500..=599, _)
        | (_, "InternalError" | "ServiceUnavailable" | "RequestTimeout" | "IDPCommunicationError")
        | (_, "RequestTimeoutException" | "PriorRequestNotComplete")
        | (_, "ConditionalRequestConflict" | "OperationAborted" | "BadDigest" | "IncompleteBody") => {
            ErrorKind::Unavailable
        }
        (403, _) | (_, "AccessDenied") => ErrorKind::Denied,
        // A web server's 404 does not prove that an object is missing.
        (_, "") => ErrorKind::Protocol,
        _ => ErrorKind::Other,
    }
}
