//! Runs test scripts in plain text. A script is a list of blocks. A block has comments (`#`) and
//! commands, a line `---`, and the events that the commands must cause, up to an empty line. Nodes
//! are plain numbers.
//!
//! ```text
//! cluster nodes=3 [learners=4,5] [leader=1] [CONFIG=NUMBER ...]
//!     create a cluster; with leader=, elect that node first
//! disk N [log=1@1,2@1] [term=T] [vote=V] [applied=I] [tail=K]
//!     restart N with this disk, or with its own log; K entries in memory
//! campaign N | tick N [COUNT]
//! timeout N                       tick until N sends a message or changes its role
//! put N WORD...                   propose these commands before one Ready
//! flood N count=C bytes=B         propose C commands of B bytes before one Ready
//! read N ID... | readhere N ID... read on the leader; read on any node
//! transfer N [TO]                 transfer leadership
//! member N [force] +4 +l5 ^4 ~3 -2 2>4
//!     add voter, add learner, promote, demote, remove, replace 2 by 4
//! stabilize                       deliver messages until none are left
//! deliver [A B [COUNT]]           deliver the messages that are in transit now
//! drop A B | shelve A B | copy A B | unshelve | reverse A B
//!     change the messages in transit from A to B
//! inject A B tT MESSAGE FIELD=VALUE...
//!     deliver a message that no node has sent
//! snapshot fail                   lose all snapshots in transit
//! snapshot A B tT                 send a snapshot that nobody asked for
//! run COUNT                       tick all nodes and stabilize; hide heartbeats
//! cut N | cut A B | heal          cut all links of N; cut one direction; repair all
//! readback N PEER log=2@1,3@1     answer a read for PEER with old entries
//! unfit N | fit N                 uncommitted entries of N cannot be read; they can again
//! hold PART N | release PART N | step PART N
//!     stop, continue or run once: disk, report, apply, reads, install
//! crash N | start N [tail=K] | compact N I | unreachable N PEER
//! stopped N PEER                  report that the process of PEER has ended
//! wipe N                          crash and lose the disk
//! damage N I                      crash and lose the log from index I on
//! discard N                       crash and discard the store and the log
//! status | progress N | log N     print the state
//! ```

use super::{Bulk, Cluster, Stage, show_hard_state};
use outboard_raft::{
    Config, Entry, Envelope, HardState, Index, LogAnswer, LogPurpose, Membership, MembershipChange, MembershipStep,
    Message, NodeId, Payload, Position, RaftError, ReadId, RoleKind, Term,
};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

/// Runs a script and returns it with the events that happened.
pub fn run(script: &str) -> String {
    let mut cluster = None;
    let mut output = String::new();
    let mut lines = script.lines().peekable();
    while lines.peek().is_some() {
        let mut block = String::new();
        let mut events = Vec::new();
        for line in lines.by_ref().take_while(|line| line.trim() != "---") {
            block.push_str(line);
            block.push('\n');
            run_line(&mut cluster, line.trim(), &mut events);
        }
        while lines.next_if(|line| !line.trim().is_empty()).is_some() {}
        while lines.next_if(|line| line.trim().is_empty()).is_some() {}
        output.push_str(&block);
        output.push_str("---\n");
        output.push_str(&events.iter().map(|event| format!("{event}\n")).collect::<String>());
        if lines.peek().is_some() {
            output.push('\n');
        }
    }
    output
}

fn run_line(test_cluster: &mut Option<Cluster>, line: &str, events: &mut Vec<String>) {
    if line.is_empty() || line.starts_with('#') {
        return;
    }
    let words = Words(line.split_whitespace().collect());
    if words.name() == "cluster" {
        *test_cluster = Some(cluster(&words));
    } else {
        let test_cluster = test_cluster.as_mut().expect("a script begins with the command `cluster`");
        command(test_cluster, &words);
        test_cluster.check_logs_match();
    }
    events.append(&mut test_cluster.as_mut().expect("a script begins with the command `cluster`").events);
}

