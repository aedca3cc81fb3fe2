//! The leader's writes that may be long, on their way to a grant or a refusal.
//!
//! ```text
//! suspect write ─▶ screening ── short ──▶ back to the write queue
//!                      ▼ long
//! deferred write ─▶ waiting ─▶ dry run ─┬─▶ cleared ─▶ granted: it runs alone
//!                                       └─▶ refused
//! ```
//!
//! A granted write stops all others while it runs, so a script first has to end on a view. So do
//! background work and a command that has just exceeded a limit. Finding out that a write is long
//! wastes the fuel of a short entry. While a script is here or suspect, its other calls and all new
//! scripts are therefore screened on a view with very little fuel.
//!
//! Invariants: at most one dry run and one entry have the whole fuel. The writes of a
//! client stay behind the one that is held here.

mod suspects;

use super::request::{PendingRequest, RequestContext, is_due};
use super::write::{Length, Write, WriteCommands};
use crate::jobs::DryRunJob;
use crate::reply::ClientId;
use outboard_raft::Index;
use outboard_state::command_costs::{CommandCosts, CostKey, title};
use outboard_state::dry_run::{DryRun, Verdict};
use outboard_wire::command::Exceeded;
use outboard_wire::entry_limits::{EntryLimits, Limit};
use outboard_wire::limits::writes::SCREENING_FUEL;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use suspects::Suspects;

/// Maximum number of clients whose last screening is remembered. Beyond it, all are forgotten.
const PASSED_MAX: usize = 1 << 16;

/// The writes that may be long. It is empty on all nodes but the leader.
#[derive(Default)]
pub(crate) struct LongWrites {
    held: BTreeMap<ClientId, Held>,
    /// The clients of the held writes that have an id, by session and sequence number.
    by_id: HashMap<(u64, u64), ClientId>,
    /// How many held writes run each script.
    scripts: HashMap<CostKey, usize>,
    suspects: Suspects,
    /// The clients whose last screening has ended soon. Their next one goes first.
    passed: HashSet<ClientId>,
    granted: Option<Granted>,
    /// Whether a write has changed its stage since the last [`LongWrites::next_steps`].
    has_news: bool,
    tickets: u64,
    len: usize,
    bytes: usize,
}

/// A write that may be long.
struct Held {
    write: Write,
    /// The later writes of its client, and further attempts at the same request.
    behind: Vec<Write>,
    key: CostKey,
    /// Whether this node has applied the command or script before.
    is_known: bool,
    stage: Stage,
    since_us: u64,
    /// A dry run must see the log up to here, which has the earlier writes of the client.
    after: Index,
}

enum Stage {
    Unscreened,
    Screening(Running),
    Waiting,
    DryRun(Running),
    Cleared { has_dry_run: bool },
    Refused(Exceeded),
}

/// A job of a worker, which is cancelled when this is dropped.
struct Running {
    ticket: u64,
    cancel: Arc<AtomicBool>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.cancel.store(true, Ordering::Relaxed);
    }
}

/// The write that has the grant.
struct Granted {
    client: ClientId,
    key: CostKey,
    has_dry_run: bool,
    index: Index,
}

/// The order of dry runs.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd)]
enum Rank {
    Known,
    New,
    Suspect,
}

/// What the core has to do for a held write.
pub(crate) enum Step {
    /// Hand this job to a worker.
    Run(Box<DryRunJob>),
    /// Propose the write after a grant, and queue those behind it.
    Grant(Write, Vec<Write>),
    /// Propose a refusal in place of the write, and queue those behind it.
    Refuse(Write, Exceeded, Vec<Write>),
}

/// What the leader knows when it takes a step.
pub(crate) struct Surroundings<'a> {
    pub(crate) costs: &'a CommandCosts,
    pub(crate) limits: EntryLimits,
    pub(crate) applied: Index,
    /// The log's time, in milliseconds since 1970.
    pub(crate) time_ms: u64,
}

impl LongWrites {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Total size of the arguments of the writes here, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether no write is held, granted or suspect.
    pub(crate) fn is_idle(&self) -> bool {
        self.held.is_empty() && self.suspects.is_empty() && self.granted.is_none()
    }

    pub(crate) fn has_news(&self) -> bool {
        self.has_news
    }

