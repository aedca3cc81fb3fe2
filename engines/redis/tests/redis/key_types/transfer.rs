//! The keys of modules' types in exports, imports, DUMP and RESTORE.

use std::collections::BTreeMap;

use outboard_sdk::testing::{TestEngine, continue_script, run_script};
use redis_rdb::module::{Field, TypeId};
use redis_rdb::{Version, payload};

use crate::harness::{Dice, Value, assert_nothing_is_left};

#[allow(unreachable_pub, missing_docs, reason = "a module is a crate of its own")]
mod module {
    use outboard_sdk::{Field, Key, Result, Store, Value, View, command};
    use redis_commands::{self as redis, KeyType, Raw, rdb};

    #[derive(Field, Debug)]
    struct Sample(u64, i64, f64, f64, String);

    const BAG: KeyType<Raw> = KeyType::new("bag", 3);
    const SAMPLE: KeyType<Sample> = KeyType::new("sample-01", 1).with_rdb(2, save, load);

    fn save(Sample(count, offset, low, high, unit): &Sample, fields: &mut rdb::Writer) {
        fields.unsigned(*count);
        fields.signed(*offset);
        fields.float(*low as f32);
        fields.double(*high);
        fields.string(unit.as_bytes());
    }

    /// Version 1 has no unit.
    fn load(version: u16, fields: &mut rdb::Reader) -> Result<Sample> {
        let (count, offset, low, high) = (fields.unsigned()?, fields.signed()?, fields.float()?, fields.double()?);
        let unit = if version == 1 { "m" } else { str::from_utf8(fields.string()?).or(Err("ERR no text"))? };
        if count == 0 { Err("ERR empty".into()) } else { Ok(Sample(count, offset, low.into(), high, unit.to_owned())) }
    }

    outboard_sdk::engine! {
        name: "bags", version: "0.1.0", extends: redis::ENGINE, key_types: [BAG, SAMPLE],
        commands: [fill, add, show, measure, sample],
    }

    /// FILL key value -- creates a bag.
    #[command(write)]
    fn fill(store: &mut Store, key: Key, value: Value) -> Result<()> {
        BAG.put(store, &key, &value.0.into(), "fill")
    }

    /// ADD key name bytes -- sets a part of a bag.
    #[command(write)]
    fn add(store: &mut Store, key: Key, name: Value, bytes: Value) -> Result<()> {
        let mut entry = BAG.edit(store, &key)?;
        entry.parts.put(&name, bytes.0);
        entry.save("add")
    }

    /// SHOW key -- the value, and the names and bytes of the parts.
    #[command(read)]
    fn show(store: &View, key: Key) -> Result<Vec<Vec<u8>>> {
        let Some((value, parts)) = BAG.read(store, &key)? else { return Ok(Vec::new()) };
        Ok([value.into_vec()].into_iter().chain(parts.range(b"", None).flat_map(<[_; 2]>::from)).collect())
    }

    /// MEASURE key count -- creates a sample.
    #[command(write)]
    fn measure(store: &mut Store, key: Key, count: u64) -> Result<()> {
        SAMPLE.put(store, &key, &Sample(count, -2, 0.5, 1e300, "m".to_owned()), "measure")
    }

    /// SAMPLE key -- shows a sample.
    #[command(read)]
    fn sample(store: &View, key: Key) -> Result<String> {
        Ok(format!("{:?}", SAMPLE.get(store, &key)?))
    }
}

fn with_module() -> TestEngine {
    run_script(&module::ENGINE, ".limits full")
}

fn without_module() -> TestEngine {
    run_script(&redis_engine::ENGINE, ".limits full")
}

fn call(engine: &mut TestEngine, words: &[&[u8]]) -> Value {
    Value::parse(&engine.call(words).unwrap_or_else(|error| panic!("{}: {error}", words[0].escape_ascii())))
}

fn dump(engine: &mut TestEngine, key: &[u8]) -> Vec<u8> {
    call(engine, &[b"DUMP", key]).bytes().to_vec()
}

fn restore(engine: &mut TestEngine, payload: &[u8]) -> Result<Vec<u8>, String> {
    engine.call(&[b"RESTORE", &b"k"[..], b"0", payload, b"REPLACE"])
}

/// Does what `outboard export` and `outboard import` do. Returns the kinds of the pieces.
pub(super) fn copy(from: &mut TestEngine, to: &mut TestEngine) -> Vec<String> {
    let (mut cursor, mut kinds) = (Vec::new(), Vec::new());
    loop {
        let page = call(from, &[b"HOUSEKEEPING-EXPORT", b"ALL", b"", &cursor]);
        for piece in page.elements()[1].elements() {
            let [_, key, kind, expiry, _, _, _, words] = piece.elements() else { panic!("a piece has eight fields") };
            let words: Vec<&[u8]> = words.elements().iter().map(Value::bytes).collect();
            let before_last: usize = words.iter().rev().skip(2).map(|word| word.len()).sum();
            assert!(words.len() <= 3 + 2 * 512 && before_last <= 128 << 10, "a piece is bounded");
            call(to, &[&[b"HOUSEKEEPING-IMPORT", key.bytes(), kind.bytes()][..], &words].concat());
            assert!(to.tables().effects().events.iter().any(|(_, _, changed)| changed == key.bytes()));
            if let Value::Line(':', time) = expiry {
                call(to, &[b"PEXPIREAT", key.bytes(), time.as_bytes()]);
            }
            kinds.push(String::from_utf8_lossy(kind.bytes()).into_owned());
        }
        let Value::Bulk(next) = &page.elements()[0] else { return kinds };
        cursor.clone_from(next);
    }
}

