//! If the reply to a pop is lost, its returns restore what it has taken.

use outboard_sdk::testing::TestEngine;

const CONTENTS: [&str; 3] = ["LRANGE list 0 -1", "ZRANGE zset 0 -1 WITHSCORES", "SORT set ALPHA"];
const EXPIRIES: [&str; 3] = ["PEXPIRETIME list", "PEXPIRETIME zset", "PEXPIRETIME set"];

/// As the schedulers of Sidekiq and Huey do it.
const TAKE_DUE: &str = "local due = redis.call('zrange', 'zset', '-inf', 1, 'byscore', 'limit', 0, 1) \
    if due[1] then redis.call('zrem', 'zset', due[1]) return due[1] end";
const TAKE_ALL_DUE: &str = "local due = redis.call('zrangebyscore', 'zset', '-inf', 9) \
    if redis.call('zremrangebyscore', 'zset', '-inf', 9) == #due then return due end";

fn filled(elements: usize, expires: bool) -> TestEngine {
    let mut engine = crate::harness::engine();
    engine.context_mut().database = 3;
    for number in 0..elements {
        engine.run(&format!("RPUSH list e{number}"));
        engine.run(&format!("ZADD zset {} e{number}", number as f64 / 3.0));
        engine.run(&format!("SADD set e{number}"));
    }
    for key in ["list", "zset", "set"].into_iter().filter(|_| expires) {
        engine.run(&format!("EXPIRE {key} 100"));
    }
    engine
}

fn state(engine: &mut TestEngine) -> Vec<String> {
    CONTENTS.iter().chain(&EXPIRIES).map(|line| engine.run(line)).collect()
}

#[test]
fn every_pop_is_undone() {
    let pops = [
        "LPOP list",
        "RPOP list",
        "LPOP list 3",
        "RPOP list 2100",
        "BLPOP none list 1",
        "BRPOP list 1",
        "LMPOP 2 none list LEFT COUNT 2100",
        "BLMPOP 1 1 list RIGHT COUNT 3",
        "ZPOPMIN zset",
        "ZPOPMAX zset 2100",
        "BZPOPMIN zset 1",
        "BZPOPMAX none zset 1",
        "ZMPOP 1 zset MIN COUNT 3",
        "BZMPOP 1 1 zset MAX",
        "SPOP set",
        "SPOP set 3",
        "SPOP set 2100",
    ];
    let scripts =
        ["return redis.call('lpop', 'list', 2)", "return {redis.call('spop', 'set')}", TAKE_DUE, TAKE_ALL_DUE];
    let commands = pops.map(|line| Vec::from_iter(line.split(' '))).into_iter();
    let commands = Vec::from_iter(commands.chain(scripts.map(|script| vec!["EVAL", script, "0"])));
    for (elements, expires) in [(1, false), (1, true), (5, true), (2_050, true), (2_200, false)] {
        let mut engine = filled(elements, expires);
        let before = state(&mut engine);
        for command in &commands {
            let reply = engine.call(command).expect("the command is valid");
            assert!(reply.contains(&b'e'), "{command:?} has taken nothing");
            engine.lose_reply();
            assert!(state(&mut engine) == before, "{command:?} of {elements} elements");
        }
    }
}

#[test]
fn nothing_goes_back_that_is_stored_elsewhere_or_not_in_the_reply() {
    let scripts = [
        "return redis.call('rpoplpush', 'list', 'active')",
        "local job = redis.call('lpop', 'list') redis.call('zadd', 'reserved', 1, job) return job",
        "local job = redis.call('lpop', 'list') redis.call('rpush', 'active', 'other', job) return job",
        "redis.call('lpop', 'list') return 1",
    ];
    for script in scripts {
        let mut engine = filled(1, false);
        engine.call(&["EVAL", script, "0"]).expect("the script is valid");
        engine.lose_reply();
        assert_eq!(engine.call(&["EXISTS", "list"]), Ok(b":0\r\n".to_vec()), "{script}");
    }
}

/// Whether the job goes back if the reply is lost. The script has popped it into `job`, or has only read it.
fn goes_back(job: &str, begin: &str, rest: &str) -> bool {
    let mut engine = crate::harness::engine();
    engine.call(&["ZADD", "due", "1", job]).expect("the command is valid");
    engine.call(&["EVAL", &format!("local job = {begin}[1] {rest}"), "0", "worker"]).expect("the script is valid");
    engine.lose_reply();
    engine.call(&["EXISTS", "due"]) == Ok(b":1\r\n".to_vec())
}

const POP: &str = "redis.call('zpopmin', 'due')";

#[test]
fn a_job_goes_back_whatever_else_its_script_stores() {
    let others = [
        "redis.call('lpush', 'log', 'took a job') return job",
        "redis.call('zadd', 'heartbeats', 7, ARGV[1]) return {job, ARGV[1]}",
        "local at = redis.call('time')[1] redis.call('rpush', 'times', at) return {job, at}",
        "redis.call('rpush', 'log', cjson.encode({worker = ARGV[1]})) return job",
        "redis.call('hincrby', 'attempts', job, 1) return job",
        "redis.call('set', 'worker:7', 7, 'ex', 7) return job",
        "redis.call('hset', 'job:' .. job, 'state', 'active') redis.call('del', 'lock:' .. job) return job",
    ];
    for rest in others {
        assert!(["7", "name", r#"{"id":7}"#].into_iter().all(|job| goes_back(job, POP, rest)), "{rest}");
    }
}

#[test]
fn what_laravel_reserves_and_bullmq_cleans_up_does_not_go_back() {
    let reserve = "local copy = cjson.decode(job) copy.attempts = 1 copy = cjson.encode(copy) \
        redis.call('zadd', 'reserved', 90, copy) return {job, copy}";
    assert!(!goes_back(r#"{"attempts":0}"#, POP, reserve));
    let clean = "redis.call('del', 'bull:mail:' .. job) redis.call('zrem', 'due', job) return {job}";
    assert!(!goes_back("repeat:daily:7", "redis.call('zrange', 'due', 0, 9)", clean));
}
