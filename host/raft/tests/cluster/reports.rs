//! Reports that reach the core in another order than the harness makes them.

use outboard_raft::{Config, HardState, Index, InitialState, Membership, NodeId, Position, Raft, SnapshotMeta, Term};

#[test]
fn the_store_may_report_the_index_of_a_snapshot_before_the_log_is_reset() {
    let voters = Membership::of_voters([NodeId(1), NodeId(2), NodeId(3)]);
    let state = HardState { term: Term(1), ..HardState::default() };
    let initial = InitialState::from_entries(NodeId(2), Config::default(), state, voters.clone(), Vec::new());
    let mut raft = Raft::new(initial).expect("the state is valid");
    let meta = SnapshotMeta { position: Position { term: Term(1), index: Index(9) }, membership: voters };
    raft.on_snapshot_received(NodeId(1), Term(1), meta.clone());
    assert_eq!(raft.ready().install.as_ref(), Some(&meta));

    raft.on_applied(Index(9));
    assert_eq!(raft.applied(), Index(0));
    raft.on_snapshot_installed(&meta);
    assert_eq!(raft.applied(), Index(9));
}
