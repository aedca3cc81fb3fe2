//! Every pending request is answered once, and the answer says whether it may have been applied.

use super::forwarded::{Forwarded, ForwardedRequest};
use super::parked::Parked;
use super::proposals::Proposals;
use super::reads::ReadQueue;
use super::*;
use crate::jobs::Query;
use crate::reply::{Replies, ReplyHandle};
use crate::rules::RetryPolicy;
use bytes::Bytes;
use outboard_raft::{Index, NodeId, Position};
use outboard_wire::client::{Owner, RequestBody, Response, UpdateRequest};

const NEVER: u64 = u64::MAX;

fn handle(ticket: u64) -> ReplyHandle {
    ReplyHandle::of_peer(1, ticket)
}

fn query(ticket: u64, deadline_us: u64) -> Query {
    let (command, reply) = (Default::default(), handle(ticket));
    Query { command, time_ms: None, reply, received_us: 0, deadline_us, is_incidental: false }
}

fn context(ticket: u64, deadline_us: u64) -> RequestContext {
    RequestContext::new(Owner::Node(1), handle(ticket), 0, deadline_us)
}

fn forward(all: &mut Forwarded, ticket: u64, to: u64, retry: RetryPolicy, deadline_us: u64) {
    let context = context(ticket, deadline_us);
    let (to, encoded) = (NodeId(to), Bytes::new());
    all.requests.insert(ticket, ForwardedRequest { to, retry, is_write: false, encoded, context, claim: None });
}

/// Proposals, whose tickets are 1, 2 and so on.
fn proposed(positions: &[(u64, u64)], replies: &mut Replies) -> Proposals {
    let mut proposals = Proposals::default();
    for (ticket, (index, term)) in (1..).zip(positions) {
        proposals.push(Position::new(*index, *term), [].into(), context(ticket, NEVER).into_proposer(false), replies);
    }
    proposals
}

/// The ticket of the request that gets the outcome of this committed entry.
fn claimed(proposals: &mut Proposals, (index, term): (u64, u64), replies: &mut Replies) -> Option<u64> {
    proposals.take_reply(Position::new(index, term), replies).map(|proposer| proposer.reply.ticket())
}

/// The answers since the last call, as text: `1 unknown, 2 not done`.
fn answers(replies: &mut Replies) -> String {
    let kind = |response| {
        assert!(matches!(response, Response::Unknown(_) | Response::NotDone(_)), "{response:?}");
        if matches!(response, Response::Unknown(_)) { "unknown" } else { "not done" }
    };
    let responses = replies.take_responses().into_iter();
    responses.map(|(ticket, response)| format!("{ticket} {}", kind(response))).collect::<Vec<_>>().join(", ")
}

#[test]
fn a_reply_is_claimed_by_its_own_entry_only() {
    let replies = &mut Replies::default();
    let mut proposals = proposed(&[(5, 1), (6, 1), (7, 1)], replies);
    assert_eq!(claimed(&mut proposals, (4, 1), replies), None);
    assert_eq!(claimed(&mut proposals, (5, 1), replies), Some(1));
    // The next leader's entry is committed at index 6.
    assert_eq!(claimed(&mut proposals, (6, 2), replies), None);
    let overwritten = proposals.take_overwritten().into_iter().map(|(_, proposer)| proposer.reply.ticket());
    assert_eq!(Vec::from_iter(overwritten), [2, 3], "they can no longer commit");
    assert!(!proposals.are_answered(Index(4)), "the reply to entry 5 is sent when it is applied");
    assert!(proposals.are_answered(Index(5)));
}

#[test]
fn a_write_whose_entry_is_overwritten_before_it_commits_has_an_unknown_outcome() {
    let replies = &mut Replies::default();
    let mut proposals = proposed(&[(5, 1), (5, 3)], replies);
    assert_eq!(answers(replies), "1 unknown");
    assert_eq!(claimed(&mut proposals, (5, 3), replies), Some(2));
}

#[test]
fn a_write_whose_entry_is_replaced_by_a_snapshot_has_an_unknown_outcome() {
    let replies = &mut Replies::default();
    let mut proposals = proposed(&[(5, 1)], replies);
    assert_eq!(claimed(&mut proposals, (9, 2), replies), None);
    assert_eq!(answers(replies), "1 unknown");
}

