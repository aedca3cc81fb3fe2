//! The signatures that the listener accepts from clients and their CAs: those of ring, and ECDSA on
//! the curve P-521.

use super::p521;
use rustls::SignatureScheme;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id};
use sha2::{Digest, Sha256, Sha384, Sha512};
use std::sync::LazyLock;

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// All algorithms, and those for each scheme of a handshake.
#[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
pub(super) static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| {
    let of_ring = rustls::crypto::ring::default_provider().signature_verification_algorithms;
    let added: [(SignatureScheme, Algorithm); 3] = [
        (SignatureScheme::ECDSA_NISTP256_SHA256, &P521::Sha256),
        (SignatureScheme::ECDSA_NISTP384_SHA384, &P521::Sha384),
        (SignatureScheme::ECDSA_NISTP521_SHA512, &P521::Sha512),
    ];

    // TLS 1.3 uses only the first algorithm of a scheme. In TLS 1.2, a scheme does not fix the
    // curve.
    let schemes = of_ring.supported_schemes().into_iter().chain([SignatureScheme::ECDSA_NISTP521_SHA512]);
    let mapping = schemes.map(|scheme| {
        let usual = of_ring.mapping.iter().filter(|it| it.0 == scheme).flat_map(|it| it.1.iter().copied());
        let further = added.iter().filter(|it| it.0 == scheme).map(|it| it.1);
        (scheme, &*Vec::from_iter(usual.chain(further)).leak())
    });
    let all = of_ring.all.iter().copied().chain(added.map(|it| it.1));
    WebPkiSupportedAlgorithms { all: Vec::from_iter(all).leak(), mapping: Vec::from_iter(mapping).leak() }
});

/// ECDSA on P-521, with the digest that it signs.
#[derive(Debug)]
enum P521 {
    Sha256,
    Sha384,
    Sha512,
}

impl SignatureVerificationAlgorithm for P521 {
    fn verify_signature(&self, public_key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let digest = match self {
            P521::Sha256 => Sha256::digest(message).to_vec(),
            P521::Sha384 => Sha384::digest(message).to_vec(),
            P521::Sha512 => Sha512::digest(message).to_vec(),
        };
        if p521::verify(public_key, &digest, signature) { Ok(()) } else { Err(InvalidSignature) }
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P521
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        match self {
            P521::Sha256 => alg_id::ECDSA_SHA256,
            P521::Sha384 => alg_id::ECDSA_SHA384,
            P521::Sha512 => alg_id::ECDSA_SHA512,
        }
    }
}
