//! Upgrades in which the type of a row changes, with and without a conversion.

use std::panic::{AssertUnwindSafe, catch_unwind};

use outboard_sdk::testing::{TestEngine, run_script};
use outboard_sdk::{Converted, Engine, Field, Pieces, Result, Row};

macro_rules! rows {
    ($($name:ident { $($fields:tt)* })*) => {$(
        #[derive(Row, Default)]
        struct $name { $($fields)* }
    )*};
}
rows! {
    User { #[key] id: u64, #[unique] name: String, #[index] city: String, role: Role }
    Renamed { #[key] id: u64, #[unique] name: String, #[index] city: String, role: Role }
    Swapped { #[key] id: u64, #[unique] city: String, #[index] name: String, role: Role }
    Signed { #[key] id: i64, #[unique] name: String, #[index] city: String, role: Role }
    OtherKey { #[key] id: u64, #[unique] name: String, #[index] #[key] city: String, role: Role }
    OtherIndex { #[key] id: u64, #[unique] name: String, #[unique] city: String, role: Role }
    OtherEnum { #[key] id: u64, #[unique] name: String, #[index] city: String, role: Reordered }
    Aged { #[key] id: u64, #[unique] name: String, city: String, role: Role, #[index] age: u32 }
    Noted { #[key] id: u64, #[unique] name: String, city: String, role: Role, #[index] #[added(default = 7)] age: u32 }
    Town { #[key] id: u64, #[unique] name: String, #[index] town: String, role: Role }
    Relabeled { #[key] #[renamed_from("id")] number: u64, #[unique] name: String, #[renamed_from("city")] town: String, role: Role }
    Name { #[key] id: u64, #[unique] name: String }
    City { #[key] id: u64, #[index] city: String }
}

#[derive(Field, Default)]
enum Role {
    #[default]
    Guest,
    Admin,
}

#[derive(Field, Default)]
enum Reordered {
    #[default]
    Admin,
    Guest,
}

/// An engine whose table 0 has this type. `$made` is the row for the arguments of its command PUT.
macro_rules! version {
    ($module:ident, $row:ident, |$id:ident, $name:ident, $city:ident| $made:expr, $($fields:tt)*) => {
        mod $module {
            use super::*;
            use outboard_sdk::{Rows, Store, command};

            outboard_sdk::engine! {
                name: "users", version: "0.1.0", tables: { USERS: Rows<$row> = 0 }, commands: [put, remove], $($fields)*
            }

            /// PUT id name city -- writes a user.
            #[command(write)]
            fn put(store: &mut Store, $id: u64, $name: String, $city: String) -> Result<()> {
                USERS.put(store, &$made)
            }

            /// REMOVE -- removes all users.
            #[command(write)]
            fn remove(store: &mut Store) -> Result<()> {
                USERS.clear(store);
                Ok(())
            }
        }
    };
    ($module:ident, $row:ident, $($fields:tt)*) => {
        version!($module, $row, |_id, _name, _city| $row::default(), $($fields)*);
    };
}

version!(first, User, |id, name, city| User { id, name, city, role: Role::Guest }, layout: "users/1");
version!(renamed, Renamed, layout: "users/1");
version!(swapped, Swapped, layout: "users/1");
version!(signed, Signed, layout: "users/1");
version!(other_key, OtherKey, layout: "users/1");
version!(other_index, OtherIndex, layout: "users/1");
version!(other_enum, OtherEnum, layout: "users/1");
version!(noted, Noted, |id, name, city| Noted { id, name, city, role: Role::Guest, age: 40 }, layout: "users/1");
version!(town, Town, layout: "users/1");
version!(relabeled, Relabeled, |number, name, town| Relabeled { number, name, town, role: Role::Guest }, layout: "users/1");
version!(
    shortened, Town, |id, name, town| Town { id, name, town, role: Role::Guest },
    layout: "users/2",
    converts: ["users/1" => {
        forward: { USERS => rows(|User { id, name, city, role }| Town { id, name, town: city, role }) },
        back: { USERS => rows(|Town { id, name, town, role }| User { id, name, city: format!("{town:.4}"), role }) },
    }],
);
version!(reads, Aged, layout: "users/2", reads: ["users/1"]);
version!(no_rule, Aged, layout: "users/2", converts: ["users/1" => { forward: {} }]);
version!(wrong_old, Aged, layout: "users/2", converts: ["users/1" => { forward: { USERS => rows(|old: Aged| old) } }]);
version!(one_way, Aged, layout: "users/2", converts: ["users/1" => { forward: { USERS => rows(add_age) } }]);
version!(
    aged, Aged, |id, name, city| Aged { id, name, city, role: Role::Guest, age: 40 },
    layout: "users/2",
    converts: ["users/1" => { forward: { USERS => rows(add_age) }, back: { USERS => rows(remove_age) } }],
);
version!(
    unique_city, OtherIndex,
    layout: "users/2",
    converts: ["users/1" => {
        forward: { USERS => rows(|User { id, name, city, role }| OtherIndex { id, name, city, role }) },
    }],
);
version!(
    only_names, Name,
    layout: "users/2",
    converts: ["users/1" => {
        forward: { USERS => altered(rows(|User { id, name, .. }| Name { id, name })) },
        back: { USERS => rows(|Name { id, name }| User { id, name, ..User::default() }) },
    }],
);
version!(
    split, Name, |id, name, _city| Name { id, name },
    layout: "users/2",
    converts: ["users/1" => {
        forward: { USERS => rows(split_user) },
        back: { [USERS, CITIES] => merge(0, merge_user) },
    }],
);

const CITIES: u32 = 1;

fn add_age(User { id, name, city, role }: User) -> Aged {
    Aged { id, name, city, role, age: 0 }
}

fn remove_age(Aged { id, name, city, role, .. }: Aged) -> Result<User> {
    Ok(User { id, name, city, role })
}

fn split_user(User { id, name, city, .. }: User, converted: &mut Converted) -> Result<()> {
    converted.put_row(0, &Name { id, name })?;
    converted.put_row(CITIES, &City { id, city })
}

fn merge_user(pieces: &Pieces, converted: &mut Converted) -> Result<()> {
    let id = pieces.typed_key()?;
    let name = pieces.row::<Name>(0)?.map_or_else(|| format!("user {id}"), |row| row.name);
    let city = pieces.row::<City>(CITIES)?.unwrap_or_default().city;
    converted.put_row(0, &User { id, name, city, role: Role::Guest })
}

fn with_users() -> TestEngine {
    run_script(&first::ENGINE, "PUT 1 ana rome => OK \n PUT 2 ben rome => OK")
}

fn refusal(next: &'static Engine) -> String {
    let panic = catch_unwind(AssertUnwindSafe(|| with_users().upgrade(next))).expect_err("the upgrade is refused");
    *panic.downcast().expect("a message")
}

#[test]
fn a_changed_type_without_a_conversion_is_refused() {
    for (next, reason) in [
        (&signed::ENGINE, "its field id changes from u64 to i64"),
        (&other_key::ENGINE, "its key changes from id to id and city"),
        (&other_enum::ENGINE, "its field role changes from enum{Guest,Admin} to enum{Admin,Guest}"),
        (&reads::ENGINE, "its new field age has no default"),
        (&town::ENGINE, "if town is the new name of city, keep its values with #[renamed_from(\"city\")]"),
        (&no_rule::ENGINE, "add a rule `USERS => rows(function)`"),
        (&other_index::ENGINE, "the row id 2 of USERS cannot be converted: another row has the same city"),
        (&swapped::ENGINE, "the index by_city is unique"),
    ] {
        assert!(refusal(next).contains(reason), "{}", refusal(next));
    }
    assert!(refusal(&wrong_old::ENGINE).contains("than the aged that the conversion takes"));
}

#[test]
fn a_struct_can_be_renamed_and_an_empty_table_can_change() {
    let mut engine = with_users();
    engine.upgrade(&renamed::ENGINE);
    engine.run("REMOVE");
    engine.upgrade(&signed::ENGINE);
    assert_eq!(engine.run("PUT 0 a b"), "OK");
}

#[test]
fn a_field_with_a_default_and_other_indexes_need_no_conversion() {
    let mut engine = with_users();
    engine.upgrade(&noted::ENGINE);
    assert_eq!(engine.run("PUT 3 ana oslo"), "(error) EXISTS another noted has this name");
    assert_eq!(engine.run("PUT 2 bea oslo"), "OK");
    engine.rollback();
    let expected = run_script(&first::ENGINE, "PUT 1 ana rome => OK \n PUT 2 bea oslo => OK");
    assert!(engine.tables().records().eq(expected.tables().records()));
}

#[test]
fn renamed_fields_keep_their_values() {
    let mut engine = with_users();
    engine.upgrade(&relabeled::ENGINE);
    assert_eq!(engine.run("PUT 2 bea oslo"), "OK");
    engine.rollback();
    let expected = run_script(&first::ENGINE, "PUT 1 ana rome => OK \n PUT 2 bea oslo => OK");
    assert!(engine.tables().records().eq(expected.tables().records()));
}

#[test]
#[should_panic(expected = "its field town is \"lisbon\" and would become \"lisb\"")]
fn a_damaged_field_stops_a_rollback_although_it_has_another_name() {
    let mut engine = with_users();
    engine.upgrade(&shortened::ENGINE);
    engine.run("PUT 3 cem lisbon");
    engine.rollback();
}

#[test]
fn conversions_build_the_indexes_of_both_layouts() {
    for (next, row) in [(&aged::ENGINE, "aged"), (&split::ENGINE, "name")] {
        let mut engine = with_users();
        engine.upgrade(next);
        assert_eq!(engine.run("PUT 3 ana oslo"), format!("(error) EXISTS another {row} has this name"));
        assert_eq!(engine.run("PUT 2 bea rome"), "OK");
        assert_eq!(engine.run("PUT 3 ben \"\""), "OK");
        engine.rollback();
        let expected =
            run_script(&first::ENGINE, "PUT 1 ana rome => OK \n PUT 2 bea rome => OK \n PUT 3 ben \"\" => OK");
        let records = |engine: &TestEngine| {
            let records = engine.tables().records().filter(|(table, ..)| *table < 2_000);
            records.map(|record| format!("{record:?}")).collect::<Vec<_>>()
        };
        assert_eq!(records(&engine), records(&expected));
    }
}

#[test]
fn indexes_need_no_declaration_without_a_way_back_or_with_a_lost_field() {
    for next in [&one_way::ENGINE, &only_names::ENGINE] {
        let mut engine = with_users();
        engine.upgrade(next);
        assert_eq!(engine.run("PUT 0 a b"), "OK");
    }
}

#[test]
fn a_new_unique_index_is_refused_if_rows_share_a_value() {
    assert!(refusal(&unique_city::ENGINE).contains("gives another other index the same city, which must be unique"));
}
