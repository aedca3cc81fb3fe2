//! Engines that extend `redis`. `engines/kv/tests/kv/extending` tests their layouts.

#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod mailer;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod probe;
#[allow(unreachable_pub, missing_docs, reason = "an engine is a crate of its own")]
mod visits;

use outboard_sdk::guest::ExportedEngine;
use outboard_sdk::testing::{continue_script, run_script};

#[test]
fn every_engine_has_a_table_0_that_no_command_of_redis_touches() {
    run_script(
        &probe::ENGINE,
        r#"
        SET a 1          => OK
        VISIT a          => (integer) 1
        MARK a x         => OK
        RUN VISIT a      => (integer) 2
        GET a            => "1"
        ZSCORE popular a => (double) 2
        SWAPDB 0 1       => OK
        DBSIZE           => (integer) 0
        FLUSHALL         => OK
        .select 5
        VISIT a          => (integer) 3
        KEYS *           => 1) "popular"
        MARKED a         => (true)
    "#,
    );
}

#[test]
fn an_extension_keeps_its_commands_whose_names_redis_got_later() {
    run_script(
        &mailer::ENGINE,
        r#"
        DIGEST ana                                   => (integer) 1
        EVAL "return redis.call('digest', 'bob')" 0  => (integer) 2
        XNACK COUNT                                  => (integer) 2
        SET lock a                                   => OK
        DELIFEQ lock a                               => (integer) 1
    "#,
    );
}

#[test]
fn key_patterns_bind_the_declared_keys_of_an_extension_and_its_calls() {
    let mut engine = run_script(
        &probe::ENGINE,
        "
        HOUSEKEEPING-PATTERNS a* MARK a 1 b 2     => (error) NOPERM No permissions to access a key
        HOUSEKEEPING-PATTERNS a* MARK a 1         => OK
        HOUSEKEEPING-PATTERNS_RO b* MARKED a      => (error) NOPERM No permissions to access a key
        HOUSEKEEPING-PATTERNS a* VISIT a          => (error) NOPERM No permissions to access a key
        HOUSEKEEPING-PATTERNS 'a* popular' VISIT a => (integer) 1
    ",
    );
    for line in ["RUN GET a", "REFUSE"] {
        assert!(engine.run(&format!("HOUSEKEEPING-PATTERNS a* {line}")).contains("cannot be limited"), "{line}");
    }
}

#[test]
fn the_flags_and_the_layout_of_the_base_are_kept() {
    assert_eq!((<probe::ENGINE>::DATABASES, <probe::ENGINE>::REPORTS_KEYS), (16, true));
    assert_eq!(probe::ENGINE.layout.to_string(), "redis/1+visits/1+probe/1");
}

#[test]
fn a_write_to_an_own_table_changes_the_keys_among_the_arguments() {
    let mut engine = run_script(&probe::ENGINE, "MARK a 1 b 2 => OK");
    assert_eq!(engine.tables().changed(), [b"a", b"b"]);
    engine.run("RUN SET c 1");
    assert!(engine.tables().changed().is_empty());
    assert!(engine.tables().effects().events.contains(&(0, "set".to_owned(), b"c".to_vec())));
}

#[test]
fn the_typed_functions_return_what_their_commands_do() {
    let mut engine = run_script(&probe::ENGINE, "FUNCTIONS => OK");
    engine.context_mut().protocol = outboard_sdk::Protocol::Resp2;
    continue_script(&mut engine, "FLUSHALL => OK \n FUNCTIONS => OK");
}

#[test]
fn a_call_fails_with_the_error_of_its_command_and_never_waits() {
    let engine = run_script(
        &probe::ENGINE,
        "
        SET a x       => OK
        EVALUATE a    => (error) ERR GET has returned a string that does not fit the type core::option::Option<i64>
        RUN LPUSH a 1 => (error) WRONGTYPE Operation against a key holding the wrong kind of value
        RUN GET       => (error) ERR wrong number of arguments for 'get' command
        RUN BLPOP l 0 => (nil)
    ",
    );
    assert_eq!(engine.tables().effects().wait(), None);
}

#[test]
fn each_call_has_its_own_random_numbers() {
    run_script(&probe::ENGINE, "SADD s a b => (integer) 2 \n DRAWS s => (integer) 2");
}

