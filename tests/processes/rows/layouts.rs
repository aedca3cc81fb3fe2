//! An import takes only rows and timers whose layout the engine can use as it is.

use super::{export, import, import_with, run};
use crate::table_changes::Shop;

/// The same shop, as exported by the release 7c94ccb and, with timers, by version 0.4.0.
const RELEASED: &str = include_str!("../../fixtures/exports/shop-0.3.0.jsonl");
const CURRENT: &str = include_str!("../../fixtures/exports/shop-0.4.0.jsonl");

#[test]
fn an_export_of_another_layout_is_refused_before_anything_is_written() {
    for kind in ["plain", "extension"] {
        let [old, new] = ["first", "wide"].map(|version| Shop::start(kind, version, 1));
        let refused = |shop: &Shop, lines: &str, why: &str| {
            import(&shop.cluster, lines).assert_exit(2).assert_stderr(["nothing was imported: line 1", why]);
        };
        // Timers, a counter, rows and a plain table, together and alone.
        for lines in [CURRENT].into_iter().chain(CURRENT.lines()) {
            refused(&new, lines, "has the layout shop/1, and the engine has shop/2");
        }
        refused(&new, RELEASED, "if it was exported from shop/2, add --assume-layout shop/2");
        refused(&new, r#"{"table":"GONE","layout":"shop/1","row":{}}"#, "and then upgrade it");
        let announced = r#"{"$type":"layout","table":"OPEN","layout":"shop","layout_number":1}"#;
        refused(&new, &format!("{announced}\n{}", r#"{"table":"IDS","row":{"last":1}}"#), "shop/1");
        refused(&old, &RELEASED.replace("shop", "store"), "has the layout store, and the engine has shop/1");
        refused(&old, &CURRENT.replace(r#""layout_number":1"#, r#""layout_number":2"#), "has the layout shop/2");
        import_with(&new.cluster, "--assume-layout shop/1", RELEASED).assert_exit(2);
        assert_eq!([export(&old.cluster), export(&new.cluster)], ["", ""]);

        // The way out that the error names.
        import(&old.cluster, &format!("{announced}\n{CURRENT}")).ok();
        assert_eq!(export(&old.cluster), CURRENT.trim_end());
        old.upgrade("wide", &[]).ok();
        import_with(&new.cluster, "--assume-layout shop/2", RELEASED).ok();
        assert_eq!(new.show(), old.show());
        import(&new.cluster, &export(&old.cluster)).ok();
        assert_eq!(export(&new.cluster), export(&old.cluster));
        import(&new.cluster, run(&old.cluster, "table scan open -o jsonl").ok().text()).ok();
    }
}
