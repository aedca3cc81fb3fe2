//! The additive changes of `host/docs/engines/changing-tables.md`.

use outboard_sdk::Row;

#[derive(Row)]
struct Order {
    #[key] id: u64,
    #[index] total: i64,                 // a new index
    note: Option<String>,                // None in existing rows
    #[added] discount: i64,              // Default::default() in existing rows
    #[added(default = 3)] priority: u8,  // 3 in existing rows
}

#[test]
fn added_fields_are_described_with_their_defaults() {
    let mut text = String::new();
    Order::describe(&mut text);
    let fields = " #id:u64 total:i64 note:option<string> discount:i64=0000000000000000 priority:u8=03";
    assert_eq!(text, format!("{fields}\nindex by_total total\n"));
}
