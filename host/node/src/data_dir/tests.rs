//! Creating data directories, and opening them again.

use super::addresses::resolve;
use super::create::*;
use super::folder::*;
use crate::error::StartError;
use outboard_identity::Authority;
use outboard_raft::NodeId;
use outboard_test_support::{temp_dir, write_file};
use std::net::SocketAddr;

fn plan(nodes: &[(&str, &str)]) -> Vec<NodeSpec> {
    nodes.iter().map(|(name, address)| NodeSpec { name: (*name).into(), address: (*address).into() }).collect()
}

#[test]
fn every_node_of_a_formed_cluster_finds_itself_and_the_others() {
    let folder = temp_dir();
    let out = folder.path().join("cluster");
    let formed = create_cluster(&out, &plan(&[("n1", "127.0.0.1:4410"), ("n2", "127.0.0.1:4411")])).expect("formed");
    let second = DataFolder::open(&formed.node_dirs[1]).expect("a data directory");
    assert_eq!((second.node, second.cluster, second.initial_members.len()), (NodeId(2), formed.cluster, 2));
    assert_eq!((second.own.name.as_str(), &second.known), ("n2", &second.initial_members));
    assert_eq!(resolve(&second.own.address), Ok(vec![SocketAddr::from(([127, 0, 0, 1], 4411))]));
    assert!(second.authority.is_some());
}

#[test]
fn a_folder_that_holds_something_is_left_alone() {
    let folder = temp_dir();
    write_file(folder.path().join("mine"), "x");
    let error = create_cluster(folder.path(), &plan(&[("n1", "127.0.0.1:4410")])).expect_err("not empty");
    assert!(matches!(error, FormError::NotEmpty(_)));
    assert_eq!(std::fs::read_dir(folder.path()).expect("the directory").count(), 1);
}

#[test]
fn invalid_cluster_plans_are_rejected_with_the_reason() {
    let refused = |nodes: &[(&str, &str)]| check_plan(&plan(nodes)).expect_err("senseless").to_string();
    assert!(refused(&[]).contains("1 to 15 nodes"));
    assert!(refused(&[("N1", "h:1")]).contains("\"N1\""));
    assert!(refused(&[("ca", "h:1")]).contains("reserved"));
    assert!(refused(&[("a", "h:1"), ("a", "h:2")]).contains("used twice"));
    assert!(refused(&[("a", "h")]).contains("HOST:PORT"));
    assert!(refused(&[("a", "h:1"), ("b", "h:1")]).contains("h:1"));
}

#[test]
fn a_folder_of_two_clusters_is_refused() {
    let folder = temp_dir();
    let formed =
        |name| form_with(&folder.path().join(name), &plan(&[("n1", "h:1")]), Signing::Offline).expect("formed");
    let one = formed("one");
    let two = formed("two");
    assert!(DataFolder::open(&one.node_dirs[0]).expect("a node").authority.is_none());
    std::fs::copy(two.node_dirs[0].join("node.toml"), one.node_dirs[0].join("node.toml")).expect("copied");
    assert!(matches!(DataFolder::open(&one.node_dirs[0]), Err(StartError::OtherCluster { .. })));
    assert!(matches!(DataFolder::open(folder.path()), Err(StartError::NotANode { .. })));
}

#[test]
fn an_interrupted_cluster_creation_continues_with_the_same_authority() {
    let folder = temp_dir();
    let dir = folder.path().join("n1");
    let node = plan(&[("n1", "127.0.0.1:4410")]).remove(0);
    let first = FirstNodeSetup::begin(&dir, &node).expect("begun");
    assert!(is_vacant(&dir).expect("readable") && !holds_node(&dir));
    let again = FirstNodeSetup::begin(&dir, &node).expect("begun again");
    assert_eq!(first.cluster, again.cluster);
    again.finish().expect("finished");
    let opened = DataFolder::open(&dir).expect("a node");
    assert_eq!((opened.node, opened.initial_members.len()), (NodeId(1), 1));
    assert!(matches!(FirstNodeSetup::begin(&dir, &node), Err(FormError::NotEmpty(_))));
}

#[test]
fn the_directory_of_a_removed_node_cannot_be_opened() {
    let folder = temp_dir();
    let formed = create_cluster(&folder.path().join("one"), &plan(&[("n1", "h:1")])).expect("formed");
    mark_removed(&formed.node_dirs[0], "n1 was removed").expect("writable");
    Authority::delete(&formed.node_dirs[0].join(AUTHORITY)).expect("writable");
    let error = DataFolder::open(&formed.node_dirs[0]).expect_err("removed");
    assert!(matches!(&error, StartError::Removed { why, .. } if why == "n1 was removed"), "{error}");
    assert!(!formed.node_dirs[0].join(AUTHORITY).exists());
}

#[test]
fn an_incomplete_authority_is_ignored_and_can_be_saved_again() {
    let folder = temp_dir();
    let formed = create_cluster(&folder.path().join("one"), &plan(&[("n1", "h:1")])).expect("formed");
    let dir = &formed.node_dirs[0];
    let home = formed.node_dirs[0].join(AUTHORITY);
    let whole = Authority::load(&home).expect("whole");
    for half in ["ca.pem", "ca-key.pem"] {
        std::fs::remove_file(home.join(half)).expect("it was there");
        assert!(DataFolder::open(dir).expect("a node").authority.is_none(), "without {half}");
        whole.save(&home).expect("writable");
        assert!(DataFolder::open(dir).expect("a node").authority.is_some());
    }
    Authority::delete(&home).expect("writable");
    Authority::delete(&home).expect("nothing to do");
    assert!(!home.exists() && DataFolder::open(dir).expect("a node").authority.is_none());
}

#[test]
fn a_folder_of_the_format_before_is_read() {
    let folder = temp_dir();
    let formed = form_with(&folder.path().join("one"), &plan(&[("n1", "h:1")]), Signing::Offline).expect("formed");
    let path = formed.node_dirs[0].join(NODE_FILE);
    let members = "[[members]]\nid = 1\nname = \"oslo\"\naddress = \"h:1\"\n";
    let text = format!("format = 1\ncluster = \"{}\"\nnode = 1\n{members}", formed.cluster);
    write_file(&path, &text);
    assert_eq!(DataFolder::open(&formed.node_dirs[0]).expect("a node").own.name, "oslo");
    write_file(&path, text.replace("format = 1", "format = 9\nunknown = 1"));
    assert!(matches!(DataFolder::open(&formed.node_dirs[0]), Err(StartError::NewerFormat(_))));
}
