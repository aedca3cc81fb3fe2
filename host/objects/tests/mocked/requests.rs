//! The address and the headers of a request, and how long its answer may take.

use crate::mock::{Mock, PATIENCE, accept, assert_says};
use outboard_objects::Store;
use std::time::Duration;

const MODE: &str = "AWS_S3_SERVER_SIDE_ENCRYPTION";
const KEY: &str = "AWS_S3_SSE_KMS_KEY_ID";

#[test]
fn a_variable_or_the_profile_puts_the_bucket_into_the_host() {
    let config = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&config, "[default]\ns3 =\n  addressing_style = virtual\n").unwrap();
    // Behind a proxy, the host needs no entry in the DNS.
    let proxy = Mock::start(accept);
    let endpoint = proxy.url.replace("127.0.0.1", "localhost");
    for setting in [("AWS_S3_ADDRESSING_STYLE", "virtual"), ("AWS_CONFIG_FILE", config.path().to_str().unwrap())] {
        proxy.bucket(&[("AWS_ENDPOINT_URL", &endpoint), ("HTTP_PROXY", &proxy.url), setting]).put("a", b"").unwrap();
        let request = proxy.take().pop().unwrap();
        assert!(
            request.head.starts_with("PUT /a?") && request.head.contains("host: backups.localhost:"),
            "{request:?}"
        );
    }
}

#[test]
fn only_the_requests_that_create_an_object_ask_for_encryption() {
    let store = Mock::start(accept);
    for (mode, key, sent) in [("AES256", "", "AES256"), ("aws:kms:dsse", "k", "aws:kms:dsse"), ("", "k", "aws:kms")] {
        let bucket = store.bucket(&[(MODE, mode), (KEY, key)]);
        bucket.put("a", b"").unwrap();
        let mut upload = bucket.upload("a").unwrap();
        upload.write_all(&vec![0; (8 << 20) + 1]).unwrap();
        upload.finish().unwrap();
        bucket.read("a", 0).unwrap();
        bucket.delete(&["a".into()]).unwrap();

        let requests = store.take();
        let (creating, others) = requests.split_at(2);
        for request in creating {
            assert_eq!(request.header("x-amz-server-side-encryption"), Some(sent));
            assert_eq!(request.header("x-amz-server-side-encryption-aws-kms-key-id").unwrap_or(""), key);
            assert!(request.query("X-Amz-SignedHeaders").unwrap().contains("encryption"));
        }
        assert!(others.len() == 5 && others.iter().all(|request| !request.head.contains("encryption")));
    }
}

#[test]
fn an_unusable_style_or_encryption_is_named() {
    let store = Mock::start(accept);
    for changes in [
        &[(MODE, "aes")][..],
        &[(KEY, "k"), (MODE, "AES256")],
        &[(KEY, "two\nlines")],
        &[("AWS_S3_ADDRESSING_STYLE", "host")],
        // An IP address has no subdomains.
        &[("AWS_S3_ADDRESSING_STYLE", "virtual")],
    ] {
        assert_says(&store.open(PATIENCE, changes).err().unwrap(), changes[0].0);
    }
}

#[test]
fn an_answer_may_take_more_than_a_third_of_a_short_patience() {
    let store = Mock::start(|request| {
        std::thread::sleep(Duration::from_millis(2_300));
        accept(request)
    });
    assert_eq!(store.open(Duration::from_secs(6), &[]).unwrap().put("a", b""), Ok(()));
}
