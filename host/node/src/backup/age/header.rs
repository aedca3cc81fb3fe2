//! The header of a file: its key, wrapped for each recipient; a MAC; and the nonce of the content.

use super::DecryptError;
use super::keys::{Identity, Recipient};
use data_encoding::BASE64_NOPAD;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce};
use ring::rand::{SecureRandom, SystemRandom};
use ring::{hkdf, hmac};
use std::io::{self, BufRead, Read};

pub(super) const ARMOR: &[u8] = b"-----BEGIN AGE ENCRYPTED FILE-----";
const VERSION: &str = "age-encryption.org/v1";
/// A longer header counts as damaged. This is enough for 10,000 recipients.
const HEADER_BYTES_MAX: usize = 1 << 20;
/// A shorter line ends the body of a stanza.
const COLUMNS: usize = 64;

fn random<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).map_err(|_| io::Error::other("the system gives no random numbers"))?;
    Ok(bytes)
}

fn derive<T: hkdf::KeyType, K: for<'a> From<hkdf::Okm<'a, T>>>(secret: &[u8], salt: &[u8], info: &str, kind: T) -> K {
    let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(secret);
    extracted.expand(&[info.as_bytes()], kind).expect("HKDF can make 32 bytes").into()
}

fn wrapping_key(shared: &[u8], share: Recipient, recipient: Recipient) -> (LessSafeKey, Nonce) {
    let key = derive(shared, &[share.0, recipient.0].concat(), "age-encryption.org/v1/X25519", &CHACHA20_POLY1305);
    (LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12]))
}

fn mac_key(file_key: &[u8]) -> hmac::Key {
    derive(file_key, &[], "header", hmac::HMAC_SHA256)
}

fn content_key(file_key: &[u8], nonce: &[u8]) -> LessSafeKey {
    LessSafeKey::new(derive(file_key, nonce, "payload", &CHACHA20_POLY1305))
}

/// Returns the header of a new file, and the key for its content.
pub(super) fn create(recipients: &[Recipient]) -> io::Result<(Vec<u8>, LessSafeKey)> {
    let (file_key, nonce) = (random::<16>()?, random::<16>()?);
    let mut text = format!("{VERSION}\n");
    for recipient in recipients {
        let ephemeral = Identity::new(random()?);
        let shared = ephemeral.agree(*recipient).expect("parsing refuses a recipient of low order");
        let (key, zero) = wrapping_key(&shared, ephemeral.public, *recipient);
        let mut wrapped = file_key.to_vec();
        key.seal_in_place_append_tag(zero, Aad::empty(), &mut wrapped).expect("a key is short");
        text += &format!("-> X25519 {}\n{}\n", BASE64_NOPAD.encode(&ephemeral.public.0), BASE64_NOPAD.encode(&wrapped));
    }
    text += "---";
    let mac = BASE64_NOPAD.encode(hmac::sign(&mac_key(&file_key), text.as_bytes()).as_ref());
    Ok(([format!("{text} {mac}\n").as_bytes(), &nonce].concat(), content_key(&file_key, &nonce)))
}

/// Reads a header. Returns its length in bytes, and the key for the content.
pub(super) fn open(source: &mut impl BufRead, identities: &[Identity]) -> io::Result<(u64, LessSafeKey)> {
    let mut text = Vec::new();
    let (stanzas, mac) = parse(|| read_line(source, &mut text))?;
    if stanzas.is_empty() {
        return Err(DecryptError::Unsupported.into());
    }
    let file_key = unwrap(&stanzas, identities)?;
    let signed = &text[..text.len() - " \n".len() - BASE64_NOPAD.encode_len(mac.len())];
    hmac::verify(&mac_key(&file_key), signed, &mac).map_err(|_| DecryptError::Header)?;
    let mut nonce = Vec::new();
    let bytes = (text.len() + source.take(16).read_to_end(&mut nonce)?) as u64;
    if nonce.len() < 16 { Err(DecryptError::Cut(bytes).into()) } else { Ok((bytes, content_key(&file_key, &nonce))) }
}

/// The key of a file, wrapped for one X25519 recipient.
struct Stanza {
    share: Recipient,
    wrapped: [u8; 32],
}

fn unwrap(stanzas: &[Stanza], identities: &[Identity]) -> Result<Vec<u8>, DecryptError> {
    for identity in identities {
        for &Stanza { share, mut wrapped } in stanzas {
            let (key, zero) = wrapping_key(&identity.agree(share).ok_or(DecryptError::Header)?, share, identity.public);
            if let Ok(file_key) = key.open_in_place(zero, Aad::empty(), &mut wrapped) {
                return Ok(file_key.to_vec());
            }
        }
    }
    Err(if identities.is_empty() { DecryptError::NoKey } else { DecryptError::WrongKey })
}

/// Returns the X25519 stanzas and the MAC.
fn parse(mut next_line: impl FnMut() -> io::Result<String>) -> io::Result<(Vec<Stanza>, [u8; 32])> {
    let require = |is_met| if is_met { Ok(()) } else { Err(DecryptError::Header) };
    let decode = |text: &str| BASE64_NOPAD.decode(text.as_bytes()).map_err(|_| DecryptError::Header);
    let exact = |bytes: Vec<u8>| <[u8; 32]>::try_from(bytes).map_err(|_| DecryptError::Header);
    require(next_line()? == VERSION)?;
    let mut stanzas = Vec::new();
    loop {
        let line = next_line()?;
        let words: Vec<&str> = line.split(' ').collect();
        require(words.iter().all(|word| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_graphic())))?;
        let (kind, arguments) = match words[..] {
            ["---", mac] => return Ok((stanzas, exact(decode(mac)?)?)),
            ["->", kind, ref arguments @ ..] => (kind, arguments),
            _ => return Err(DecryptError::Header.into()),
        };
        let mut body = Vec::new();
        loop {
            let line = next_line()?;
            require(line.len() <= COLUMNS)?;
            body.extend(decode(&line)?);
            if line.len() < COLUMNS {
                break;
            }
        }
        if kind == "scrypt" {
            return Err(DecryptError::Unsupported.into());
        } else if kind == "X25519" {
            require(arguments.len() == 1)?;
            stanzas.push(Stanza { share: Recipient(exact(decode(arguments[0])?)?), wrapped: exact(body)? });
        }
    }
}

/// Appends a line to the header so far, and returns it without its line feed.
fn read_line(source: &mut impl BufRead, header: &mut Vec<u8>) -> io::Result<String> {
    let start = header.len();
    source.take((HEADER_BYTES_MAX - start) as u64).read_until(b'\n', header)?;
    match header[start..].strip_suffix(b"\n") {
        _ if header.starts_with(ARMOR) => Err(DecryptError::Unsupported.into()),
        Some(line) => Ok(String::from_utf8_lossy(line).into_owned()),
        None if header.len() == HEADER_BYTES_MAX => Err(DecryptError::Header.into()),
        None => Err(DecryptError::Cut(header.len() as u64).into()),
    }
}
