//! TLS to a Redis server. Its certificate is always checked.

use std::io;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::import::error::ImportError;
use crate::text;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, ClientConnection, DigitallySignedStruct, RootCertStore, SignatureScheme, StreamOwned};

/// The PEM files for a connection to a Redis server with TLS.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// The authority to trust, or the server's own certificate; `None` for the system's
    /// authorities.
    pub authority: Option<PathBuf>,
    /// The client certificate, and its private key.
    pub identity: Option<(PathBuf, PathBuf)>,
}

impl TlsFiles {
    pub(super) fn is_used(&self) -> bool {
        self.authority.is_some() || self.identity.is_some()
    }
}

pub(super) struct Tls(Arc<ClientConfig>);

impl Tls {
    /// `host` is the server that the user has named.
    #[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
    pub(super) fn new(files: &TlsFiles, host: &str) -> Result<Tls, ImportError> {
        let pinned = files.authority.as_deref().map(certificates).transpose()?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(
            pinned.clone().unwrap_or_else(|| rustls_native_certs::load_native_certs().certs),
        );
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let authorities = WebPkiServerVerifier::builder_with_provider(roots.into(), provider.clone()).build();
        let verifier = Verifier {
            authorities: authorities.map_err(|_| ImportError::NoAuthority)?,
            pinned: pinned.unwrap_or_default(),
            named: ServerName::try_from(host.to_owned()).map_err(|_| ImportError::HostName(host.to_owned()))?,
        };
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("the provider supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let Some((chain, key)) = &files.identity else {
            return Ok(Tls(Arc::new(config.with_no_client_auth())));
        };
        let private_key =
            PrivateKeyDer::from_pem_slice(read(key)?.as_bytes()).map_err(|_| ImportError::NoPrivateKey(key.clone()))?;
        let config = config.with_client_auth_cert(certificates(chain)?, private_key);
        Ok(Tls(Arc::new(config.map_err(|error| ImportError::ClientCertificate(chain.clone(), error))?)))
    }

    pub(super) fn wrap(&self, host: &str, socket: TcpStream) -> io::Result<StreamOwned<ClientConnection, TcpStream>> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        Ok(StreamOwned::new(ClientConnection::new(self.0.clone(), name).map_err(io::Error::other)?, socket))
    }
}

fn read(file: &Path) -> Result<String, ImportError> {
    text::read_file(file).map_err(|error| ImportError::Read(file.to_owned(), error))
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, ImportError> {
    let found = CertificateDer::pem_slice_iter(read(file)?.as_bytes()).collect::<Result<Vec<_>, _>>();
    found.ok().filter(|found| !found.is_empty()).ok_or_else(|| ImportError::NoCertificate(file.to_owned()))
}

/// Makes the usual checks, with two additions for the ways in which Redis is set up.
#[derive(Debug)]
struct Verifier {
    authorities: Arc<WebPkiServerVerifier>,
    /// A server may present exactly one of these. Many have a self-signed certificate, or one
    /// without names, which the usual checks refuse.
    pinned: Vec<CertificateDer<'static>>,
    /// A certificate for this name is good for every shard, because shards announce IP addresses.
    named: ServerName<'static>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if self.pinned.iter().any(|pinned| pinned[..] == certificate[..]) {
            return Ok(ServerCertVerified::assertion());
        }
        let verify = |name| self.authorities.verify_server_cert(certificate, chain, name, ocsp, now);
        verify(name).or_else(|error| verify(&self.named).map_err(|_| error))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.authorities.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.authorities.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.authorities.supported_verify_schemes()
    }
}
