//! The append-only files of real servers.

use super::redis_server::Source;
use crate::redis::engine::{cluster, fields, run};
use outboard_sim::random::Random;
use outboard_tests::{Redis, RedisServer, Reply, wait_for};

const KEYS: u64 = 12;
/// `@` stands for a random key, and `#` for a random digit.
const COMMANDS: &str = "SET @ #|APPEND @ \"#\r\n|INCR @|RPUSH @ a #|LPOP @|HSET @ f# #|SADD @ #|SPOP @|ZADD @ # m#|\
    XADD @ * n #|XGROUP CREATE @ g 0|XREADGROUP GROUP g ana COUNT 1 STREAMS @ >|RENAME @ @|DEL @|MOVE @ 1|SELECT 1|\
    SELECT 0|EXPIRE @ 9000#|EXPIRE @ 900#|EXPIRE @ 900# GT|PERSIST @|EVAL redis.call('incr',KEYS[1]) 1 @";

fn write_randomly(client: &mut Redis, random: &mut Random) {
    let commands: Vec<&str> = COMMANDS.split('|').collect();
    for _ in 0..300 {
        let line = *random.pick(&commands);
        let fill = |word: &str| match word {
            "@" => format!("k{}", random.below(KEYS)),
            _ => word.replace('#', &random.below(9).to_string()),
        };
        client.call(line.split(' ').map(fill));
    }
    run(client, "SELECT 0");
}

/// The type, the expiry and the value of every key.
fn observe(client: &mut Redis) -> Vec<(String, [Reply; 3])> {
    let mut observed = Vec::new();
    for database in [1, 0] {
        run(client, &format!("SELECT {database}"));
        for key in (0..KEYS).map(|number| format!("k{number}")).chain(["renewed", "moved", "gone"].map(From::from)) {
            let kind = run(client, &format!("TYPE {key}"));
            let reads = [
                ("list", "LRANGE @ 0 -1"),
                ("hash", "HMGET @ f0 f1 f2 f3 f4 f5 f6 f7 f8"),
                ("set", "SORT @"),
                ("zset", "ZRANGE @ 0 -1 WITHSCORES"),
                ("stream", "XRANGE @ - +"),
            ];
            let read = reads.iter().find(|(name, _)| kind == Reply::Simple((*name).into())).map_or("GET @", |it| it.1);
            let [expiry, value] = ["PEXPIRETIME @", read].map(|line| run(client, &line.replace('@', &key)));
            observed.push((format!("{key} in {database}"), [kind, expiry, value]));
        }
    }
    observed
}

#[test]
#[ignore = "needs outside programs"]
fn outside_an_append_only_file_leads_to_the_keys_of_its_server() {
    let cluster = cluster(1);
    let client = &mut cluster.redis_client(1);
    for (seed, program) in RedisServer::programs().iter().enumerate() {
        let preamble = if seed % 2 == 0 { "yes" } else { "no" };
        let settings = ["--appendonly", "yes", "--appendfsync", "always", "--aof-use-rdb-preamble", preamble];
        let mut server = Source::start(program, &settings);
        let random = &mut Random::new(seed as u64);
        write_randomly(&mut server.client, random);

        // The first expiries have passed when the file is imported, and only one key has gone with them.
        server.run("SET renewed a PX 1000; RPUSH moving a; PEXPIRE moving 1000; RPUSH gone a; PEXPIRE gone 1000");
        server.run("BGREWRITEAOF");
        wait_for("the rewrite", || {
            let persistence = fields(&mut server.client, "persistence");
            ["aof_rewrite_in_progress", "aof_rewrite_scheduled"].iter().all(|it| persistence[*it] == "0").then_some(())
        });
        server.run("PEXPIRE renewed 1000; EXPIRE renewed 90000 GT; RPUSH gone b; RPUSH moving b");
        server.client.call(["RENAME", "moving", "moved"]);
        server.run("PERSIST moved; PEXPIRE gone 1000");
        write_randomly(&mut server.client, random);
        wait_for("the expiry", || (run(&mut server.client, "EXISTS gone") == Reply::Integer(0)).then_some(()));

        let directory = server.folder().join("appendonlydir").display().to_string();
        run(client, "FLUSHALL");
        cluster.run(["import", &directory]).ok();
        let expected = observe(&mut server.client);
        assert_eq!(observe(client), expected, "{program}");

        // A second import either replaces all keys, or is refused.
        cluster.run(["import", &directory]);
        assert_eq!(observe(client), expected, "{program}");
    }
}
