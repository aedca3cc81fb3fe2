//! Engines with several modules in a running cluster. `tests/engines/module-lists` has the engines.

#[path = "../../sdk/tests/modules/model.rs"]
mod model;

use crate::engine_changes::cluster_with;
use outboard_client::Client;
use outboard_test_engines::module_list;
use outboard_tests::{Cluster, CommandResult, Redis, Reply, runtime};

const BASE_KEYS: u64 = 20;

struct Node {
    cluster: Cluster,
    redis: Redis,
}

impl Node {
    fn start() -> Node {
        let cluster = cluster_with(1, &module_list("l000")).started();
        let mut redis = cluster.redis_client(1);
        (0..BASE_KEYS).for_each(|key| assert_eq!(redis.call(["SET", &key.to_string(), "7"]), Reply::ok()));
        Node { cluster, redis }
    }

    fn upgrade_to(&self, list: &str) -> CommandResult {
        let file = self.cluster.engine_file(list, &module_list(list));
        let removed = ["A", "B", "C"].map(|module| format!("{module}.ADD,{module}.COUNT,{module}.LATER")).join(",");
        self.cluster.run(["engine", "upgrade", &file, "--trial", "0s", "--allow-removed", &removed])
    }

    /// The number of records that the latest change has converted.
    fn copied(&self) -> Option<u64> {
        let changes = runtime().block_on(async {
            let client = Client::new(&self.cluster.client_context(), self.cluster.client_options());
            client.expect("a valid context").engine_changes().await.expect("the node answers")
        });
        changes.into_iter().max_by_key(|change| change.id)?.copy.map(|copy| copy.records)
    }
}

impl model::Subject for Node {
    fn call(&mut self, command: &str, key: &str) -> u64 {
        let reply = self.redis.call([command, key]);
        if let Reply::Integer(number) = reply { number.cast_unsigned() } else { panic!("{command}: {reply:?}") }
    }

    fn upgrade(&mut self, list: &str, converts: bool) -> Result<(), String> {
        let result = self.upgrade_to(list);
        if result.code != Some(0) {
            return Err(result.stderr);
        }
        // One module has at most three keys, and the count of its housekeeping.
        let copied = self.copied();
        assert!(copied.is_some() == converts && copied < Some(5), "the upgrade to {list} has copied {copied:?}");
        Ok(())
    }

    fn rollback(&mut self) {
        self.cluster.run(["engine", "rollback"]).ok();
    }
}

#[test]
fn modules_are_added_converted_and_removed_without_a_copy_of_other_data() {
    let seen = model::run(&mut Node::start(), 5, 12);
    assert_eq!(seen.len(), 7, "choose a seed whose steps are of all kinds: {seen:?}");
}