fn cluster(words: &Words) -> Cluster {
    let count: u64 = words.field("nodes").unwrap_or(3);
    let mut membership = Membership::of_voters((1..=count).map(NodeId));
    membership.learners = words.list("learners").into_iter().map(NodeId).collect();
    let default = Config { seed: 1, ..Config::default() };
    let config = Config {
        append_bytes_max: words.field("append_bytes_max").unwrap_or(default.append_bytes_max),
        inflight_messages_max: words.field("inflight_messages_max").unwrap_or(default.inflight_messages_max),
        inflight_bytes_max: words.field("inflight_bytes_max").unwrap_or(default.inflight_bytes_max),
        uncommitted_bytes_max: words.field("uncommitted_bytes_max").unwrap_or(default.uncommitted_bytes_max),
        cache_bytes_max: words.field("cache_bytes_max").unwrap_or(default.cache_bytes_max),
        apply_bytes_max: words.field("apply_bytes_max").unwrap_or(default.apply_bytes_max),
        stall_ticks_max: words.field("stall_ticks_max").unwrap_or(default.stall_ticks_max),
        seed: words.field("seed").unwrap_or(default.seed),
        ..default
    };
    let mut cluster = Cluster::new(membership, config);
    if let Some(leader) = words.field("leader") {
        cluster.campaign(NodeId(leader));
        cluster.stabilize();
        cluster.events.clear();
    }
    cluster
}

