//! Public and secret keys, as `age-keygen` prints them. No error repeats the text of a key.

use bech32::primitives::decode::CheckedHrpstring;
use bech32::{Bech32, Hrp};
use curve25519_dalek::MontgomeryPoint;
use std::fmt;
use std::str::FromStr;

const PUBLIC: &str = "age";
const SECRET: &str = "age-secret-key-";

/// A public key.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub struct Recipient(pub(crate) [u8; 32]);

/// A secret key.
#[derive(Clone)]
pub struct Identity {
    secret: [u8; 32],
    pub(crate) public: Recipient,
}

/// Why a text is not the expected key.
#[derive(Copy, Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum KeyError {
    /// A public key was expected.
    #[error("this is a secret key, but encryption takes the public key (age1…)")]
    Secret,
    /// A secret key was expected.
    #[error("this is a public key, but decryption takes the secret key (AGE-SECRET-KEY-1…)")]
    Public,
    /// The checksum or the length is wrong.
    #[error("the key is mistyped or incomplete")]
    Mistyped,
    /// The text is something else.
    #[error("this is not an X25519 key of age; SSH, plugin and post-quantum keys are not supported")]
    Unsupported,
}

impl Identity {
    pub(crate) fn new(secret: [u8; 32]) -> Identity {
        Identity { secret, public: Recipient(MontgomeryPoint::mul_base_clamped(secret).0) }
    }

    /// The shared secret. `None` for a point of low order, with which everybody would know it.
    pub(super) fn agree(&self, other: Recipient) -> Option<[u8; 32]> {
        let shared = MontgomeryPoint(other.0).mul_clamped(self.secret);
        (shared != MontgomeryPoint([0; 32])).then_some(shared.0)
    }
}

impl FromStr for Identity {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Identity, KeyError> {
        decode(text, SECRET).map(Identity::new)
    }
}

impl FromStr for Recipient {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Recipient, KeyError> {
        let recipient = Recipient(decode(text, PUBLIC)?);
        Identity::new([1; 32]).agree(recipient).map(|_| recipient).ok_or(KeyError::Mistyped)
    }
}

impl From<[u8; 32]> for Recipient {
    fn from(bytes: [u8; 32]) -> Recipient {
        Recipient(bytes)
    }
}

impl fmt::Display for Recipient {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        bech32::encode_lower_to_fmt::<Bech32, _>(out, Hrp::parse_unchecked(PUBLIC), &self.0).map_err(|_| fmt::Error)
    }
}

fn decode(text: &str, prefix: &str) -> Result<[u8; 32], KeyError> {
    let lower = text.to_ascii_lowercase();
    match (lower.split_once('1').map(|(found, _)| found), CheckedHrpstring::new::<Bech32>(text)) {
        (_, Ok(key)) if key.hrp().to_lowercase() == prefix => {
            Vec::from_iter(key.byte_iter()).try_into().map_err(|_| KeyError::Mistyped)
        }
        (Some(SECRET), _) if prefix == PUBLIC => Err(KeyError::Secret),
        (Some(PUBLIC), _) if prefix == SECRET => Err(KeyError::Public),
        (Some(PUBLIC | SECRET), Err(_)) if !lower.starts_with("age1pq1") => Err(KeyError::Mistyped),
        _ => Err(KeyError::Unsupported),
    }
}

/// Parses one key for each line; `#` begins a comment. The error has the number of the line.
pub fn parse_keys<K: FromStr<Err = KeyError>>(text: &str) -> Result<Vec<K>, (usize, KeyError)> {
    let is_blank = |letter: char| letter.is_whitespace() || letter == '\u{feff}';
    let lines = text.lines().flat_map(|line| line.split('\r'));
    let keys = lines.map(|line| line.split_once('#').map_or(line, |(key, _)| key).trim_matches(is_blank));
    let numbered = (1..).zip(keys).filter(|(_, key)| !key.is_empty());
    numbered.map(|(line, key)| key.parse().map_err(|error| (line, error))).collect()
}
