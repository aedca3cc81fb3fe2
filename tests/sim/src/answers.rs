//! Handles responses to clients: retries the request, records it in the history, or sends the next
//! one.

use crate::checks::{Checked, violation};
use crate::clients::{Attempt, PAIR, Purpose, Session, command, name};
use crate::history::{Kind, Operation, Seen};
use crate::mutation::Mutation;
use crate::plan::MILLI;
use crate::simulation::{Simulation, Step};
use outboard_wire::client::{Consistency, RequestBody, Response, UpdateRequest};
use outboard_wire::failure::Failure;

impl Simulation<'_> {
    pub(crate) fn on_response(&mut self, purpose: Purpose, response: Response) -> Checked {
        match purpose {
            Purpose::Operation { client } => self.on_attempt_response(client, response)?,
            Purpose::Session { client } => {
                if let Response::SessionOpened { session } = response {
                    self.clients[client].session = Some(Session { number: session, next: 1 });
                }
                self.schedule_next_request(client, self.clients[client].session.is_none());
            }
            Purpose::Watch { client, key } => {
                if let Response::Watching { watcher } = response {
                    let node = self.node_for(client);
                    let read = command(Kind::Get.arguments(&name(key)), Consistency::Linearizable, None);
                    let request = self.request(read);
                    self.send_request(node, request, Purpose::Watched { client, key, watcher });
                } else {
                    self.schedule_next_request(client, true);
                }
            }
            Purpose::Watched { client, key, watcher } => {
                let value = if let Response::Reply(reply) = &response { Kind::Get.seen(reply) } else { None };
                let node = self.node_for(client);
                if let (Some(Seen::Value(Some(value))), true) = (value, self.heal.is_none()) {
                    let new = (self.operations.len() as i64 + 1) * 1_000;
                    self.begin_with(client, node, key, Kind::Cas(value, new), Some(watcher));
                } else {
                    let request = self.request(RequestBody::Update(UpdateRequest::Unwatch { watcher }));
                    self.send_request(node, request, Purpose::Unwatch { client });
                    self.schedule_next_request(client, false);
                }
            }
            Purpose::Unwatch { .. } | Purpose::Stray { .. } => {}
            Purpose::ForeignSession { client } => {
                if response != Response::SessionExpired && !is_undecided(&response) {
                    let what = format!("client {client} used the session of another client and got {response:?}");
                    return violation("sessions", what);
                }
                self.schedule_next_request(client, is_undecided(&response));
            }
            Purpose::Probe { node, operation } => {
                self.settle_operation(operation, response, false)?;
                self.on_probe_response(node, operation)?;
            }
            Purpose::Service { asked_us } => self.on_service_response(asked_us, &response)?,
            Purpose::Application { node } => self.on_application_response(node, &response)?,
            Purpose::PlannedTransfer { to } => self.on_planned_transfer_response(to, &response)?,
            Purpose::Stale { client, key } => {
                self.check_stale(key, &response)?;
                self.schedule_next_request(client, !matches!(response, Response::Reply(_)));
            }
            Purpose::TimedSet { client, key } => {
                self.on_timed_set(key, &response);
                self.schedule_next_request(client, !matches!(response, Response::Reply(_)));
            }
            Purpose::TimedRead { client, key, asked_us } => {
                self.on_timed_read(key, asked_us, &response)?;
                self.schedule_next_request(client, !matches!(response, Response::Reply(_)));
            }
            Purpose::Trap { client } => self.schedule_next_request(client, false),
            Purpose::Queue { client, round } => self.on_queue_response(client, round, response)?,
            Purpose::Pipelined { connection, number } => self.on_pipelined_response(connection, number, response)?,
            Purpose::Greedy { is_expensive } => self.on_greedy_response(is_expensive, &response)?,
            Purpose::Modest { asked_us } => self.on_modest_response(asked_us, &response)?,
            Purpose::QueueContents { decided } => self.on_queue_contents(decided, &response)?,
            Purpose::Stage(digest) => self.on_stage_response(digest, &response),
            Purpose::Upgrade { digest } => self.on_upgrade_response(digest, &response),
            Purpose::Rollback => self.on_rollback_response(&response),
            Purpose::OperatorTask => self.on_task_response(response)?,
            Purpose::Operator => {
                self.figures.transfers += u64::from(matches!(response, Response::Transferred { .. }));
            }
        }
        Ok(())
    }

    /// Schedules the client's next request. With `change_node`, the client chooses a node again.
    fn schedule_next_request(&mut self, client: usize, change_node: bool) {
        if change_node {
            self.clients[client].node = None;
        }
        let pause = self.streams.clients.scale(MILLI, self.plan.pause_us);
        self.plan_in(pause, Step::ClientRequest { client });
    }

    /// Records the outcome of an operation, or schedules another attempt.
    fn on_attempt_response(&mut self, client: usize, response: Response) -> Checked {
        let Some(attempt) = &mut self.clients[client].attempt else { return Ok(()) };
        let undecided = is_undecided(&response);
        attempt.maybe_done |= matches!(response, Response::Unknown(_));
        if undecided && attempt.left > 0 && self.heal.is_none() {
            attempt.left -= 1;
            self.figures.retries += 1;
            self.schedule_next_request(client, true);
            return Ok(());
        }
        let Attempt { operation, maybe_done, .. } = attempt.clone();
        self.clients[client].attempt = None;
        if response == Response::SessionExpired {
            self.clients[client].session = None;
        }
        self.settle_operation(operation, response, maybe_done)?;
        let settled = &self.operations[operation];
        if let Some((_, seen)) = settled.answered
            && let Some(value) = settled.kind.leaves(seen)
        {
            self.clients[client].seen.insert(settled.key, value);
        }
        self.schedule_next_request(client, undecided);
        Ok(())
    }

    /// Records the response of an operation in the history.
    fn settle_operation(&mut self, number: usize, response: Response, maybe_done: bool) -> Checked {
        let at = self.next_timestamp();
        let operation = &mut self.operations[number];
        match response.failure() {
            None => match seen_in(operation, &response) {
                Some(seen) => operation.answered = Some((at, seen)),
                None => return violation("responses", format!("{operation} got the response {response:?}")),
            },
            // The command was decided; every retry of a numbered request returns the same result.
            Some(Failure::Rejected(_) | Failure::Failed(_) | Failure::WatchFailed) => operation.without_effect = true,
            // This attempt had no effect.
            Some(Failure::NotDone(_) | Failure::Overloaded | Failure::Invalid(_) | Failure::SessionExpired) => {
                operation.without_effect = !maybe_done;
            }
            Some(Failure::Unknown(_)) => {
                if self.plan.mutation == Some(Mutation::WritesInvented)
                    && let Kind::Set(_) = operation.kind
                {
                    operation.answered = Some((at, Seen::Done));
                }
            }
            // The command was applied, but its reply is no longer stored.
            Some(Failure::ReplyEvicted) => {}
            Some(Failure::Forbidden(_) | Failure::Refused(_)) => {
                return violation("responses", format!("{operation} got the response {response:?}"));
            }
        }
        let operation = &self.operations[number];
        self.figures.answered += u64::from(operation.answered.is_some());
        self.figures.unknown += u64::from(operation.answered.is_none() && !operation.without_effect);
        self.figures.refused += u64::from(operation.without_effect);
        Ok(())
    }

    /// A stale read may return an old value, but only one that was written.
    fn check_stale(&mut self, key: u64, response: &Response) -> Checked {
        let Response::Reply(reply) = response else { return Ok(()) };
        let Some(Seen::Value(value)) = Kind::Get.seen(reply) else {
            return violation("responses", format!("a stale read of k{key} returned {reply:?}"));
        };
        let Some(value) = value else { return Ok(()) };
        // Increments continue from a value that was set; each operation adds one or two.
        let written = |operation: &Operation| {
            operation.key == key
                && match operation.kind {
                    Kind::Set(set) | Kind::Cas(_, set) => (set..set + 1_000).contains(&value),
                    Kind::Add(_) => value < 1_000,
                    Kind::Get | Kind::Del => false,
                }
        };
        if self.operations.iter().any(written) {
            return Ok(());
        }
        violation("stale reads", format!("k{key} was read as {value}, which no client wrote"))
    }
}

fn is_undecided(response: &Response) -> bool {
    matches!(response, Response::Unknown(_)) || response.is_safe_to_retry()
}

/// Extracts the result of an operation from a reply or the replies of a transaction. Returns `None`
/// if they are malformed.
fn seen_in(operation: &Operation, response: &Response) -> Option<Seen> {
    match (response, operation.kind) {
        (Response::Reply(reply), kind) => kind.seen(reply),
        (Response::Replies(replies), kind) => match (&replies[..], kind) {
            ([reply], Kind::Cas(_, new)) => (Kind::Set(new).seen(reply)? == Seen::Done).then_some(Seen::Number(1)),
            ([one, two], Kind::Add(2)) => match (Kind::Add(1).seen(one)?, Kind::Add(1).seen(two)?) {
                (Seen::Number(one), Seen::Number(two)) if one + 1 == two => Some(Seen::Number(two)),
                _ => None,
            },
            // Both keys of the pair are always written together, so they must have the same value.
            ([one, two], Kind::Get | Kind::Set(_)) if operation.key == PAIR => {
                let one = kind.seen(one)?;
                let two = kind.seen(two)?;
                (one == two).then_some(one)
            }
            _ => None,
        },
        _ => None,
    }
}
