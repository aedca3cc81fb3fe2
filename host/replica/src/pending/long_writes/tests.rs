use super::*;
use crate::reply::ReplyHandle;
use outboard_raft::NodeId;
use outboard_wire::client::{CommandRequest, Consistency, Owner, RequestId};
use outboard_wire::invocation::Invocation;

const SECOND_US: u64 = 1_000_000;

/// A leader's long writes, with the steps that they have asked for.
#[derive(Default)]
struct Leader {
    long: LongWrites,
    costs: CommandCosts,
    jobs: Vec<DryRunJob>,
    now_us: u64,
}

impl Leader {
    /// A client sends a write, whose ticket is the client's number. Returns whether it is proposed.
    fn send(&mut self, client: u64, line: &'static str, length: Length) -> bool {
        self.send_with(client, line, length, None)
    }

    fn send_with(&mut self, client: u64, line: &'static str, length: Length, id: Option<RequestId>) -> bool {
        let arguments = line.split(' ').map(Into::into).collect();
        let commands = WriteCommands::from(CommandRequest { arguments, consistency: Consistency::default(), id });
        let (reply, deadline_us) = (ReplyHandle::of_peer(client, client), self.now_us + 5 * SECOND_US);
        let context = RequestContext::new(Owner::Node(2), reply, self.now_us, deadline_us);
        self.now_us += 1;
        let write = Write { length, ..Write::new(commands, context, &self.costs) };
        self.long.examine(write, &self.costs, Index(0), self.now_us).is_some()
    }

    /// Takes all steps, and describes them.
    fn steps(&mut self) -> Vec<String> {
        let limits = EntryLimits::default();
        let around = Surroundings { costs: &self.costs, limits, applied: Index(0), time_ms: 0 };
        let describe = |step| match step {
            Step::Run(job) => {
                let kind = if job.write.fuel.is_some() { "screen" } else { "try" };
                let text = format!("{kind} {}", job.ticket.0.number());
                self.jobs.push(*job);
                text
            }
            Step::Grant(write, behind) => format!("grant {} +{}", write.context.reply.ticket(), behind.len()),
            Step::Refuse(write, ..) => format!("refuse {}", write.context.reply.ticket()),
        };
        self.long.next_steps(&around).into_iter().map(describe).collect()
    }

    /// Ends the last job of a client. Returns the number of writes that go back to the queue.
    fn end_job(&mut self, client: u64, is_within: bool) -> usize {
        let job = self.jobs.iter().rfind(|job| job.ticket.0 == ClientId::Remote(NodeId(2), client)).expect("a job");
        let exceeded = Exceeded { limit: Limit::Fuel, command: String::new(), error: String::new() };
        let verdict = if is_within { Verdict::Within(1) } else { Verdict::Exceeded(exceeded) };
        self.now_us += 1;
        self.long.on_verdict(job.ticket, verdict, self.now_us).len()
    }

    fn apply(&mut self, exceeded: Option<Limit>) {
        self.long.on_applied(Index(9), |_| exceeded, self.now_us);
    }
}

#[test]
fn a_long_command_gets_its_grant_at_once_until_it_has_exceeded_a_limit() {
    let mut leader = Leader::default();
    assert!(!leader.send(1, "SPIN", Length::Long) && !leader.send(2, "SPIN", Length::Long));
    assert!(!leader.send(1, "SET", Length::Unknown), "it stays behind the long write of its client");
    assert!(leader.send(3, "SET", Length::Unknown));
    assert_eq!(leader.steps(), ["grant 1 +1"]);
    leader.apply(Some(Limit::Fuel));
    assert_eq!(leader.steps(), ["try 2"]);
    leader.end_job(2, false);
    assert_eq!(leader.steps(), ["refuse 2"]);
    assert_eq!((leader.long.len(), leader.long.bytes()), (0, 0));
    leader.long.on_limits_changed();
    assert!(leader.send(4, "SPIN", Length::Unknown), "with new limits, nothing is suspect");
}

#[test]
fn an_endless_script_never_reaches_the_log_and_its_short_calls_go_on() {
    let mut leader = Leader::default();
    leader.costs.record(Invocation::plain(&[b"EVALSHA", b"a"]), 1_000);
    leader.costs.record(Invocation::plain(&[b"EVALSHA", b"b"]), 1_000);
    leader.send(1, "EVALSHA a", Length::Long);
    assert!(leader.send(2, "EVALSHA b", Length::Unknown), "another script that is known");
    for (client, line) in [(3, "EVALSHA a"), (4, "EVALSHA a"), (5, "EVAL new")] {
        assert!(!leader.send(client, line, Length::Unknown));
    }
    assert_eq!(leader.steps(), ["screen 3", "screen 4", "screen 5", "try 1"]);
    assert_eq!([leader.end_job(3, true), leader.end_job(4, false), leader.end_job(5, true)], [1, 0, 1]);
    assert_eq!(leader.steps(), [""; 0], "one dry run at a time");
    leader.end_job(1, false);
    assert_eq!(leader.steps(), ["refuse 1", "try 4"]);

    leader.send(2, "EVALSHA b", Length::Long);
    assert_eq!(leader.steps(), ["try 2"], "the suspect gives way");
    assert!(leader.jobs[leader.jobs.len() - 2].write.cancel.load(Ordering::Relaxed));
    leader.end_job(4, true);
    leader.end_job(2, true);
    assert_eq!(leader.steps(), ["grant 2 +0"], "the verdict of a cancelled job does not count");
}

#[test]
fn a_script_that_fails_in_the_log_after_its_dry_run_is_held_back_for_a_while() {
    let mut leader = Leader::default();
    leader.send(1, "EVAL a", Length::Long);
    leader.steps();
    leader.end_job(1, true);
    assert_eq!(leader.steps(), ["grant 1 +0"]);
    leader.apply(Some(Limit::Fuel));
    leader.send(2, "EVAL a", Length::Long);
    assert_eq!(leader.steps(), ["refuse 2"]);
    leader.long.expire(None, 61 * SECOND_US);
    assert!(leader.long.is_idle());
}

#[test]
fn only_writes_that_are_likely_to_succeed_wait_beyond_their_deadline() {
    let mut leader = Leader::default();
    leader.costs.record(Invocation::plain(&[b"EVAL", b"known"]), 1_000);
    leader.send(1, "EVAL endless", Length::Long);
    leader.steps();
    for (client, line) in [(2, "EVAL endless"), (3, "EVAL new"), (4, "EVAL known"), (5, "EVAL known")] {
        leader.send(client, line, Length::Long);
    }
    leader.end_job(1, false);
    assert_eq!(leader.steps(), ["refuse 1", "try 4"]);
    assert_eq!(Vec::from_iter(leader.long.extend(9 * SECOND_US).into_iter().map(ClientId::number)), [4, 5]);
    let (late, _) = leader.long.expire(Some(EntryLimits::default()), 6 * SECOND_US);
    assert_eq!(Vec::from_iter(late.iter().map(|context| context.reply.ticket())), [3]);
    assert_eq!(leader.steps(), ["refuse 2"]);
}

#[test]
fn another_attempt_at_a_held_request_waits_for_the_first() {
    let mut leader = Leader::default();
    let id = Some(RequestId { session: 3, sequence: 1, acked_below: 0 });
    leader.send_with(1, "EVAL a", Length::Long, id);
    assert!(!leader.send_with(2, "EVAL a", Length::Unknown, id));
    assert_eq!(leader.steps(), ["try 1"]);
    leader.end_job(1, true);
    assert_eq!(leader.steps(), ["grant 1 +1"]);
}