fn command(cluster: &mut Cluster, words: &Words) {
    match words.name() {
        "disk" => disk(cluster, words),
        "campaign" => cluster.campaign(words.node(1)),
        "timeout" => timeout(cluster, words.node(1)),
        "tick" => {
            for _ in 0..words.number_or(2, 1) {
                cluster.tick(words.node(1));
            }
        }
        "put" => {
            for word in &words.0[2..] {
                let result = cluster.propose(words.node(1), word.as_bytes());
                show(cluster, words.node(1), "proposes", result);
            }
            cluster.settle(words.node(1));
        }
        "flood" => {
            let command = vec![b'x'; words.field("bytes").expect("flood has bytes=")];
            for _ in 0..words.field("count").expect("flood has count=") {
                let result = cluster.propose(words.node(1), &command);
                show(cluster, words.node(1), "proposes", result);
            }
            cluster.settle(words.node(1));
        }
        "read" | "readhere" => {
            for place in 2..words.0.len() {
                let node = words.node(1);
                let id = ReadId(words.number(place));
                let here = words.name() == "readhere";
                if let Err(refusal) = if here { cluster.read_here(node, id) } else { cluster.read(node, id) } {
                    show::<u64>(cluster, words.node(1), "reads", Err(refusal));
                }
            }
            cluster.settle(words.node(1));
        }
        "unfit" | "fit" => {
            cluster
                .node(words.node(1))
                .raft
                .as_mut()
                .expect("a running node")
                .on_log_unreadable(words.name() == "unfit");
            cluster.settle(words.node(1));
        }
        "transfer" => {
            let to = (words.0.len() > 2).then(|| words.node(2));
            let result = cluster.node(words.node(1)).raft.as_mut().expect("a running node").transfer(to);
            show(cluster, words.node(1), "transfers leadership to", result);
            cluster.settle(words.node(1));
        }
        "member" => {
            let forced = words.0.get(2) == Some(&"force");
            let steps = words.0[2 + usize::from(forced)..].iter().map(|step| parse_step(step)).collect();
            let raft = cluster.node(words.node(1)).raft.as_mut().expect("a running node");
            let change = MembershipChange { steps };
            let preview = raft.preview_membership(&change, forced);
            let result = if forced { raft.force_membership(change) } else { raft.propose_membership(change) };
            assert_eq!(preview.is_ok(), result.is_ok(), "the preview has the same result");
            assert!(preview.is_err() || preview.as_ref() == Ok(raft.membership()), "the preview has the same result");
            let membership = raft.membership().to_string();
            show(cluster, words.node(1), &format!("changes to {membership},"), result);
            cluster.settle(words.node(1));
        }
        "stabilize" => cluster.stabilize(),
        "deliver" => deliver(cluster, words),
        "drop" => drop(take(cluster, words)),
        "shelve" => {
            let taken = take(cluster, words);
            cluster.set_aside.extend(taken);
        }
        "copy" => {
            let link = (words.node(1), words.node(2));
            cluster.set_aside.extend(cluster.network.iter().filter(|e| (e.from, e.to) == link).cloned());
        }
        "unshelve" => cluster.network.append(&mut cluster.set_aside),
        "reverse" => {
            let taken = take(cluster, words);
            cluster.network.extend(taken.into_iter().rev());
        }
        "inject" => {
            let message = parse_message(&Words(words.0[4..].to_vec()));
            cluster.deliver(Envelope { from: words.node(1), to: words.node(2), term: words.term(3), message });
        }
        "cut" if words.0.len() == 2 => {
            for other in cluster.nodes.keys().copied().collect::<Vec<_>>() {
                cluster.cut_links.extend([(words.node(1), other), (other, words.node(1))]);
            }
        }
        "cut" => drop(cluster.cut_links.insert((words.node(1), words.node(2)))),
        "heal" => cluster.cut_links.clear(),
        "hold" => drop(cluster.node(words.node(2)).held.insert(stage(words.0[1]))),
        "release" => {
            cluster.node(words.node(2)).held.remove(&stage(words.0[1]));
            cluster.work(words.node(2));
            cluster.settle(words.node(2));
        }
        "step" => {
            match stage(words.0[1]) {
                Stage::Disk => drop(cluster.persist_one(words.node(2))),
                Stage::Report => drop(cluster.report_one(words.node(2))),
                Stage::Reads => drop(cluster.read_one(words.node(2))),
                Stage::Apply => cluster.apply_all(words.node(2)),
                Stage::Install => cluster.install(words.node(2)),
            }
            cluster.settle(words.node(2));
        }
        "crash" => cluster.crash(words.node(1)),
        "wipe" => cluster.wipe(words.node(1)),
        "discard" => cluster.discard(words.node(1)),
        "damage" => cluster.damage(words.node(1), Index(words.number(2))),
        "start" => {
            if !cluster.nodes.contains_key(&words.node(1)) {
                cluster.add_node(words.node(1));
            }
            cluster.start(words.node(1), words.field("tail").unwrap_or(usize::MAX));
        }
        "compact" => {
            let upto = Index(words.number(2));
            cluster.with(words.node(1), |raft| raft.compact(upto));
            cluster.node(words.node(1)).disk.compact(upto);
        }
        "readback" => {
            let log = words.field::<String>("log").expect("readback has log=");
            let entries = parse_positions(&log).into_iter().map(entry_at).collect();
            let answer = LogAnswer { purpose: LogPurpose::Peer(words.node(2)), entries };
            cluster.with(words.node(1), |raft| raft.on_log_read(answer));
        }
        "stopped" => drop(cluster.with(words.node(1), |raft| raft.on_peer_stopped(words.node(2)))),
        "unreachable" => drop(cluster.with(words.node(1), |raft| raft.on_unreachable(words.node(2)))),
        "run" => {
            for _ in 0..words.number(1) {
                for id in cluster.nodes.keys().copied().collect::<Vec<_>>() {
                    cluster.tick(id);
                }
                cluster.stabilize();
            }
            cluster.events.retain(|event| !event.contains(" Heartbeat"));
        }
        "snapshot" if words.0.len() > 2 => {
            let from = words.node(1);
            let to = words.node(2);
            let term = words.term(3);
            let snapshot = cluster.node(from).snapshot();
            cluster.deliver_bulk(Bulk { from, to, term, snapshot });
        }
        "snapshot" => {
            for Bulk { from, to, snapshot, .. } in std::mem::take(&mut cluster.bulk) {
                cluster.events.push(format!("{from} =x {to} Snapshot {}", snapshot.meta.position));
                cluster.with(from, |raft| raft.on_snapshot_sent(to, snapshot.meta.position, false));
            }
        }
        "status" => status(cluster),
        "progress" => progress(cluster, words.node(1)),
        "log" => log(cluster, words.node(1)),
        other => panic!("unknown command: {other}"),
    }
}

fn show<T: Display>(cluster: &mut Cluster, id: NodeId, does: &str, result: Result<T, RaftError>) {
    cluster.events.push(match result {
        Ok(value) => format!("{id} {does} {value}"),
        Err(refusal) => format!("{id} refuses: {refusal}"),
    });
}

/// Restarts a node with the disk that the test describes.
fn disk(cluster: &mut Cluster, words: &Words) {
    let node = cluster.node(words.node(1));
    node.crash();
    if let Some(log) = words.field::<String>("log") {
        let applied = words.field("applied").unwrap_or(0);
        node.disk.entries = parse_positions(&log).into_iter().map(entry_at).collect();
        node.store.entries = node.disk.entries[..applied].to_vec();
        node.store.durable = applied;
    }
    let term = words.field("term").map_or(node.disk.last().term, Term);
    node.disk.hard_state = HardState { term, vote: words.field("vote").map(NodeId) };
    let entries = node.store.entries.clone();
    cluster.take_for_committed(&entries);
    cluster.start(words.node(1), words.field("tail").unwrap_or(usize::MAX));
}

