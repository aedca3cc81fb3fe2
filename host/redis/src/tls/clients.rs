//! Decides whether the certificate of a client admits it.
//!
//! webpki finds the chain, and checks its signatures. It takes a trusted certificate as a mere name
//! with a key, and ignores key usages. This module adds what OpenSSL checks for Redis: each CA must
//! be current and allowed to sign certificates for clients, and the client's key must be allowed to
//! sign.

use super::refusal::Refusal;
use super::signatures::ALGORITHMS;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, TrustAnchor, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, SignatureScheme};
use std::cell::Cell;
use webpki::{EndEntityCert, KeyUsage, RawPublicKeyEntity, VerifiedPath};
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate, X509Error, X509Extension, X509Version};

/// Maximum number of CAs that a client sends with its certificate. Each can cost a signature check.
const SENT_AUTHORITIES_MAX: usize = 10;

/// The certificates that the operator trusts.
#[derive(Debug, Default)]
pub(super) struct Trust {
    /// Where chains end.
    anchors: Vec<TrustAnchor<'static>>,
    /// The certificate of each anchor.
    roots: Vec<CertificateDer<'static>>,
    /// The certificates whose issuer is trusted too. They are valid only as long as that is.
    intermediates: Vec<CertificateDer<'static>>,
    /// The certificates that a client may present as its own.
    self_signed: Vec<CertificateDer<'static>>,
    names: Vec<DistinguishedName>,
    are_certificates_optional: bool,
}

impl Trust {
    /// Trusts these certificates, and warns of those that have expired.
    pub(super) fn new(listed: &[CertificateDer<'static>], are_certificates_optional: bool) -> Result<Trust, String> {
        let parsed: Vec<_> = listed.iter().map(|der| parse(der)).collect::<Result<_, _>>().map_err(unreadable)?;
        let mut trust = Trust { are_certificates_optional, ..Trust::default() };
        for (der, certificate) in listed.iter().zip(&parsed) {
            if check_time(certificate, UnixTime::now()).is_err() {
                let name = certificate.subject().to_string();
                tracing::warn!(name, "a certificate in --redis-ca-cert is out of date, so its clients are refused");
            }
            trust.names.push(certificate.subject().as_raw().to_vec().into());

            if is_self_issued(certificate) {
                trust.self_signed.push(der.clone());
            } else if parsed.iter().any(|other| other.subject().as_raw() == certificate.issuer().as_raw()) {
                trust.intermediates.push(der.clone());
                continue;
            }
            trust.anchors.push(webpki::anchor_from_trusted_cert(der).map_err(unreadable)?.to_owned());
            trust.roots.push(der.clone());
        }
        Ok(trust)
    }

    fn check(&self, own: &CertificateDer<'_>, sent: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Refusal> {
        if !self.is_listed(own) {
            self.check_chain(own, sent, now)?;
        }

        let certificate = parse(own)?;
        check_time(&certificate, now)?;
        check_purpose(&certificate)?;
        if certificate.key_usage()?.is_some_and(|usage| !usage.value.digital_signature()) {
            return Err(Refusal::MayNotSign);
        }
        Ok(())
    }

    fn is_listed(&self, certificate: &CertificateDer<'_>) -> bool {
        self.self_signed.iter().any(|listed| listed[..] == certificate[..])
    }

    fn check_chain(&self, own: &CertificateDer<'_>, sent: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Refusal> {
        if sent.len() > SENT_AUTHORITIES_MAX {
            return Err(Refusal::LongChain);
        }
        let intermediates: Vec<_> = sent.iter().chain(&self.intermediates).map(|der| der[..].into()).collect();

        // After an error, webpki tries the other chains, such as that to a renewed CA.
        let refusal = Cell::new(None);
        let check_path = |path: &VerifiedPath<'_>| {
            self.check_authorities(path, now).map_err(|why| {
                refusal.set(Some(why));
                webpki::Error::UnknownIssuer
            })
        };
        let (own, usage) = (EndEntityCert::try_from(own)?, KeyUsage::client_auth());
        match own.verify_for_usage(ALGORITHMS.all, &self.anchors, &intermediates, now, usage, None, Some(&check_path)) {
            Ok(_) => Ok(()),
            Err(error) => Err(refusal.take().unwrap_or_else(|| error.into())),
        }
    }

