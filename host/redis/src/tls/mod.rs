//! The TLS configuration of the listener: its own certificate, and those that it asks of its clients.
//!
//! | file | job |
//! | --- | --- |
//! | `clients` | which certificates admit a client |
//! | `refusal` | why one does not |
//! | `signatures` | the algorithms that sign them |
//! | `p521` | the algorithm that ring lacks |

mod clients;
mod p521;
mod refusal;
mod signatures;

pub(crate) use refusal::explain;

use clients::Trust;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use std::sync::Arc;
use x509_parser::prelude::{FromDer, X509Certificate};

/// A certificate and its key, ready for new connections.
pub type TlsConfig = Arc<ServerConfig>;

/// Whether clients need certificates, as with `tls-auth-clients` in Redis.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub enum AuthClients {
    /// The listener asks for none.
    #[default]
    No,
    /// A client needs none, but one that it presents must be valid.
    Optional,
    /// Every client needs a valid one.
    Yes,
}

impl AuthClients {
    /// All values.
    pub const ALL: [AuthClients; 3] = [AuthClients::Yes, AuthClients::Optional, AuthClients::No];

    /// Returns the value of the setting in Redis.
    pub fn name(self) -> &'static str {
        match self {
            AuthClients::No => "no",
            AuthClients::Optional => "optional",
            AuthClients::Yes => "yes",
        }
    }
}

/// Which certificates the listener accepts from its clients.
#[derive(Copy, Clone, Debug)]
pub struct ClientCertificates<'a> {
    /// The CAs that sign them, and the self-signed ones, in PEM format.
    pub authorities: &'a [u8],
    /// Whether a client may also come without one.
    pub are_optional: bool,
}

/// Why a certificate and key cannot be used for TLS. The error never contains any part of the key.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The certificate file is invalid.
    #[error("cannot use the certificate: {0}")]
    Certificate(String),
    /// The key file is invalid.
    #[error("cannot use the private key: expected a PEM file with one PKCS #8, SEC 1 or PKCS #1 key")]
    Key,
    /// The listener cannot sign with this kind of key.
    #[error(
        "cannot use the private key: the listener's own key must be RSA with 2048 to 4096 bits, P-256, P-384 or Ed25519"
    )]
    KindOfKey,
    /// The certificate and the key do not work together.
    #[error("cannot use the certificate with this private key: {0}")]
    Pair(String),
    /// The file with the CAs of the clients is invalid.
    #[error("cannot use the CA certificate: {0}")]
    Authority(String),
}

/// Returns a configuration for TLS 1.2 and 1.3 with a certificate chain and its key, both in PEM
/// format. Clients do not need a certificate; they can log in as users.
pub fn tls_from_pem(certificates: &[u8], key: &[u8]) -> Result<TlsConfig, TlsError> {
    tls_with_clients(certificates, key, None)
}

/// Like [`tls_from_pem`], for a listener that may ask its clients for certificates.
#[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
pub fn tls_with_clients(
    certificates: &[u8],
    key: &[u8],
    clients: Option<ClientCertificates<'_>>,
) -> Result<TlsConfig, TlsError> {
    let chain = parse_certificates(certificates).map_err(TlsError::Certificate)?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| TlsError::Key)?;
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    provider.key_provider.load_private_key(key.clone_key()).map_err(|_| TlsError::KindOfKey)?;

    let checks_clients = clients.is_some();
    let verifier = match clients {
        None => WebPkiClientVerifier::no_client_auth(),
        Some(ClientCertificates { authorities, are_optional }) => {
            let trust = parse_certificates(authorities).and_then(|listed| Trust::new(&listed, are_optional));
            Arc::new(trust.map_err(TlsError::Authority)?)
        }
    };
    let pair = |error: rustls::Error| TlsError::Pair(error.to_string());
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13, &rustls::version::TLS12])
        .map_err(pair)?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, key)
        .map_err(pair)?;
    if checks_clients {
        // A resumed session skips the check, so a client could outlast its certificate.
        config.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
    }
    Ok(Arc::new(config))
}

fn parse_certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Vec<_> = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().map_err(|it| it.to_string())?;
    if all.is_empty() {
        return Err("the file contains no certificate in PEM format".to_owned());
    }
    Ok(all)
}

/// Returns the common name of a certificate's subject, unless it has none or several.
pub(crate) fn common_name(certificate: &[u8]) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let mut names = certificate.subject().iter_common_name();
    let name = names.next()?.as_str().ok()?.to_owned();
    names.next().is_none().then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_certificates_invalid_keys_and_mismatched_pairs_have_different_errors() {
        let (certificate, key) = crate::testing::certificate();
        let (_, other_key) = crate::testing::certificate();
        let of = |certificate: &str, key: &str| {
            tls_from_pem(certificate.as_bytes(), key.as_bytes()).map(drop).expect_err("no listener").to_string()
        };
        assert!(of("", &key).starts_with("cannot use the certificate: "));
        assert!(of(&certificate, "").starts_with("cannot use the private key: "));
        assert!(of(&certificate, &certificate).starts_with("cannot use the private key: "));
        assert!(of(&certificate, &other_key).starts_with("cannot use the certificate with this private key: "));
    }
}