fn bytes(dice: &mut Dice, lengths: &[usize]) -> Vec<u8> {
    let (length, pattern) = (dice.pick(lengths), dice.below(u64::MAX).to_be_bytes());
    pattern.repeat(length.div_ceil(8))[..length].to_vec()
}

#[test]
fn random_keys_pass_through_engines_without_their_module_unchanged() {
    for seed in 0..4 {
        let (dice, mut source, mut model) = (&mut Dice::new(seed), with_module(), BTreeMap::new());
        for key in [&b""[..], b"a", b"b\xff"] {
            let (value, mut parts) = (bytes(dice, &[0, 9, 9, 1 << 20, (2 << 20) + 1]), BTreeMap::new());
            call(&mut source, &[b"FILL", key, &value]);
            let (count, lengths) = dice.pick(&[(0, [0; 2]), (2, [0, 1 << 20]), (30, [1, 90_000]), (1_200, [0, 5])]);
            for _ in 0..count {
                let (name, bytes) = (bytes(dice, &[0, 3, 3, 3, 1_024]), bytes(dice, &lengths));
                call(&mut source, &[b"ADD", key, &name, &bytes]);
                parts.insert(name, bytes);
            }
            let words = [value].into_iter().chain(parts.into_iter().flat_map(<[_; 2]>::from));
            model.insert(key, words.map(Value::Bulk).collect::<Vec<_>>());
        }
        source.run("PEXPIRE a 5000");
        let (mut first, mut second, mut last) = (without_module(), without_module(), with_module());
        copy(&mut source, &mut first);
        assert!(first.tables().reported_layouts().iter().any(|layout| layout.to_string() == "redis/3"));
        for key in model.keys() {
            let (payload, ttl) = (dump(&mut first, key), if *key == b"a" { "5000" } else { "0" });
            assert!(payload == dump(&mut source, key), "seed {seed}");
            call(&mut second, &[b"RESTORE", key, ttl.as_bytes(), &payload]);
            assert_eq!(call(&mut second, &[b"RDB.EQUALS", key, &payload]), Value::parse(b":1\r\n"));
        }
        copy(&mut second, &mut last);
        for (key, words) in &model {
            assert!(call(&mut last, &[b"SHOW", key]).elements() == words, "seed {seed}, key {}", key.escape_ascii());
        }
        assert_eq!(last.run("PEXPIRETIME a"), source.run("PEXPIRETIME a"));
        [first, second, last].iter_mut().for_each(assert_nothing_is_left);
    }
}

/// What a module of Redis dumps for the sample `7, -2, 0.5, 1e300`, with an ending.
fn saved(version: u16, ending: &[u8]) -> Vec<u8> {
    let id = [b"\x07\x81\xb1\xa9\xa9\x95\xef\xb4", &(0xd400 | version).to_be_bytes()[..]].concat();
    let numbers = b"\x02\x07\x02\x81\xff\xff\xff\xff\xff\xff\xff\xfe\x03\0\0\0\x3f\x04\x9c\x75\0\x88\x3c\xe4\x37\x7e";
    let mut payload = [&id[..], numbers, ending].concat();
    payload::seal(&mut payload, Version::REDIS_7_2);
    payload
}

#[test]
fn a_type_with_a_form_in_redis_travels_in_that_form() {
    let mut engine = with_module();
    continue_script(&mut engine, "MEASURE s 7 => OK\nMEASURE t 8 => OK\nRDB.TYPES => 1) \"sample-01\"");
    let (current, old) = (saved(2, b"\x05\x01m\0"), saved(1, b"\0"));
    assert_eq!(dump(&mut engine, b"s"), current);
    for payload in [&current, &old] {
        restore(&mut engine, payload).expect("the module reads both versions");
        assert_eq!(engine.run("SAMPLE k"), engine.run("SAMPLE s"));
        let equals = [&b"s"[..], b"t", b"missing"].map(|key| engine.call(&[b"RDB.EQUALS", key, payload]));
        assert_eq!(equals, [":1\r\n", ":0\r\n", ":0\r\n"].map(|reply| Ok(reply.into())));
    }
    for ending in [&b"\0"[..], b"\x02\x01\0", b"\x05\x01m\x02\x01\0", b"\x05\x01\xff\0", b"\x05\x01m", b"\x05\x01m\0\0"]
    {
        assert!(restore(&mut engine, &saved(2, ending)).is_err(), "{}", ending.escape_ascii());
    }
    let mut other = with_module();
    assert_eq!(copy(&mut engine, &mut other), ["rdb_value"; 3]);
    assert_eq!(other.run("SAMPLE t"), engine.run("SAMPLE t"));

    let mut plain = without_module();
    let lacking = "ERR Bad data format: this engine has no module that reads the type sample-01";
    assert_eq!(restore(&mut plain, &current), Err(lacking.to_owned()));
    continue_script(&mut plain, "RDB.TYPES => (empty array)");
}

