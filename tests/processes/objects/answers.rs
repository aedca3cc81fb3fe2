//! The client for object stores against answers that SeaweedFS never gives.

use super::faults::{Fault, Operation};
use super::proxy::FaultProxy;
use super::seaweed::{PATIENCE, SECRET, connect, names};
use outboard_objects::{ErrorKind, Store};
use outboard_tests::{temp_dir, utf8, write_file};
use std::time::Duration;

fn element(name: &str, content: &str) -> String {
    format!("<{name}>{content}</{name}>")
}

fn page(root: &str, is_truncated: bool, content: &str) -> Fault {
    Fault::Answer("200 OK", element(root, &format!("<IsTruncated>{is_truncated}</IsTruncated>{content}")))
}

#[test]
fn a_refusal_names_its_cause_and_no_secret() {
    let mock = FaultProxy::start(None);
    let bucket = connect(mock.address, "backups/jobs", Duration::from_millis(100), &[("AWS_SESSION_TOKEN", "ticket")]);
    let error = |status, code, rest: &str| Fault::Answer(status, element("Error", &(element("Code", code) + rest)));
    let denied = |message| error("403 No", "AccessDenied", &element("Message", message));
    let (moved, early) = ("301 No\r\nx-amz-bucket-region: eu-west-1", "403 No\r\ndate: Sat, 01 Jan 2000 00:00:00 GMT");
    let region = element("Region", "eu-west-1");
    for (fault, kind, text) in [
        (error(moved, "PermanentRedirect", ""), ErrorKind::WrongRegion, "region eu-west-1"),
        (error("400 No", "AuthorizationQueryParametersError", &region), ErrorKind::WrongRegion, "region eu-west-1"),
        (error(early, "AccessDenied", ""), ErrorKind::ClockSkew, "clocks"),
        (Fault::Refuse(400, "ExpiredToken"), ErrorKind::BadCredentials, "400 ExpiredToken"),
        (Fault::Refuse(400, "InvalidPart"), ErrorKind::Aborted, "400 InvalidPart"),
        (Fault::Refuse(503, "SlowDown"), ErrorKind::Throttled, "503 SlowDown"),
        (Fault::Answer("404 No", "<html>".into()), ErrorKind::Protocol, "404"),
        (Fault::Answer("200 OK", "the range is ignored".into()), ErrorKind::Protocol, "Content-Range"),
        (Fault::Reset, ErrorKind::Unreachable, "http://127.0.0.1:"),
        (denied("two\nlines"), ErrorKind::Denied, "(two lines)"),
        (denied("the token ticket"), ErrorKind::Denied, "403"),
        (denied("/a?X-Amz-Signature=1"), ErrorKind::Denied, "403"),
    ] {
        mock.set(move |_, _| Some(fault.clone()));
        let error = bucket.read("a", 1).err().unwrap();
        let message = error.to_string();
        assert!(error.kind() == kind && error.help().is_some(), "{error:?}");
        assert!(message.starts_with("cannot read s3://backups/jobs/a: ") && message.contains(text), "{message}");
        assert!([SECRET, "ticket", "X-Amz"].iter().all(|secret| !message.contains(secret)), "{message}");
        assert_eq!(mock.take_requests()[&Operation::Get] > 1, error.is_transient(), "{message}");
    }
}

#[test]
fn a_listing_is_decoded_and_sorted_or_refused_if_it_may_be_incomplete() {
    let mock = FaultProxy::start(None);
    let bucket = connect(mock.address, "backups/jobs", PATIENCE, &[]);
    let page = |is_truncated, content: &str| page("ListBucketResult", is_truncated, content);
    let facts = "<Size>1</Size><LastModified>1970-01-01T00:00:01.500Z</LastModified>";
    let objects = ["jobs/z", "jobs/", "jobs/a+b%2Bc"].map(|key| element("Contents", &(element("Key", key) + facts)));
    let encoded = element("EncodingType", "url") + &objects.concat();
    mock.script(Operation::List, [page(false, &encoded), page(false, &objects.concat()), page(false, &encoded)]);
    assert_eq!([names(&bucket), names(&bucket)], [["a b+c", "z"], ["a+b%2Bc", "z"]]);
    assert_eq!(bucket.list("", None).unwrap()[0].modified_ms, 1_500);
    for fault in [
        page(true, ""),
        page(true, &element("NextContinuationToken", "the same")),
        Fault::Answer("200 OK", element("ListBucketResult", "")),
        Fault::Answer("200 OK\r\ncontent-type: text/html", "<p>Log in".into()),
    ] {
        mock.set(move |_, _| Some(fault.clone()));
        assert_eq!(bucket.list("", None).unwrap_err().kind(), ErrorKind::Protocol);
    }
}

