//! Samples in the RDB format. Most are replies of Redis 8.8 to DUMP, without their footers.

use super::Sample;
use redis_rdb::read::{File, Record};

const VALUES: &[(&str, &[u8])] = &[
    ("compressed", b"\0\xc3\x0b\x3c\x03abca\xe0\x2d\x02\x01bc"),
    ("number", b"\0\xc2p\x11\x01\0"),
    ("list", b"\x12\x01\x02\x13\x13\0\0\0\x04\0\x81a\x02\x01\x01\xf1x\xec\x03\x81b\x02\xff"),
    ("integers", b"\x0b\x0e\x02\0\0\0\x03\0\0\0\x01\0\x02\0\x03\0"),
    ("set", b"\x14\x0d\x0d\0\0\0\x02\0\x81a\x02\x81b\x02\xff"),
    ("sorted-set", b"\x11\x14\x14\0\0\0\x04\0\x81a\x02\x01\x01\x81b\x02\x832\x2e5\x04\xff"),
    ("hash", b"\x10\x11\x11\0\0\0\x04\0\x81a\x02\x01\x01\x81b\x02\x02\x01\xff"),
    (
        "expiring-hash",
        b"\x19\0\xd8\xc3\x2c\xbb\x03\0\0\x1d\x1d\0\0\0\x06\0\x81a\x02\x01\x01\xf4\0\xd8\xc3\x2c\xbb\x03\0\
              \0\x09\x81b\x02\x02\x01\0\x01\xff",
    ),
    (
        "stream-8.8",
        b"\x1b\x01\x10\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x0188\0\0\0\x16\0\x02\x01\x01\x01\x01\x01\x81a\x02\
              \0\x01\x02\x01\0\x01\0\x01\x81b\x02\x04\x01\x03\x01\x01\x01\0\x01\x81c\x02\x04\x01\0\x01\x02\x01\
              \0\x01\x01\x01\x81d\x02\x81e\x02\x06\x01\xff\x02\x03\x01\x01\x01\x02\x01\x03\x01\x01g\x03\x01\
              \x03\x03\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x01\xb7\xb4I\xba\xa2\x01\0\0\x01\0\0\0\0\0\0\0\x02\0\0\
              \0\0\0\0\0\x01\xb7\xb4I\xba\xa2\x01\0\0\x01\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\0\
              \x01\x01\x03ana\xb7\xb4I\xba\xa2\x01\0\0\xb7\xb4I\xba\xa2\x01\0\0\x02\0\0\0\0\0\0\0\x01\0\0\0\0\
              \0\0\0\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x01\x01\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x01\x40d\x40d\
              \x01\x01p\0\x01\0",
    ),
    // The type `Outboard_`: a key of the type `bloom` as it is stored, with two parts.
    ("module", b"\x07\x81\x3a\xeb\x5b\xa1\xaa\xdd\xfc\x01\x05\x05bloom\x02\x01\x02\x07\x05\x01v\x05\x01a\x05\xc0\x05\x05\x01b\x05\0\0"),
    ("plain-set", b"\x02\x02\x01a\x01b"),
    ("scores", b"\x05\x02\x01a\0\0\0\0\0\0\xf8\x3f\x01b\0\0\0\0\0\0\xf0\x7f"),
    ("ziplist", b"\x0a\x10\x10\0\0\0\x0d\0\0\0\x02\0\0\x01a\x03\xf3\xff"),
    ("zipmap", b"\x09\x07\x01\x01a\x01\0b\xff"),
    ("redis-fields", b"\x18\x01\0\0\0\0\0\0\0\x02\0\x01a\x011\x81\0\0\x03\xbb\x2c\xc3\xd8\0\x01b\x012"),
    ("valkey-fields", b"\x16\x02\x01a\x011\xff\xff\xff\xff\xff\xff\xff\xff\x01b\x012\0\xd8\xc3\x2c\xbb\x03\0\0"),
];

pub(super) fn payloads() -> Vec<Sample> {
    let dialect = |name: &str| if name.starts_with("valkey") { b"V" } else { b"R" };
    VALUES.iter().map(|(name, value)| (*name, [&dialect(name)[..], value].concat())).collect()
}

/// The files have no checksum, so that a modified one can be valid.
pub(super) fn indexes() -> Vec<Sample> {
    let mut bytes = &include_bytes!("../../../fixtures/exports/redisearch-2.10.rdb")[..];
    let mut file = File::open(&mut bytes).expect("the fixture is an RDB file");
    let saved = loop {
        if let Record::ModuleData(id, Ok(fields)) = file.record().expect("the fixture has indexes")
            && id.name() == outboard_interchange::search::RDB_TYPE
        {
            break [&[id.version() as u8], &fields[..]].concat();
        }
    };
    let info = "%5 +index_name +i +index_options *1 +NOHL +index_definition %3 +key_type +HASH +prefixes *1 +a: \
        +default_score ,1 +attributes *1 *9 +identifier +t +attribute +u +type +TEXT +WEIGHT +2 +NOSTEM \
        +aliases *1 +j ";
    vec![("saved", saved), ("info", info.replace(' ', "\r\n").into())]
}

pub(super) fn files() -> Vec<Sample> {
    let file = |header: &[u8], items: &[u8]| [header, b"\xfe\0", items, b"\xff", &[0; 8]].concat();
    let keys = |of_valkey: bool| -> Vec<u8> {
        let values = VALUES.iter().filter(|(name, _)| name.starts_with("valkey") == of_valkey);
        values.flat_map(|(_, value)| [&value[..1], b"\x01k", &value[1..]].concat()).collect()
    };
    let others: [&[u8]; 5] = [
        b"\xfa\x01a\xc0\x40\xfb\x01\x01\xf4\x01\x01\0\xf5\x05#!lua",
        b"\xf7\x05\x01\x05\x05\x01s\0",
        b"\xfc\0\xd8\xc3\x2c\xbb\x03\0\0\xf8\x05\xf9\x05\xf3\x01meta\x02\x05\0\0\x01k\x01v",
        b"\x07\x01m\x05\x03abcd\x04abcdefgh\x01\x40\x40\x05\xc3\x0b\x3c\x03abca\xe0\x2d\x02\x01bc\0",
        b"\x1c\x01a\x02\x01\x01\0\x03\x01x\x01\x01\x05\0\0\0\0\0\0\0",
    ];
    vec![
        ("redis", file(b"REDIS0014", &keys(false))),
        ("valkey", file(b"VALKEY080", &keys(true))),
        ("without-values", file(b"REDIS0014", &others.concat())),
    ]
}
