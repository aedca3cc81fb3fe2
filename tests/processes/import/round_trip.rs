//! Moving out again: seeded random data goes from Redis to Outboard and back, by file and by DUMP.
//! Also MIGRATE at a Redis, and `redis-cli --rdb`.

use super::redis_server::Source;
use super::save;
use crate::OUTBOARD;
use crate::redis::engine::cluster;
use crate::redis::finding::items;
use crate::redis::transfer::{fill, full_stream, observe};
use outboard_raft::SplitMix64;
use outboard_tests::{Cluster, Redis, RedisServer, RedisTools, Reply, read_bytes};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};

const DATABASES: [&str; 3] = ["0", "1", "15"];
/// A time in the year 2100, in milliseconds.
const LATER_MS: u64 = 4_102_444_800_000;

/// Writes random keys.
struct Writer<'a> {
    client: &'a mut Redis,
    random: SplitMix64,
    has_field_expiries: bool,
}

impl Writer<'_> {
    fn call(&mut self, name: &str, key: &[u8], words: impl IntoIterator<Item = impl Into<Vec<u8>>>) -> Reply {
        let start = name.split(' ').map(Vec::from).chain([key.to_vec()]);
        let reply = self.client.call(start.chain(words.into_iter().map(Into::into)));
        assert!(!reply.is_error(), "{name}: {reply:?}");
        reply
    }

    /// Numbers of every width, text that compresses, and any bytes.
    fn word(&mut self) -> Vec<u8> {
        let random = &mut self.random;
        match random.below(20) {
            0 => b"ab".repeat(random.below(3_000) as usize),
            1..8 => (random.number().cast_signed() >> random.below(64)).to_string().into(),
            _ => (0..random.below(12)).map(|_| random.below(256) as u8).collect(),
        }
    }

    fn score(&mut self) -> Vec<u8> {
        let any = Some(f64::from_bits(self.random.number())).filter(|score| score.is_normal()).unwrap_or(0.0);
        let scores = [any, any, self.random.below(9) as f64, -0.5, f64::INFINITY, f64::NEG_INFINITY];
        format!("{:e}", scores[self.random.below(6) as usize]).into()
    }

    fn time(&mut self) -> String {
        (LATER_MS + self.random.below(1 << 30)).to_string()
    }

    fn add_key(&mut self, number: usize) {
        let key = [number.to_string().into_bytes(), b":".into(), self.word()].concat();
        // Small collections are packed, and a large one has several pieces.
        let count = 1 + [self.random.below(8), self.random.below(8), 600 + self.random.below(99)][number / 7 % 3];
        let words: Vec<Vec<u8>> = (0..count).map(|_| self.word()).collect();
        match number % 7 {
            0 => drop(self.call("SET", &key, [words.concat()])),
            1 => drop(self.call("RPUSH", &key, words)),
            2 => drop(self.call("SADD", &key, words)),
            3 => drop(self.call("SADD", &key, (0..count).map(|n| (n * n * n).to_string()))),
            4 => {
                let scored: Vec<_> = words.into_iter().flat_map(|member| [self.score(), member]).collect();
                self.call("ZADD", &key, scored);
            }
            5 => self.add_hash(&key, &words),
            _ => self.add_stream(&key, words),
        }
        if self.random.below(3) == 0 {
            let time = self.time();
            self.call("PEXPIREAT", &key, [time]);
        }
    }

    fn add_hash(&mut self, key: &[u8], fields: &[Vec<u8>]) {
        let pairs: Vec<_> = fields.iter().flat_map(|field| [field.clone(), self.word()]).collect();
        self.call("HSET", key, pairs);
        if self.has_field_expiries && self.random.below(4) > 0 {
            for field in fields.iter().step_by(3) {
                let time = self.time();
                self.call("HPEXPIREAT", key, [time.as_bytes(), b"FIELDS", b"1", field]);
            }
        }
    }

    fn add_stream(&mut self, key: &[u8], values: Vec<Vec<u8>>) {
        let (mut ms, mut ids) = (0, Vec::new());
        for value in values {
            ms += 1 + (self.random.below(1 << 40) >> self.random.below(41));
            ids.push(format!("{ms}-{}", self.random.number() >> self.random.below(64)));
            let name = if self.random.below(5) == 0 { self.word() } else { b"job".into() };
            self.call("XADD", key, [ids[ids.len() - 1].clone().into_bytes(), name, value]);
        }
        for group in ["idle", "g1", "g2"] {
            self.call("XGROUP CREATE", key, [group, if group == "idle" { "$" } else { "0" }]);
        }
        self.call("XGROUP CREATECONSUMER", key, ["idle", "new"]);
        for _ in 0..6 {
            let [group, consumer] = [2, 3].map(|count| 1 + self.random.below(count));
            let count = 1 + self.random.below(ids.len() as u64);
            self.call(&format!("XREADGROUP GROUP g{group} c{consumer} COUNT {count} STREAMS"), key, [">"]);
            let [acked, claimed, deleted] = [(); 3].map(|()| &ids[self.random.below(ids.len() as u64) as usize][..]);
            self.call("XACK", key, ["g1", acked]);
            self.call("XCLAIM", key, ["g2", "c4", "0", claimed]);
            self.call("XDEL", key, [deleted]);
        }
    }
}