#[test]
fn unfinished_uploads_are_collected_from_all_pages() {
    let mock = FaultProxy::start(None);
    mock.set(|_, request| {
        let is_first = (request.query("key-marker"), request.query("upload-id-marker")) != (Some("a"), Some("1"));
        let id = if is_first { 1 } else { 2 };
        let upload = format!("<Key>a</Key><UploadId>{id}</UploadId><Initiated>1970-01-01T00:00:0{id}Z</Initiated>");
        let next = element("NextKeyMarker", "a") + &element("NextUploadIdMarker", "1");
        Some(page("ListMultipartUploadsResult", is_first, &(next + &element("Upload", &upload))))
    });
    let uploads = connect(mock.address, "backups", PATIENCE, &[]).unfinished().unwrap();
    let found: Vec<_> = uploads.iter().map(|upload| (upload.id.as_str(), upload.started_ms)).collect();
    assert_eq!(found, [("1", Some(1_000)), ("2", Some(2_000))]);
}

#[test]
fn unfinished_uploads_are_found_in_a_store_that_lists_them_only_without_a_prefix() {
    let mock = FaultProxy::start(None);
    let bucket = connect(mock.address, "backups/jobs", PATIENCE, &[]);
    let page = |content: &str| page("ListMultipartUploadsResult", false, content);
    let upload = |key| element("Upload", &(element("Key", key) + "<UploadId>1</UploadId>"));
    let all = page(&["a", "jobs-2/b", "jobs/c"].map(upload).concat());
    for (answer, expected) in [(all, &["c"][..]), (Fault::Refuse(403, "AccessDenied"), &[])] {
        mock.set(move |_, request| Some(if request.query("prefix").is_some() { page("") } else { answer.clone() }));
        assert_eq!(Vec::from_iter(bucket.unfinished().unwrap().into_iter().map(|upload| upload.name)), expected);
    }
}

#[test]
fn a_web_identity_is_exchanged_once_and_again_after_its_credentials_expire() {
    let (mock, folder) = (FaultProxy::start(None), temp_dir());
    let file = folder.path().join("token");
    let changes = [
        ("AWS_ACCESS_KEY_ID", ""),
        ("AWS_SECRET_ACCESS_KEY", ""),
        ("AWS_ROLE_ARN", "role"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", utf8(&file)),
    ];
    let bucket = connect(mock.address, "backups", PATIENCE, &changes);
    write_file(&file, "outdated");
    for token in ["first", "second"] {
        mock.set(move |operation, request| {
            let form = format!("&RoleArn=role&RoleSessionName=outboard&WebIdentityToken={token}");
            Some(if operation == Operation::List {
                let is_valid = request.query("X-Amz-Security-Token") == Some(token);
                if is_valid { page("ListBucketResult", false, "") } else { Fault::Refuse(400, "ExpiredToken") }
            } else if request.body.ends_with(form.as_bytes()) {
                let keys = ["AccessKeyId", "SecretAccessKey", "SessionToken"].map(|name| element(name, token));
                let result = element("AssumeRoleWithWebIdentityResult", &element("Credentials", &keys.concat()));
                Fault::Answer("200 OK", element("AssumeRoleWithWebIdentityResponse", &result))
            } else {
                Fault::Answer("400 No", element("ErrorResponse", "<Error><Code>InvalidIdentityToken</Code></Error>"))
            })
        });
        let refused = bucket.list("", None).unwrap_err().to_string();
        assert!(refused.contains("AWS_ROLE_ARN") && refused.contains("InvalidIdentityToken"), "{refused}");
        mock.take_requests();
        write_file(&file, format!("{token}\n"));
        assert!(names(&bucket).is_empty() && names(&bucket).is_empty());
        assert_eq!(mock.take_requests()[&Operation::AssumeRole], 1);
    }
}
