//! `outboard table list`, `describe`, `scan` and `get`.

use super::{column, import, run, start};
use outboard_test_engines::{STOCK, STOCK_KV};
use serde_json::json;

#[test]
fn rows_are_found_by_key_and_by_index_in_an_engine_and_in_an_extension() {
    for component in [STOCK, STOCK_KV] {
        let cluster = start(component, 1);
        assert_eq!(run(&cluster, "table get item_ids").ok().text(), "LAST\n   0");
        for arguments in ["ana a-1", "ben", "ana", "anatol b-2"] {
            run(&cluster, &format!("call ADD {arguments}")).ok();
        }
        // It clears the table first, which moves it.
        run(&cluster, "call FILL top 3").ok();
        let bin = |shelf: &str, place: i32| {
            let row = json!({ "shelf": { "base64": shelf }, "place": place, "weight": 1, "serial": 1, "tags": [] });
            format!("{}\n", json!({ "table": "bins", "row": row }))
        };
        import(&cluster, &[bin("dG9w", -2), bin("dG9wcw==", 7), bin("/wA=", 8)].concat()).ok();

        for (arguments, field, expected) in [
            ("Items", "id", json!([1, 2, 3, 4])),
            ("items --reverse --limit 3", "id", json!([4, 3, 2])),
            ("items --from 2 --to 3", "id", json!([2, 3])),
            ("items --by owner", "id", json!([1, 3, 4, 2])),
            ("items --by owner ana", "id", json!([1, 3])),
            ("items --by by_owner ana --from 2", "id", json!([3])),
            ("items --by owner --prefix an --reverse", "id", json!([4, 3, 1])),
            ("items --by owner --from anb", "id", json!([2])),
            ("items --by code", "code", json!(["a-1", "b-2"])),
            ("items --by owner nobody", "id", json!([])),
            ("bins top", "place", json!([-2, 0, 1, 2])),
            ("bins top --from -2 --to 0", "place", json!([-2, 0])),
            ("bins --prefix top", "place", json!([-2, 0, 1, 2, 7])),
            ("bins --from top --from 2 --to tops", "place", json!([2, 7])),
            ("bins --hex ff00", "shelf", json!([{ "base64": "/wA=" }])),
            ("totals ana", "value", json!([-2])),
            ("totals --prefix ana", "value", json!([-2, -1])),
            ("totals --to ana", "value", json!([-2])),
            ("item_ids", "last", json!([4])),
        ] {
            assert_eq!(column(&cluster, arguments, field), expected, "{arguments}");
        }
        assert_eq!(run(&cluster, "table get items --by code b-2 -o json").ok().document()["row"]["id"], 4);
        let bin = run(&cluster, "table get bins top 1 -o json").ok().document();
        assert_eq!((&bin["row"]["serial"], &bin["row"]["weight"]), (&json!(u128::MAX.to_string()), &json!(0.1)));
        run(&cluster, "table get bins top 9").assert_exit(3).assert_stderr(["BINS has no row with shelf top, place 9"]);
        run(&cluster, "call SEAL 5").ok();
        let seal = run(&cluster, "table get seals 5").ok();
        assert!(seal.text().starts_with("ID  STORED\n 5  0x") && seal.text().ends_with("fe"), "{}", seal.text());
    }
}

