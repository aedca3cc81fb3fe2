//! Decides which certificates of servers are trusted.

use crate::error::{Error, ErrorKind};
use crate::settings::unusable;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use std::sync::Arc;

/// Trusts the certificates in the file `bundle`, or else the system's CAs.
#[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
pub(crate) fn load(bundle: Option<&str>) -> Result<Arc<ClientConfig>, Error> {
    let found = match bundle {
        Some(path) => rustls_native_certs::load_certs_from_paths(Some(path.as_ref()), None),
        None => rustls_native_certs::load_native_certs(),
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs.iter().cloned());
    if roots.is_empty() {
        let Some(path) = bundle else {
            let error = Error::new(ErrorKind::Tls, "this machine has no CA certificates");
            return Err(error.advise("install the package ca-certificates, or set AWS_CA_BUNDLE to a PEM file"));
        };
        let reason = found.errors.first().map_or("it has no certificate".to_owned(), ToString::to_string);
        return Err(unusable(format!("cannot use {path} (AWS_CA_BUNDLE): {reason}")));
    }

    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let chains = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone()).build();
    let verifier = Verifier { chains: chains.expect("there are roots"), trusted: found.certs };
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.expect("ring supports the default versions").dangerous();
    Ok(Arc::new(builder.with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth()))
}

/// What to do about a refused certificate, if a missing CA is not the cause.
pub(crate) fn advice(error: &CertificateError) -> Option<&'static str> {
    use CertificateError::{ExpiredContext, NotValidForNameContext, NotValidYetContext};
    if matches!(error, NotValidForNameContext { .. }) {
        Some("check AWS_ENDPOINT_URL, or add the host to the subjectAltName of the store's certificate")
    } else if matches!(error, ExpiredContext { .. } | NotValidYetContext { .. }) {
        Some("renew the store's certificate, or correct the clock of this machine")
    } else {
        None
    }
}

/// webpki's rules, except that a server may present a trusted CA certificate as its own.
/// `openssl req -x509` marks a self-signed certificate as a CA.
#[derive(Debug)]
struct Verifier {
    chains: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match self.chains.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            // webpki reports this only after it has checked the dates, which a test confirms.
            Err(rustls::Error::InvalidCertificate(CertificateError::Other(cause)))
                if matches!(cause.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity)) =>
            {
                if !self.trusted.contains(certificate) {
                    return Err(CertificateError::UnknownIssuer.into());
                }
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chains.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chains.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
