//! Random writes with short expiries, while the cluster lags now and then. `SEED` repeats a run.

use super::super::follow::{follow, switch};
use super::super::redis_server::Source;
use super::view::{assert_equal, items, text, wait_until_equal};
use super::{eval, lagging, now_ms, wait_until};
use crate::redis::engine::{cluster, run as call};
use outboard_sim::random::Random;
use outboard_tests::{Redis, RedisServer, Reply, wait_for};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// No short time to live is longer, in milliseconds.
const SHORT_MS_MAX: u64 = 400;
/// A word is chosen among those that `|` divides, and `_` in it is a space. `#9` is a number below
/// 9. `TTL` is a time in milliseconds, `ID` an id of the stream, and `DUMP` the payload of the
/// second word. The keys that begin with `big` are large.
const WRITES: &[&str] = &[
    "SET s#4 #9 |NX|XX|IFEQ_#9|IFNE_#9 |KEEPTTL|PX_TTL",
    "INCR|DECR|GETDEL|DELEX s#4",
    "INCRBYFLOAT|APPEND|GETSET|DELIFEQ s#4 #9",
    "DELEX s#4 IFEQ|IFNE #9",
    "GETEX s#4 PERSIST|PX_TTL",
    "MSETEX 2 s#4 #9 s#4 #9 |NX|XX |KEEPTTL|PX_TTL",
    "INCREX s#4 BYINT #9 |PERSIST|PX_TTL|PX_TTL_ENX",
    "BITOP AND|XOR|DIFF|DIFF1|ANDOR|ONE s#4 s#4 s#4",
    "SETBIT bigb #3000000 #2",
    "SETRANGE|BITFIELD bigb #300000_#9|INCRBY_u8_#3000000_1",
    "APPEND bigb #9",
    "PFADD p#2 #99",
    "PFMERGE p#2 p#2",
    "HSET|HSETNX|HINCRBY|HINCRBYFLOAT h#3|bigh f#6|f#1500 #9",
    "HDEL h#3|bigh f#6|f#1500",
    "HPEXPIRE h#3|bigh TTL |||NX|XX|GT|LT FIELDS 2 f#6 f#6",
    "HPERSIST|HGETDEL h#3|bigh FIELDS 1 f#6",
    "HGETEX h#3|bigh PERSIST|PX_TTL FIELDS 2 f#6 f#6",
    "HSETEX h#3|bigh ||FNX|FXX|NX|XX |KEEPTTL|PX_TTL FIELDS 1 f#6 #9",
    "LPUSH|RPUSH|RPUSHX l#3|bigl #9 #9",
    "LPOP|RPOP l#3|bigl |2",
    "LMOVE l#3|bigl l#3|bigl LEFT|RIGHT LEFT|RIGHT",
    "LSET|LREM l#3|bigl 1|-1 #9",
    "LINSERT l#3|bigl BEFORE|AFTER #9 #9",
    "LTRIM l#3|bigl 1 -2",
    "SORT l#3 STORE l#3",
    "SADD|SADD|SREM t#3|bigt m#6 m#1500",
    "SPOP t#3|bigt",
    "SMOVE t#3|bigt t#3|bigt m#6",
    "SUNIONSTORE|SINTERSTORE|SDIFFSTORE t#3 t#3 t#3",
    "ZADD z#3|bigz ||GT|NX|XX #99 m#6 #99.5 m#1500",
    "ZINCRBY z#3|bigz 0.#9 m#6",
    "ZPOPMIN|ZPOPMAX z#3|bigz",
    "ZREMRANGEBYRANK z#3|bigz 1 1",
    "ZUNIONSTORE|ZINTERSTORE z#3 2 z#3 z#3|t#3",
    "ZRANGESTORE z#3 z#3|bigz 0 3",
    "XADD x#2|bigx |||IDMP_p_#9|IDMPAUTO_p * a #9",
    "XADD x#2 |ACKED|DELREF|KEEPREF MAXLEN |~ #30 * a #9",
    "XTRIM x#2 MAXLEN #30 |ACKED|DELREF|KEEPREF",
    "XGROUP CREATE x#2|bigx g#2 0|$ MKSTREAM",
    "XREADGROUP GROUP g#2 c#3 COUNT 3 |||NOACK|CLAIM_#50 STREAMS x#2|bigx >",
    "XREADGROUP GROUP g#2 c#9 COUNT 2 STREAMS x#2 0",
    "XAUTOCLAIM x#2|bigx g#2 c#3 0 0 COUNT 2",
    "XCLAIM x#2|bigx g#2 c#3 0 ID",
    "XACK x#2|bigx g#2 ID",
    "XDEL x#2|bigx ID",
    "XDELEX x#2|bigx |ACKED|DELREF|KEEPREF IDS 1 ID",
    "XACKDEL x#2|bigx g#2 |ACKED|DELREF|KEEPREF IDS 1 ID",
    "XNACK x#2|bigx g#2 SILENT|FAIL|FATAL IDS 1 ID",
    "PEXPIRE s#4|h#3|l#3|t#3|z#3|x#2|p#2 TTL |||NX|XX|GT|LT",
    "PEXPIRE s#4|h#3|l#3|t#3|z#3 TTL",
    "PERSIST|PERSIST|DEL s#4|h#3|l#3|t#3|z#3|x#2",
    "PEXPIRE bigb|bigh|bigl|bigt|bigz|bigx 900000",
    "RENAME|RENAMENX|COPY s#4_s#4|h#3_h#3|l#3_l#3|z#3_z#3|x#2_x#2",
    "COPY s#4_s#4|h#3_h#3|t#3_t#3 DB #2 REPLACE",
    "MOVE s#4|h#3|l#3 #2",
    "RESTORE s#4|h#3|z#3 0|TTL DUMP REPLACE",
    "SELECT 0|0|0|1",
];
const FILL: &str = "for n = 1, 1500 do \
    call('HSET', 'bigh', 'f' .. n, n) call('SADD', 'bigt', 'm' .. n) call('ZADD', 'bigz', n, 'm' .. n) \
    call('RPUSH', 'bigl', n) call('XADD', 'bigx', '*', 'n', n) end call('SETRANGE', 'bigb', 400000, 'end') \
    for n = 0, 1 do call('XGROUP', 'CREATE', 'bigx', 'g' .. n, 0) \
    for c = 0, 2 do call('XGROUP', 'CREATECONSUMER', 'bigx', 'g' .. n, 'c' .. c) end end";