#[test]
fn scripts_call_the_commands_of_extensions() {
    run_script(
        &probe::ENGINE,
        r#"
        EVAL "return redis.call('visit', 'a') + redis.call('visit', 'a')" 0 => (integer) 3
        SET n 7                                                 => OK
        EVAL_RO "return redis.call('evaluate', 'n')" 0          => (integer) 7
        EVAL_RO "return redis.call('marked', 'n')" 0            => (integer) 0
        EVAL_RO "return redis.pcall('visit', 'a')" 0            => (error) ERR Write commands are not allowed from read-only scripts.
        EVAL "return redis.pcall('run', 'eval', 'return', 0)" 0 => (error) ERR a command that a script has called cannot run a script
        RUN EVAL "return redis.call('visit', 'a')" 0            => (integer) 3
    "#,
    );
}

#[test]
fn a_script_cannot_keep_the_writes_of_a_command_that_has_failed() {
    for keeps_going in [false, true] {
        let mut engine = run_script(&probe::ENGINE, "");
        engine.context_mut().keeps_going = keeps_going;
        continue_script(
            &mut engine,
            r#"
            EVAL "redis.pcall('refuse') return 1" 0                                  => (integer) 1
            EVAL "redis.pcall('refuse', 'n') redis.pcall('visit', 'a') return 1" 0   => (error) REFUSED on purpose
            EVAL "redis.call('refuse', 'n')" 0                                       => (error) REFUSED on purpose
            DBSIZE                                                                   => (integer) 0
        "#,
        );
    }
}

#[test]
fn a_script_continues_if_a_failed_command_has_only_removed_expired_data() {
    let cases = [
        ("SET k v PX 10", "'lset', 'k', 0, 'v'"),
        ("HSETEX k PX 10 FIELDS 1 f v", "'lset', 'k', 0, 'v'"),
        ("HSET k kept v; HSETEX k PX 10 FIELDS 1 f v", "'hdel', 'k', 'f'"),
        // Only some commands sweep other keys, their parts, and fields.
        ("SET k v PX 10", "'del', 'other'"),
        ("SETBIT k 10000000 1; DEL k", "'del', 'other'"),
        ("HSET k kept v; HSETEX k PX 10 FIELDS 1 f v", "'hpexpire', 'other', 10, 'fields', 1, 'f'"),
    ];
    let failing = cases.into_iter().filter(|(setup, call)| {
        let mut engine = run_script(&probe::ENGINE, "");
        setup.split("; ").for_each(|line| assert!(!engine.run(line).contains("error"), "{line}"));
        engine.advance_ms(20);
        let script = format!("for i = 1, 500 do redis.pcall('regret', {call}) end return redis.call('incr', 'n')");
        engine.run(&format!("EVAL \"{script}\" 0")) != "(integer) 1"
    });
    assert_eq!(failing.collect::<Vec<_>>(), []);
}

#[test]
fn an_expiry_hides_no_write_of_a_failed_command() {
    run_script(
        &probe::ENGINE,
        r#"
        SET a 1                                                  => OK
        SET k 1 PX 10                                            => OK
        .wait 20
        EVAL "redis.pcall('regret', 'del', 'a', 'k') return 1" 0 => (error) REFUSED on purpose
        EVAL "redis.pcall('regret', 'del', 'k', 'a') return 1" 0 => (error) REFUSED on purpose
        GET a                                                    => "1"
    "#,
    );
}

#[test]
fn housekeeping_runs_in_both_engines() {
    let mut engine = run_script(&probe::ENGINE, "HOUSEKEEPING-DUE => (nil) \n SET k v PX 5000 => OK");
    let of_redis = engine.run("HOUSEKEEPING-DUE");
    engine.run("MARK a x");
    assert_eq!(engine.run("HOUSEKEEPING-DUE"), format!("(integer) {}", engine.now_ms() + 1000));
    engine.advance_ms(1000);
    assert_eq!(engine.run("HOUSEKEEPING"), of_redis);
    engine.advance_ms(5000);
    continue_script(&mut engine, "HOUSEKEEPING => (nil) \n MARKED a => (false) \n DBSIZE => (integer) 0");
}

#[test]
fn scripts_schedule_timers_and_timers_run_scripts() {
    let script = r#"
        .select 3
        EVAL "return redis.call('later', 'incr', 'n')" 0      => OK
        LATER EVAL "return redis.call('incr', 'n')" 0         => OK
        .sleep 1
        GET n                                                 => "2"
        LATER EVAL "redis.call('incr', 'n') error('stop')" 0  => OK
        .wait 1
    "#;
    let mut engine = run_script(&probe::ENGINE, script);
    assert!(engine.run(r#"EVAL "return redis.call('later', 'mark')" 0"#).contains("wrong number of arguments"));
    assert!(engine.run("HOUSEKEEPING-TIMERS PENDING 9 1").starts_with("(error)"));
    assert_eq!(engine.run("GET n"), r#""2""#);
}