    /// Returns a write that can be proposed as it is, and holds any other. `last` is the end of the
    /// log.
    pub(crate) fn examine(
        &mut self,
        mut write: Write,
        costs: &CommandCosts,
        last: Index,
        now_us: u64,
    ) -> Option<Write> {
        let (client, bytes) = (write.context.reply.client(), write.commands.argument_bytes());
        let id = write.commands.id().map(|id| (id.session, id.sequence));
        let original = id.and_then(|id| self.by_id.get(&id));
        if let Some(held) = self.held.get_mut(original.unwrap_or(&client)) {
            write.length = if original.is_some() { Length::Short } else { write.length };
            held.behind.push(write);
            (self.len, self.bytes) = (self.len + 1, self.bytes + bytes);
            return None;
        }
        let key = write.commands.key();
        let is_known = matches!(key, CostKey::Command(_)) || costs.learned(key).is_some();
        let is_wary = !self.scripts.is_empty() || !self.suspects.is_empty();
        let is_suspect = self.scripts.contains_key(&key) || self.suspects.get(key).is_some() || is_wary && !is_known;
        let stage = match write.length {
            Length::Long => Stage::Waiting,
            Length::Unknown if is_suspect => Stage::Unscreened,
            Length::Unknown | Length::Short => return Some(write),
        };
        if let CostKey::Script(_) = key {
            *self.scripts.entry(key).or_default() += 1;
        }
        self.by_id.extend(id.map(|id| (id, client)));
        (self.len, self.bytes, self.has_news) = (self.len + 1, self.bytes + bytes, true);
        self.held
            .insert(client, Held { write, behind: Vec::new(), key, is_known, stage, since_us: now_us, after: last });
        None
    }

    /// Removes the held write of a client, and those behind it.
    fn remove(&mut self, client: ClientId) -> Option<Held> {
        let held = self.held.remove(&client)?;
        held.write.commands.id().inspect(|id| _ = self.by_id.remove(&(id.session, id.sequence)));
        if let Some(count) = self.scripts.get_mut(&held.key) {
            *count -= 1;
            if *count == 0 {
                self.scripts.remove(&held.key);
            }
        }
        self.len -= 1 + held.behind.len();
        self.bytes -= held.behind.iter().chain([&held.write]).map(|it| it.commands.argument_bytes()).sum::<usize>();
        self.has_news = true;
        Some(held)
    }

    /// Removes and returns the writes of a client, in order.
    pub(crate) fn take(&mut self, client: ClientId) -> impl Iterator<Item = Write> + use<> {
        self.remove(client).into_iter().flat_map(|held| std::iter::once(held.write).chain(held.behind))
    }

    fn rank(&self, held: &Held) -> Rank {
        match (self.suspects.get(held.key), held.is_known) {
            (Some(_), _) => Rank::Suspect,
            (None, true) => Rank::Known,
            (None, false) => Rank::New,
        }
    }

    /// Returns what can be done now. Call it only while writes may be proposed. A grant must be the
    /// last step until its write is applied.
    pub(crate) fn next_steps(&mut self, around: &Surroundings<'_>) -> Vec<Step> {
        self.has_news = false;
        let mut steps = Vec::new();
        let is_quiet = |held: &Held| matches!(held.stage, Stage::Screening(_) | Stage::DryRun(_));
        let clients: Vec<ClientId> =
            self.held.iter().filter(|(_, it)| !is_quiet(it)).map(|(client, _)| *client).collect();
        for client in clients {
            steps.extend(self.advance(client, around));
        }
        let is_cleared = |held: &Held| matches!(held.stage, Stage::Cleared { .. });
        let cleared = self.held.iter().filter(|(_, held)| is_cleared(held)).min_by_key(|(_, held)| held.since_us);
        if let Some((&client, _)) = cleared {
            let Held { write, behind, key, stage, .. } = self.remove(client).expect("it was just found");
            let has_dry_run = matches!(stage, Stage::Cleared { has_dry_run: true });
            self.granted = Some(Granted { client, key, has_dry_run, index: Index(0) });
            steps.push(Step::Grant(write, behind));
        } else {
            steps.extend(self.start_dry_run(around));
        }
        steps
    }

