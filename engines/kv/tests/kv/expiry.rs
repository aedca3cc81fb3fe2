//! Tests of expiry.

use kv::ENGINE;
use outboard_sdk::testing::{TestEngine, run_script};

#[test]
fn a_key_lives_through_its_last_millisecond() {
    run_script(
        &ENGINE,
        r#"
        SET k v PX 100 => OK
        .wait 100
        GET k          => "v"
        PTTL k         => (integer) 0
        .wait 1
        GET k          => (nil)
        EXISTS k       => (integer) 0
        STRLEN k       => (integer) 0
        TYPE k         => none
        TTL k          => (integer) -2
        KEYS *         => (empty array)
        SCAN 0         =>
            | 1) "0"
            | 2) (empty array)
        # No write has removed the record yet, so it is still counted, as in Redis.
        DBSIZE         => (integer) 1
        DEL k          => (integer) 0
        DBSIZE         => (integer) 0
        "#,
    );
}

#[test]
fn a_write_that_meets_an_expired_key_begins_anew() {
    run_script(
        &ENGINE,
        r#"
        MSET n 7 s old c old x old g old => OK
        PEXPIRE n 10     => (integer) 1
        PEXPIRE s 10     => (integer) 1
        PEXPIRE c 10     => (integer) 1
        PEXPIRE x 10     => (integer) 1
        PEXPIRE g 10     => (integer) 1
        .wait 11
        INCR n           => (integer) 1
        TTL n            => (integer) -1
        APPEND s new     => (integer) 3
        CAS c old new    => (nil)
        SET x new XX     => (nil)
        SET x new NX GET => (nil)
        GET x            => "new"
        SET g new KEEPTTL => OK
        TTL g            => (integer) -1
        DBSIZE           => (integer) 4
        "#,
    );
}

#[test]
fn the_time_to_live_can_be_set_read_and_removed() {
    run_script(
        &ENGINE,
        r#"
        EXPIRE k 10           => (integer) 0
        SET k v               => OK
        TTL k                 => (integer) -1
        PERSIST k             => (integer) 0
        EXPIRE k 10           => (integer) 1
        .wait 400
        TTL k                 => (integer) 10
        PTTL k                => (integer) 9600
        .wait 200
        TTL k                 => (integer) 9
        PERSIST k             => (integer) 1
        PERSIST none          => (integer) 0
        PTTL k                => (integer) -1
        PEXPIRE k 5           => (integer) 1
        .wait 6
        GET k                 => (nil)
        SET k v               => OK
        EXPIRE k 0            => (integer) 1
        EXISTS k              => (integer) 0
        SET k v               => OK
        EXPIRE k -5           => (integer) 1
        DBSIZE                => (integer) 0
        "#,
    );
}

#[test]
fn the_expiry_can_be_set_and_read_as_a_unix_time() {
    run_script(
        &ENGINE,
        r#"
        EXPIRETIME k                => (integer) -2
        SET k v                     => OK
        PEXPIRETIME k               => (integer) -1
        EXPIREAT k 1700000010       => (integer) 1
        PTTL k                      => (integer) 10000
        PEXPIREAT k 1700000010500   => (integer) 1
        EXPIRETIME k                => (integer) 1700000011
        PEXPIRETIME k               => (integer) 1700000010500
        EXPIREAT k 1700000005 GT    => (integer) 0
        PEXPIREAT k 9223372036854775807 => (integer) 1
        PEXPIRETIME k               => (integer) 9223372036854775807
        EXPIRETIME k                => (integer) 9223372036854776
        EXPIREAT k 9223372036854776 => (error) ERR invalid expire time in 'expireat' command
        EXPIREAT k 1700000000       => (integer) 1
        DBSIZE                      => (integer) 0
        "#,
    );
}

#[test]
fn expire_obeys_its_conditions() {
    run_script(
        &ENGINE,
        r#"
        SET k v                        => OK
        EXPIRE k 10 XX                 => (integer) 0
        EXPIRE k 10 GT                 => (integer) 0
        EXPIRE k 10 LT                 => (integer) 1
        EXPIRE k 20 NX                 => (integer) 0
        EXPIRE k 20 LT                 => (integer) 0
        EXPIRE k 20 GT                 => (integer) 1
        EXPIRE k 20 GT                 => (integer) 0
        EXPIRE k 30 XX                 => (integer) 1
        TTL k                          => (integer) 30
        EXPIRE k 10 NX GT              => (error) ERR NX and XX, GT or LT options at the same time are not compatible
        EXPIRE k 10 GT LT              => (error) ERR GT and LT options at the same time are not compatible
        EXPIRE k x soon                => (error) ERR Unsupported option soon
        EXPIRE k x                     => (error) ERR value is not an integer or out of range
        EXPIRE k 9223372036854775807   => (error) ERR invalid expire time in 'expire' command
        PEXPIRE k 9223372036854775807  => (error) ERR invalid expire time in 'pexpire' command
        EXPIRE k                       => (error) ERR wrong number of arguments for 'expire' command
        TTL k                          => (integer) 30
        "#,
    );
}

#[test]
fn housekeeping_finds_keys_that_had_expired_when_they_were_set() {
    run_script(
        &ENGINE,
        r#"
        SET k v PX 10           => OK
        .wait 11
        HOUSEKEEPING            => (nil)
        SET k v EXAT 1          => OK
        GET k                   => (nil)
        HOUSEKEEPING-DUE        => (integer) 1001
        HOUSEKEEPING            => (nil)
        DBSIZE                  => (integer) 0
        "#,
    );
}

#[test]
fn housekeeping_removes_expired_keys_in_small_steps_and_says_when_there_are_more() {
    let mut engine = TestEngine::new(&ENGINE);
    assert_eq!(engine.run("HOUSEKEEPING-DUE"), "(nil)");
    let start_ms = engine.now_ms();
    for key in 0..2_000 {
        engine.run(&format!("SET session/{key} v PX {}", 10 + key % 5));
    }
    engine.run("SET stays v PX 9999");
    assert_eq!(engine.run("HOUSEKEEPING-DUE"), format!("(integer) {}", start_ms + 11));
    assert_eq!(engine.run("HOUSEKEEPING"), format!("(integer) {}", start_ms + 11));
    assert_eq!(engine.run("DBSIZE"), "(integer) 2001", "nothing has expired");

    engine.advance_ms(20);
    let mut steps = 0;
    while engine.run("HOUSEKEEPING") != format!("(integer) {}", start_ms + 10_000) {
        steps += 1;
    }
    assert!((2..4).contains(&steps), "{steps}");
    assert_eq!(engine.run("DBSIZE"), "(integer) 1");
    assert_eq!([0, 2, 3].map(|table| engine.tables().len(table)), [1, 1, 1], "records, expiries, order");
    engine.run("DEL stays");
    assert_eq!(engine.run("HOUSEKEEPING-DUE"), "(nil)");
}

#[test]
#[ignore = "slow"]
fn writes_remove_expired_keys_faster_than_they_add_them() {
    let mut engine = TestEngine::new(&ENGINE);
    let mut most = 0;
    for key in 0..20_000 {
        engine.run(&format!("SET session/{key} v PX 10"));
        engine.advance_ms(1);
        most = most.max(engine.tables().len(0));
    }
    assert!(most < 1_000, "{most} records where eleven are live");
}
