//! Keys whose type a module defines.

mod changes;
#[allow(unreachable_pub, missing_docs, reason = "a module is a crate of its own")]
mod notes;
mod random;
mod steps;
mod stored;
mod transfer;
#[allow(unreachable_pub, missing_docs, reason = "a module is a crate of its own")]
mod versions;

use outboard_sdk::testing::{continue_script, run_script};

use crate::harness::assert_nothing_is_left;

const WRONG_TYPE: &str = "(error) WRONGTYPE Operation against a key holding the wrong kind of value";

#[test]
fn a_key_has_the_name_of_its_type_and_no_other_type_takes_it() {
    let mut engine = run_script(
        &notes::ENGINE,
        r#"
        NOTE.SET n text       => OK
        FILE f a 1            => (integer) 1
        SET s text            => OK
        RPUSH l n             => (integer) 1
        TYPE n                => Note-RL_1
        OBJECT ENCODING f     => "raw"
        SCAN 0 TYPE note-rl_1 => 1) "0"
                               | 2) 1) "n"
        MGET n                => 1) (nil)
        SORT l ALPHA GET *    => 1) (nil)
    "#,
    );
    let of_redis =
        "GET n;APPEND n x;INCR n;SETBIT n 0 1;PFADD n x;LPUSH n x;HGET f a;SADD n x;ZUNION 1 n;XLEN n;SORT n";
    let of_module = "NOTE.GET f;NOTE.SET f x;NOTE.SET s x;NOTE.APPEND f x;NOTE.DEL f;NOTE.EXISTS s;FILE n a 1;LIST n a";
    for line in of_redis.split(';').chain(of_module.split(';')) {
        assert_eq!(engine.run(line), WRONG_TYPE, "{line}");
    }
}

#[test]
fn scripts_and_key_patterns_apply_to_the_commands_of_a_type() {
    run_script(
        &notes::ENGINE,
        r#"
        EVAL "redis.call('note.set', 'n', 'x') return redis.call('type', 'n')" 0 => Note-RL_1
        HOUSEKEEPING-PATTERNS a* NOTE.SET n y   => (error) NOPERM No permissions to access a key
        HOUSEKEEPING-PATTERNS_RO a* NOTE.GET n  => (error) NOPERM No permissions to access a key
        HOUSEKEEPING-PATTERNS a* FILE a1 name 1 => (integer) 1
        HOUSEKEEPING-PATTERNS a* FLUSHDB        => OK
        KEYS *                                  => 1) "n"
    "#,
    );
}

#[test]
fn a_type_that_differs_from_the_declared_one_neither_writes_nor_misreads() {
    let unreadable = "(error) ERR another version of its module has written this folder, in an encoding \
        300 that this engine does not read";
    let mut engine = run_script(
        &notes::ENGINE,
        "FILE f a 1 => (integer) 1
         STRAY x undeclared => (error) ERR the engine does not declare the type stray; add it to `key_types`",
    );
    assert_eq!([engine.run("STRAY x write"), engine.run("STRAY f read")], [unreadable; 2]);
}

#[test]
fn a_value_grows_beyond_17_mib_and_shrinks_without_leaving_records() {
    let mut engine = run_script(
        &notes::ENGINE,
        "
        .limits full
        NOTE.APPEND n x 1048576  => (integer) 1048576
        PEXPIRE n 900            => (integer) 1
        NOTE.APPEND n y          => (integer) 1048577
        NOTE.APPEND n z 16777216 => (integer) 17825793
        NOTE.APPEND n zz 125304832 => (error) ERR value is too long: one of the type Note-RL_1 has at most 256 MiB
        COPY n copy              => (integer) 1
        MEMORY USAGE copy        => (integer) 17825868
        NOTE.SET n short         => OK
        PTTL n                   => (integer) 900
    ",
    );
    let expected = [b"$17825793\r\n", &b"x".repeat(1 << 20)[..], b"y", &b"z".repeat(16 << 20), b"\r\n"].concat();
    assert!(engine.call(&["NOTE.GET", "copy"]) == Ok(expected));
    let too_long = Err("ERR a part of a value has at most 1 MiB, and its name 1 KiB".to_owned());
    assert_eq!(engine.call(&["FILE", "f", "a", &"x".repeat((1 << 20) + 1)]), too_long);
    assert_eq!(engine.call(&["FILE", "f", &"x".repeat(1025), "a"]), too_long);
    assert_nothing_is_left(&mut engine);
}

#[test]
fn memory_usage_follows_the_parts() {
    let mut engine = run_script(&notes::ENGINE, "FILE f a '' => (integer) 1");
    let mut usage_after = |line: &str| {
        engine.run(line);
        engine.run("MEMORY USAGE f").trim_start_matches("(integer) ").parse::<u64>().expect("a number")
    };
    let usages = ["TYPE f", "FILE f a 123 bb 45", "FILE f bb 4", "UNFILE f bb cc"].map(&mut usage_after);
    assert_eq!(usages.map(|usage| usage - usages[0]), [0, 7, 6, 3]);
}

#[test]
fn redis_alone_keeps_copies_and_expires_the_keys_of_a_module() {
    let mut engine = run_script(&redis_engine::ENGINE, "SET s 1 => OK");
    engine.upgrade(&notes::ENGINE);
    assert!(engine.tables().reported_layouts().is_empty());
    continue_script(&mut engine, "FILE f a 1 => (integer) 1\nNOTE.SET n text => OK");
    assert_eq!(engine.tables().reported_layouts().iter().map(ToString::to_string).collect::<Vec<_>>(), ["redis/3"]);
    engine.rollback();
    continue_script(
        &mut engine,
        "
        TYPE f        => folder
        COPY f g      => (integer) 1
        RENAME n m    => OK
        PEXPIRE f 500 => (integer) 1
        .sleep 501
        DBSIZE        => (integer) 3
    ",
    );
    engine.upgrade(&notes::ENGINE);
    continue_script(&mut engine, "NOTE.GET m => \"text\"\nFILE g a 2 b 2 => (integer) 1");
    assert_nothing_is_left(&mut engine);
}

#[test]
#[should_panic(expected = "the layout kv/1 cannot hold the key \"n\", which has the type Note-RL_1")]
fn a_conversion_to_kv_refuses_the_key_of_a_module() {
    let mut engine = run_script(&notes::ENGINE, "NOTE.SET n text => OK");
    engine.upgrade(&redis_engine::ENGINE);
    engine.upgrade(&kv::ENGINE);
}