fn bytes(reply: Reply) -> Vec<u8> {
    let Reply::Bulk(bytes) = reply else { panic!("{reply:?} is no string") };
    bytes
}

/// Passes each key to a function, while its database is selected.
fn for_each_key(client: &mut Redis, mut visit: impl FnMut(&mut Redis, &'static str, Vec<u8>)) {
    for database in DATABASES {
        client.call(["SELECT", database]);
        items(client.call(["KEYS", "*"])).into_iter().for_each(|key| visit(client, database, bytes(key)));
    }
}

/// All that a client can learn about each key, apart from its encoding.
fn contents(client: &mut Redis, has_field_expiries: bool) -> BTreeMap<(&'static str, Vec<u8>), Vec<Reply>> {
    let mut all = BTreeMap::new();
    for_each_key(client, |client, database, key| {
        let mut read = |line: &str, more: &[Vec<u8>]| {
            let words = line.split(' ').map(|word| if word == "@" { &key[..] } else { word.as_bytes() });
            client.call(words.chain(more.iter().map(Vec::as_slice)))
        };
        let lines = ["TYPE @", "PEXPIRETIME @", "GET @", "LRANGE @ 0 -1", "ZRANGE @ 0 -1 WITHSCORES"];
        let mut replies: Vec<Reply> = lines.map(|line| read(line, &[])).into();
        let sorted = |reply: Reply| {
            let mut words: Vec<Vec<u8>> =
                if reply.is_error() { Vec::new() } else { items(reply) }.into_iter().map(bytes).collect();
            words.sort();
            words
        };
        replies.extend(sorted(read("SMEMBERS @", &[])).into_iter().map(Reply::Bulk));
        let fields = sorted(read("HKEYS @", &[]));
        if !fields.is_empty() {
            replies.push(read("HMGET @", &fields));
            let times = format!("HPEXPIRETIME @ FIELDS {}", fields.len());
            replies.extend(has_field_expiries.then(|| read(&times, &fields)));
            replies.extend(fields.into_iter().map(Reply::Bulk));
        }
        if let Reply::Array(info) = read("XINFO STREAM @ FULL COUNT 0", &[]) {
            let is_encoding = |name: &Reply| matches!(name, Reply::Bulk(name) if name.starts_with(b"radix"));
            replies.extend(info.chunks(2).filter(|pair| !is_encoding(&pair[0])).flatten().cloned());
        }
        all.insert((database, key), replies);
    });
    all
}

/// Replaces all keys of one server with those of another, by DUMP and RESTORE.
fn copy(from: &mut Redis, to: &mut Redis) {
    assert_eq!(to.call(["FLUSHALL"]), Reply::ok());
    for_each_key(from, |from, database, key| {
        let Reply::Integer(expires_ms) = from.call([b"PEXPIRETIME", &key[..]]) else { panic!("a time is a number") };
        let (time, payload) = (expires_ms.max(0).to_string(), bytes(from.call([b"DUMP", &key[..]])));
        to.call(["SELECT", database]);
        assert_eq!(to.call([b"RESTORE", &key[..], time.as_bytes(), &payload, b"ABSTTL"]), Reply::ok());
    });
}

fn go_there_and_back(program: &str, seed: u64, target: Option<&str>) {
    let (cluster, mut source) = (cluster(1), Source::start(program, &[]));
    let (mut outboard, has_field_expiries) = (cluster.redis_client(1), target.is_some());
    let mut writer = Writer { client: &mut source.client, random: SplitMix64::new(seed), has_field_expiries };
    for number in 0..42 {
        writer.client.call(["SELECT", DATABASES[writer.random.below(3) as usize]]);
        writer.add_key(number);
    }
    source.run("SETBIT bits 9000000 1; SETBIT bits 12000000 0; PFADD visitors a b c; XGROUP CREATE none g $ MKSTREAM");
    source.load_library();
    let expected = contents(&mut source.client, has_field_expiries);
    let check = |client: &mut Redis, way: &str| {
        let found = contents(client, has_field_expiries);
        assert!(found.keys().eq(expected.keys()), "{way}: the keys differ");
        let differing = found.iter().find(|(name, replies)| expected[*name] != **replies).map(|(name, _)| name);
        assert_eq!(differing.map(|(_, key)| key.escape_ascii().to_string()), None, "{way}");
    };

    cluster.run(["import", &save(&cluster, "in.rdb", &source.snapshot())]).ok();
    let file = cluster.folder().join("out.rdb").display().to_string();
    let export = ["export", &file, "--format", "rdb"];
    if has_field_expiries {
        cluster.run(export).assert_exit(2).assert_stderr(["fields of the hash", "--target"]);
        assert!(!std::path::Path::new(&file).exists());
    }
    cluster.run(export.into_iter().chain(target.into_iter().flat_map(|target| ["--target", target]))).ok();
    let exported = read_bytes(&file);
    let mut back = Source::with_snapshot(program, &exported);
    check(&mut back.client, "by file");
    assert_eq!(back.client.call(["FCALL", "one", "0"]), Reply::Integer(1));
    let fetched = RedisTools::find().cli(cluster.redis(1), ["--rdb", "-"]).ok().stdout;
    assert!(fetched == exported, "redis-cli gets the same file");

    copy(&mut source.client, &mut outboard);
    copy(&mut outboard, &mut back.client);
    check(&mut back.client, "by DUMP");

    assert_eq!(outboard.call(["FLUSHALL"]), Reply::ok());
    let port = cluster.redis(1).port().to_string();
    for_each_key(&mut source.client, |client, database, key| {
        // MIGRATE sends the time that a key has left, which does not give the same millisecond.
        let expires_ms = client.call([b"PEXPIRETIME", &key[..]]);
        let migrate = [b"MIGRATE", &b"127.0.0.1"[..], port.as_bytes(), &key, database.as_bytes(), b"60000"];
        assert_eq!(client.call(migrate), Reply::ok());
        if let Reply::Integer(expires_ms @ 0..) = expires_ms {
            outboard.call(["SELECT", database]);
            assert_eq!(
                outboard.call([b"PEXPIREAT", &key[..], expires_ms.to_string().as_bytes(), b"XX"]),
                Reply::Integer(1)
            );
        }
    });
    copy(&mut outboard, &mut back.client);
    check(&mut back.client, "by MIGRATE");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_data_comes_back_to_redis_7_2() {
    go_there_and_back(&RedisServer::programs().pop().expect("there is one"), 1, None);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_data_with_expiring_fields_comes_back_to_a_newer_redis() {
    go_there_and_back(&RedisServer::newer_program(), 2, Some("redis-7.4"));
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_file_of_redis_8_8_keeps_released_entries_and_names_what_it_loses() {
    let (cluster, mut source) = (cluster(1), Source::start(&RedisServer::newer_program(), &[]));
    source.run("XADD s 1-1 a 1; XADD s 2-1 a 2; XGROUP CREATE s g 0; XREADGROUP GROUP g ana STREAMS s >");
    source.run("XNACK s g FAIL IDS 1 1-1");
    cluster.run(["import", &save(&cluster, "plain.rdb", &source.snapshot())]).ok();
    let claim = ["XAUTOCLAIM", "s", "g", "ben", "3600000", "0"];
    assert_eq!(cluster.redis_client(1).call(claim), source.client.call(claim));

    source.run("XADD once IDMP shop 7 * a 1; ARSET array 0 a 5 1.5 a-longer-element; ARINSERT ring x; SET last 1");
    let imported = cluster.run(["import", &save(&cluster, "all.rdb", &source.snapshot()), "-o", "json"]);
    let imported = imported.assert_exit(1).assert_stderr(["ring, which has the type array"]);
    assert_eq!(imported.document()["records"], 3);
    let repetition = "XADD once IDMP shop 7 * a 1".split(' ');
    assert_eq!(cluster.redis_client(1).call(repetition.clone()), source.client.call(repetition));
}

/// Asks for a file as redis-cli does. The error is the first line of the reply.
pub(crate) fn fetch(client: &mut Redis) -> Result<Vec<u8>, String> {
    assert_eq!(client.call(["REPLCONF", "capa", "eof", "rdb-only", "1"]), Reply::ok());
    client.send(b"SYNC\r\n").expect("the node reads");
    let mut reply = BufReader::new(client.socket());
    let line = reply.by_ref().lines().map(|line| line.expect("a line")).find(|line| !line.is_empty()).expect("a reply");
    let mut file = vec![0; line.strip_prefix('$').and_then(|length| length.parse().ok()).ok_or(line)?];
    reply.read_exact(&mut file).expect("the file is whole");
    Ok(file)
}

#[test]
fn an_rdb_export_is_imported_again_and_sync_sends_the_same_file() {
    let cluster = cluster(1);
    let mut client = cluster.redis_client(1);
    fill(&mut client);
    let before = (observe(&mut client), full_stream(&mut client));
    let file = cluster.run(["export", "-", "--format", "rdb"]).ok().assert_stderr(["15 records"]).stdout;
    assert!(file.starts_with(b"REDIS0011"));
    assert!(matches!(client.call(["SYNC"]), Reply::Error(text) if text.contains("no Redis replicas")));
    // Clients that leave at once do not use up the turns of exports.
    for _ in 0..3 {
        cluster.redis_client(1).send(b"REPLCONF rdb-only 1\r\nSYNC\r\n").expect("the node reads");
    }
    assert!(outboard_tests::wait_for("a turn", || fetch(&mut client).ok()) == file);
    assert_eq!(client.call(["FLUSHALL"]), Reply::ok());
    cluster.run_with_input(["import", "-"], &file).ok();
    assert!((observe(&mut client), full_stream(&mut client)) == before);

    let named = cluster.folder().join("dump.rdb").display().to_string();
    cluster.run(["export", &named, "--prefix", "plain"]).ok();
    assert!(read_bytes(&named).starts_with(b"REDIS0011"));
    cluster.run(["export", &named, "--prefix", "plain", "--format", "jsonl"]).ok();
    assert!(read_bytes(&named).starts_with(b"{"));
    cluster.run(["export", "-", "--target", "valkey-9"]).assert_exit(2).assert_stderr(["--format rdb"]);
}

#[test]
fn the_strings_of_another_engine_are_exported_as_an_rdb_file() {
    let cluster = Cluster::start_with_redis(OUTBOARD, 1);
    let mut client = cluster.redis_client(1);
    client.call(["SET", "a", "1", "PXAT", &LATER_MS.to_string()]);
    let file = cluster.run(["export", "-", "--format", "rdb"]).ok().stdout;
    let expected = [&b"REDIS0011\xfe\0\xfc"[..], &LATER_MS.to_le_bytes(), b"\0\x01a\x011\xff"].concat();
    assert_eq!(file[..file.len() - 8], expected);
    assert!(fetch(&mut client).is_err_and(|error| error.ends_with("use outboard export --format rdb")));
}
