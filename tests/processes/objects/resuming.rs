//! One fixed configuration with an archive in a bucket. `archives/resuming.rs` has the other cases.

use super::site::{ARCHIVE, Site};
use crate::OUTBOARD;
use crate::archives::resuming::Machines;
use outboard_tests::{Program, TestFolder, free_addresses, utf8};

#[test]
#[ignore = "needs outside programs"]
fn outside_a_restored_cluster_continues_the_archive_in_the_bucket() {
    let site = Site::plain();
    let machines = Machines::with_archive(1, TestFolder::create(), site.program.clone(), ARCHIVE);
    let node = machines.start(0);
    let first = machines.continue_story(0, 1, "", "a");
    drop(node);

    machines.lose_disk(0);
    let _node = machines.start(0);
    let second = machines.continue_story(0, 1, "a", "b");
    assert_eq!([first, second].map(|index| machines.story_at(&index.to_string())), ["a", "ab"]);
}

#[test]
fn no_cluster_is_created_while_the_store_does_not_answer() {
    let folder = TestFolder::create();
    let [store, listen] = [0, 1].map(|_| free_addresses(1)[0].to_string());
    let endpoint = format!("http://{store}");
    let program = Program::new(OUTBOARD, folder.path()).with_variables(&super::seaweed::variables(&endpoint));

    let dir = folder.path().join("data");
    let node = ["start", "--data-dir", utf8(&dir), "--listen", &listen, "--engine", "kv-basic", "--timeout", "1s"];
    let started = program.run(node.iter().chain(&["--archive", ARCHIVE, "--restore-from", ARCHIVE]));
    assert_ne!(started.assert_stderr(["no cluster is created without its archive"]).code, Some(0));
    assert!(!dir.exists());
}
