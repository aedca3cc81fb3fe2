//! Why the certificate of a client is refused: the alert for the client, and the reason with its
//! way out for the log.

use rustls::{CertificateError, OtherError};
use std::io;
use std::sync::Arc;

/// The keys that a client or its CA can have.
const KEYS: &str = "P-256, P-384, P-521, Ed25519 or RSA with 2048 to 8192 bits";

/// Why a certificate does not admit its client.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error(
        "a client needs a certificate that a CA in --redis-ca-cert has signed, or a self-signed one in that file; \
         this one is neither"
    )]
    UnknownIssuer,
    #[error("the client's certificate, or a CA that has signed it, has expired; renew it")]
    Expired,
    #[error("the client's certificate, or a CA that has signed it, is not valid yet; check the clocks")]
    NotValidYet,
    #[error("{0:?} has signed a certificate, which needs basicConstraints=CA:true and the key usage keyCertSign")]
    NotAnAuthority(String),
    #[error("the chain of the client's certificate is longer than its CA or this node allows; use fewer CAs")]
    LongChain,
    #[error("the client's certificate may not sign; issue it with the key usage digitalSignature")]
    MayNotSign,
    #[error("the client's certificate or its CA is for another purpose; add the extended key usage clientAuth")]
    OtherPurpose,
    #[error(
        "the client's certificate is that of a CA; issue it with basicConstraints=CA:false or, if it is self-signed, \
         add it to the file of --redis-ca-cert"
    )]
    IsAuthority,
    #[error(
        "the client's certificate is of X.509 version 1; issue it with an extension such as basicConstraints=CA:false"
    )]
    OldVersion,
    #[error(
        "a signature in the client's certificate is wrong, or of an unsupported kind; the keys must be {KEYS}, and \
         SHA-256 works with all of them"
    )]
    Signature,
    #[error("the client's certificate is invalid: {0}")]
    Invalid(String),
}

impl From<webpki::Error> for Refusal {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the list is open, and the names of the others say enough")]
    fn from(error: webpki::Error) -> Refusal {
        use webpki::Error;
        match error {
            Error::UnknownIssuer => Refusal::UnknownIssuer,
            Error::CertExpired { .. } => Refusal::Expired,
            Error::CertNotValidYet { .. } => Refusal::NotValidYet,
            Error::EndEntityUsedAsCa => Refusal::NotAnAuthority("a certificate in the client's chain".to_owned()),
            Error::PathLenConstraintViolated | Error::MaximumPathDepthExceeded => Refusal::LongChain,
            Error::RequiredEkuNotFoundContext(_) => Refusal::OtherPurpose,
            Error::CaUsedAsEndEntity => Refusal::IsAuthority,
            Error::UnsupportedCertVersion => Refusal::OldVersion,
            Error::InvalidSignatureForPublicKey
            | Error::UnsupportedSignatureAlgorithmContext(_)
            | Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => Refusal::Signature,
            other => Refusal::Invalid(other.to_string()),
        }
    }
}

/// rustls chooses the alert by the variant of its error, so three refusals travel as those
/// variants.
impl From<Refusal> for rustls::Error {
    fn from(refusal: Refusal) -> rustls::Error {
        rustls::Error::InvalidCertificate(match refusal {
            Refusal::UnknownIssuer => CertificateError::UnknownIssuer,
            Refusal::Expired => CertificateError::Expired,
            Refusal::NotValidYet => CertificateError::NotValidYet,
            Refusal::NotAnAuthority(_)
            | Refusal::LongChain
            | Refusal::MayNotSign
            | Refusal::OtherPurpose
            | Refusal::IsAuthority
            | Refusal::OldVersion
            | Refusal::Signature
            | Refusal::Invalid(_) => CertificateError::Other(OtherError(Arc::new(refusal))),
        })
    }
}

/// Returns what the log says about the error of a handshake.
pub(crate) fn explain(error: &io::Error) -> String {
    use rustls::Error::{InvalidCertificate, NoCertificatesPresented};
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(InvalidCertificate(CertificateError::UnknownIssuer)) => Refusal::UnknownIssuer.to_string(),
        Some(InvalidCertificate(CertificateError::Expired)) => Refusal::Expired.to_string(),
        Some(InvalidCertificate(CertificateError::NotValidYet)) => Refusal::NotValidYet.to_string(),
        Some(InvalidCertificate(CertificateError::Other(refusal))) => refusal.to_string(),
        Some(InvalidCertificate(cause)) => {
            format!("the client has not proved that it has the certificate's key, which must be {KEYS}: {cause}")
        }
        // A client sends none if it cannot sign with any of the algorithms that the listener names.
        Some(NoCertificatesPresented) => format!(
            "the client has sent no certificate; it needs one that a CA in --redis-ca-cert has signed, with a key of \
             {KEYS}"
        ),
        Some(_) | None => error.to_string(),
    }
}
