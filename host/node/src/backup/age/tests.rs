//! Round trips and damage. `tests/processes/encryption.rs` compares with the age program.

use super::stream::CHUNK_BYTES;
use super::*;
use bech32::{Bech32, Hrp};
use std::io::{Read, Write};

pub(crate) fn identity(number: u8) -> Identity {
    Identity::new([number; 32])
}

fn encrypt(plain: &[u8], keys: &[u8]) -> Vec<u8> {
    let recipients = Vec::from_iter(keys.iter().map(|key| identity(*key).public));
    let mut encryptor = Encryptor::new(Vec::new(), &recipients).expect("memory");
    encryptor.write_all(plain).and_then(|()| encryptor.finish()).expect("memory")
}

fn decrypt(file: &[u8], identities: &[Identity]) -> Result<Vec<u8>, DecryptError> {
    let mut plain = Vec::new();
    let read = Decryptor::open(file, identities).and_then(|mut file| file.read_to_end(&mut plain));
    read.map(|_| plain).map_err(|error| DecryptError::within(&error).expect("memory"))
}

#[test]
fn every_recipient_and_nobody_else_decrypts_a_file_of_any_length() {
    for length in [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 2 * CHUNK_BYTES] {
        let plain = vec![7; length];
        let file = encrypt(&plain, &[1, 2]);
        assert_ne!(file, encrypt(&plain, &[1, 2]));
        assert_eq!(decrypt(&file, &[identity(1)]).as_ref(), Ok(&plain));
        assert_eq!(decrypt(&file, &[3, 2].map(identity)), Ok(plain));
        assert_eq!(decrypt(&file, &[identity(3)]), Err(DecryptError::WrongKey));
        assert_eq!(decrypt(&file, &[]), Err(DecryptError::NoKey));
    }
}

#[test]
fn every_changed_byte_every_cut_and_every_moved_chunk_is_an_error() {
    let (file, key) = (encrypt(b"short", &[1, 2]), [identity(1)]);
    for at in 0..file.len() {
        let mut changed = file.clone();
        changed[at] ^= 1;
        assert!(decrypt(&changed, &key).is_err(), "byte {at}");
        assert!(matches!(decrypt(&file[..at], &key), Err(DecryptError::Cut(_) | DecryptError::End(_))), "cut at {at}");
    }
    let file = encrypt(&[7; 3 * CHUNK_BYTES], &[1]);
    let [three, two, one, header] = Vec::from_iter(file.rchunks(CHUNK_BYTES + 16))[..] else { panic!("3 chunks") };
    let error = |parts: &[&[u8]]| decrypt(&parts.concat(), &key).err();
    assert_eq!(error(&[header, two, one, three]), Some(DecryptError::Changed(header.len() as u64)));
    assert_eq!(error(&[header, one]), Some(DecryptError::Cut((header.len() + one.len()) as u64)));
    assert!(error(&[&file, b"more"]).is_some());
}

#[test]
fn a_key_of_the_wrong_kind_is_named_with_its_line() {
    let encode = |prefix, key: &[u8]| bech32::encode::<Bech32>(Hrp::parse_unchecked(prefix), key).expect("short");
    let (public, secret) = (encode("age", &identity(1).public.0), encode("age-secret-key-", &[1; 32]).to_uppercase());
    let parsed = parse_keys::<Identity>(&format!("\u{feff}# {public}\r\n\r\n {secret} # Ana\r{secret}")).expect("keys");
    assert_eq!(Ok(Vec::from_iter(parsed.iter().map(|key| key.public))), parse_keys(&format!("{public}\n{public}")));
    assert_eq!(parse_keys::<Identity>(&public).err(), Some((1, KeyError::Public)));
    for (key, error) in [
        (&secret[..], KeyError::Secret),
        (&public[..public.len() - 1], KeyError::Mistyped),
        (&encode("age", &[0; 32]), KeyError::Mistyped),
        (&encode("age1yubikey", &[1; 33]), KeyError::Unsupported),
        ("ssh-ed25519 AAAA", KeyError::Unsupported),
    ] {
        assert_eq!(parse_keys::<Recipient>(&format!("{public}\r\n{key}")), Err((2, error)));
    }
}
