//! The audit trail under random faults: it has each change once, with its actor, on every node.

use crate::stepped::harness::SteppedCluster;
use outboard_node::stepped::ListenerClient;
use outboard_raft::SplitMix64;
use outboard_wire::audit::{Action, Actor, ActorKind, NoteBatch, Outcome};
use outboard_wire::client::{AdminRequest, Request, RequestBody, Response, TransactionRequest, UpdateRequest};
use outboard_wire::peer::PeerMessage;

/// Replaces all keys by one that names the sender. The reply has the name that was there before.
fn flush(sender: usize) -> RequestBody {
    let words = |line: &str| line.split(' ').map(|word| word.to_owned().into()).collect();
    let commands = ["GET last", "FLUSHALL", &format!("SET last {sender}")].map(words).into();
    RequestBody::Transaction(TransactionRequest { commands, watcher: None, id: None })
}

/// Reports a refused login, as a node does that has no other batch under way.
fn note(sender: usize) -> RequestBody {
    let event = Action::login().by(Actor::new(ActorKind::User, sender.to_string()), Outcome::Denied);
    let batch = NoteBatch { node: sender as u64, id: Some((7, 0)), events: vec![(event, 0)] };
    RequestBody::Update(UpdateRequest::Audit(Box::new(batch)))
}

fn disturb(cluster: &mut SteppedCluster, random: &mut SplitMix64) {
    let node = random.below(3) as usize;
    match random.below(24) {
        0 | 1 => cluster.disconnected = cluster.leader(),
        2 => cluster.behind = Some(node),
        3 => cluster.reopen(node),
        4 => cluster.persist(),
        5 => drop(cluster.request(node, RequestBody::Admin(AdminRequest::LeaderTransfer { to: None }))),
        6 | 7 => cluster.loses = |message| matches!(message, PeerMessage::ForwardReply { .. }),
        8..=10 => heal(cluster),
        _ => {}
    }
    (0..random.below(3)).for_each(|_| _ = cluster.step());
    cluster.pass_ticks(random.below(12).saturating_sub(5));
}

fn heal(cluster: &mut SteppedCluster) {
    (cluster.disconnected, cluster.behind) = (None, None);
    cluster.loses = |_| false;
}

#[test]
fn a_change_has_one_record_if_it_has_taken_effect_and_otherwise_none() {
    for seed in 0..6 {
        let (mut cluster, mut random) = (SteppedCluster::with_engine(1), SplitMix64::new(seed));
        cluster.set(0, "last", "0");
        cluster.pass_ticks(40);
        let mut sent = Vec::new();
        for sender in 1..=200 {
            let (node, client, now) = (random.below(3) as usize, ListenerClient::new(sender), cluster.now());
            let request =
                Request { timeout_ms: 5_000, body: if sender % 4 == 0 { note(sender) } else { flush(sender) } };
            sent.push((
                sender.to_string(),
                node,
                cluster.nodes[node].on_listener_request(&client, request, now),
                client,
            ));
            disturb(&mut cluster, &mut random);
        }
        heal(&mut cluster);
        cluster.pass_ticks(200);

        let trails = Vec::from_iter(cluster.nodes.iter().map(|node| node.audit_trail().expect("readable")));
        assert!(trails[0].len() > 100 && trails.iter().all(|trail| *trail == trails[0]), "seed {seed}");
        let flush_before = |number| {
            let earlier = trails[0].iter().rfind(|it| it.number < number && it.event.action.name == "FLUSHALL");
            let name = earlier.map_or("0", |record| &record.event.actor.name);
            format!("${}\r\n{name}\r\n", name.len())
        };
        assert_eq!(cluster.call(0, &["GET", "last"]), Response::Reply(flush_before(u64::MAX).into()), "seed {seed}");
        for (sender, node, mut waiting, _) in sent {
            let records = Vec::from_iter(trails[0].iter().filter(|record| record.event.actor.name == sender));
            match (waiting.poll(), &records[..]) {
                (Ok(Some(Response::Replies(replies))), [record]) => {
                    assert_eq!(replies[0], flush_before(record.number), "seed {seed}");
                    assert_eq!((&record.node, record.event.count), (&Some(format!("n{}", node + 1)), 1));
                }
                (Ok(Some(Response::Done)), [_]) | (Ok(Some(Response::Unknown(_))) | Err(_), [] | [_]) => {}
                (Ok(Some(Response::NotDone(_))), [record]) if record.event.outcome == Outcome::Denied => {}
                (Ok(Some(Response::NotDone(_) | Response::Overloaded)), []) => {}
                other => panic!("seed {seed}, sender {sender}: {other:?}"),
            }
        }
    }
}