#[test]
fn tables_are_shown_as_text_and_mistakes_name_the_way_out() {
    let cluster = start(STOCK, 1);
    cluster.run(["call", "ADD", "ana", "a-1"]).ok();
    cluster.run(["call", "ADD", "ž\u{1b}[2J\n"]).ok();
    let rows = ["ID  OWNER       CODE  STATE", " 1  ana         a-1   Open", " 2  ž\\x1b[2J\\n        Open"];
    assert_eq!(run(&cluster, "table scan items").ok().text(), rows.join("\n"));
    let list = run(&cluster, "table list").ok();
    assert!(list.text().contains("\nITEMS     rows     stock   id            by_owner, by_code\n"), "{}", list.text());
    let items = run(&cluster, "table describe stock.items").ok();
    assert!(items.text().ends_with("by_code   code    unique, omits rows without code"), "{}", items.text());
    let bins = run(&cluster, "table describe bins -o json").ok().document();
    assert_eq!(bins["fields"][1], json!({ "name": "place", "type": "i32", "key": true, "default": null }));

    for (arguments, error) in [
        ("scan itmes", "did you mean ITEMS?"),
        ("describe customers", "the tables are ITEMS, ITEM_IDS, BINS"),
        ("scan items --by onwer", "did you mean owner?"),
        ("scan items --by stat", "did you mean state?"),
        ("scan items --by state", "use --by owner or --by code"),
        ("scan items ana", "the field id: expected a whole number from 0 to 18446744073709551615, and found ana"),
        ("scan items 1 2", "too many values: the key of ITEMS is id (u64)"),
        ("scan items --prefix 1", "use --from and --to"),
        ("scan items --from 5 --to 2", "--reverse"),
        ("get items --by owner ana", "by_owner is not unique"),
        ("get bins top", "a value is missing: the key of BINS is shelf (bytes), place (i32)"),
    ] {
        run(&cluster, &format!("table {arguments}")).assert_exit(2).assert_stderr([error]);
    }
}

#[test]
fn the_tables_that_an_extension_has_left_can_be_read_and_exported_but_not_written() {
    let cluster = start(STOCK_KV, 1);
    run(&cluster, "call ADD ana").ok();
    run(&cluster, "engine upgrade kv --trial 0s --allow-removed ADD").ok();
    assert_eq!(run(&cluster, "table list -o json").ok().document()["tables"][0]["active"], false);
    let scan = run(&cluster, "table scan items --by owner ana").ok().assert_stderr(["left from an earlier engine"]);
    assert!(scan.text().contains("ana"));
    let exported = run(&cluster, "export -").ok();
    assert_eq!(exported.documents().len(), 3);
    import(&cluster, exported.text()).assert_exit(1).assert_stderr(["line 3: the table stock-kv.ITEMS is left"]);
}

#[test]
fn an_engine_without_tables_says_how_to_get_them() {
    let cluster = outboard_tests::Cluster::start(crate::OUTBOARD, 1);
    run(&cluster, "table list").assert_exit(2).assert_stderr(["does not describe any tables", "declare `tables`"]);
    let refused = import(&cluster, "{\"table\":\"items\",\"row\":{\"id\":1}}\n{\"key\":\"a\",\"value\":\"1\"}\n");
    refused.assert_exit(1).assert_stderr(["line 1: the engine has no table items"]);
    assert_eq!(run(&cluster, "get a").ok().text(), "1");
}

#[test]
fn a_scan_shows_one_moment_however_slowly_it_is_read() {
    use std::io::{BufRead, BufReader};
    const ROWS: usize = 30_000;
    let cluster = start(STOCK, 1);
    let line = |id| format!("{}\n", json!({ "table": "items", "row": { "id": id, "owner": "ana", "state": "Open" } }));
    import(&cluster, &(0..ROWS).map(line).collect::<String>()).ok();
    let mut scan = cluster.program().command();
    scan.arg("-c").arg(cluster.context()).args(["table", "scan", "items", "--by", "owner", "-o", "jsonl"]);
    let mut scan = scan.stdout(std::process::Stdio::piped()).spawn().expect("the program starts");
    let mut lines = BufReader::new(scan.stdout.take().expect("it is piped")).lines().map_while(Result::ok);
    assert!(lines.next().is_some());
    import(&cluster, &[line(ROWS - 1).replace("ana", "ben"), line(ROWS)].concat()).ok();
    assert_eq!(lines.fold((1, true), |(count, all), line| (count + 1, all && line.contains("ana"))), (ROWS, true));
    assert!(scan.wait().expect("it ends").success());
}
