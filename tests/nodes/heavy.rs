//! Small requests with a high cost: they write, read or return a lot of data.

use super::harness::TestCluster;
use super::reply;
use bytes::Bytes;
use outboard_wire::client::{AdminRequest, RequestBody, Response, TransactionRequest};
use outboard_wire::entry_limits::Limit;

/// A transaction of these commands.
fn transaction(lines: impl Iterator<Item = String>) -> RequestBody {
    let words = |line: String| line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    RequestBody::Transaction(TransactionRequest { commands: lines.map(words).collect(), watcher: None, id: None })
}

#[tokio::test]
#[ignore = "slow"]
async fn a_heavy_entry_ends_within_its_limits_and_again_after_a_restart() {
    let mut cluster = TestCluster::start(3, outboard_embedded::KV).await;
    for first in (0..20).map(|page| page * 500) {
        let pairs: Vec<String> = (first..first + 500).flat_map(|n| [format!("n{n}"), "v".to_owned()]).collect();
        let command: Vec<&str> = ["MSET"].into_iter().chain(pairs.iter().map(String::as_str)).collect();
        assert_eq!(cluster.ask(1, &command).await, reply("+OK\r\n"));
    }
    let less_fuel = AdminRequest::SetLimit { limit: Limit::Fuel, value: Some(1_500_000_000), dry_run: false };
    assert_eq!(cluster.raw(1, RequestBody::Admin(less_fuel)).await, Response::Done);
    let extended = |keys: u32| transaction((0..keys).map(|n| format!("SETRANGE big{n} 1048570 x")));
    let listed = |times: usize| transaction(vec!["KEYS *".to_owned(); times].into_iter());
    for round in 0..2 {
        let refused = cluster.raw(1, extended(130)).await;
        assert!(matches!(&refused, Response::Failed(text) if text.contains("the limit 'writes'")), "{refused:?}");
        let refused = cluster.raw(2, listed(1_000)).await;
        assert!(matches!(&refused, Response::Failed(text) if text.contains("out of fuel")), "{refused:?}");
        // Requests within the limits succeed.
        for _ in 0..4 {
            let done = cluster.raw(3, extended(12)).await;
            assert!(matches!(&done, Response::Replies(replies) if replies.len() == 12), "{done:?}");
        }
        let done = cluster.raw(1, listed(1)).await;
        assert!(matches!(&done, Response::Replies(replies) if replies.len() == 1), "{done:?}");
        assert_eq!(cluster.ask(2, &["DBSIZE"]).await, reply(":10012\r\n"));
        if round == 0 {
            (1..=3).for_each(|number| cluster.kill(number));
            for number in 1..=3 {
                cluster.restart(number).await;
            }
        }
    }
    cluster.assert_equal_states().await;
}
