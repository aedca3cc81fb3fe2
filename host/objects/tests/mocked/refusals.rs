//! Which refusals are retried, and which advice the others get.

use crate::mock::{Answer, Mock, accept, assert_says, refusal};
use outboard_objects::{Error, ErrorKind, Store};
use std::sync::Mutex;
use std::time::Duration;

/// Writes to a store that gives this answer once, and then accepts.
fn put_after(answer: Answer) -> Result<(), Error> {
    let first = Mutex::new(Some(answer));
    let store = Mock::start(move |request| first.lock().unwrap().take().unwrap_or_else(|| accept(request)));
    store.bucket(&[]).put("a", b"")
}

#[test]
fn a_full_store_is_reported_at_once_with_its_code() {
    for (status, code, message) in [
        (403, "QuotaExceeded", ""),
        (507, "XMinioStorageFull", ""),
        (400, "XMinioAdminBucketQuotaExceeded", ""),
        (507, "", ""),
        (403, "AccessDenied", "Forbidden: Bucket size quota is reached"),
        (403, "AccessDenied", "Cannot upload files, storage cap exceeded."),
        (500, "InternalError", "write /data/a: no space left on device"),
    ] {
        let error = put_after(refusal(status, code, message)).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Full, "{error}");
        assert_says(&error, code);
        assert_says(&error, "raise its quota");
    }
}

#[test]
fn the_codes_that_the_sdks_retry_are_retried() {
    for code in ["RequestTimeoutException", "PriorRequestNotComplete", "RequestLimitExceeded", "ThrottlingException"] {
        assert_eq!(put_after(refusal(400, code, "")), Ok(()));
    }
    assert_eq!(put_after(refusal(403, "RequestThrottled", "")), Ok(()));
    assert_eq!(put_after(refusal(429, "QuotaExceeded", "Quota exceeded for requests per second")), Ok(()));
}

#[test]
fn advice_names_the_access_key_only_if_the_key_is_the_cause() {
    let denied = |message| refusal(403, "AccessDenied", message);
    for (answer, advice) in [
        (refusal(403, "InvalidAccessKeyId", ""), "AWS_ACCESS_KEY_ID"),
        (denied("Forbidden: No such key: GK1"), "AWS_ACCESS_KEY_ID"),
        (denied("Access Denied"), "s3:PutObject"),
        (denied("Access Denied"), "AWS_S3_SERVER_SIDE_ENCRYPTION"),
        (denied("not authorized with an explicit deny in a resource-based policy"), "a policy forbids"),
        (denied("not authorized to perform: kms:GenerateDataKey"), "AWS_S3_SSE_KMS_KEY_ID"),
        (refusal(400, "KMS.DisabledException", ""), "AWS_S3_SSE_KMS_KEY_ID"),
        (refusal(501, "NotImplemented", "Server side encryption specified"), "AWS_S3_SERVER_SIDE_ENCRYPTION"),
        (denied("Access Denied because object protected by object lock."), "until the lock"),
        (denied("Transaction cap exceeded"), "provider"),
        (refusal(403, "AllAccessDisabled", ""), "provider"),
        (refusal(403, "InvalidObjectState", ""), "cold storage"),
        (refusal(403, "SecondLevelDomainForbidden", ""), "AWS_S3_ADDRESSING_STYLE=virtual"),
        (refusal(403, "PathStyleDomainForbidden", ""), "AWS_S3_ADDRESSING_STYLE=virtual"),
        ((403, "<html>Forbidden</html>".into()), "proxy"),
        ((401, String::new()), "proxy"),
    ] {
        let error = put_after(answer).unwrap_err();
        assert_says(&error, advice);
        let help = error.help().unwrap().to_lowercase().replace('_', " ");
        assert_eq!(help.contains("access key"), advice == "AWS_ACCESS_KEY_ID", "{error}: {help}");
    }
}

#[test]
fn a_proxy_that_refuses_the_tunnel_is_named() {
    let proxy = Mock::start(|_| (403, String::new()));
    let bucket = proxy.open(Duration::ZERO, &[("HTTP_PROXY", &proxy.url)]).unwrap();
    assert_says(&bucket.put("a", b"").unwrap_err(), "NO_PROXY");
}
