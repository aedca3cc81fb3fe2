//! A certificate for a Redis listener, for teams that have no certificate authority of their own.

use std::time::SystemTime;

use rcgen::{BasicConstraints, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyUsagePurpose, SanType};

use crate::authority::{AUTHORITY_LIFETIME, Validity, dns, not_issued, params};
use crate::csr::new_key;
use crate::files::CredentialsError;

/// A certificate, its key, and the certificate of the authority that has signed it, in PEM. The
/// authority signs nothing else, because its key is not kept.
pub struct ServerCertificate {
    /// The server's certificate.
    pub certificate: String,
    /// The server's private key.
    pub key: String,
    /// The certificate that clients trust.
    pub authority: String,
}

impl ServerCertificate {
    /// Creates a certificate for these DNS names and IP addresses that is valid for ten years.
    pub fn create(names: &[String]) -> Result<ServerCertificate, CredentialsError> {
        let validity = Validity::lasting(SystemTime::now(), AUTHORITY_LIFETIME);
        let number = u32::from_le_bytes(crate::crypto::random_bytes());
        let mut of_authority = params(format!("outboard Redis authority {number:08x}"), validity);
        of_authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        of_authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let authority_key = new_key()?;
        let authority = of_authority.self_signed(&authority_key).map_err(not_issued)?.pem();

        let mut of_server = params("outboard".to_owned(), validity);
        of_server.use_authority_key_identifier_extension = true;
        of_server.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        of_server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let name = |name: &String| name.parse().map(SanType::IpAddress).or_else(|_| dns(name));
        of_server.subject_alt_names = names.iter().map(name).collect::<Result<_, _>>()?;
        let key = new_key()?;
        let certificate = of_server.signed_by(&key, &Issuer::new(of_authority, authority_key)).map_err(not_issued)?;
        Ok(ServerCertificate { certificate: certificate.pem(), key: key.serialize_pem(), authority })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::client::WebPkiServerVerifier;
    use rustls::client::danger::ServerCertVerifier;
    use rustls::pki_types::pem::PemObject;
    use rustls::pki_types::{CertificateDer, UnixTime};

    #[test]
    fn a_client_that_trusts_the_authority_accepts_exactly_the_names() {
        let made =
            ServerCertificate::create(&["jobs", "*.jobs.shop.svc", "192.0.2.7"].map(String::from)).expect("made");
        let der = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).expect("PEM");
        let mut roots = rustls::RootCertStore::empty();
        roots.add(der(&made.authority)).expect("an authority");
        let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), crate::crypto::provider());
        let verifier = verifier.build().expect("it has a root");
        let accepts = |name: &str| {
            let name = name.try_into().expect("a name");
            verifier.verify_server_cert(&der(&made.certificate), &[], &name, &[], UnixTime::now()).is_ok()
        };
        assert_eq!(["jobs", "jobs-2.jobs.shop.svc", "192.0.2.7", "other"].map(accepts), [true, true, true, false]);
    }
}