    /// Moves a write on that does not need the whole fuel for that.
    fn advance(&mut self, client: ClientId, around: &Surroundings<'_>) -> Option<Step> {
        let held = self.held.get_mut(&client)?;
        match (&held.stage, self.suspects.get(held.key), held.key) {
            (Stage::Unscreened, ..) => {
                let usual = around.costs.learned(held.key).unwrap_or(0).saturating_mul(4);
                let fuel = SCREENING_FUEL.max(usual).min(around.limits.short().get(Limit::Fuel));
                let (running, job) = self.job(client, Some(fuel), around);
                self.held.get_mut(&client)?.stage = Stage::Screening(running);
                return Some(job);
            }
            (Stage::Waiting, Some(suspect), _) if suspect.is_barred => {
                held.stage = Stage::Refused(held_back(&held.write, suspect.limit, around.limits));
            }
            (Stage::Waiting, None, _) if matches!(client, ClientId::Housekeeping(_)) => {}
            (Stage::Waiting, None, CostKey::Command(_)) => held.stage = Stage::Cleared { has_dry_run: false },
            // The command has exceeded a limit while this write waited for its grant.
            (Stage::Cleared { has_dry_run: false }, Some(_), _) => held.stage = Stage::Waiting,
            _ => {}
        }
        let Stage::Refused(exceeded) = &held.stage else { return None };
        let exceeded = exceeded.clone();
        self.remove(client).map(|held| Step::Refuse(held.write, exceeded, held.behind))
    }

    /// Starts the most promising dry run. One of a suspect gives way to any other.
    fn start_dry_run(&mut self, around: &Surroundings<'_>) -> Option<Step> {
        let waiting = self.held.iter().filter(|(_, held)| matches!(held.stage, Stage::Waiting));
        let (&client, next) = waiting.min_by_key(|(_, held)| (self.rank(held), held.since_us))?;
        if next.after > around.applied {
            self.has_news = true;
            return None;
        }
        if let Some((&other, running)) = self.held.iter().find(|(_, held)| matches!(held.stage, Stage::DryRun(_))) {
            if self.rank(running) != Rank::Suspect || self.rank(next) == Rank::Suspect {
                return None;
            }
            self.held.get_mut(&other)?.stage = Stage::Waiting;
        }
        let (running, job) = self.job(client, None, around);
        self.held.get_mut(&client)?.stage = Stage::DryRun(running);
        Some(job)
    }

    fn job(&mut self, client: ClientId, fuel: Option<u64>, around: &Surroundings<'_>) -> (Running, Step) {
        self.tickets += 1;
        let running = Running { ticket: self.tickets, cancel: Arc::default() };
        let commands = &self.held[&client].write.commands;
        let write = DryRun {
            commands: commands.all().to_vec(),
            is_transaction: matches!(commands, WriteCommands::Transaction { .. }),
            time_ms: around.time_ms,
            fuel,
            cancel: running.cancel.clone(),
        };
        let job = DryRunJob { ticket: (client, running.ticket), is_urgent: self.passed.contains(&client), write };
        (running, Step::Run(Box::new(job)))
    }

    /// A worker has tried a write. Returns those that go back to the write queue.
    pub(crate) fn on_verdict(
        &mut self,
        (client, ticket): (ClientId, u64),
        verdict: Verdict,
        now_us: u64,
    ) -> Vec<Write> {
        let Some(held) = self.held.get_mut(&client) else { return Vec::new() };
        held.stage = match (&held.stage, verdict) {
            (Stage::Screening(job), Verdict::Exceeded(_)) if job.ticket == ticket => {
                self.passed.remove(&client);
                Stage::Waiting
            }
            (Stage::Screening(job), Verdict::Within(_) | Verdict::Unknown) if job.ticket == ticket => {
                held.write.length = Length::Short;
                if self.passed.len() == PASSED_MAX {
                    self.passed.clear();
                }
                self.passed.insert(client);
                return self.take(client).collect();
            }
            (Stage::DryRun(job), Verdict::Exceeded(exceeded)) if job.ticket == ticket => {
                self.suspects.add(held.key, exceeded.limit, false, now_us);
                Stage::Refused(exceeded)
            }
            (Stage::DryRun(job), Verdict::Within(_) | Verdict::Unknown) if job.ticket == ticket => {
                Stage::Cleared { has_dry_run: true }
            }
            // The job was cancelled.
            _ => return Vec::new(),
        };
        self.has_news = true;
        Vec::new()
    }

    /// The write of the last [`Step::Grant`] has this index.
    pub(crate) fn on_granted(&mut self, index: Index) {
        self.granted.iter_mut().for_each(|granted| granted.index = index);
    }

