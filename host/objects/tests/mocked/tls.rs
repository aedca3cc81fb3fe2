//! Which certificates of a store are trusted.

use crate::mock::{Mock, accept, assert_says};
use outboard_objects::{Error, ErrorKind, Store};
use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use std::sync::Arc;
use tempfile::NamedTempFile;

/// With `CA:TRUE`, like a certificate of `openssl req -x509`.
fn authority(name: &str) -> CertificateParams {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}

#[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
fn serve(certificate: &Certificate, key: &KeyPair) -> Mock {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let key = provider.key_provider.load_private_key(key.serialize_der().try_into().unwrap()).unwrap();
    let identity = SingleCertAndKey::from(CertifiedKey::new(vec![certificate.der().clone()], key));
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let config = Arc::new(builder.with_no_client_auth().with_cert_resolver(Arc::new(identity)));
    let wrap = move |stream| StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream);
    Mock::start_with("https", wrap, accept)
}

fn put(store: &Mock, trusted: &Certificate) -> Result<(), Error> {
    let bundle = NamedTempFile::new().unwrap();
    std::fs::write(&bundle, trusted.pem()).unwrap();
    store.bucket(&[("AWS_CA_BUNDLE", bundle.path().to_str().unwrap())]).put("a", &vec![0; 300_000])
}

#[test]
fn the_bundle_may_hold_the_certificate_of_the_store_or_of_its_issuer() {
    let key = KeyPair::generate().unwrap();
    let plain = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    for params in [&plain, &authority("127.0.0.1")] {
        let certificate = params.self_signed(&key).unwrap();
        assert_eq!(put(&serve(&certificate, &key), &certificate), Ok(()));
    }
    let own_key = KeyPair::generate().unwrap();
    let issued = plain.signed_by(&own_key, &Issuer::new(authority("ca"), &key)).unwrap();
    assert_eq!(put(&serve(&issued, &own_key), &authority("ca").self_signed(&key).unwrap()), Ok(()));
}

#[test]
fn a_self_signed_certificate_needs_the_right_name_dates_and_key() {
    let [key, other_key] = [(); 2].map(|()| KeyPair::generate().unwrap());
    let [valid, mut expired, mut early] = ["127.0.0.1"; 3].map(authority);
    expired.not_after = date_time_ymd(2001, 1, 1);
    early.not_before = date_time_ymd(3001, 1, 1);
    for (params, used_key, text) in [
        (authority("other"), &key, "subjectAltName"),
        (expired, &key, "expired"),
        (early, &key, "not valid yet"),
        (valid, &other_key, "BadSignature"),
    ] {
        let certificate = params.self_signed(&key).unwrap();
        let error = put(&serve(&certificate, used_key), &certificate).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Tls);
        assert_says(&error, text);
    }
}

#[test]
fn a_new_certificate_is_refused_until_the_bundle_has_it() {
    let keys = [(); 2].map(|()| KeyPair::generate().unwrap());
    let [old, new] = keys.each_ref().map(|key| authority("127.0.0.1").self_signed(key).unwrap());
    let bundle = NamedTempFile::new().unwrap();
    std::fs::write(&bundle, old.pem()).unwrap();
    let bucket = serve(&new, &keys[1]).bucket(&[("AWS_CA_BUNDLE", bundle.path().to_str().unwrap())]);
    assert_says(&bucket.put("a", b"").unwrap_err(), "AWS_CA_BUNDLE");
    std::fs::write(&bundle, new.pem()).unwrap();
    assert_eq!(bucket.put("a", b""), Ok(()));
}

#[test]
fn a_machine_without_ca_certificates_is_told_so() {
    // Only the environment of a process can replace the system's CAs.
    if std::env::var("SSL_CERT_FILE").as_deref() != Ok("/dev/null") {
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        test.arg("a_machine_without_ca_certificates").env("SSL_CERT_FILE", "/dev/null").env_remove("SSL_CERT_DIR");
        let report = String::from_utf8(test.output().unwrap().stdout).unwrap();
        assert!(report.contains("1 passed"), "{report}");
        return;
    }
    let key = KeyPair::generate().unwrap();
    let store = serve(&authority("127.0.0.1").self_signed(&key).unwrap(), &key);
    let error = store.bucket(&[]).put("a", b"").unwrap_err();
    assert_says(&error, "this machine has no CA certificates");
    assert_says(&error, "ca-certificates");
    assert_eq!(Mock::start(accept).bucket(&[]).put("a", b""), Ok(()));
}
