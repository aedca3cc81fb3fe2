//! What scripts have gained since Redis 7.2: `server`, `os.clock`, and more commands to call.

use outboard_sdk::testing::continue_script;

use super::{eval, flushed, lines};
use crate::harness::{self, Dice, Step};

/// Returns a script that calls a random command through one of these libraries.
fn random_call(dice: &mut Dice, libraries: &[&str], commands: &str) -> Step {
    let names = [("key", "a|a|b|list"), ("n", "<1..2>|<1..2>|1.5")];
    let (library, protocol) = (dice.pick(libraries), dice.pick(&[2, 3]));
    let source = format!("{library}.setresp({protocol}) return {{{library}.pcall(unpack(ARGV))}}");
    eval(&source).args(dice.step(commands, &names).words)
}

#[test]
#[ignore = "needs outside programs"]
fn outside_scripts_call_the_commands_of_redis_8_as_in_redis() {
    const COMMANDS: &str = "SET,<key>,<n>,IFNE,<n>|DELEX,<key>,IFEQ,<n>|DELEX,<key>,IFEQ|DIGEST,<key>|RPUSH,list,1\
        |MSETEX,2,a,<n>,b,<n>,NX|INCREX,<key>,UBOUND,3|INCREX,<key>,BYFLOAT,<n>|BITOP,ONE,c,a,<key>";
    const FIXED: &str = "
        return {redis.pcall('waitaof', 0, 1, 0), redis.pcall('waitaof', 2, 0, 0), redis.pcall('waitaof', 'x', 0, 0)}
        return {redis.pcall('waitaof', 0, -1, 0), redis.pcall('waitaof', 0, 0, -1), redis.pcall('waitaof', 0, 0, 'x')}
        return redis.call('xread', 'COUNT', 1, 'BLOCK', 0, 'STREAMS', 's', '$')
        return redis.call('xgroup', 'create', 's', 'g', 0, 'mkstream')
        return redis.call('xreadgroup', 'GROUP', 'g', 'c', 'BLOCK', 0, 'STREAMS', 's', '>')
        redis.call('xadd', 's', 1, 'f', 'v') return redis.call('xread', 'BLOCK', 0, 'STREAMS', 's', 0)
        local names = {} for name in pairs(os) do names[#names + 1] = name end return {names, type(os.clock())}
        local names = {} for name in pairs(redis) do names[#names + 1] = name end table.sort(names) return names
        local start = os.clock() while os.clock() - start < 0.001 do end return 1
        os.clock = nil
        return os.time()
    ";
    harness::compare_with_newer(6, |dice| {
        let calls: Vec<Step> = (0..80).map(|_| random_call(dice, &["redis"], COMMANDS)).collect();
        flushed(calls.into_iter().chain(lines(FIXED).map(eval)))
    });
}

#[test]
#[ignore = "needs outside programs"]
fn outside_server_is_the_library_that_valkey_has() {
    const COMMANDS: &str =
        "SET,<key>,<n>|SET,<key>,<n>,IFEQ,<n>|DELIFEQ,<key>,<n>|MSETEX,2,a,<n>,b,<n>,XX|RPUSH,list,1|GET,<key>";
    const SCRIPTS: &str = "
        return {server == redis, rawget(_G, 'server') == redis, server.call == redis.call, server.nothing == nil}
        return {server.SERVER_NAME, redis.SERVER_NAME, type(server.VALKEY_VERSION), type(server.VALKEY_VERSION_NUM)}
        return {server.sha1hex('a'), server.status_reply('FINE'), server.error_reply('NO way'), server.LOG_WARNING}
        return {server.acl_check_cmd('get', 'a'), server.REPL_ALL, (pcall(function() server.call = nil end))}
    ";
    const LIBRARY: &str = "#!lua name=library
        local loading, name = server, server.SERVER_NAME
        local is_same = server == redis
        server.register_function('add', function(keys, args) return server.call('incrby', keys[1], args[1]) end)
        server.register_function{function_name = 'look', flags = {'no-writes'}, callback = function()
            return {is_same, server == redis, loading == server, name, loading.SERVER_NAME, server.SERVER_NAME,
                server.register_function == nil, type(os.clock())}
        end}";
    harness::compare_with_valkey(6, |dice| {
        let mut steps: Vec<Step> = (0..80).map(|_| random_call(dice, &["server", "redis"], COMMANDS)).collect();
        steps.extend(lines(SCRIPTS).map(eval).chain([Step::new(["FUNCTION", "LOAD", LIBRARY])]));
        steps.extend(["FCALL add 1 n 5", "FCALL_RO look 0", "FUNCTION FLUSH"].map(Step::line));
        flushed(steps)
    });
}

#[test]
fn scripts_see_version_7_4_and_a_clock_that_counts_their_calls() {
    let story = r#"
        EVAL "return redis.REDIS_VERSION .. ' ' .. bit.tohex(redis.REDIS_VERSION_NUM)" 0 => "7.4.0 00070400"
        EVAL "return redis.call('info'):match('redis_version:(%S+)')" 0                  => "7.4.0"
        EVAL "return os.clock() .. ' ' .. os.clock()" 0                                  => "1e-05 2e-05"
        EVAL "for i = 1, 99 do redis.call('get', 'k') end return tostring(os.clock())" 0 => "0.001"
    "#;
    continue_script(&mut harness::engine(), story);
}
