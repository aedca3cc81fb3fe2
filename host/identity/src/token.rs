//! Join tokens. A token is one line of text, `obt1_` and 72 characters, that allows its holder to
//! join one cluster.
//!
//! ```text
//!   obt1_  [kind 1][token id 8][authority pin 16][secret 16][checksum 4]
//! ```
//!
//! The number after each field is its size in bytes. The 45 bytes are encoded as base 32, without
//! padding. `1` in the prefix is the version of the format. The checksum is a BLAKE3 hash of
//! everything before it, and detects a damaged token before any connection is made.
//!
//! The pin is a hash of the authority's public key, so a joining node or client can verify the
//! cluster before it sends anything. It never sends the secret. Instead it derives a signing key
//! from the secret and signs the complete request together with the TLS connection. The cluster
//! stores only the public half of that key ([`TokenPublicKey`]). A signature is therefore useless
//! on any other connection and to any other node, and the replicated state does not allow anyone to
//! join.
//!
//! The secret never appears in `Debug` output or in errors. Tests are at the end of this file and
//! in `host/net/tests/net/enrolment.rs`.

use std::fmt;
use std::str::FromStr;

use outboard_wire::access::{NodeRole, Role, TokenPurpose};
use serde::{Deserialize, Serialize};

use crate::base32;
use crate::crypto;
use crate::principal::{self, ClusterId, IdentityError};
use crate::proof::{self, TokenPublicKey};

const PREFIX: &str = "obt1_";
/// The beginning of the tokens of all versions.
const FAMILY: &str = "obt";
const KIND: usize = 0;
const ID: usize = 1;
const PIN: usize = 9;
const SECRET: usize = 25;
const CHECK: usize = 41;
const BYTES: usize = 45;
const DIGITS: usize = BYTES / 5 * 8;

/// A token with its secret. Only the operator who creates it and the node or client that joins with
/// it have it.
#[derive(Clone, Eq, PartialEq)]
pub struct Token {
    purpose: TokenPurpose,
    id: TokenId,
    pin: AuthorityPin,
    secret: [u8; 16],
}

impl Token {
    /// Creates a token with a random id and secret, for the cluster of this authority.
    pub fn generate(purpose: TokenPurpose, pin: AuthorityPin) -> Token {
        let id = TokenId(u64::from_be_bytes(crypto::random_bytes()));
        Token { purpose, id, pin, secret: crypto::random_bytes() }
    }

    /// Parses a token. Leading and trailing whitespace and the case of letters do not matter.
    pub fn parse(text: &str) -> Result<Token, TokenError> {
        let text = text.trim();
        let starts = |beginning: &str| text.get(..beginning.len()).is_some_and(|b| b.eq_ignore_ascii_case(beginning));
        if !starts(PREFIX) {
            return Err(if starts(FAMILY) { other_version(text) } else { TokenError::NotAToken });
        }
        let digits = &text[PREFIX.len()..];
        if let Some((at, character)) = digits.char_indices().find(|(_, c)| !base32::is_digit(*c)) {
            return Err(TokenError::Character { character, position: PREFIX.len() + digits[..at].chars().count() + 1 });
        }
        let missing = TokenError::Checksum { characters: text.len(), expected: PREFIX.len() + DIGITS };
        let bytes: [u8; BYTES] = base32::decode(digits.as_bytes()).ok_or(missing.clone())?;
        if check(&bytes) != bytes[CHECK..] {
            return Err(missing);
        }
        Ok(Token {
            purpose: of_byte(bytes[KIND])?,
            id: TokenId(u64::from_be_bytes(field(&bytes, ID))),
            pin: AuthorityPin(field(&bytes, PIN)),
            secret: field(&bytes, SECRET),
        })
    }

    /// Returns the token as text. The text is a secret: show it only once, to the operator who
    /// created the token.
    pub fn reveal(&self) -> String {
        let mut bytes = [0; BYTES];
        bytes[KIND] = byte_of(self.purpose);
        bytes[ID..PIN].copy_from_slice(&self.id.0.to_be_bytes());
        bytes[PIN..SECRET].copy_from_slice(&self.pin.0);
        bytes[SECRET..CHECK].copy_from_slice(&self.secret);
        let check = check(&bytes);
        bytes[CHECK..].copy_from_slice(&check);
        format!("{PREFIX}{}", base32::encode(&bytes))
    }

    /// What the token is for.
    pub fn purpose(&self) -> TokenPurpose {
        self.purpose
    }

    /// The token's id in the replicated state.
    pub fn id(&self) -> TokenId {
        self.id
    }

    /// The pin of the cluster's authority.
    pub fn pin(&self) -> AuthorityPin {
        self.pin
    }

    /// The public key that verifies proofs by this token.
    pub fn public_key(&self) -> TokenPublicKey {
        proof::public_key(&self.seed())
    }

