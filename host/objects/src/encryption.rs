//! The headers that ask a store for server-side encryption.

use crate::error::Error;
use crate::settings::{Values, unusable};

const METHOD: &str = "AWS_S3_SERVER_SIDE_ENCRYPTION";
const KEY: &str = "AWS_S3_SSE_KMS_KEY_ID";

/// The headers for PutObject and CreateMultipartUpload. S3 refuses them on parts and on reads.
pub(crate) fn headers(variables: &Values) -> Result<Vec<(&'static str, String)>, Error> {
    let key = variables.get(KEY);
    let method = match (variables.get(METHOD), key) {
        (None, None) => return Ok(Vec::new()),
        (None, Some(_)) => "aws:kms",
        (Some("AES256"), Some(_)) => return Err(unusable(format!("{KEY} is set, but {METHOD}=AES256 takes no key"))),
        (Some(method @ ("AES256" | "aws:kms" | "aws:kms:dsse")), _) => method,
        (Some(_), _) => return Err(unusable(format!("{METHOD} must be AES256, aws:kms or aws:kms:dsse"))),
    };
    let mut headers = vec![("x-amz-server-side-encryption", method.to_owned())];
    if let Some(key) = key {
        if !key.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(unusable(format!("{KEY} is not the ID, the alias or the ARN of a key")));
        }
        headers.push(("x-amz-server-side-encryption-aws-kms-key-id", key.to_owned()));
    }
    Ok(headers)
}
