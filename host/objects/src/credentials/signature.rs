//! Signature Version 4 for a request to STS. rusty-s3 signs only for the service S3.

use data_encoding::HEXLOWER;
use ring::{digest, hmac};
use rusty_s3::Credentials;
use url::Url;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";

/// The headers that sign a POST of `body` to a URL without a query.
pub(super) fn headers(
    url: &Url,
    body: &str,
    region: &str,
    signer: &Credentials,
    now: jiff::Timestamp,
) -> Vec<(&'static str, String)> {
    let time = now.strftime("%Y%m%dT%H%M%SZ").to_string();
    // The signature needs them sorted by name.
    let mut headers = vec![("host", url.authority().to_owned()), ("x-amz-date", time.clone())];
    headers.extend(signer.token().map(|token| ("x-amz-security-token", token.to_owned())));
    let names = headers.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
    let lines: String = headers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
    // Every service but S3 encodes the path a second time.
    let request = format!("POST\n{}\n\n{lines}\n{names}\n{}", url.path().replace('%', "%25"), hash(body));

    let scope = format!("{}/{region}/sts/aws4_request", now.strftime("%Y%m%d"));
    let mut key = format!("AWS4{}", signer.secret()).into_bytes();
    for word in scope.split('/') {
        key = mac(&key, word);
    }
    let signature = HEXLOWER.encode(&mac(&key, &format!("{ALGORITHM}\n{time}\n{scope}\n{}", hash(&request))));
    let value =
        format!("{ALGORITHM} Credential={}/{scope}, SignedHeaders={names}, Signature={signature}", signer.key());
    headers.push(("authorization", value));
    headers
}

fn hash(text: &str) -> String {
    HEXLOWER.encode(digest::digest(&digest::SHA256, text.as_bytes()).as_ref())
}

fn mac(key: &[u8], text: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_signature_equals_that_of_botocore() {
        let url = Url::parse("https://sts.example:8443/a%20b").unwrap();
        let signer = Credentials::new_with_token("id", "secret", "token");
        let mut headers = headers(&url, "Action=AssumeRole", "eu-west-1", &signer, jiff::Timestamp::UNIX_EPOCH);
        let expected = "AWS4-HMAC-SHA256 Credential=id/19700101/eu-west-1/sts/aws4_request, \
                        SignedHeaders=host;x-amz-date;x-amz-security-token, \
                        Signature=8ea4f53067d6ecc7269a534368d13749a66449e251269a77709a3a18bfd0a1b2";
        assert_eq!(headers.pop(), Some(("authorization", expected.to_owned())));
    }
}
