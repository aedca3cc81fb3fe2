//! The hashes of passwords. Making or checking one costs tens of milliseconds of CPU time, so neither
//! may happen on a thread that serves clients.
//!
//! A users file has the argon2id hash of the password itself. `ACL SETUSER` hashes the password's
//! SHA-256 *digest* instead, which is all that the ACL of a Redis server knows about it. The passwords
//! that it gives to one user share their salt, so a login checks all of them at the cost of one.

use argon2::password_hash::phc::PasswordHash;
use argon2::{Algorithm, Argon2, Params, PasswordHasher, Version};
use sha2::{Digest, Sha256};
use std::fmt::{self, Write};

/// Maximum memory cost of a hash, in KiB.
const MEMORY_KIB_MAX: u32 = 256 << 10;
/// Maximum number of passes of a hash.
const PASSES_MAX: u32 = 32;
/// Maximum number of lanes of a hash.
const LANES_MAX: u32 = 16;

/// The hash of one password.
#[derive(Clone, Eq, PartialEq)]
pub(crate) struct Password {
    /// In PHC format.
    pub(super) text: String,
    /// False for the hash in a users file.
    pub(crate) is_of_digest: bool,
    recipe: Recipe,
    /// A hash of the result, because it compares in constant time.
    result: blake3::Hash,
}

#[derive(Clone, Eq, PartialEq)]
struct Recipe {
    params: Params,
    salt: Vec<u8>,
}

/// Identifies a hash, and tells nothing about its password.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) struct PasswordId([u8; 32]);

/// What a client has told about a password.
#[derive(Copy, Clone)]
pub(super) enum Secret<'a> {
    Whole(&'a [u8]),
    /// Its digest, in hexadecimal digits.
    Digest(&'a [u8]),
}

impl Password {
    /// Parses a hash. The error completes "the hash of NAME", and contains no part of it.
    pub(super) fn parse(text: &str, is_of_digest: bool) -> Result<Password, String> {
        let not_a_hash = || "is not an argon2id hash like $argon2id$v=19$m=…,t=…,p=…$salt$hash".to_owned();
        let hash = PasswordHash::new(text).map_err(|_| not_a_hash())?;
        let is_argon2id = hash.algorithm == argon2::ARGON2ID_IDENT && hash.version == Some(Version::V0x13.into());
        let (true, Some(salt), Some(result), Ok(params)) =
            (is_argon2id, &hash.salt, &hash.hash, Params::try_from(&hash))
        else {
            return Err(not_a_hash());
        };
        if params.m_cost() > MEMORY_KIB_MAX || params.t_cost() > PASSES_MAX || params.p_cost() > LANES_MAX {
            return Err(format!(
                "is too expensive: the limits are m={MEMORY_KIB_MAX}, t={PASSES_MAX} and p={LANES_MAX}"
            ));
        }
        let recipe = Recipe { params, salt: salt.to_vec() };
        Ok(Password { text: text.to_owned(), is_of_digest, recipe, result: blake3::hash(result.as_bytes()) })
    }

    /// Hashes a password that joins these.
    pub(super) fn beside(others: &[Password], secret: Secret<'_>) -> Password {
        let shared = others.iter().find(|other| other.is_of_digest);
        let salt = shared.map_or_else(|| random::<16>().to_vec(), |other| other.recipe.salt.clone());
        let text = hash_text(&secret.digest(), &salt).expect("the salt has a usual length");
        Password::parse(&text, true).expect("the hash has the usual parameters")
    }

    pub(crate) fn id(&self) -> PasswordId {
        PasswordId(blake3::derive_key("outboard password id", self.text.as_bytes()))
    }

    fn shares_work_with(&self, other: &Password) -> bool {
        self.is_of_digest == other.is_of_digest && self.recipe == other.recipe
    }

    fn work(&self, secret: Secret<'_>) -> Option<blake3::Hash> {
        let input = match secret {
            _ if self.is_of_digest => secret.digest(),
            Secret::Whole(password) => password.to_vec(),
            Secret::Digest(_) => return None,
        };
        let Recipe { params, salt } = &self.recipe;
        let mut result = vec![0; params.output_len().unwrap_or(Params::DEFAULT_OUTPUT_LEN)];
        let hasher = Argon2::new(Algorithm::Argon2id, Version::V0x13, params.clone());
        hasher.hash_password_into(&input, salt, &mut result).ok().map(|()| blake3::hash(&result))
    }
}

impl Secret<'_> {
    fn digest(self) -> Vec<u8> {
        match self {
            Secret::Whole(password) => hex(&Sha256::digest(password)).into(),
            Secret::Digest(digest) => digest.to_vec(),
        }
    }
}

/// Returns the hashes that fit a secret. It checks all of them, so that the time tells nothing.
pub(super) fn fitting(passwords: &[Password], secret: Secret<'_>) -> Vec<PasswordId> {
    let results: Vec<_> = with_own_work(passwords).map(|first| (first, first.work(secret))).collect();
    let fits = |password: &&Password| {
        results.iter().any(|(first, result)| first.shares_work_with(password) && *result == Some(password.result))
    };
    passwords.iter().filter(fits).map(Password::id).collect()
}

/// Returns the cost of checking these hashes: the number of memory blocks that it fills.
pub(super) fn cost(passwords: &[Password]) -> u64 {
    let params = with_own_work(passwords).map(|password| &password.recipe.params);
    params.map(|params| u64::from(params.m_cost()) * u64::from(params.t_cost())).sum()
}

fn with_own_work(passwords: &[Password]) -> impl Iterator<Item = &Password> {
    let is_first =
        |(place, it): &(usize, &Password)| !passwords[..*place].iter().any(|other| other.shares_work_with(it));
    passwords.iter().enumerate().filter(is_first).map(|(_, password)| password)
}

/// Hashes bytes with the usual parameters, and returns the hash in PHC format.
pub(super) fn hash_text(input: &[u8], salt: &[u8]) -> Result<String, String> {
    let hash = Argon2::new(Algorithm::Argon2id, Version::V0x13, Params::default()).hash_password_with_salt(input, salt);
    hash.map(|hash: PasswordHash| hash.to_string()).map_err(|error| error.to_string())
}

/// Returns bytes that nobody can guess.
#[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    let source = rustls::crypto::ring::default_provider().secure_random;
    source.fill(&mut bytes).expect("the system provides random numbers");
    bytes
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("writing to a string does not fail");
        text
    })
}

impl fmt::Display for PasswordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex(&self.0))
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password")
    }
}