/// Returns the entry for a position. It is the same on every node.
fn entry_at(position: Position) -> Entry {
    let command = Arc::from(position.to_string().as_bytes());
    Entry { index: position.index, term: position.term, payload: Payload::Command(command) }
}

fn timeout(cluster: &mut Cluster, id: NodeId) {
    let ticks = cluster.config.election_timeout_ticks * 2;
    let network = cluster.network.len();
    for _ in 0..ticks {
        cluster.tick(id);
        if cluster.network.len() > network
            || cluster.nodes[&id].raft.as_ref().map(|raft| raft.role()) != Some(RoleKind::Follower)
        {
            return;
        }
    }
}

fn deliver(cluster: &mut Cluster, words: &Words) {
    if words.0.len() == 1 {
        let network = std::mem::take(&mut cluster.network);
        let bulk = std::mem::take(&mut cluster.bulk);
        network.into_iter().for_each(|envelope| cluster.deliver(envelope));
        bulk.into_iter().for_each(|bulk| cluster.deliver_bulk(bulk));
        return;
    }
    let mut taken = take(cluster, words);
    let count = words.number_or(3, taken.len() as u64) as usize;
    let rest = taken.split_off(count.min(taken.len()));
    for envelope in taken {
        cluster.deliver(envelope);
    }
    // The other messages stay in front of those that were sent since.
    for envelope in rest.into_iter().rev() {
        cluster.network.push_front(envelope);
    }
}

fn take(cluster: &mut Cluster, words: &Words) -> Vec<Envelope> {
    let link = (words.node(1), words.node(2));
    let (taken, rest) =
        std::mem::take(&mut cluster.network).into_iter().partition(|e: &Envelope| (e.from, e.to) == link);
    cluster.network = rest;
    Vec::from_iter::<std::collections::VecDeque<Envelope>>(taken)
}

fn status(cluster: &mut Cluster) {
    for node in cluster.nodes.values() {
        let id = node.id;
        cluster.events.push(match &node.raft {
            None => format!("{id} down {} last={}", show_hard_state(node.disk.hard_state), node.disk.last()),
            Some(raft) => format!(
                "{id} {} t{} leader={} last={} commit={} applied={} base={}",
                raft.role(),
                raft.term(),
                raft.leader().map_or("none".to_string(), |leader| leader.to_string()),
                raft.last(),
                raft.commit(),
                raft.applied(),
                raft.base()
            ),
        });
    }
}

fn progress(cluster: &mut Cluster, id: NodeId) {
    let Some(raft) = &cluster.nodes[&id].raft else { return };
    let mut lines = vec![format!(
        "{id} uncommitted={} bytes, cached={} bytes, {}",
        raft.uncommitted_bytes(),
        raft.cached_bytes(),
        raft.membership()
    )];
    lines.extend(raft.progress().into_iter().map(|peer| {
        format!(
            "  {} {} matched={} next={} inflight={} ({} bytes){}{}{}",
            peer.id,
            peer.state,
            peer.matched,
            peer.next,
            peer.inflight_messages,
            peer.inflight_bytes,
            if peer.is_live { "" } else { " silent" },
            if peer.suspended { " suspended" } else { "" },
            if peer.caught_up { " caught up" } else { "" },
        )
    }));
    cluster.events.append(&mut lines);
}

fn log(cluster: &mut Cluster, id: NodeId) {
    let disk = &cluster.nodes[&id].disk;
    let positions = super::words(disk.entries.iter().map(|entry| entry.position().to_string()));
    cluster.events.push(format!("{id} has base={} [{positions}] on disk", disk.base));
}

fn stage(name: &str) -> Stage {
    match name {
        "disk" => Stage::Disk,
        "apply" => Stage::Apply,
        "report" => Stage::Report,
        "reads" => Stage::Reads,
        "install" => Stage::Install,
        other => panic!("unknown part of a node: {other}"),
    }
}

