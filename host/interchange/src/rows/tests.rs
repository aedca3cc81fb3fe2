//! Rows come back from JSON exactly, and each error names its field.

use super::*;
use crate::loss::Loss;
use outboard_wire::command::{Digest, Layout};
use outboard_wire::tables::TablesInfo;

const DESCRIPTION: &str = "part shop 0\n\
    rows ALL 0 00000001 #id:u64 wide:i128 ratio:f64 raw:bytes twice:option<option<bool>> wrapped:struct{0:u8} \
    states:list<enum{Open,Paid{0:i8},Both{0:u8,1:u8},Sent{to:string}}> names:map<string,set<u8>> \
    pairs:map<u8,array<u8,2>> level:u8=03\n\
    counter IDS 1\nvalues TOTALS 2 i64\nvalues SEEN 3 unit\nrows OWN 4 00000002 #id:u8 own:custom<01>\n\
    part limiter 874670000\nvalues RULES 0 custom\n";

const ROW: &str = r#"{"id":"18446744073709551615","wide":"-170141183460469231731687303715884105728","ratio":0.1,"#;
const REST: &str = concat!(
    r#""raw":{"base64":"/wA="},"twice":[null],"wrapped":7,"#,
    r#""states":["Open",{"Paid":-1},{"Both":[1,2]},{"Sent":{"to":"a\",]}"}}],"#,
    r#""names":{"a":[1,2],"b":[]},"pairs":[[1,[2,3]]],"level":9}"#
);

fn info() -> TablesInfo {
    let engine = EngineRecord {
        digest: Digest([0; 32]),
        name: "shop".into(),
        version: "1.0.0".into(),
        layout: Layout::new("shop", 1),
        reads: Vec::new(),
        converts: Vec::new(),
        publishes: None,
        bytes: 1,
    };
    TablesInfo { index: 1, time_ms: 1, engine, description: DESCRIPTION.into(), extensions: vec!["limiter".into()] }
}

fn tables() -> Vec<NamedTable> {
    NamedTable::all(&DESCRIPTION.parse().expect("it is valid"), &info().engine)
}

/// Reads a row, and writes it again.
fn again(table: &str, row: &str) -> Result<String, String> {
    let table = tables().into_iter().find(|known| known.is_called(table)).expect("the table exists");
    let (key, value) = table.record_from_json(Some(row), None, |_, _| None).map_err(|invalid| invalid.to_string())?;
    let line = table.to_json(&key, &value);
    assert!(serde_json::from_str::<serde_json::Value>(&line).is_ok(), "{line}");
    Ok(line[line.find(r#""row":"#).expect("it is decoded") + 6..line.len() - 1].to_owned())
}

#[test]
fn every_type_comes_back_as_it_was_written() {
    let all = [ROW, REST].concat();
    let others = [("ids", r#"{"last":7}"#), ("Shop.totals", r#"{"key":{"utf8":""},"value":-42}"#)];
    for (table, row) in [("all", &*all), ("seen", r#"{"key":{"utf8":"a"}}"#)].into_iter().chain(others) {
        assert_eq!(again(table, row).as_deref(), Ok(row));
    }
    for ratio in ["-0.0", "5e-324", "1.7976931348623157e308", "0.30000000000000004", r#""NaN""#, r#""-inf""#] {
        let row = all.replace("0.1", ratio);
        assert_eq!(again("all", &row), Ok(row));
    }
}

#[test]
fn other_spellings_mean_the_same_row() {
    let all = [ROW, REST].concat();
    for (usual, other) in [
        (r#""18446744073709551615""#, "18446744073709551615"),
        (r#""wrapped":7"#, r#" "Wrapped" : 7.0 "#),
        (r#""a":[1,2],"b":[]"#, r#""b":[],"a":["2",1,]"#),
        (r#""Open""#, r#""open""#),
    ] {
        assert_eq!(again("all", &all.replace(usual, other)).as_ref(), Ok(&all), "{other}");
    }
    assert_eq!(again("all", &all.replace(r#","level":9"#, "")), Ok(all.replace(":9}", ":3}")));
}

#[test]
fn an_error_names_the_field_and_what_it_takes() {
    for (right, wrong, error) in [
        ("-1}", "-129}", "the field states[1].Paid: expected a whole number from -128 to 127, and found -129"),
        (r#""18446744073709551615""#, "9007199254740992.0", "the field id: expected a whole number"),
        (":7", r#":"1.000""#, "the field wrapped: expected a whole number"),
        ("0.1", "1e999", "the field ratio: expected a number"),
        (r#""Open""#, r#""Shut""#, "the field states[0]: there is no variant Shut; the variants are Open, Paid"),
        (r#""wrapped":7,"#, "", "the field wrapped: it is missing"),
        (r#""wrapped":7,"#, r#""wrapped":7,"wrapped":8,"#, "the field wrapped: it occurs twice"),
        (r#""b":[]"#, r#""a":[]"#, r#"the field names: "a" occurs twice"#),
        ("[2,3]", "[2]", "the field pairs[0][1]: expected an array of length 2"),
        ("level", "lvl", "there is no field lvl"),
    ] {
        let found = again("all", &[ROW, REST].concat().replace(right, wrong)).expect_err(wrong);
        assert!(found.starts_with(error), "{found}");
    }
}

#[test]
fn no_cut_or_changed_row_panics() {
    let all = [ROW, REST].concat();
    for at in 0..all.len() {
        assert!(again("all", &all[..at]).is_err());
        for inserted in ["\"", "\\", "]", "{", ",", ":", "é"] {
            again("all", &[&all[..at], inserted, &all[at..]].concat()).ok(); // It may be valid.
        }
    }
}

#[test]
fn a_row_with_a_custom_field_travels_as_it_is_stored() {
    let table = &tables()[4];
    let line: serde_json::Value = table.to_json(&[7], b"\x02\0\0\0own").parse().expect("it is JSON");
    let read = |row: &str| table.record_from_json(Some(row), Some(&line["stored"].to_string()), |_, _| None);
    assert_eq!(read(&line["row"].to_string()), Ok((vec![7], b"\x02\0\0\0own".to_vec())));
    assert!(read(r#"{"id":8}"#).is_err());
}

#[test]
fn an_export_names_every_table_with_records_that_it_lacks() {
    let used = [0, 1, 9, 1_000, 999_999_930, 999_999_999, 874_670_000, 874_670_005 | 1 << 31, 874_679_950, 874_679_951];
    let carried = Carried::of(&info(), tables(), &used, false, None);
    let names: Vec<_> = carried.tables.iter().map(|table| (&*table.name, table.is_active)).collect();
    assert_eq!(names, [("IDS", true), ("ALL", true), ("RULES", false)]);
    let of_limiter = [
        "the table 5 of the extension limiter, which `tables` in engine! does not declare",
        "what the SDK keeps for the extension limiter",
    ];
    let of_base = "the table 9 of the layout shop/1, which `tables` in engine! does not declare";
    assert_eq!(carried.left_out, [of_limiter[0], of_base, of_limiter[1]].map(|what| Loss::Tables.of(what)));
    let filtered = Carried::of(&info(), tables(), &used, true, Some("--prefix"));
    assert!(filtered.tables.is_empty());
    assert_eq!(filtered.left_out[0].what, "the tables IDS, ALL, RULES, because --prefix selects only keys");
    assert!(carried.has_timers);
    assert_eq!(carried.layout_lines()[2], r#"{"$type":"layout","table":"RULES","layout":"limiter"}"#);
    assert_eq!(filtered.left_out[1..], of_limiter.map(|what| Loss::Tables.of(what)));
}