/// The payload of a key as it is stored.
fn stored(name: &str, encoding: u64, hash: u64, strings: &[&[u8]]) -> Vec<u8> {
    let (head, mut fields) = ([Field::String(name.as_bytes()), Field::Integer(encoding), Field::Integer(hash)], vec![]);
    head.into_iter().chain(strings.iter().copied().map(Field::String)).for_each(|field| field.append(&mut fields));
    payload::of_module(TypeId::new(b"Outboard_", 1).expect("a valid name"), &fields)
}

#[test]
fn the_stored_form_of_a_payload_and_of_pieces_never_changes() {
    let mut engine = with_module();
    continue_script(&mut engine, "FILL b value => OK\nADD b name bytes => OK");
    let body = b"\x07\x81\x3a\xeb\x5b\xa1\xaa\xdd\xfc\x01\x05\x03bag\x02\x03\x02\x80\x73\x77\x25\x5b\
        \x05\x05value\x05\x04name\x05\x05bytes\0";
    assert_eq!(payload::open(&dump(&mut engine, b"b")), Some((&body[..], Version::REDIS_7_2)));
    continue_script(
        &mut engine,
        r#"
        HOUSEKEEPING-IMPORT c module_value bag 3 1937188187 value      => OK
        HOUSEKEEPING-IMPORT c module_parts bag 3 1937188187 name bytes => OK
        "#,
    );
    assert_eq!(dump(&mut engine, b"c"), dump(&mut engine, b"b"));
}

#[test]
fn a_forged_key_is_refused_or_gives_errors_later() {
    let long = vec![0; (1 << 20) + 1];
    for forged in [
        stored("string", 1, 1, &[b"v"]),
        stored("two words", 1, 1, &[b"v"]),
        stored("bag", 1 << 32, 1, &[b"v"]),
        stored("bag", 1, 1, &[]),
        stored("bag", 1, 1, &[b"v", b"name"]),
        stored("bag", 1, 1, &[b"v", b"a", b"1", b"a", b"2"]),
        stored("bag", 1, 1, &[b"v", b"a", &long]),
        stored("bag", 1, 1, &[b"v", &long[..1_025], b"1"]),
    ] {
        let mut engine = without_module();
        engine.run("SET k before");
        // A script goes on after the error, so the command must not have begun to write.
        let script = b"return {redis.pcall('restore', 'k', 0, ARGV[1], 'replace').err ~= nil, redis.call('get', 'k')}";
        assert_eq!(call(&mut engine, &[b"EVAL", script, b"0", &forged]).elements()[1].bytes(), b"before");
    }
    // The module refuses an encoding that it does not read, and so does an upgrade to it.
    assert!(restore(&mut with_module(), &stored("bag", 4, 1, &[b"v"])).is_err());
    let mut plain = without_module();
    restore(&mut plain, &stored("bag", 4, 1, &[b"v"])).expect("only the module knows its encodings");
    let upgrade = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| plain.upgrade(&module::ENGINE)));
    assert!(upgrade.is_err());
}

#[test]
fn no_damaged_payload_makes_a_command_panic() {
    let mut engine = with_module();
    continue_script(&mut engine, "FILL b value => OK\nADD b a 1 => OK\nADD b b 22 => OK\nMEASURE s 7 => OK");
    let mut payloads = vec![dump(&mut engine, b"b"), dump(&mut engine, b"s")];
    let mut plain = without_module();
    plain.upgrade(&module::ENGINE);
    plain.run("MEASURE s 7");
    plain.rollback();
    payloads.push(dump(&mut plain, b"s"));
    let (dice, mut accepted) = (&mut Dice::new(1), 0);
    for _ in 0..1_500 {
        let mut body = dice.pick(&payloads);
        body.truncate(body.len() - 10);
        let at = dice.below(body.len() as u64) as usize;
        match dice.below(4) {
            0 => _ = body.remove(at),
            1 => body.insert(at, dice.below(6) as u8),
            _ => body[at] ^= 1 << dice.below(8),
        }
        payload::seal(&mut body, Version::REDIS_7_2);
        for engine in [&mut engine, &mut plain] {
            if restore(engine, &body).is_err() {
                continue;
            }
            accepted += 1;
            let again = dump(engine, b"k");
            restore(engine, &again).expect("the engine accepts its own payload");
            for line in ["SHOW k", "SAMPLE k", "ADD k c 3", "COPY k l REPLACE", "MEMORY USAGE k", "TYPE k"] {
                assert!(!engine.run(line).contains("panic"), "{line} after {}", body.escape_ascii());
            }
        }
    }
    assert!(accepted > 300, "only {accepted} payloads were accepted");
    [engine, plain].iter_mut().for_each(assert_nothing_is_left);
}