    /// Signs a statement, which proves that the signer knows the secret.
    pub fn sign(&self, statement: &[u8]) -> Vec<u8> {
        proof::sign(&self.seed(), statement)
    }

    fn seed(&self) -> [u8; 32] {
        let mut material = self.id.0.to_be_bytes().to_vec();
        material.extend_from_slice(&self.secret);
        blake3::derive_key("outboard join token signing key 1", &material)
    }
}

impl FromStr for Token {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Token, TokenError> {
        Token::parse(text)
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Token").field("enrols", &self.purpose).field("id", &self.id).finish_non_exhaustive()
    }
}

/// Why a text is not a token that this program can use. No error quotes the text.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum TokenError {
    /// The text does not begin like a token.
    #[error("this is not a token: a token begins with {PREFIX}")]
    NotAToken,
    /// The token has another version.
    #[error("the token has version {found}, this program supports only 1: run the same outboard on both sides")]
    Version {
        /// The version in the token's prefix.
        found: String,
    },
    /// The token contains a character that is never part of a token.
    #[error("{character:?} (character {position}) is not valid in a token: copy the token again")]
    Character {
        /// The first invalid character.
        character: char,
        /// Its position, counted from 1.
        position: usize,
    },
    /// The length or the checksum is wrong.
    #[error("this token is damaged: a character is missing or wrong ({characters} of {expected} characters)")]
    Checksum {
        /// The length of the text, in characters.
        characters: usize,
        /// The length of a complete token, in characters.
        expected: usize,
    },
    /// The token is intact, but this program does not know its kind.
    #[error("this token is of an unknown kind ({0}): upgrade outboard to the version that the cluster runs")]
    Kind(u8),
}

/// The byte that encodes the purpose of a token.
fn byte_of(purpose: TokenPurpose) -> u8 {
    match purpose {
        TokenPurpose::Node(NodeRole::Voter) => 1,
        TokenPurpose::Node(NodeRole::Learner) => 2,
        TokenPurpose::Node(NodeRole::Standby) => 3,
        TokenPurpose::Client(Role::Reader) => 16,
        TokenPurpose::Client(Role::Writer) => 17,
        TokenPurpose::Client(Role::Operator) => 18,
        TokenPurpose::Client(Role::Deployer) => 19,
        TokenPurpose::Client(Role::Admin) => 20,
    }
}

fn of_byte(byte: u8) -> Result<TokenPurpose, TokenError> {
    TokenPurpose::ALL.into_iter().find(|purpose| byte_of(*purpose) == byte).ok_or(TokenError::Kind(byte))
}

/// The id of a token. It is not secret, and is used in lists and logs. Its text is `t-` and 13
/// characters.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Serialize, Deserialize)]
pub struct TokenId(pub u64);

impl fmt::Display for TokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "t-{}", base32::encode(&self.0.to_be_bytes()))
    }
}

impl fmt::Debug for TokenId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for TokenId {
    type Err = IdentityError;

    fn from_str(text: &str) -> Result<TokenId, IdentityError> {
        let wrong = || IdentityError(format!("{text:?} is not a token id (expected t- and 13 characters)"));
        let bytes = text.strip_prefix("t-").and_then(|digits| base32::decode(digits.as_bytes()));
        bytes.map(|bytes| TokenId(u64::from_be_bytes(bytes))).ok_or_else(wrong)
    }
}

/// A hash of an authority's public key. Its 128 bits are as hard to forge as the P-256 key itself,
/// and keep the token short enough for one terminal line.
#[derive(Copy, Clone, Eq, PartialEq, Hash, Debug)]
pub struct AuthorityPin([u8; 16]);

impl AuthorityPin {
    /// Returns the pin of an authority's certificate, and the cluster that the authority belongs
    /// to.
    pub(crate) fn of(certificate: &[u8]) -> Result<(AuthorityPin, ClusterId), IdentityError> {
        let cluster = principal::authority_cluster(certificate)?;
        let hash = blake3::derive_key("outboard authority pin 1", &principal::public_key(certificate)?);
        Ok((AuthorityPin(field(&hash, 0)), cluster))
    }
}

fn other_version(text: &str) -> TokenError {
    let version = text[FAMILY.len()..].split('_').next().unwrap_or_default();
    let legal = (1..=3).contains(&version.len()) && version.bytes().all(|byte| byte.is_ascii_digit());
    match text.contains('_') && legal {
        true => TokenError::Version { found: version.to_string() },
        false => TokenError::NotAToken,
    }
}

/// Returns the checksum of everything before it.
fn check(bytes: &[u8; BYTES]) -> [u8; BYTES - CHECK] {
    field(&blake3::derive_key("outboard join token check 1", &bytes[..CHECK]), 0)
}

fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    bytes[at..at + N].try_into().expect("the layout lies within the bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(purpose: TokenPurpose) -> Token {
        Token { purpose, id: TokenId(0x0123_4567_89ab_cdef), pin: AuthorityPin([7; 16]), secret: [0x5a; 16] }
    }

    #[test]
    fn a_token_of_every_kind_is_read_back_from_its_text_and_fits_a_line() {
        for purpose in TokenPurpose::ALL {
            let token = token(purpose);
            let text = token.reveal();
            assert_eq!(text.len(), 77);
            for pasted in [text.clone(), format!("  {text}\r\n"), text.to_uppercase()] {
                assert_eq!(Token::parse(&pasted), Ok(token.clone()), "{pasted:?}");
            }
        }
    }

    #[test]
    fn the_format_stays_what_it_is() {
        let text = "obt1_040j6hb7h6nwvvr70w3ge1r70w3ge1r70w3ge1r7b9d5mpjtb9d5mpjtb9d5mpjtb8ttdxx4";
        assert_eq!(token(TokenPurpose::Node(NodeRole::Voter)).reveal(), text);
    }

    #[test]
    fn every_single_damage_is_noticed_and_each_class_has_its_own_error() {
        let text = token(TokenPurpose::Node(NodeRole::Voter)).reveal();
        for at in PREFIX.len()..text.len() {
            let mut wrong = text.clone().into_bytes();
            wrong[at] = if wrong[at] == b'7' { b'8' } else { b'7' };
            let wrong = String::from_utf8(wrong).expect("ASCII");
            assert!(matches!(Token::parse(&wrong), Err(TokenError::Checksum { .. })), "{wrong}");
            let missing = format!("{}{}", &text[..at], &text[at + 1..]);
            assert_eq!(Token::parse(&missing), Err(TokenError::Checksum { characters: 76, expected: 77 }));
            let swapped = format!("{}u{}", &text[..at], &text[at + 1..]);
            assert_eq!(Token::parse(&swapped), Err(TokenError::Character { character: 'u', position: at + 1 }));
        }
        let twice = format!("{text}{text}");
        for (wrong, expected) in [
            (twice.as_str(), TokenError::Character { character: 'o', position: 78 }),
            (&text[..40], TokenError::Checksum { characters: 40, expected: 77 }),
            ("obt1_", TokenError::Checksum { characters: 5, expected: 77 }),
            ("obt1_a b", TokenError::Character { character: ' ', position: 7 }),
            ("obt1_aé", TokenError::Character { character: 'é', position: 7 }),
            (&text.replace("obt1_", "obt2_"), TokenError::Version { found: "2".to_string() }),
            ("obt12_xyz", TokenError::Version { found: "12".to_string() }),
            ("obtuse", TokenError::NotAToken),
            ("obtx_1", TokenError::NotAToken),
            ("", TokenError::NotAToken),
            ("ob", TokenError::NotAToken),
            ("obé1_", TokenError::NotAToken),
            ("-----BEGIN CERTIFICATE-----", TokenError::NotAToken),
            (&text[5..], TokenError::NotAToken),
        ] {
            assert_eq!(Token::parse(wrong), Err(expected), "{wrong}");
        }
        let damaged = Token::parse(&text[..40]).expect_err("it is cut").to_string();
        assert!(damaged.contains("a character is missing or wrong"), "{damaged}");
    }

    #[test]
    fn an_intact_token_of_an_unknown_kind_has_its_own_error() {
        let mut bytes: [u8; BYTES] =
            base32::decode(&token(TokenPurpose::Node(NodeRole::Voter)).reveal().as_bytes()[5..]).expect("good");
        bytes[KIND] = 99;
        let check = check(&bytes);
        bytes[CHECK..].copy_from_slice(&check);
        assert_eq!(Token::parse(&format!("obt1_{}", base32::encode(&bytes))), Err(TokenError::Kind(99)));
    }

    #[test]
    fn debug_and_errors_never_show_the_secret() {
        let token = Token::generate(TokenPurpose::Client(Role::Admin), AuthorityPin([1; 16]));
        let text = token.reveal();
        let shown = format!("{token:?} {:?}", token.public_key());
        let secret = &text[45..70];
        assert!(!shown.contains(secret) && !shown.contains(&format!("{:?}", token.secret)), "{shown}");
        assert!(shown.contains(&token.id().to_string()));
        let error = Token::parse(&text[..76]).expect_err("cut").to_string();
        assert!(!error.contains(secret) && !error.contains(&text[5..20]), "{error}");
    }

    #[test]
    fn ids_are_read_back_from_their_text() {
        for id in [0, 1, u64::MAX, 0x0123_4567_89ab_cdef] {
            assert_eq!(TokenId(id).to_string().parse(), Ok(TokenId(id)));
        }
        for wrong in ["", "t-", "t-0000000000001", "t-000000000000u", "x-0000000000000", "t-00000000000000"] {
            assert!(wrong.parse::<TokenId>().is_err(), "{wrong:?} was taken");
        }
    }
}