    /// Checks the CAs of a chain whose signatures are right.
    fn check_authorities(&self, path: &VerifiedPath<'_>, now: UnixTime) -> Result<(), Refusal> {
        // A renewed CA has an equal anchor, so only the address tells which one this is.
        let index = self.anchors.iter().position(|anchor| std::ptr::eq(anchor, path.anchor()));
        let root = &self.roots[index.ok_or(Refusal::UnknownIssuer)?];

        let chain = path.intermediate_certificates().map(|it| it.der()).chain([root[..].into()]);
        for (authorities_below, der) in chain.enumerate() {
            let authority = parse(&der)?;
            check_time(&authority, now)?;
            check_right_to_issue(&authority, authorities_below)?;
            check_purpose(&authority)?;
        }
        Ok(())
    }

    /// Checks the signature of a client whose certificate is listed. webpki may be unable to read
    /// that certificate, so this uses only its key.
    fn verify_with_listed(
        certificate: &CertificateDer<'_>,
        message: &[u8],
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Refusal> {
        let key = public_key(certificate)?;
        let key = RawPublicKeyEntity::try_from(&key)?;
        let mut algorithms = ALGORITHMS.mapping.iter().filter(|it| it.0 == signed.scheme).flat_map(|it| it.1);
        let is_valid =
            algorithms.any(|algorithm| key.verify_signature(*algorithm, message, signed.signature()).is_ok());
        if is_valid { Ok(HandshakeSignatureValid::assertion()) } else { Err(Refusal::Signature) }
    }
}

impl ClientCertVerifier for Trust {
    fn client_auth_mandatory(&self) -> bool {
        !self.are_certificates_optional
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.names
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        sent: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.check(own, sent, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        if self.is_listed(certificate) {
            return Ok(Trust::verify_with_listed(certificate, message, signed)?);
        }
        rustls::crypto::verify_tls12_signature(message, certificate, signed, &ALGORITHMS)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        if self.is_listed(certificate) {
            let key = public_key(certificate)?;
            return rustls::crypto::verify_tls13_signature_with_raw_key(message, &key, signed, &ALGORITHMS);
        }
        rustls::crypto::verify_tls13_signature(message, certificate, signed, &ALGORITHMS)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ALGORITHMS.supported_schemes()
    }
}

impl From<X509Error> for Refusal {
    fn from(error: X509Error) -> Refusal {
        Refusal::Invalid(error.to_string())
    }
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, X509Error> {
    Ok(X509Certificate::from_der(der)?.1)
}

fn public_key(der: &[u8]) -> Result<SubjectPublicKeyInfoDer<'_>, Refusal> {
    Ok(parse(der)?.tbs_certificate.subject_pki.raw.into())
}

fn unreadable(error: impl std::fmt::Display) -> String {
    format!("a certificate in the file is invalid: {error}")
}

fn is_self_issued(certificate: &X509Certificate<'_>) -> bool {
    certificate.subject().as_raw() == certificate.issuer().as_raw()
}

fn check_time(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), Refusal> {
    let now = now.as_secs().cast_signed();
    if now > certificate.validity().not_after.timestamp() {
        Err(Refusal::Expired)
    } else if now < certificate.validity().not_before.timestamp() {
        Err(Refusal::NotValidYet)
    } else {
        Ok(())
    }
}

fn check_purpose(certificate: &X509Certificate<'_>) -> Result<(), Refusal> {
    let is_for_clients = certificate.extended_key_usage()?.is_none_or(|usage| usage.value.client_auth);
    // OpenSSL, and so Redis, still respects the older extension of Netscape.
    let mut extensions = certificate.extensions().iter().map(X509Extension::parsed_extension);
    let is_excluded = extensions.any(|it| matches!(it, ParsedExtension::NSCertType(kinds) if !kinds.ssl_client()));
    if is_for_clients && !is_excluded { Ok(()) } else { Err(Refusal::OtherPurpose) }
}

/// Checks that a certificate may sign a chain with this many further CAs.
fn check_right_to_issue(authority: &X509Certificate<'_>, authorities_below: usize) -> Result<(), Refusal> {
    let constraints = authority.basic_constraints()?.map(|it| it.value);
    let signs_certificates = authority.key_usage()?.map(|usage| usage.value.key_cert_sign());
    let may_issue = match (constraints, signs_certificates) {
        (Some(constraints), usage) => constraints.ca && usage != Some(false),
        (None, Some(signs_certificates)) => signs_certificates && is_self_issued(authority),
        // Version 1 has no extensions that could say so.
        (None, None) => authority.version() == X509Version::V1 && is_self_issued(authority),
    };
    if !may_issue {
        return Err(Refusal::NotAnAuthority(authority.subject().to_string()));
    }

    let authorities_max = constraints.and_then(|it| it.path_len_constraint);
    if authorities_max.is_some_and(|max| authorities_below > max as usize) { Err(Refusal::LongChain) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose};

    type Authority<'a> = CertifiedIssuer<'static, &'a KeyPair>;

    fn named(name: &str) -> CertificateParams {
        let mut parameters = CertificateParams::default();
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters
    }

    fn authority(key: &KeyPair, change: impl FnOnce(&mut CertificateParams)) -> Authority<'_> {
        let mut parameters = named("ca");
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(&mut parameters);
        CertifiedIssuer::self_signed(parameters, key).expect("a certificate")
    }

