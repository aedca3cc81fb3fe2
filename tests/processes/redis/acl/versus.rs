//! Random rules, compared with redis-server.

use super::{MANAGER, boss, create_boss, field, items, ok, text};
use crate::redis::engine::{cluster, run};
use outboard_raft::SplitMix64;
use outboard_tests::{Redis, RedisServer, Reply};
use std::collections::BTreeSet;

const WORDS: &str = "on on on off nopass resetpass >a >b <a <b reset ~a* ~b* ~* %R~a* %W~a* %W~b* %R~* %RW~c resetkeys allkeys &a* &news &* \
    resetchannels +@all +@all -@all allcommands nocommands +@nothing -@dangerus +nothing -flushal -config|sett -debug nonsense #12 \
    +get -get +config -config|get +xinfo|stream -xinfo +info -ping +publish +eval +client|id -client +object";

/// Commands with keys or channels. Scripts can call those before the first blocking one.
const LINES: &str = "GET a1,SET b1 v,MSET a1 v b1 v,HGET a2 f,SORT c,SET a1 v GET,STRLEN b1,COPY a1 b1,RENAME a1 b1,ZUNIONSTORE a3 1 b3,OBJECT ENCODING a1,\
    XINFO STREAM a4,PFCOUNT a5,TOUCH a1,PING,TIME,ECHO x,SELECT 0,BLPOP a6 b6 1,PUBLISH news x,SPUBLISH a1 x,\
    SUBSCRIBE a1 news,WATCH a1 b1,EVAL x 1 b1";

fn names(client: &mut Redis, line: &str) -> BTreeSet<String> {
    items(run(client, line)).iter().map(text).collect()
}

/// Returns a command with as few arguments as it takes.
fn call_of(name: &str, client: &mut Redis) -> String {
    let info = items(items(run(client, &format!("COMMAND INFO {name}"))).remove(0));
    let Reply::Integer(arity) = info[1] else { panic!("{name} has no arity") };
    name.replace('|', " ") + &" 1".repeat(arity.unsigned_abs() as usize - name.split('|').count())
}

fn is_denied(reply: &Reply) -> bool {
    matches!(reply, Reply::Bulk(text) if text.ends_with(b"' command"))
}

#[test]
#[ignore = "needs outside programs"]
fn outside_random_rules_allow_what_they_allow_in_redis() {
    let server = RedisServer::start(&RedisServer::newer_program(), &[]);
    let mut theirs = Redis::connect(server.address()).expect("it listens");
    ok(&mut theirs, &format!("ACL SETUSER default {MANAGER}"));
    let cluster = cluster(1);
    create_boss(&cluster);
    let mut ours = boss(&cluster, 1);

    let common = &names(&mut ours, "COMMAND LIST") & &names(&mut theirs, "COMMAND LIST");
    let categories = items(run(&mut ours, "ACL CAT")).iter().map(text).collect::<Vec<_>>();
    assert_eq!(run(&mut ours, "ACL CAT"), run(&mut theirs, "ACL CAT"));
    for line in categories.iter().map(|category| format!("ACL CAT {category}")) {
        assert_eq!(&names(&mut ours, &line) & &common, &names(&mut theirs, &line) & &common, "{line}");
    }
    // Only these need a rule with their own name.
    let is_compared = |name: &&String| {
        !matches!(name.as_str(), "acl|setuser" | "acl|deluser") && !common.contains(&format!("{name}|help"))
    };
    let calls: Vec<String> = common.iter().filter(is_compared).map(|name| call_of(name, &mut theirs)).collect();
    assert!(calls.len() > 300);

    let mut words: Vec<String> = WORDS.split(' ').map(str::to_owned).collect();
    words.extend(categories.iter().flat_map(|name| [format!("+@{name}"), format!("-@{name}")]));
    let mut random = SplitMix64::new(52);
    let mut below = |bound: usize| random.below(bound as u64) as usize;
    let mut history = Vec::new();
    for round in 0..100_u32 {
        let rules: Vec<&str> = (0..=below(4)).map(|_| &*words[below(words.len())]).collect();
        history.push(format!("ACL SETUSER app {}", rules.join(" ")));
        let mut both = |line: &str| [run(&mut ours, line), run(&mut theirs, line)];
        let [own, other] = both(history.last().expect("just added"));
        assert_eq!(own.is_error(), other.is_error(), "{own:?} {other:?} {history:#?}");
        let [own, other] = both("ACL GETUSER app");
        if other == Reply::Nil {
            continue;
        }
        let facts = |user| (field(user, "keys"), field(user, "channels"), items(field(user, "passwords")).len());
        assert_eq!(facts(&own), facts(&other), "{history:#?}");
        let has_all_keys = field(&own, "keys") == Reply::bulk("~*");
        for line in LINES.split(',').map(|line| format!("ACL DRYRUN app {line}")) {
            let [own, other] = both(&line);
            assert_eq!(own, other, "{line} {history:#?}");
        }
        for call in calls.iter().filter(|_| below(8) == 0) {
            let [own, other] = both(&format!("ACL DRYRUN app {call}")).map(|reply| is_denied(&reply));
            // A user with key patterns lacks the commands that concern all users.
            assert!(own == other || own && !has_all_keys && concerns_all(call), "{call} {history:#?}");
        }
        let mut clients = [cluster.redis(1), server.address()].map(|at| Redis::connect(at).expect("it listens"));
        for password in ["a", "b"] {
            let is_right = |client: &mut Redis| client.call(["AUTH", "app", password]) == Reply::ok();
            let expected = is_right(&mut clients[1]);
            // Each wrong password makes the next one wait longer.
            if expected || round.is_multiple_of(10) {
                assert_eq!(is_right(&mut clients[0]), expected, "{password} {history:#?}");
            }
        }
        let [own, other] = clients.map(denied_calls);
        assert_eq!(own, other, "{history:#?}");
    }
}

fn concerns_all(call: &str) -> bool {
    let names = "acl log,client pause,client unpause,config,latency reset,module load,module unload,slowlog,sync";
    names.split(',').any(|name| call.starts_with(name))
}

/// Returns which calls the scripts of a client are denied.
fn denied_calls(mut client: Redis) -> Vec<bool> {
    let mut outcomes = Vec::new();
    for line in LINES.split(',').take_while(|line| !line.starts_with("BLPOP")) {
        let reply = client.call(["EVAL", "return redis.pcall(unpack(ARGV))", "0"].into_iter().chain(line.split(' ')));
        outcomes.push(reply.is_error_of("NOPERM") || reply.is_error_of("ERR ACL failure"));
    }
    outcomes
}
