use super::*;
use crate::pending::write::{Length, WriteCommands};
use crate::reply::ReplyHandle;
use outboard_wire::client::{CommandRequest, Consistency, Owner};
use outboard_wire::invocation::Invocation;
use outboard_wire::limits::ENTRY_FUEL_MAX;

const MOST: Estimate = Estimate { usual: ENTRY_FUEL_MAX, expected: ENTRY_FUEL_MAX };

/// A write from a client of another node. The ticket identifies it.
fn write(client: u64, ticket: u64, fuel: u64) -> Write {
    let reply = ReplyHandle::of_peer(client, ticket);
    let command = CommandRequest { arguments: Vec::new(), consistency: Consistency::Linearizable, id: None };
    let owner = Owner::Node(2);
    let context = RequestContext::new(owner, reply, 0, 1_000);
    Write {
        commands: WriteCommands::from(command),
        context,
        estimate: Some(Estimate::exactly(fuel)),
        length: Length::Unknown,
    }
}

#[track_caller]
fn must_wait(queue: &mut WriteQueue, write: Write) {
    assert!(!queue.lets_pass(&write));
    queue.push(write);
}

/// Removes the writes that may be proposed now, and returns their tickets.
fn released(queue: &mut WriteQueue) -> Vec<u64> {
    std::iter::from_fn(|| queue.next(&CommandCosts::default())).map(|write| write.context.reply.ticket()).collect()
}

#[test]
fn cheap_writes_overtake_expensive_ones_which_are_proposed_one_at_a_time() {
    let mut queue = WriteQueue::default();
    assert!(queue.lets_pass(&write(1, 1, ENTRY_FUEL_MAX)), "the queue is empty");
    queue.on_proposed(Index(7), MOST);
    for client in 2..=50 {
        must_wait(&mut queue, write(client, client, ENTRY_FUEL_MAX));
    }
    assert!(
        queue.lets_pass(&write(99, 99, CHEAP_FUEL_MAX)),
        "a cheap write is never queued behind those of other clients"
    );
    must_wait(&mut queue, write(98, 98, 2 * CHEAP_FUEL_MAX));
    assert_eq!(released(&mut queue), [], "the first write is not applied yet");
    queue.on_applied(Index(7));
    assert_eq!(
        queue.next(&CommandCosts::default()).expect("there is room").context.reply.ticket(),
        98,
        "the cheapest goes first"
    );
    let next = queue.next(&CommandCosts::default()).expect("nothing expensive is in the log");
    queue.on_proposed(Index(9), next.cost());
    assert_eq!((next.context.reply.ticket(), released(&mut queue).len(), queue.len()), (2, 0, 48));
}

#[test]
fn writes_with_a_new_command_wait_only_until_the_first_one_has_shown_that_it_is_cheap() {
    let costs = CommandCosts::default();
    let mut queue = WriteQueue::default();
    queue.on_proposed(Index(1), MOST);
    for (client, name) in (1..).zip(["SET", "SET", "SET", "SPIN", "SPIN"]) {
        let arguments = vec![name.into()];
        let commands =
            WriteCommands::from(CommandRequest { arguments, consistency: Consistency::Linearizable, id: None });
        let write = Write { estimate: commands.estimate(&costs), commands, ..write(client, client, 0) };
        must_wait(&mut queue, write);
    }
    assert!(queue.next(&costs).is_none());
    costs.record(Invocation::plain(&[b"SET"]), 1_000);
    queue.on_applied(Index(1));
    while let Some(write) = queue.next(&costs) {
        queue.on_proposed(Index(1 + write.context.reply.ticket()), write.cost());
    }
    assert_eq!(queue.len(), 1, "only the second SPIN still waits");
}

