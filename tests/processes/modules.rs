//! Engines with several modules in a running cluster. `tests/engines/module-lists` has the engines.

#[path = "../../sdk/tests/modules/model.rs"]
mod model;

use crate::OUTBOARD;
use outboard_client::Client;
use outboard_test_engines::module_list;
use outboard_tests::{Cluster, CommandResult, Redis, Reply, runtime, wait_for, write_file};

const BASE_KEYS: u64 = 20;

struct Node {
    cluster: Cluster,
    redis: Redis,
}

impl Node {
    fn start() -> Node {
        let cluster = Cluster::create(OUTBOARD, 1).with_redis();
        let file = cluster.folder().join("first.wasm");
        write_file(&file, module_list("l000"));
        let cluster = cluster.with_engine(&file.display().to_string()).started();
        let mut redis = wait_for("the Redis listener", || Redis::connect(cluster.redis(1)).ok());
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

#[test]
fn clients_and_operators_see_the_modules() {
    let mut node = Node::start();
    assert_eq!(node.redis.call(["MODULE", "LIST"]), Reply::Array(Vec::new()));
    node.upgrade_to("many").ok();
    let Reply::Array(modules) = node.redis.call(["MODULE", "LIST"]) else { panic!("it is a list") };
    let [name, ver, path, args] = ["name", "ver", "path", "args"].map(Reply::bulk);
    let first = [name, Reply::bulk("First"), ver, Reply::Integer(7), path, Reply::bulk(""), args, Reply::Array(vec![])];
    assert_eq!((modules.len(), &modules[0]), (22, &Reply::Array(first.into())));
    let Reply::Array(hello) = node.redis.call(["HELLO"]) else { panic!("it is a list") };
    assert_eq!(hello.last(), Some(&Reply::Array(modules)));
    let Reply::Bulk(info) = node.redis.call(["INFO", "modules"]) else { panic!("it is a text") };
    assert!(info.starts_with(b"# Modules\r\nmodule:name=First,ver=7,"));
    let refused = node.redis.call(["MODULE", "UNLOAD", "b"]);
    assert!(matches!(&refused, Reply::Error(why) if why.contains("outboard engine upgrade")), "{refused:?}");
    for target in ["running", &node.cluster.engine_file("many", &module_list("many"))] {
        let inspected = node.cluster.run(["engine", "inspect", target]).ok();
        assert!(inspected.text().contains("module  b 1.2.3, in MODULE LIST as b 10203"), "{target}");
    }
}

#[test]
fn a_module_is_a_category_of_commands() {
    let mut node = Node::start();
    let acl = |node: &Node, words: &str| node.cluster.run(["redis", "acl"].into_iter().chain(words.split(' ')));
    assert_ne!(acl(&node, "setuser ana +@a").code, Some(0), "the engine has no such module yet");
    acl(&node, "setuser early on ~* +@all -@module:a").ok();
    node.upgrade_to("l110").ok();
    acl(&node, "setuser ana on ~k* +@a").ok();
    acl(&node, "setuser reader on ~* +@read").ok();
    for (words, is_allowed) in [
        ("ana A.ADD k", true),
        ("ana A.ADD other", false),
        ("ana B.ADD k", false),
        ("early A.COUNT k", false),
        ("early B.ADD k", true),
        ("reader A.COUNT k", true),
        ("reader A.ADD k", false),
    ] {
        let shown = acl(&node, &format!("dryrun {words}"));
        assert_eq!(shown.code, Some(if is_allowed { 0 } else { 6 }), "{words}: {}", shown.stderr);
    }
    assert!(acl(&node, "cat b").ok().text().contains("b.later"));
    let listed = node.redis.call(["COMMAND", "LIST", "FILTERBY", "MODULE", "first"]);
    assert_eq!(listed, Reply::Array(["a.add", "a.count", "a.later"].map(Reply::bulk).into()));
}
