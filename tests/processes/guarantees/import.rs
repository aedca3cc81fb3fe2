//! `import` has many writes in progress, and their order decides the result.

use super::faults::Injector;
use super::run::{NODES, both};
use outboard_tests::{Reply, Running, wait_for};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::mpsc::{TryRecvError, channel};
use std::time::Duration;

/// Number of lines of a list.
const PARTS: usize = 10;
const ELEMENTS_PER_PART: usize = 250;
/// Number of new keys between two changes of the leader.
const KEYS_PER_LEADER: i64 = 130;
const STRINGS_PER_ROUND: usize = 100;
/// Each key is written again after some dozens of lines, while its earlier writes may be in
/// progress.
const DISTANCES: [usize; 4] = [0, 20, 50, 200];

#[test]
fn an_import_keeps_the_order_of_its_lines_while_the_leader_changes() {
    let mut injector = Injector::start(1, &[]);
    let mut import = injector.cluster.spawn(["import", "-", "--format", "jsonl"]);
    let (mut strings, mut rounds) = (BTreeMap::new(), 0);
    // The input ends when the sender is dropped, also by a panic.
    let (sender, receiver) = channel::<()>();
    let change_leaders = || {
        let _sender = sender;
        for change in 0..6 {
            let (leader, _) = injector.leader();
            let mut client = injector.cluster.redis_client(leader);
            let mut size = || if let Reply::Integer(keys) = client.call(["DBSIZE"]) { Some(keys) } else { None };
            let before = wait_for("the number of keys", &mut size);
            wait_for("more keys", || size().filter(|now| *now >= before + KEYS_PER_LEADER));
            match change % 3 {
                0 => injector.transfer(1 + leader % NODES),
                1 => assert_eq!(injector.cluster.terminate(leader), Some(0)),
                _ => injector.cluster.kill(leader),
            }
            injector.cluster.start_all();
            injector.cluster.redis_client(leader);
        }
    };
    both(change_leaders, || {
        while receiver.try_recv() == Err(TryRecvError::Empty) {
            write_round(&mut import, rounds, &mut strings);
            rounds += 1;
            std::thread::sleep(Duration::from_millis(50));
        }
    });
    import.finish().ok();

    let mut client = injector.cluster.redis_client(1);
    let list = Reply::Array((0..PARTS * ELEMENTS_PER_PART).map(|number| Reply::bulk(number.to_string())).collect());
    for round in 0..rounds {
        assert!(client.call(["LRANGE", &format!("list:{round}"), "0", "-1"]) == list, "list {round} differs");
    }
    for some in Vec::from_iter(strings).chunks(200) {
        let values = client.call(["MGET"].into_iter().chain(some.iter().map(|(key, _)| key.as_str())));
        let last = Reply::Array(some.iter().map(|(_, value)| Reply::bulk(value)).collect());
        assert!(values == last, "a key does not have the value of its last line: {some:?}");
    }
    println!("{rounds} lists, and {} lines with strings", rounds * STRINGS_PER_ROUND * DISTANCES.len());
}

/// Writes one list and some strings, and records the last value of each string.
fn write_round(import: &mut Running, round: usize, strings: &mut BTreeMap<String, String>) {
    for part in 0..PARTS {
        let elements: Vec<String> =
            (ELEMENTS_PER_PART * part..).take(ELEMENTS_PER_PART).map(|number| number.to_string()).collect();
        let (key, more) = (format!("list:{round}"), part + 1 < PARTS);
        let line = json!({ "$type": "list", "key": key, "part": part, "more": more, "elements": elements });
        import.type_line(&line.to_string());
    }
    for step in round * STRINGS_PER_ROUND..(round + 1) * STRINGS_PER_ROUND {
        for key in DISTANCES.map(|distance| format!("string:{}", step + distance)) {
            import.type_line(&format!(r#"{{"key": "{key}", "value": "{step}"}}"#));
            strings.insert(key, step.to_string());
        }
    }
}
