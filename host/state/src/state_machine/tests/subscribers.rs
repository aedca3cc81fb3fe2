//! The lists of subscribers, and what an engine counts in them.

use super::*;
use outboard_sandbox::SubscriberList;
use outboard_wire::subscribers::{ListUpdate, Subject, UPDATE_COUNTS_MAX};

fn update(machine: &mut TestMachine, node: u64, update: ListUpdate) -> Response {
    machine.apply(Command::Subscribers { node, update })
}

fn open_list(machine: &mut TestMachine, node: u64) -> u64 {
    let opened = update(machine, node, ListUpdate::Open);
    let Response::SessionOpened { session } = opened else { panic!("not opened: {opened:?}") };
    session
}

/// Sets counts. A name with a slash at its start is a pattern.
fn set(machine: &mut TestMachine, (node, list): (u64, u64), sequence: u64, counts: &[(&str, u32)]) -> Response {
    let subject = |name: &str| match name.strip_prefix('/') {
        Some(pattern) => Subject::Pattern(pattern.to_owned().into()),
        None => Subject::Channel(blake3::hash(name.as_bytes()).into()),
    };
    let counts = counts.iter().map(|(name, count)| (subject(name), *count)).collect();
    update(machine, node, ListUpdate::Counts { list, sequence, counts })
}

fn records(machine: &TestMachine) -> Vec<(Bytes, Bytes)> {
    machine.store.view().scan(SubscriberList::TABLE, b"", None, usize::MAX, false).expect("memory")
}

#[track_caller]
fn assert_count(machine: &mut TestMachine, channel: &str, count: u64) {
    let counted = machine.call(&["EVAL", "return redis.call('publish', ARGV[1], 'x')", "0", channel]);
    assert_eq!(counted, Response::Reply(format!(":{count}\r\n").into()), "{channel}");
}

#[test]
fn an_engine_counts_the_channels_and_patterns_of_all_open_lists() {
    let machine = &mut TestMachine::with_engine(outboard_embedded::REDIS);
    assert_count(machine, "news", 0);
    let [one, other] = [1, 2].map(|node| (node, open_list(machine, node)));
    set(machine, one, 0, &[("news", 1), ("/*", 10), ("/ne?s", 100), ("/new", 7), ("/nex*", 7), ("/newsy*", 7)]);
    set(machine, other, 0, &[("news", 2), ("/news", 1_000), ("/__key*", 5), ("\0shard\0news", 4)]);
    for (channel, count) in [("news", 1_113), ("", 10), ("new", 17), ("__keyspace@0__:a", 5), ("\0shard\0news", 4)] {
        assert_count(machine, channel, count);
    }
    assert_eq!(set(machine, other, 1, &[("news", 0), ("/news", 0), ("/never", 0)]), Response::Done);
    assert_eq!(set(machine, other, 0, &[("news", 2)]), Response::Done, "a late repetition changes nothing");
    assert!(matches!(set(machine, other, 3, &[("news", 2)]), Response::Invalid(_)));
    assert!(matches!(set(machine, other, 2, &[(&"/".repeat(300), 2)]), Response::Invalid(_)));
    machine.reopen();
    assert_eq!(machine.machine.state.control.subscriber_lists.len(), 2);
    assert_count(machine, "news", 111);

    // The first node restarts.
    open_list(machine, 1);
    assert_eq!(set(machine, one, 1, &[("news", 1)]), Response::SessionExpired);
    assert_count(machine, "news", 0);
}

#[test]
fn a_long_list_is_searched_in_part_closed_at_once_and_deleted_in_steps() {
    let machine = &mut TestMachine::with_engine(outboard_embedded::REDIS);
    let list = (1, open_list(machine, 1));
    let names: Vec<String> =
        (0..3_000).flat_map(|number| [format!("/a{number}:*"), format!("/b[b{number}]")]).collect();
    for (sequence, names) in (0..).zip(names.chunks(UPDATE_COUNTS_MAX)) {
        let counts: Vec<(&str, u32)> = names.iter().map(|name| (&name[..], 1)).collect();
        assert_eq!(set(machine, list, sequence, &counts), Response::Done);
    }
    assert_count(machine, "a2999:x", 1);
    assert_count(machine, "bb", 1_000);
    assert_eq!(update(machine, 1, ListUpdate::Open), Response::Done, "the old list is not deleted yet");
    assert_count(machine, "bb", 0);
    assert_eq!(machine.machine.state.control.subscriber_lists, [(NodeId(1), None)].into());
    update(machine, 1, ListUpdate::Close);
    assert!(machine.machine.state.control.subscriber_lists.is_empty() && records(machine).len() == 1);
}

#[test]
fn a_message_counts_the_lists_of_all_nodes_but_the_one_that_it_names() {
    let machine = &mut TestMachine::new();
    let [one, other] = [1, 2].map(|node| (node, open_list(machine, node)));
    set(machine, one, 0, &[("news", 1), ("/n*", 10)]);
    let counts = vec![(Subject::NamedChannel("news".into()), 100)];
    update(machine, 2, ListUpdate::Counts { list: other.1, sequence: 0, counts });
    assert_eq!(records(machine).pop().expect("the last record").1, &b"\0\0\0\x64news"[..]);
    assert_eq!(machine.call(&["PUBLISH", "news", "x"]), Response::Reply(":111\r\n".into()));
    let except = "\0except\0\0\0\0\0\0\0\0\x02";
    assert_eq!(machine.call(&["PUBLISH", "news", "x", except]), Response::Reply(":11\r\n".into()));
}

#[test]
fn a_list_is_stored_as_fixed_bytes() {
    let machine = &mut TestMachine::new();
    let list = (3, open_list(machine, 3));
    set(machine, list, 0, &[("/ab*", 258), ("", 1)]);
    let hex = |bytes: &Bytes| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let stored: Vec<String> = records(machine).iter().map(|(key, value)| hex(key) + " " + &hex(value)).collect();
    let expected = [
        " 0100000000000000030000000000000001000000000000000100000000000000010000000000000001",
        "000000000000000300af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262 00000001",
        "000000000000000301000261622a 00000102",
    ];
    assert_eq!(stored, expected);
}
