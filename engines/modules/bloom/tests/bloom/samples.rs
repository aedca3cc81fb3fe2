//! Filters as RedisBloom 8.8 has dumped them, and the earliest version of its format.

use redis_rdb::module::Field::{Double, Integer, String};
use redis_rdb::payload;

use crate::client::{Chunk, count, dump, engine, load_chunk, payload_of, restore, scan, send};

/// `BF.RESERVE k 0.01 4`, and the first 10 of [`items`].
const SCALED: &str = "07813016e5a289bef804020a0202020502020204047b14ae47e17a743f020804e9862fb2350e264002404002000508\
    a22632222366222e02040208047b14ae47e17a643f0209044af7d49edef0284002408002000510400092667db3855040f821a41046080f0206\
    000e0080087a7b98ed1bcb";
const SCALED_HEADER: &str = "0a000000000000000200000005000000020000000800000000000000400000000000000004000000000000\
    007b14ae47e17a743fe9862fb2350e2640080000000400000000000000001000000000000000800000000000000006000000000000007b14ae\
    47e17a643f4af7d49edef0284009000000080000000000000000";

/// `BF.RESERVE k 0.001 5000 NONSCALING`, with `ana` and `bo`. Redis has compressed its bits.
const COMPRESSED: &str = "07813016e5a289bef80402020201020d020202538804fca9f1d24d62503f020a04cd214f2853c12c4002800001\
    1900020005c340ac6320010000e0a4000002e0a4ade0ff00e0b500e2fe730010e1b5c5e0ff00e0ff00e0c2000001e03acb0008e03a43e0ff00\
    e06d000020e06d76e0ff00e0ff00e04f000004e04f58e03b00e53b81e0ff00e0ff00e0ff00e01600e880b8eefe26e02a000080e02a33e0fb00\
    e177370040e1fb84e0a100e8ffa4e02900e20ae8ea948ee0ff00e0ff00e0c500f0ffe8e00200e1ff12e0ff00e0ff00e0ff00e06400e90a2dfc\
    ff3ce0ff00e09f000100000202000e003caeae453e2bcede";

/// A filter with hashes of 32 bits and sizes that are powers of two, and the first 20 of [`items`].
const OLD_KIND: &str = "07813016e5a289bef8040213020202000202020d049a9999999999b93f02040488168ac58c2b13400240400206\
    05087e681b5c27ebcdbc020d0228049a9999999999a93f0205044af7d49edef0184002410002080520005000400828c00103080200051049\
    00100020000501000000041001000010800206000e000947864b8c6c1613";

fn bytes(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).expect("two digits")).collect()
}

fn items(count: usize) -> Vec<Vec<u8>> {
    (0..count).map(|number| format!("{}{number}", "item-".repeat(number % 5)).into_bytes()).collect()
}

/// A payload without its version of RDB and its checksum.
fn body(payload: &[u8]) -> Vec<u8> {
    payload::checked(payload).expect("a valid checksum").0.to_vec()
}

#[test]
fn the_same_commands_give_the_payload_and_the_chunks_of_redis_bloom() {
    let engine = &mut engine();
    assert_eq!(engine.run("BF.RESERVE built 0.01 4"), "OK");
    assert_eq!(count(engine, "BF.MADD built", &items(10)), 10);
    restore(engine, "restored", &bytes(SCALED)).expect("restored");
    let chunks: [Chunk; 3] =
        [(1, bytes(SCALED_HEADER)), (9, bytes("a22632222366222e")), (25, bytes("400092667db3855040f821a41046080f"))];
    for chunk in &chunks {
        load_chunk(engine, "loaded", chunk).expect("loaded");
    }
    for key in ["built", "restored", "loaded"] {
        assert_eq!(body(&dump(engine, key)), body(&bytes(SCALED)), "{key}");
        assert_eq!(scan(engine, key), chunks, "{key}");
    }
}

#[test]
fn compressed_bits_are_loaded_into_blocks() {
    let engine = &mut engine();
    restore(engine, "restored", &bytes(COMPRESSED)).expect("restored");
    assert_eq!(engine.run("BF.RESERVE built 0.001 5000 NONSCALING"), "OK");
    send(engine, "BF.MADD built ana bo", &[]).expect("added");
    assert!(scan(engine, "restored") == scan(engine, "built"));
}

#[test]
fn a_filter_of_the_old_kind_grows_as_in_redis_bloom() {
    let engine = &mut engine();
    let size = [Integer(13), Double(0.1), Integer(4), Double(4.792_529_188_683_723), Integer(64), Integer(6)];
    let empty = [&[Integer(0), Integer(1)], &size[..], &[String(&[0; 8]), Integer(0)]].concat();
    restore(engine, "k", &payload_of(1, &empty)).expect("restored");
    assert_eq!(count(engine, "BF.MADD k", &items(20)), 19);
    assert_eq!(body(&dump(engine, "k")), body(&bytes(OLD_KIND)));
}

#[test]
fn version_0_derives_its_number_of_bits() {
    let engine = &mut engine();
    let fields =
        |bits| [Integer(1), Integer(1), Integer(16), Double(0.15), Integer(3), Double(4.0), String(bits), Integer(1)];
    restore(engine, "k", &payload_of(0, &fields(&[0xff; 8]))).expect("restored");
    let layer = "bytes:8 bits:64 hashes:3 hashwidth:32 capacity:16 size:1 ratio:0.15";
    assert_eq!(engine.run("BF.DEBUG k"), format!("1) \"size:1\"\n2) \"{layer}\""));
    assert_eq!(engine.run("BF.EXISTS k anything"), "(true)");
    assert!(restore(engine, "k", &payload_of(0, &fields(&[0xff; 16]))).is_err());
}

#[test]
fn a_later_version_is_named() {
    let error = restore(&mut engine(), "k", &payload_of(5, &[Integer(0)])).expect_err("it is unknown");
    assert!(error.contains("version 5"), "{error}");
}