    /// The tables have applied the log up to `applied`. `exceeded` returns the limit at which the
    /// entry with an index has failed.
    pub(crate) fn on_applied(&mut self, applied: Index, exceeded: impl Fn(Index) -> Option<Limit>, now_us: u64) {
        if let Some(granted) = self.granted.take_if(|granted| granted.index <= applied) {
            exceeded(granted.index)
                .inspect(|limit| self.suspects.add(granted.key, *limit, granted.has_dry_run, now_us));
            self.has_news = true;
        }
    }

    /// What has exceeded the old limits may stay within the new ones.
    pub(crate) fn on_limits_changed(&mut self) {
        self.suspects = Suspects::default();
        for held in self.held.values_mut().filter(|held| matches!(held.stage, Stage::DryRun(_) | Stage::Refused(_))) {
            held.stage = Stage::Waiting;
        }
        self.has_news = true;
    }

    /// Whether a write keeps waiting after its deadline. It does unless it is likely to fail.
    fn is_worth_waiting_for(&self, held: &Held) -> bool {
        match (&held.stage, self.rank(held)) {
            (Stage::Unscreened | Stage::Screening(_) | Stage::Refused(_), _) => false,
            (Stage::DryRun(_), Rank::Suspect) => !held.write.context.reply.is_disconnected(),
            (Stage::DryRun(_) | Stage::Cleared { .. }, _) | (Stage::Waiting, Rank::Known) => true,
            (Stage::Waiting, Rank::New) => !self.suspects.has_any_after(held.since_us),
            (Stage::Waiting, Rank::Suspect) => false,
        }
    }

    /// Lets the long writes that are worth it, and those behind them, wait until `until_us`. Returns
    /// their clients. Such a write also runs if its client has left, as in Redis: a client with a
    /// short timeout would otherwise never get it done.
    pub(crate) fn extend(&mut self, until_us: u64) -> BTreeSet<ClientId> {
        let worth = self.held.iter().filter(|(_, held)| self.is_worth_waiting_for(held));
        let mut clients = BTreeSet::from_iter(self.granted.as_ref().map(|granted| granted.client));
        for client in Vec::from_iter(worth.map(|(client, _)| *client)) {
            let held = self.held.get_mut(&client).expect("it was just found");
            for write in held.behind.iter_mut().chain([&mut held.write]) {
                write.context.extend(until_us);
                clients.insert(write.context.reply.client());
            }
        }
        clients
    }

    /// Ends the waiting of the writes whose time is up. If `limits` are given, a refusal can be
    /// proposed, and a suspect gets one. Returns the others, and the writes behind them.
    pub(crate) fn expire(&mut self, limits: Option<EntryLimits>, now_us: u64) -> (Vec<RequestContext>, Vec<Write>) {
        self.suspects.expire(now_us);
        if self.is_idle() {
            self.passed = HashSet::new();
        }
        let is_late = |held: &Held| is_due(held.write.context.received_us, held.write.context.deadline_us, now_us);
        let clients: Vec<ClientId> =
            self.held.iter().filter(|(_, it)| is_late(it)).map(|(client, _)| *client).collect();
        let (mut late, mut behind) = (Vec::new(), Vec::new());
        for client in clients {
            let held = self.held.get_mut(&client).expect("it was just found");
            match (&held.stage, self.suspects.get(held.key), limits) {
                (Stage::Waiting | Stage::DryRun(_), Some(suspect), Some(limits)) => {
                    held.stage = Stage::Refused(held_back(&held.write, suspect.limit, limits));
                    self.has_news = true;
                }
                _ => {
                    let held = self.remove(client).expect("it was just found");
                    late.push(held.write.context);
                    behind.extend(held.behind);
                }
            }
        }
        (late, behind)
    }

    /// Forgets everything when this node no longer leads. Returns the writes, each client's in order.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = PendingRequest> + use<> {
        let all = std::mem::replace(self, LongWrites { tickets: self.tickets, ..LongWrites::default() });
        all.held.into_values().flat_map(|held| std::iter::once(held.write).chain(held.behind)).map(Write::into_request)
    }
}

/// The refusal of a suspect write that has not run to its end.
fn held_back(write: &Write, limit: Limit, limits: EntryLimits) -> Exceeded {
    let key = write.commands.key();
    let command = write.commands.all().iter().find(|command| CostKey::of(command.view()) == key);
    let command = command.map_or_else(|| "EXEC".to_owned(), |command| title(command.view()));
    let explained = limit.explain(limits.get(limit));
    let error =
        format!("ENGINE held back {command}, which has just exceeded a limit, and changed nothing: {explained}");
    Exceeded { limit, command, error }
}

#[cfg(test)]
mod tests;
