//! Upgrades and rollbacks between versions of a module whose key type changes.

use outboard_sdk::testing::{TestEngine, continue_script, run_script};

/// Defines a version whose type has the field `x`, which PUT sets and X returns.
macro_rules! version {
    ($module:ident, $value:ident, $key_type:expr) => {
        mod $module {
            use super::*;
            use outboard_sdk::{Key, Result, Store, View, command};

            const POINT: KeyType<$value> = $key_type;

            outboard_sdk::module! {
                name: "points", version: "0.1.0", extends: redis_commands::ENGINE,
                key_types: [POINT], commands: [put, x],
            }

            /// PUT key x -- sets a point.
            #[command(write)]
            fn put(store: &mut Store, key: Key, x: i32) -> Result<()> {
                POINT.put(store, &key, &Narrow { x }.into(), "put")
            }

            /// X key -- reads a point.
            #[command(read)]
            fn x(store: &View, key: Key) -> Result<Option<i64>> {
                Ok(POINT.get(store, &key)?.map(|point| [point.x].map(i64::from)[0]))
            }
        }
    };
}

use redis_commands::{KeyType, OldEncoding};

#[derive(outboard_sdk::Field)]
struct Narrow {
    x: i32,
}

#[derive(outboard_sdk::Field)]
struct Wide {
    x: i64,
}

impl From<Narrow> for Wide {
    fn from(Narrow { x }: Narrow) -> Wide {
        Wide { x: x.into() }
    }
}

version!(first, Narrow, KeyType::new("point", 1));
version!(careless, Wide, KeyType::new("point", 1));
version!(second, Wide, KeyType::new("point", 2).reading(&[OldEncoding::new::<Narrow>(1)]));
version!(only_second, Wide, KeyType::new("point", 2));

fn with_points() -> TestEngine {
    run_script(&first::ENGINE, ".select 9\nPUT a -7 => OK\nPUT b 8 => OK")
}

#[test]
#[should_panic(
    expected = "(such as \"a\" in database 9) would be unreadable in encoding 1, for which the new engine has other"
)]
fn other_fields_under_the_same_encoding_are_refused() {
    with_points().upgrade(&careless::ENGINE);
}

#[test]
#[should_panic(expected = "in database 3) would be unreadable in encoding 1, which the new engine does not read")]
fn a_dropped_encoding_is_refused_also_after_the_module_was_away() {
    let mut engine = with_points();
    engine.upgrade(&redis_engine::ENGINE);
    continue_script(&mut engine, "COPY a c => (integer) 1\nSWAPDB 9 3 => OK");
    engine.upgrade(&only_second::ENGINE);
}

#[test]
fn a_type_without_keys_can_change_freely() {
    let mut engine = with_points();
    continue_script(&mut engine, "DEL a => (integer) 1\nPEXPIRE b 5 => (integer) 1\n.sleep 6");
    engine.upgrade(&careless::ENGINE);
    continue_script(&mut engine, "PUT a 1 => OK\nFLUSHALL => OK");
    engine.rollback();
}

#[test]
fn an_old_encoding_is_converted_when_read_and_can_go_once_all_keys_are_written() {
    let mut engine = with_points();
    engine.upgrade(&second::ENGINE);
    continue_script(&mut engine, "X a => (integer) -7");
    engine.rollback();
    engine.upgrade(&second::ENGINE);
    continue_script(&mut engine, "PUT a 1 => OK\nPUT b 2 => OK");
    engine.upgrade(&only_second::ENGINE);
    continue_script(&mut engine, "X b => (integer) 2");
}

#[test]
#[should_panic(
    expected = "a rollback is not possible: 1 key of the type point of points (\"a\" in database 9) would be deleted"
)]
fn a_key_in_a_new_encoding_without_a_conversion_back_stops_a_rollback() {
    let mut engine = with_points();
    engine.upgrade(&second::ENGINE);
    continue_script(&mut engine, "PUT a 1 => OK");
    engine.rollback();
}