fn parse_step(step: &str) -> MembershipStep {
    let number = |digits: &str| NodeId(digits.parse().expect("a node's number"));
    if let Some((old, new)) = step.split_once('>') {
        return MembershipStep::Replace { old: number(old), new: number(new) };
    }
    match step.split_at(1) {
        ("+", id) if id.starts_with('l') => MembershipStep::AddLearner(number(&id[1..])),
        ("+", id) => MembershipStep::AddVoter(number(id)),
        ("^", id) => MembershipStep::Promote(number(id)),
        ("~", id) => MembershipStep::Demote(number(id)),
        ("-", id) => MembershipStep::Remove(number(id)),
        _ => panic!("a step is +4, +l4, ^4, ~4, -4 or 2>4"),
    }
}

fn parse_message(words: &Words) -> Message {
    let index = |name: &str| Index(words.field(name).expect("an index"));
    let position = |name: &str| parse_position(&words.field::<String>(name).expect("a position"));
    let granted = words.0.contains(&"granted");
    let round = words.field("round").unwrap_or(0);
    match words.name() {
        "PreVote" => {
            Message::PreVote { next_term: Term(words.field("next_term").expect("a term")), last: position("last") }
        }
        "PreVoteReply" => Message::PreVoteReply { next_term: Term(words.field("next_term").expect("a term")), granted },
        "Vote" => Message::Vote { last: position("last"), transfer: words.0.contains(&"transfer") },
        "VoteReply" => Message::VoteReply { granted },
        "Append" => {
            let entries = words.field::<String>("entries").map_or(Vec::new(), |log| parse_positions(&log));
            let entries = entries.into_iter().map(entry_at).collect();
            Message::Append { prev: position("prev"), entries, commit: index("commit") }
        }
        "AppendAccept" => Message::AppendAccept { matched: index("matched") },
        "AppendReject" => Message::AppendReject { prev: index("prev"), hint: position("hint") },
        "Heartbeat" => Message::Heartbeat { commit: index("commit"), read_round: round },
        "HeartbeatReply" => Message::HeartbeatReply { read_round: round },
        "Commit" => Message::Commit { commit: index("commit") },
        "StaleTerm" => Message::StaleTerm,
        "TimeoutNow" => Message::TimeoutNow,
        "Removed" => Message::Removed { at: index("at") },
        "Suspended" => Message::Suspended {
            needs_snapshot: words.0.contains(&"needs-snapshot"),
            loss_id: words.field("loss_id").expect("a loss_id"),
            fence: words.0.contains(&"fence"),
            matched: words.field("matched").map(Index),
        },
        "Readmitted" => {
            Message::Readmitted { loss_id: words.field("loss_id").expect("a loss_id"), upto: index("upto") }
        }
        "ReadIndex" => Message::ReadIndex { ticket: words.field("ticket").expect("a ticket") },
        "ReadIndexReply" => {
            Message::ReadIndexReply { ticket: words.field("ticket").expect("a ticket"), index: index("index") }
        }
        other => panic!("unknown message: {other}"),
    }
}

fn parse_positions(log: &str) -> Vec<Position> {
    log.split(',').map(parse_position).collect()
}

fn parse_position(position: &str) -> Position {
    let (index, term) = position.split_once('@').expect("a position like 7@2");
    Position::new(index.parse().expect("an index"), term.parse().expect("a term"))
}

/// The words of one line: a name, arguments, and fields such as `count=3`.
struct Words<'a>(Vec<&'a str>);

impl Words<'_> {
    fn name(&self) -> &str {
        self.0[0]
    }

    fn node(&self, place: usize) -> NodeId {
        NodeId(self.number(place))
    }

    fn number(&self, place: usize) -> u64 {
        self.0.get(place).and_then(|word| word.parse().ok()).unwrap_or_else(|| panic!("a number in {:?}", self.0))
    }

    fn term(&self, place: usize) -> Term {
        Term(self.0[place].strip_prefix('t').and_then(|term| term.parse().ok()).expect("a term like t2"))
    }

    fn number_or(&self, place: usize, default: u64) -> u64 {
        if self.0.len() > place { self.number(place) } else { default }
    }

    fn field<T: FromStr>(&self, name: &str) -> Option<T> {
        let fields: BTreeMap<_, _> = self.0.iter().filter_map(|word| word.split_once('=')).collect();
        fields.get(name).map(|value| value.parse().ok().unwrap_or_else(|| panic!("a value for {name} in {:?}", self.0)))
    }

    fn list(&self, name: &str) -> Vec<u64> {
        let list: Option<String> = self.field(name);
        list.map_or(Vec::new(), |list| list.split(',').map(|id| id.parse().expect("a number")).collect())
    }
}