/// Queues these commands, each with its client, behind an expensive entry. Returns their
/// numbers in the order in which they are applied. Only `SPIN` is expensive.
fn order_of(commands: &[(u64, &'static str)], costs: &CommandCosts) -> Vec<u64> {
    let mut queue = WriteQueue::default();
    queue.on_proposed(Index(1), MOST);
    for (ticket, (client, name)) in (0..).zip(commands) {
        let arguments = vec![(*name).into()];
        let commands =
            WriteCommands::from(CommandRequest { arguments, consistency: Consistency::Linearizable, id: None });
        let write = Write { estimate: commands.estimate(costs), commands, ..write(*client, ticket, 0) };
        must_wait(&mut queue, write);
    }
    let apply_next = || {
        queue.on_applied(Index(1));
        let write = queue.next(costs)?;
        queue.on_proposed(Index(1), write.cost());
        let ticket = write.context.reply.ticket();
        let name = commands[ticket as usize].1;
        costs.record(Invocation::plain(&[name.as_bytes()]), if name == "SPIN" { ENTRY_FUEL_MAX } else { 1_000 });
        Some(ticket)
    };
    std::iter::from_fn(apply_next).collect()
}

#[test]
fn a_new_command_does_not_wait_for_the_expensive_writes_ahead_of_it() {
    let commands = [(1, "SPIN"), (2, "SPIN"), (3, "SPIN"), (4, "SET"), (5, "INCR"), (6, "SET")];
    let costs = CommandCosts::default();
    costs.record(Invocation::plain(&[b"SPIN"]), ENTRY_FUEL_MAX);
    assert_eq!(order_of(&commands, &costs), [3, 4, 5, 0, 1, 2]);
    assert_eq!(order_of(&commands, &CommandCosts::default()), [0, 3, 4, 5, 1, 2], "SPIN is new too");
}

#[test]
fn a_write_that_turns_out_to_be_expensive_keeps_the_later_ones_of_its_client_behind_it() {
    let commands = [(1, "SPIN"), (2, "SPIN"), (2, "SET"), (2, "INCR"), (3, "SET")];
    assert_eq!(order_of(&commands, &CommandCosts::default()), [0, 4, 1, 2, 3]);
}

#[test]
fn the_writes_of_one_client_keep_their_order() {
    let mut queue = WriteQueue::default();
    queue.on_proposed(Index(1), MOST);
    for (ticket, fuel) in [(1, ENTRY_FUEL_MAX), (2, 1), (3, 1), (4, 2 * CHEAP_FUEL_MAX), (5, 1)] {
        must_wait(&mut queue, write(1, ticket, fuel));
    }
    queue.on_applied(Index(1));
    assert_eq!(released(&mut queue), [1, 2, 3, 4, 5]);
    assert!(queue.lets_pass(&write(1, 6, 1)), "the client has no queued writes");
}

#[test]
fn writes_that_come_back_go_before_the_later_ones_of_their_client() {
    let mut queue = WriteQueue::default();
    for (client, ticket) in [(1, 4), (2, 5), (1, 6)] {
        queue.push(write(client, ticket, 1));
    }
    queue.put_back(vec![write(1, 1, ENTRY_FUEL_MAX), write(3, 2, 1), write(1, 3, 1)]);
    let order = released(&mut queue);
    assert_eq!(Vec::from_iter(order.iter().filter(|ticket| ![2, 5].contains(*ticket))), [&1, &3, &4, &6]);
    assert_eq!((order.len(), queue.bytes()), (6, 0));
}

#[test]
fn of_the_writes_that_come_back_the_single_ones_and_the_short_pipelines_go_first() {
    let mut queue = WriteQueue::default();
    let long = (1..=5).flat_map(|client| (0..100).map(move |_| write(client, client, 1)));
    queue.put_back(long.chain([write(6, 6, 1), write(6, 6, 1), write(7, 7, 1), write(8, 8, 1 << 20)]).collect());
    assert_eq!(released(&mut queue)[..3], [7, 8, 6]);
}

#[test]
fn writes_that_wait_end_with_their_time_or_when_this_node_does_not_lead_any_more() {
    let mut queue = WriteQueue::default();
    queue.on_proposed(Index(1), MOST);
    (1..=3).for_each(|client| must_wait(&mut queue, write(client, client, ENTRY_FUEL_MAX)));
    assert!(queue.take_late(900).is_empty());
    assert_eq!(queue.take_late(1_000).len(), 3);
    must_wait(&mut queue, write(4, 4, ENTRY_FUEL_MAX));
    assert_eq!(queue.drain().map(|request| request.context.reply.ticket()).collect::<Vec<_>>(), [4]);
    assert!(queue.lets_pass(&write(5, 5, ENTRY_FUEL_MAX)), "entries of the old term no longer count");
}

/// Applies one write at a time until the one with this ticket. Returns how many were before it.
fn writes_before(queue: &mut WriteQueue, ticket: u64) -> usize {
    let next = || {
        queue.on_applied(Index(1));
        let write = queue.next(&CommandCosts::default())?;
        queue.on_proposed(Index(1), write.cost());
        Some(write.context.reply.ticket())
    };
    std::iter::from_fn(next).position(|served| served == ticket).expect("every write gets its turn")
}

#[test]
fn a_client_goes_ahead_of_many_that_keep_the_queue_full() {
    for greedy_fuel in [1, 2 * CHEAP_FUEL_MAX, ENTRY_FUEL_MAX] {
        let mut queue = WriteQueue::default();
        (0..64 * 20).for_each(|ticket| queue.push(write(ticket % 64, ticket, greedy_fuel)));
        writes_before(&mut queue, 200);
        for ticket in 10_000..10_050 {
            queue.push(write(99, ticket, greedy_fuel));
            let before = writes_before(&mut queue, ticket);
            assert!(before <= 64 / 4, "{before} writes of {greedy_fuel} fuel went first");
        }
    }
}

#[test]
fn clients_that_keep_the_queue_full_get_the_same_fuel_and_newcomers_do_not_starve_them() {
    let mut queue = WriteQueue::default();
    (0..10).for_each(|ticket| queue.push(write(1, ticket, 10 * CHEAP_FUEL_MAX)));
    (100..200).for_each(|ticket| queue.push(write(2, ticket, 2 * CHEAP_FUEL_MAX)));
    assert!((45..60).contains(&writes_before(&mut queue, 9)));

    let mut queue = WriteQueue::default();
    (0..2).for_each(|ticket| queue.push(write(1, ticket, ENTRY_FUEL_MAX)));
    for ticket in 10..20 {
        queue.push(write(2, ticket, ENTRY_FUEL_MAX));
        writes_before(&mut queue, ticket);
    }
    assert_eq!(queue.len(), 0);
}

#[test]
fn cheap_writes_have_a_bound_too_and_the_client_with_most_bytes_gives_way() {
    let mut queue = WriteQueue::default();
    let mut proposed = 0;
    while queue.lets_pass(&write(1, 0, 1)) {
        proposed += 1;
        queue.on_proposed(Index(proposed), Estimate::exactly(1));
    }
    assert_eq!(proposed, UNAPPLIED_FUEL_MAX / CHEAP_FUEL_MAX);
    for (client, ticket) in [(1, 1), (1, 2), (1, 3), (2, 4)] {
        let command =
            CommandRequest { arguments: vec!["SET".into()], consistency: Consistency::Linearizable, id: None };
        queue.push(Write { commands: command.into(), ..write(client, ticket, 1) });
    }
    let excess = queue.take_excess(queue.bytes() / 2);
    assert_eq!(Vec::from_iter(excess.iter().map(|context| context.reply.ticket())), [3, 2]);
}

/// Proposes writes with this fuel until their lane is full, and returns their number.
fn fill_lane(queue: &mut WriteQueue, fuel: u64) -> u64 {
    let mut proposed = 0;
    while queue.lets_pass(&write(1, 0, fuel)) {
        proposed += 1;
        queue.on_proposed(Index(1), Estimate::exactly(fuel));
    }
    proposed
}

#[test]
fn the_lanes_share_the_room_in_the_log_and_neither_takes_all_of_it() {
    let (cheap, expensive) = (CHEAP_FUEL_MAX, 10 * CHEAP_FUEL_MAX);
    for (first, second) in [(cheap, expensive), (expensive, cheap), (ENTRY_FUEL_MAX, cheap)] {
        let mut queue = WriteQueue::default();
        fill_lane(&mut queue, first);
        assert_eq!(fill_lane(&mut queue, second) * second, UNAPPLIED_TOTAL_FUEL_MAX - UNAPPLIED_FUEL_MAX);
    }
}
