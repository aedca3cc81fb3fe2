//! Simulates an operator who pushes engines, upgrades to them, transfers leadership and requests
//! the status. It retries an upgrade until it succeeds or the faults end; otherwise few upgrades
//! would succeed. In some simulations, it also offers engines with faulty conversions and rolls
//! upgrades back; the histories of the clients then show any record that is lost. This module also
//! creates the commands that make an engine fail, which clients send.

use crate::checks::Checked;
use crate::clients::Purpose;
use crate::mutation::Mutation;
use crate::node::SimNode;
use crate::plan::{Fault, MILLI, QUEUE_ENGINE, SECOND};
use crate::simulation::{Simulation, Step};
use bytes::Bytes;
use outboard_node::stepped::record;
use outboard_wire::client::{
    AdminRequest, CommandRequest, Consistency, LocalRequest, Request, RequestBody, Response, TransactionRequest,
    UpdateRequest,
};
use outboard_wire::command::Digest;
use outboard_wire::conversion_check::TableName;
use outboard_wire::level::Feature;

/// The operator's pause before the next attempt, at least and at most, in microseconds.
const PAUSE_US: (u64, u64) = (200 * MILLI, 900 * MILLI);
/// Timeout for a request of the operator, in milliseconds.
const TIMEOUT_MS: u32 = 2_000;

