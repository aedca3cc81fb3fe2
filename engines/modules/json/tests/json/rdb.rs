//! Documents in the forms of RedisJSON, through RESTORE and DUMP.

use outboard_sdk::Random;
use outboard_sdk::testing::{TestEngine, run_script};
use redis_rdb::module::{Field, TypeId};
use redis_rdb::payload;

fn engine() -> TestEngine {
    run_script(&outboard_json::ENGINE, ".limits full")
}

fn fields(fields: &[Field<'_>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    fields.iter().for_each(|field| field.append(&mut bytes));
    bytes
}

fn payload(version: u64, fields: &[u8]) -> Vec<u8> {
    payload::of_module(TypeId::new(b"ReJSON-RL", version).expect("a valid name"), fields)
}

fn bulk(bytes: &[u8]) -> Vec<u8> {
    [format!("${}\r\n", bytes.len()).as_bytes(), bytes, b"\r\n"].concat()
}

/// Restores a document, and returns its text.
fn restore(engine: &mut TestEngine, version: u64, fields: &[u8]) -> Result<String, String> {
    engine.call(&[b"RESTORE", &b"k"[..], b"0", &payload(version, fields), b"REPLACE"])?;
    let reply = String::from_utf8(engine.call(&["JSON.GET", "k"])?).expect("a text");
    Ok(reply.lines().nth(1).expect("a string").to_owned())
}

fn from_cbor(engine: &mut TestEngine, cbor: &[u8]) -> Result<String, String> {
    restore(engine, 4, &fields(&[Field::String(cbor)]))
}

/// One document in three forms.
#[derive(Default)]
struct Forms {
    text: String,
    tree: Vec<u8>,
    cbor: Vec<u8>,
}

impl Forms {
    fn add(&mut self, text: &str, tree: &[Field<'_>], major: u8, argument: u64) {
        self.text += text;
        self.tree.extend(fields(tree));
        match argument {
            ..24 => self.cbor.push(major << 5 | argument as u8),
            _ => self.cbor.extend([major << 5 | 27].into_iter().chain(argument.to_be_bytes())),
        }
    }

    fn add_string(&mut self, code: u64, content: &str) {
        let quoted = format!("\"{}\"", content.replace('"', "\\\"").replace('\n', "\\n"));
        self.add(&quoted, &[Field::Integer(code), Field::String(content.as_bytes())], 3, content.len() as u64);
        self.cbor.extend(content.bytes());
    }

    fn add_value(&mut self, random: &mut Random, depth: u64) {
        let (number, count) = (random.next_u64().cast_signed() >> random.below(64), random.below(4));
        match random.below(if depth == 0 { 5 } else { 9 }) {
            0 => self.add("null", &[Field::Integer(1)], 7, 22),
            1 if count < 2 => self.add("false", &[Field::Integer(16), Field::String(b"0")], 7, 20),
            1 => self.add("true", &[Field::Integer(16), Field::String(b"1")], 7, 21),
            2 => self.add_string(2, ["", "a\"b", "é\n", "12"][count as usize]),
            3 => {
                let (tree, bits) = ([8, number.cast_unsigned()].map(Field::Integer), number ^ number >> 63);
                self.add(&number.to_string(), &tree, u8::from(number < 0), bits.cast_unsigned());
            }
            4 => {
                let float = f64::from(number as i16) + 0.25;
                self.add(&float.to_string(), &[Field::Integer(4), Field::Double(float)], 7, float.to_bits());
            }
            kind => {
                let (brackets, code, major) = if kind < 7 { ("[]", 64, 4) } else { ("{}", 32, 5) };
                self.add(&brackets[..1], &[code, count].map(Field::Integer), major, count);
                for index in 0..count {
                    self.text += if index > 0 { "," } else { "" };
                    if major == 5 {
                        self.add_string(128, ["z", "a", "\""][index as usize]);
                        self.text += ":";
                    }
                    self.add_value(random, depth - 1);
                }
                self.text += &brackets[1..];
            }
        }
    }
}

#[test]
fn every_version_gives_the_same_document_and_damage_gives_no_panic() {
    let (engine, random) = (&mut engine(), &mut Random::new(1));
    for _ in 0..300 {
        let mut forms = Forms::default();
        forms.add_value(random, 4);
        let mut damaged = forms.cbor.clone();
        for _ in 0..20 {
            damaged[random.below(forms.cbor.len() as u64) as usize] = random.below(256) as u8;
            outboard_json::fuzz::json_cbor(&damaged);
        }
        let (text, spaced) = (Field::String(forms.text.as_bytes()), format!(" {} ", forms.text));
        let with_index = [text, Field::Integer(1), Field::String(b"index"), Field::String(b"field")];
        for (version, mut saved) in [
            (0, forms.tree.clone()),
            (2, fields(&[text, Field::Integer(0)])),
            (2, fields(&with_index)),
            (3, fields(&[Field::String(spaced.as_bytes())])),
            (4, fields(&[Field::String(&forms.cbor)])),
        ] {
            assert_eq!(restore(engine, version, &saved).as_ref(), Ok(&forms.text), "version {version}");
            assert_eq!(engine.call(&["DUMP", "k"]), Ok(bulk(&payload(3, &fields(&[text])))));
            assert_eq!(engine.call(&[b"RDB.EQUALS", &b"k"[..], &payload(version, &saved)]), Ok(b":1\r\n".into()));
            let at = random.below(saved.len() as u64) as usize;
            saved[at] ^= 1 << random.below(8);
            match restore(engine, version, &saved) {
                Ok(text) => assert!(serde_json::from_str::<serde_json::Value>(&text).is_ok(), "{text}"),
                Err(error) => assert!(!error.contains("panic"), "{error}"),
            }
        }
    }
}

#[test]
fn short_floats_and_typed_arrays_have_the_numbers_that_redis_shows() {
    for (cbor, text) in [
        (&b"\x83\xf9\x3c\x00\xf9\x80\x01\xf9\x7b\xff"[..], "[1.0,-5.960464477539063e-8,65504.0]"),
        (b"\xfa\x3d\xcc\xcc\xcd", "0.10000000149011612"),
        (b"\x82\x18\xff\x1b\xff\xff\xff\xff\xff\xff\xff\xff", "[255,18446744073709551615]"),
        (b"\x83\xd8\x40\x42\x01\xff\xd8\x48\x42\x01\xff\xd8\x40\x40", "[[1,255],[1,-1],[]]"),
        (b"\x82\xd8\x45\x42\xfe\xff\xd8\x4d\x42\xfe\xff", "[[65534],[-2]]"),
        (b"\x82\xd8\x46\x44\0\0\0\x80\xd8\x4e\x44\0\0\0\x80", "[[2147483648],[-2147483648]]"),
        (b"\xd8\x47\x48\0\0\0\0\0\0\0\x80", "[9223372036854775808]"),
        (b"\xd8\x4f\x48\0\0\0\0\0\0\0\x80", "[-9223372036854775808]"),
        (b"\xd8\x54\x48\xcd\x34\x48\xc2\0\0\x01\x70", "[0.3,-3.14,0.0,8200.0]"),
        (b"\xda\0\x01\0\0\x44\x9a\x3e\x49\x40", "[0.3,3.14]"),
        (b"\xd8\x55\x44\xcd\xcc\xcc\x3d", "[0.1]"),
        (b"\xd8\x56\x48\x9a\x99\x99\x99\x99\x99\xb9\x3f", "[0.1]"),
    ] {
        assert_eq!(from_cbor(&mut engine(), cbor).as_deref(), Ok(text));
    }
}

#[test]
fn what_json_cannot_hold_is_refused() {
    let engine = &mut engine();
    let nested = |levels: usize| [vec![0x81; levels], vec![1]].concat();
    assert!(from_cbor(engine, &nested(128)).is_ok());
    for cbor in [
        &nested(129)[..],
        &nested(1 << 20),
        b"\xf9\x7c\x00",
        b"\xd8\x54\x42\x00\x7e",
        b"\xa1\x01\x01",
        b"\x61\xff",
        b"\x41a",
        b"\x3b\x80\0\0\0\0\0\0\0",
        b"\x9b\xff\xff\xff\xff\xff\xff\xff\xff",
        b"\xd8\x45\x41\0",
        b"\xd8\x41\x42\0\0",
        b"\x01\x01",
    ] {
        assert!(
            from_cbor(engine, cbor).is_err_and(|error| error.starts_with("ERR")),
            "{:?}",
            &cbor[..cbor.len().min(9)]
        );
    }
    assert!(restore(engine, 5, b"").is_err_and(|error| error.contains("has the version 5")));
}
