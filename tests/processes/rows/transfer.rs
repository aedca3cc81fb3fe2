//! Rows in exports and imports.

use super::{column, export, import, import_with, run, start};
use outboard_test_engines::{STOCK, STOCK_KV};
use outboard_tests::Reply;
use serde_json::json;

fn item(id: u64, owner: &str, code: Option<&str>) -> String {
    format!("{}\n", json!({ "table": "ITEMS", "row": { "id": id, "owner": owner, "code": code, "state": "Open" } }))
}

#[test]
fn the_export_of_a_plain_engine_loads_into_an_extension_with_other_numbers_and_a_new_field() {
    let plain = start(STOCK, 1);
    for command in ["ADD ana a-1", "ADD ben", "FILL top 2", "SEAL 5"] {
        run(&plain, &format!("call {command}")).ok();
    }
    let exported = run(&plain, "export - -q").ok().assert_stderr(["left out: the table 77 of the layout stock/1"]);
    assert_eq!(exported.documents()[0]["table"], "ITEM_IDS");

    let extension = start(STOCK_KV, 1);
    import(&extension, exported.text()).assert_exit(2).assert_stderr(["--assume-layout stock-kv/1"]);
    import_with(&extension, "--assume-layout stock-kv/1", exported.text()).ok();
    assert_eq!(column(&extension, "items --by owner", "level"), json!([3, 3]));
    assert_eq!(run(&extension, "call ADD ana").ok().text(), "3");
    run(&extension, "call ADD cem a-1").assert_exit(7).assert_stderr(["EXISTS"]);
    for table in ["bins", "seals", "totals ben"] {
        let [from, to] = [&plain, &extension].map(|it| run(it, &format!("table scan {table}")).ok().text().to_owned());
        assert!(from == to && !from.is_empty(), "{from}\n{to}");
    }

    // The way back would lose the new field.
    run(&extension, "put user/1 Ana").ok();
    run(&extension, "call SEAL 6").ok();
    let both =
        run(&extension, "export -").ok().assert_stderr(["the table 77 of the extension stock-kv", "11 records, 10 of"]);
    import_with(&plain, "--assume-layout stock/1", both.text())
        .assert_exit(1)
        .assert_stderr(["ITEMS: there is no field level"]);
    let keys = run(&extension, "export - --prefix user/ -o json").ok();
    assert_eq!(keys.assert_stderr(["left out: the tables ITEM_IDS, SEALS", "--prefix"]).documents().len(), 1);

    let copy = start(STOCK_KV, 1);
    for _ in 0..2 {
        import(&copy, both.text()).ok();
        assert_eq!(export(&copy), both.text());
    }
}

#[test]
fn an_import_keeps_indexes_and_counters_right_and_names_what_it_refuses() {
    let cluster = start(STOCK, 1);
    for arguments in ["ana a-1", "ben b-2", "cem"] {
        run(&cluster, &format!("call ADD {arguments}")).ok();
    }
    // Its value is longer than an argument may be.
    let long = json!({ "shelf": "s", "place": 0, "weight": 0, "serial": 0, "tags": ["x".repeat(1 << 20)] });
    let lines = [
        item(1, "dora", Some("d-4")),
        item(3, "cem", Some("a-1")),
        item(9, "eva", Some("b-2")),
        item(8, "eva", None).replace("owner", "onwer"),
        item(8, "eva", None).replace("\"Open\"", r#"{"Sold":{"price":1.5}}"#),
        item(8, "eva", None).replace("ITEMS", "ITEM"),
        item(8, &"e".repeat(70_000), None),
        "{\"table\":\"item_ids\",\"row\":{\"last\":2}}\n".to_owned(),
        json!({ "table": "bins", "row": long }).to_string(),
    ];
    let imported = import(&cluster, &lines.concat()).assert_exit(1).assert_stderr([
        "line 3: the row id 9 of ITEMS: EXISTS another Item has this code",
        "line 4: ITEMS: there is no field onwer; did you mean owner?",
        "line 5: ITEMS: the field state.Sold.price: expected a whole number",
        "line 6: the engine has no table ITEM; did you mean ITEMS?",
        "line 7: the row id 8 of ITEMS: ERR the owner of the Item is too long",
    ]);
    assert!(imported.text().starts_with("4 records imported, 5 refused"), "{}", imported.text());
    assert_eq!(column(&cluster, "items --by owner", "id"), json!([2, 3, 1]));
    assert_eq!(column(&cluster, "items --by code", "id"), json!([3, 2, 1]));
    assert_eq!(column(&cluster, "bins", "tags"), json!([long["tags"]]));
    assert_eq!(run(&cluster, "call ADD ana").ok().text(), "4");
    import(&cluster, r#"{"table":"item_ids","row":{"last":40}}"#).ok();
    assert_eq!(run(&cluster, "call ADD ana").ok().text(), "41");
}

#[test]
fn an_import_of_rows_survives_the_loss_of_the_leader() {
    let mut cluster = start(STOCK_KV, 3);
    let mut importing = cluster.spawn(["import", "-"]);
    (1..=500).for_each(|id| importing.type_line(item(id, "ana", Some(&id.to_string())).trim_end()));
    outboard_tests::wait_for("the first rows", || (run(&cluster, "table get items 1").code == Some(0)).then_some(()));
    cluster.kill(cluster.leader());
    (251..=750).for_each(|id| importing.type_line(item(id, "ben", Some(&id.to_string())).trim_end()));
    assert!(importing.finish().ok().text().starts_with("1,000 records imported, 0 refused"));
    assert_eq!(column(&cluster, "items --by owner ana", "id"), json!((1..=250).collect::<Vec<_>>()));
    assert_eq!(column(&cluster, "items --by owner ben", "id"), json!((251..=750).collect::<Vec<_>>()));
}

#[test]
fn only_an_admin_writes_rows_past_the_rules_of_the_engine() {
    let cluster = start(STOCK_KV, 1);
    let call = ["housekeeping-rows", "0", "TOTALS", "ana", "12345678", ""];
    let reply = cluster.redis_client(1).call(call);
    assert!(matches!(&reply, Reply::Error(text) if text.starts_with("ERR unknown command")), "{reply:?}");
    assert!(!run(&cluster, "engine inspect running").ok().text().contains("HOUSEKEEPING-ROWS"));

    let token = run(&cluster, "token create --client writer").ok().text().to_owned();
    cluster.program().run(["join", &cluster.address(1).to_string(), &token, "--name", "writer", "-c", "writer"]).ok();
    let writer = cluster.program();
    writer.run(["-c", "writer", "table", "scan", "items"]).ok();
    writer.run(["-c", "writer", "call"].into_iter().chain(call)).assert_exit(6).assert_stderr(["may not import rows"]);
    let refused = writer.run_with_input(["-c", "writer", "import", "-"], item(1, "ana", None).as_bytes());
    refused.assert_exit(6).assert_stderr(["stopped at line 1", "that takes an admin"]);
    assert_eq!(export(&cluster), "");

    run(&cluster, "client role writer operator").ok();
    writer.run(["-c", "writer", "table", "list"]).assert_exit(6).assert_stderr(["that takes a reader"]);
}
