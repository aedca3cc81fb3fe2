//! The engine in `host/docs/engines/modules.md`, with small substitutes for `redis` and JSON.

use super::pages_module as pages;
use crate::modules::engines::base as redis_commands;
use outboard_sdk::testing::run_script;

outboard_sdk::engine! {
    name: "shop", version: "0.1.0", extends: redis_commands::ENGINE,
    modules: [pages::MODULE, outboard_json::MODULE],
}

mod outboard_json {
    use outboard_sdk::{Key, Result, View, command};

    outboard_sdk::module! { name: "json", version: "0.1.0", extends: super::redis_commands::ENGINE, commands: [get] }

    /// JSON.GET key path -- the path.
    #[command(read, name = "JSON.GET")]
    fn get(_: &View, _key: Key, path: String) -> Result<String> {
        Ok(path)
    }
}

#[test]
fn a_module_uses_another_one_if_it_is_listed() {
    run_script(&ENGINE, r#"TITLE home => "$.title""#);
    run_script(&pages::ENGINE, "TITLE home => (nil)");
}