#[test]
fn tickets_are_not_reused_after_a_restart() {
    let mut before = Forwarded::for_epoch(7);
    let mut after = Forwarded::for_epoch(8);
    assert!((0..1_000).map(|_| before.new_ticket()).max() < Some(after.new_ticket()));
}

#[test]
fn d6_after_a_timeout_the_outcome_is_unknown_only_if_the_request_may_have_been_applied() {
    let replies = &mut Replies::default();
    let (mut proposals, mut reads) = (Proposals::default(), ReadQueue::default());
    let (mut all, mut parked) = (Forwarded::default(), Parked::default());
    proposals.push(Position::new(1, 1), [].into(), context(1, 10).into_proposer(false), replies);
    let id = reads.next_id();
    reads.wait(id, vec![query(2, 10)]);
    forward(&mut all, 3, 2, RetryPolicy::Deduplicated, 10);
    forward(&mut all, 4, 2, RetryPolicy::Idempotent, 10);
    for (ticket, maybe_applied) in [(5, false), (6, true)] {
        let body = RequestBody::Update(UpdateRequest::SessionOpen);
        let context = RequestContext { maybe_applied, ..context(ticket, 10) };
        parked.queue_until_leader(PendingRequest { body, context }, replies);
    }
    for (now_us, expected) in [(9, ""), (10, "1 unknown, 2 not done, 3 unknown, 4 not done, 5 not done, 6 unknown")] {
        proposals.expire(now_us, replies);
        reads.expire(now_us, replies);
        all.expire(now_us, replies);
        parked.expire(now_us, false, replies);
        assert_eq!(answers(replies), expected);
    }
    let late = proposals.take_reply(Position::new(1, 1), replies);
    assert!(matches!(late.map(|it| it.reply), Some(ReplyHandle::Discard)), "every request is answered only once");
}

#[test]
fn reads_wait_for_the_previous_group_and_start_together() {
    let mut reads = ReadQueue::default();
    assert!(reads.next_group().is_none());
    reads.collect(query(1, NEVER));
    let first = reads.next_group().expect("nothing else is in progress");
    let id = reads.next_id();
    reads.wait(id, first);
    reads.collect(query(1, NEVER));
    reads.collect(query(1, NEVER));
    assert!(reads.next_group().is_none(), "the first read is not confirmed");
    let confirmed = reads.take(id);
    reads.running.begin(confirmed.len());
    assert!(reads.next_group().is_none() && reads.len() == 2, "the first read is running");
    assert!(reads.running.finish(1), "the core waits for it");
    assert_eq!(reads.next_group().map(|group| group.len()), Some(2));
    reads.running.begin(2);
    assert!(!reads.running.finish(2), "nobody waits");
}

#[test]
fn a_read_is_due_when_the_tables_have_come_to_its_barrier() {
    let mut reads = ReadQueue::default();
    reads.release_at(Index(5), vec![query(1, NEVER)]);
    reads.release_at(Index(7), vec![query(1, NEVER), query(1, NEVER)]);
    assert_eq!(reads.due(Index(4)).len(), 0);
    assert_eq!(reads.due(Index(6)).len(), 1);
    assert_eq!(reads.due(Index(7)).len(), 2);
    assert_eq!(reads.len(), 0);
}

#[test]
fn d6_r8_if_a_peer_is_lost_forwarded_writes_are_unknown_and_retryable_requests_are_kept() {
    let replies = &mut Replies::default();
    let mut all = Forwarded::default();
    forward(&mut all, 1, 2, RetryPolicy::IfNotDone, NEVER);
    forward(&mut all, 2, 3, RetryPolicy::IfNotDone, NEVER);
    forward(&mut all, 3, 2, RetryPolicy::Idempotent, NEVER);
    forward(&mut all, 4, 2, RetryPolicy::Deduplicated, NEVER);
    all.on_peer_lost(NodeId(2), replies);
    assert_eq!(answers(replies), "1 unknown");
    let kept: Vec<(u64, u64)> = all.requests.iter().map(|(ticket, request)| (*ticket, request.to.0)).collect();
    assert_eq!(kept, [(2, 3), (3, 0), (4, 0)], "n3 is still connected, and the others may be sent again");
}