    /// Checks a client of the first CA, and returns why it is refused.
    fn refusal(listed: &[&Authority<'_>], change: impl FnOnce(&mut CertificateParams)) -> String {
        let mut parameters = named("ana");
        change(&mut parameters);
        let own = parameters.signed_by(&KeyPair::generate().expect("a key"), listed[0]).expect("a certificate");
        let trust = Trust::new(&Vec::from_iter(listed.iter().map(|it| it.der().clone())), false).expect("valid");
        trust.check(own.der(), &[], UnixTime::now()).err().map(|why| why.to_string()).unwrap_or_default()
    }

    #[test]
    fn a_refusal_has_the_true_reason_and_a_renewed_ca_admits_the_clients_of_the_expired_one() {
        let key = KeyPair::generate().expect("a key");
        let current = authority(&key, |_| {});
        let expired = authority(&key, |it| it.not_after = rcgen::date_time_ymd(2_000, 1, 1));
        let early = authority(&key, |it| it.not_before = rcgen::date_time_ymd(2_999, 1, 1));
        let no_authority = authority(&key, |it| it.is_ca = IsCa::ExplicitNoCa);
        let mute = authority(&key, |it| it.key_usages = vec![KeyUsagePurpose::DigitalSignature]);
        for (reason, part) in [
            (refusal(&[&expired], |_| {}), "has expired"),
            (refusal(&[&early], |_| {}), "not valid yet"),
            (refusal(&[&no_authority], |_| {}), "CN=ca"),
            (refusal(&[&mute], |_| {}), "keyCertSign"),
            (refusal(&[&current], |it| it.key_usages = vec![KeyUsagePurpose::KeyEncipherment]), "digitalSignature"),
            (refusal(&[&current], |it| it.is_ca = IsCa::Ca(BasicConstraints::Unconstrained)), "CA:false"),
        ] {
            assert!(reason.contains(part), "{part}: {reason}");
        }
        assert_eq!([refusal(&[&expired, &current], |_| {}), refusal(&[&current, &expired], |_| {})], ["", ""]);
    }
}