fn expand(template: &str, random: &mut Random) -> Vec<String> {
    let choose = |word: &str| random.pick(&word.split('|').collect::<Vec<_>>()).replace('_', " ");
    let chosen = template.split(' ').map(choose).collect::<Vec<_>>().join(" ");
    let fill = |word: &str| match word.split_once('#') {
        Some((start, rest)) => {
            let (bound, end) = rest.split_at(rest.find('.').unwrap_or(rest.len()));
            format!("{start}{}{end}", random.below(bound.parse().expect("a bound follows")))
        }
        None if word == "TTL" => if random.percent(60) { random.between(1, SHORT_MS_MAX) } else { 900_000 }.to_string(),
        None => word.to_owned(),
    };
    chosen.split_whitespace().map(fill).collect()
}

/// Sends a random write, which the server may refuse. Fails when the connection is closed.
fn write(client: &mut Redis, random: &mut Random) -> std::io::Result<()> {
    let template = *random.pick(WRITES);
    let words = expand(template, random);
    let mut command: Vec<Vec<u8>> = Vec::new();
    for word in &words {
        command.push(match word.as_str() {
            "DUMP" => {
                if let Reply::Bulk(payload) = client.try_call(["DUMP", &words[1]])? {
                    payload
                } else {
                    vec![]
                }
            }
            "ID" => {
                let group = format!("g{}", random.below(2));
                let mut rows = items(client.try_call(["XPENDING", &words[1], &group, "-", "+", "9"])?);
                rows.push(Reply::Array(vec![Reply::bulk("1-1")]));
                text(&items(random.pick(&rows).clone())[0]).into()
            }
            word => word.into(),
        });
    }
    client.try_call(command).map(drop)
}

/// A client that writes until it is dropped.
struct Writer {
    socket: std::net::TcpStream,
    count: Arc<AtomicU64>,
    is_resting: Arc<AtomicBool>,
}

impl Writer {
    fn start(server: &Source, seed: u64) -> Writer {
        let (mut client, mut random) = (Redis::connect(server.address).expect("it listens"), Random::new(seed));
        let socket = client.socket().try_clone().expect("a socket can be shared");
        let writer = Writer { socket, count: Arc::default(), is_resting: Arc::default() };
        let (count, is_resting) = (writer.count.clone(), writer.is_resting.clone());
        std::thread::spawn(move || {
            while is_resting.load(Ordering::Relaxed) || write(&mut client, &mut random).is_ok() {
                if count.fetch_add(1, Ordering::Relaxed).is_multiple_of(2) {
                    std::thread::sleep(Duration::from_millis(1));
                }
            }
        });
        writer
    }

    fn wait_for(&self, writes: u64) {
        let goal = self.count.load(Ordering::Relaxed) + writes;
        wait_for("further writes", || (self.count.load(Ordering::Relaxed) >= goal).then_some(()));
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.is_resting.store(false, Ordering::Relaxed);
        // The server may have closed it already.
        self.socket.shutdown(std::net::Shutdown::Both).ok();
    }
}

fn move_while_writing(program: &str) {
    let seed = std::env::var("SEED").map_or(52, |seed| seed.parse().expect("SEED is a number"));
    let (mut server, cluster) = (Source::start(program, &[]), cluster(1));
    let mut client = cluster.redis_client(1);
    eval(&mut server, FILL);
    let writer = Writer::start(&server, seed);
    writer.wait_for(500);
    let import = follow(&cluster, &server.url(), &[]);
    for round in 0..3 {
        writer.wait_for(500);
        lagging(&import, now_ms() + 2 * SHORT_MS_MAX, || {
            writer.wait_for(500);
            (round > 0).then(|| assert_eq!(call(&mut server.client, "SWAPDB 0 1"), Reply::ok()));
        });
    }
    writer.is_resting.store(true, Ordering::Relaxed);
    wait_until_equal(&mut server.client, &mut client);

    writer.is_resting.store(false, Ordering::Relaxed);
    lagging(&import, now_ms() + 2 * SHORT_MS_MAX, || writer.wait_for(500));
    let (_, result) = switch(import);
    wait_until(now_ms() + SHORT_MS_MAX);
    assert_equal(&mut server.client, &mut client, &format!("seed {seed}: {result}"));
    assert!(!result.stderr.contains("the engine lacks it"), "{result}");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_writes_at_redis_8_leave_the_same_content() {
    move_while_writing(&RedisServer::newer_program());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_writes_at_valkey_9_leave_the_same_content() {
    move_while_writing(&RedisServer::valkey_program());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_writes_at_redis_7_leave_the_same_content() {
    RedisServer::programs().iter().for_each(|program| move_while_writing(program));
}