impl Simulation<'_> {
    /// Pushes an engine that is not active to some node, and registers it.
    pub(crate) fn push_engine(&mut self) {
        let Some(node) = self.any_live(Fault::Upgrade) else { return };
        let running = self.running_on(node);
        // Most upgrades keep the commands of the queues.
        let keeps_queues = self.plan.queues && self.fault_random(Fault::Upgrade).percent(80);
        let engines = self.engines.all().into_iter().skip(if keeps_queues { QUEUE_ENGINE } else { 0 });
        // Below this level, the cluster checks no conversion, and a real node refuses these engines
        // when they are pushed. The level rises only while all members are connected.
        let level = self.nodes[node].live.as_ref().map_or(0, |live| live.status().format_level);
        let offers_faulty = self.plan.faulty_conversions && Feature::ConversionCheck.is_in(level);
        let engines = engines.chain(self.engines.faulty.iter().filter(|_| offers_faulty));
        let others: Vec<Digest> =
            engines.map(|engine| Digest(engine.digest().0)).filter(|digest| Some(*digest) != running).collect();
        let digest = *self.fault_random(Fault::Upgrade).pick(&others);
        self.stage(node, digest);
    }

    fn stage(&mut self, node: usize, digest: Digest) {
        let Some(component) = self.engines.find(&digest) else { return };
        let engine = record(component);
        self.nodes[node].components.insert(digest);
        if let Some(live) = &mut self.nodes[node].live {
            live.insert_component(component);
        }
        let request = Request { timeout_ms: TIMEOUT_MS, body: RequestBody::Update(UpdateRequest::EngineStage(engine)) };
        self.send_request(node, request, Purpose::Stage(digest));
    }

    pub(crate) fn on_stage_response(&mut self, digest: Digest, response: &Response) {
        if self.heal.is_some() {
            return;
        }
        let staged = *response == Response::Done;
        let (low, high) = if staged { (20 * MILLI, 2 * SECOND) } else { PAUSE_US };
        let after = self.fault_random(Fault::Upgrade).scale(low, high);
        self.plan_in(after, if staged { Step::Upgrade { digest } } else { Step::Stage { digest } });
    }

    pub(crate) fn on_stage(&mut self, digest: Digest) -> Checked {
        if self.heal.is_some() {
            return Ok(());
        }
        match self.any_live(Fault::Upgrade) {
            Some(node) => self.stage(node, digest),
            None => self.on_stage_response(digest, &Response::Overloaded),
        }
        Ok(())
    }

    pub(crate) fn on_upgrade(&mut self, digest: Digest) -> Checked {
        if self.heal.is_some() {
            return Ok(());
        }
        match self.any_live(Fault::Upgrade) {
            Some(node) if self.running_on(node) == Some(digest) => {}
            Some(node) => self.upgrade(node, digest),
            None => self.on_upgrade_response(digest, &Response::Overloaded),
        }
        Ok(())
    }

    fn upgrade(&mut self, node: usize, digest: Digest) {
        let upgrade = AdminRequest::EngineUpgrade { digest: digest.to_string(), change: None, switches: true };
        let request = Request { timeout_ms: TIMEOUT_MS, body: RequestBody::Admin(upgrade) };
        self.send_request(node, request, Purpose::Upgrade { digest });
    }

    /// Makes an attempt to upgrade to an engine with queues, if a member runs another. Returns whether one does.
    pub(crate) fn bring_queues_back(&mut self) -> bool {
        let digests = self.engines.all().map(|engine| Digest(engine.digest().0));
        let lacks_queues =
            |node: &usize| self.running_on(*node).is_some_and(|it| digests[..QUEUE_ENGINE].contains(&it));
        let Some(node) = self.members().into_iter().find(lacks_queues) else { return false };
        self.stage(node, digests[QUEUE_ENGINE]);
        self.upgrade(node, digests[QUEUE_ENGINE]);
        true
    }

    pub(crate) fn on_upgrade_response(&mut self, digest: Digest, response: &Response) {
        let upgraded = matches!(response, Response::Upgraded(_));
        self.figures.upgrades += u64::from(upgraded);
        self.figures.losses_prevented += u64::from(names_a_loss(response));
        if let (Response::EngineConverting(progress), Some(Mutation::LossesAllowed)) = (response, self.plan.mutation) {
            let tables = [0, 1, 3, 1 << 31].map(TableName).to_vec();
            let allow = AdminRequest::EngineAllowLoss { change: progress.change, is_rollback: false, tables };
            self.send_admin(allow, Purpose::Operator);
        }
        // A conversion from the end of the faults would keep the engine with queues out for ever.
        if self.heal.is_some() && matches!(response, Response::UpgradeRefused(why) if why.contains("is in progress")) {
            self.roll_back();
        }
        let rolls_back = upgraded && self.plan.faulty_conversions;
        if self.heal.is_none() && (rolls_back || !upgraded && !names_a_loss(response)) {
            let (low, high) = PAUSE_US;
            let after = self.fault_random(Fault::Upgrade).scale(low, high);
            self.plan_in(after, if rolls_back { Step::Rollback } else { Step::Upgrade { digest } });
        }
    }

    pub(crate) fn on_rollback(&mut self) -> Checked {
        if self.heal.is_none() && self.fault_random(Fault::Upgrade).percent(60) {
            self.roll_back();
        }
        Ok(())
    }

    fn roll_back(&mut self) {
        self.send_admin(AdminRequest::EngineChangeEnd { keeps_new: false, reason: String::new() }, Purpose::Rollback);
    }

    pub(crate) fn on_rollback_response(&mut self, response: &Response) {
        self.figures.rollbacks += u64::from(matches!(response, Response::Upgraded(_)));
        self.figures.losses_prevented += u64::from(names_a_loss(response));
    }

    fn send_admin(&mut self, request: AdminRequest, purpose: Purpose) {
        if let Some(node) = self.any_live(Fault::Upgrade) {
            self.send_request(node, Request { timeout_ms: TIMEOUT_MS, body: RequestBody::Admin(request) }, purpose);
        }
    }

    /// Returns whether the operator pushes a component again after the faults. It may have been
    /// lost with the members that had it.
    pub(crate) fn is_pushed_again(&self, digest: &Digest) -> bool {
        let has = |node: &SimNode| node.live.is_some() && node.components.contains(digest);
        self.plan.churns() && self.heal.is_some() && !self.nodes.iter().any(has)
    }

    fn running_on(&self, node: usize) -> Option<Digest> {
        let live = self.nodes[node].live.as_ref()?;
        live.running().1.map(|running| running.digest)
    }

    /// Asks some node to transfer leadership or for its status.
    pub(crate) fn transfer(&mut self) {
        let Some(node) = self.any_live(Fault::Transfer) else { return };
        let nodes = self.nodes.len() as u64;
        let random = self.fault_random(Fault::Transfer);
        let to = random.percent(70).then(|| random.between(1, nodes));
        let body = match random.below(10) {
            0 => RequestBody::Local(LocalRequest::Status),
            1 => RequestBody::Local(LocalRequest::EngineList),
            _ => RequestBody::Admin(AdminRequest::LeaderTransfer { to }),
        };
        self.send_request(node, Request { timeout_ms: TIMEOUT_MS, body }, Purpose::Operator);
    }

    /// Returns a random running node, drawn from the stream of this fault.
    pub(crate) fn any_live(&mut self, fault: Fault) -> Option<usize> {
        let live: Vec<usize> = (0..self.nodes.len()).filter(|node| self.nodes[*node].live.is_some()).collect();
        if live.is_empty() { None } else { Some(*self.fault_random(fault).pick(&live)) }
    }

    /// Returns a command of the engine `chaos`, which other engines reject, or a transaction that
    /// is expensive for the other engines.
    pub(crate) fn trap(&mut self) -> RequestBody {
        const COMMANDS: [&[&str]; 12] = [
            &["TRAP", "chaos"],
            &["TRAPQ"],
            &["SPIN", "chaos"],
            &["RECURSE", "chaos"],
            &["RECURSEQ"],
            &["EAT", "chaos"],
            &["GARBAGE", "chaos", "cut"],
            &["GARBAGE", "chaos", "lie"],
            &["BIGKEY", "70000"],
            &["REJECT", "chaos", "ERR no"],
            &["WRITEMANY", "20", "100"],
            &["LOGSPAM", "chaos", "3", "10"],
        ];
        let random = self.fault_random(Fault::Trap);
        let encode = |command: &&[&str]| command.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        if random.percent(75) {
            let arguments = encode(random.pick(&COMMANDS));
            return RequestBody::Command(CommandRequest {
                arguments,
                consistency: Consistency::Linearizable,
                id: None,
            });
        }
        // Up to twice the cost that an entry may have.
        let scans = random.between(1, 200) as usize;
        let mut commands: Vec<&[&str]> = vec![&["SCAN", "0"]; scans];
        commands.insert(0, &["SET", "heavy", "x"]);
        let commands = commands.iter().map(encode);
        RequestBody::Transaction(TransactionRequest { commands: commands.collect(), watcher: None, id: None })
    }
}

/// Whether a refusal names records that would be lost. An operator reads that, and gives up.
fn names_a_loss(response: &Response) -> bool {
    matches!(response, Response::UpgradeRefused(reason) if reason.contains(" of table "))
}
