//! Everything that a seed determines before a simulation starts: the number of nodes, the speed of
//! network and disks, and the faults with their rates. Each of these is harmless in some seeds, so
//! that no fault always hides another.

use crate::mutation::Mutation;
use crate::random::Random;
use outboard_wire::level::Feature;
use std::collections::BTreeSet;

/// One second, in microseconds of simulated time.
pub const SECOND: u64 = 1_000_000;
/// One millisecond, in microseconds of simulated time.
pub const MILLI: u64 = 1_000;

/// A kind of fault. The report uses the order of [`Fault::ALL`].
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
pub enum Fault {
    /// Loses a frame.
    Loss,
    /// Duplicates a frame.
    Duplication,
    /// Lets later frames overtake a frame.
    Reordering,
    /// Delays a frame.
    Delay,
    /// Splits the cluster into two halves.
    Partition,
    /// Disconnects some pairs of nodes.
    PartialPartition,
    /// Blocks all frames to a node or all frames from it.
    OneWay,
    /// Breaks a connection without another cause.
    LinkFlap,
    /// Kills a process; the disks keep what was written.
    Kill,
    /// Cuts the power: writes that were not synced are lost, kept or torn.
    PowerLoss,
    /// Cuts the power between two steps of a disk, or within one.
    PowerLossInStep,
    /// Cuts the power of all nodes at once.
    Blackout,
    /// Stops a node cleanly.
    Stop,
    /// Pauses a process.
    Pause,
    /// Misdirects a write of the log.
    Misdirection,
    /// Flips a bit in the log.
    BitFlip,
    /// Fills the log's disk.
    DiskFull,
    /// Slows down the log's disk.
    SlowDisk,
    /// Slows down the tables' disk.
    SlowTables,
    /// Makes a sync of the log fail.
    FailedSync,
    /// Makes it impossible to persist the tables.
    FailedPersist,
    /// Makes a wall clock jump.
    ClockJump,
    /// Pushes or activates an engine.
    Upgrade,
    /// Deletes all components of a node before it starts, except the one on its command line.
    EnginesLost,
    /// Makes an engine fail.
    Trap,
    /// Transfers leadership.
    Transfer,
    /// Interrupts the transfer of a snapshot.
    SnapshotCut,
    /// Adds a node, or changes the role of a member.
    Membership,
    /// Destroys all disks of a node, which another node then replaces.
    Wipe,
    /// Deletes the log and the tables of a node, but not its identity.
    Emptied,
    /// Makes a machine's clocks run too fast or too slowly, or stops its wall clock.
    ClockPace,
    /// Suspends a machine together with its clocks.
    Sleep,
    /// Changes a value in the tables of a node without an invalid checksum.
    SilentCorruption,
    /// Damages the files of the tables of a node, so that reading them fails.
    TableDamage,
    /// Makes the disks of a minority slow, hung or full for seconds.
    SickDisk,
    /// Leaves so little space on all disks that jobs are no longer handed out.
    NoRoom,
    /// Starts a node from an old copy of its disks.
    OldCopy,
}

impl Fault {
    /// All faults.
    pub const ALL: [Fault; 37] = [
        Fault::Loss,
        Fault::Duplication,
        Fault::Reordering,
        Fault::Delay,
        Fault::Partition,
        Fault::PartialPartition,
        Fault::OneWay,
        Fault::LinkFlap,
        Fault::Kill,
        Fault::PowerLoss,
        Fault::PowerLossInStep,
        Fault::Blackout,
        Fault::Stop,
        Fault::Pause,
        Fault::Misdirection,
        Fault::BitFlip,
        Fault::DiskFull,
        Fault::SlowDisk,
        Fault::SlowTables,
        Fault::FailedSync,
        Fault::FailedPersist,
        Fault::ClockJump,
        Fault::Upgrade,
        Fault::EnginesLost,
        Fault::Trap,
        Fault::Transfer,
        Fault::SnapshotCut,
        Fault::Membership,
        Fault::Wipe,
        Fault::Emptied,
        Fault::ClockPace,
        Fault::Sleep,
        Fault::SilentCorruption,
        Fault::TableDamage,
        Fault::SickDisk,
        Fault::NoRoom,
        Fault::OldCopy,
    ];

    /// Returns the name on the command line and in the report.
    pub fn name(self) -> &'static str {
        match self {
            Fault::Loss => "loss",
            Fault::Duplication => "duplication",
            Fault::Reordering => "reordering",
            Fault::Delay => "delay",
            Fault::Partition => "partition",
            Fault::PartialPartition => "partial-partition",
            Fault::OneWay => "one-way",
            Fault::LinkFlap => "link-flap",
            Fault::Kill => "kill",
            Fault::PowerLoss => "power-loss",
            Fault::PowerLossInStep => "power-loss-in-step",
            Fault::Blackout => "blackout",
            Fault::Stop => "stop",
            Fault::Pause => "pause",
            Fault::Misdirection => "misdirection",
            Fault::BitFlip => "bit-flip",
            Fault::DiskFull => "disk-full",
            Fault::SlowDisk => "slow-disk",
            Fault::SlowTables => "slow-tables",
            Fault::FailedSync => "failed-sync",
            Fault::FailedPersist => "failed-persist",
            Fault::ClockJump => "clock-jump",
            Fault::Upgrade => "upgrade",
            Fault::EnginesLost => "engines-lost",
            Fault::Trap => "trap",
            Fault::Transfer => "transfer",
            Fault::SnapshotCut => "snapshot-cut",
            Fault::Membership => "membership",
            Fault::Wipe => "wipe",
            Fault::Emptied => "emptied",
            Fault::ClockPace => "clock-pace",
            Fault::Sleep => "sleep",
            Fault::SilentCorruption => "silent-corruption",
            Fault::TableDamage => "table-damage",
            Fault::SickDisk => "sick-disk",
            Fault::NoRoom => "no-room",
            Fault::OldCopy => "old-copy",
        }
    }

    /// Returns the fault with this name.
    pub fn named(name: &str) -> Option<Fault> {
        Fault::ALL.into_iter().find(|fault| fault.name() == name)
    }

    /// Returns whether the fault has a probability for each frame, command or transfer; the others
    /// occur at intervals.
    fn is_by_chance(self) -> bool {
        matches!(
            self,
            Fault::Loss
                | Fault::Duplication
                | Fault::Reordering
                | Fault::Delay
                | Fault::EnginesLost
                | Fault::Trap
                | Fault::SnapshotCut
        )
    }
}

/// The frequency of a fault in one run.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Rate {
    /// Probability in millionths.
    PerMillion(u32),
    /// Mean interval in microseconds.
    EveryUs(u64),
}

/// The parameters of one simulation: drawn from the seed, then possibly changed by the user or the
/// shrinker.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Seed of all random numbers.
    pub seed: u64,
    /// Number of initial voters.
    pub nodes: u64,
    /// Maximum number of nodes that join later.
    pub joins_max: u64,
    /// Duration of the faults, in microseconds.
    pub faults_us: u64,
    /// Number of clients. Each sends one request after another.
    pub clients: u64,
    /// Number of keys that the clients share.
    pub keys: u64,
    /// Clients number their writes and retry them.
    pub sessions: bool,
    /// A client's longest pause between two requests, in microseconds.
    pub pause_us: u64,
    /// Maximum number of requests of all clients together.
    pub operations_max: u64,
    /// Latency of a frame, at least and at most, in microseconds.
    pub latency_us: (u64, u64),
    /// Duration of a sync of the log, at least and at most, in microseconds.
    pub sync_us: (u64, u64),
    /// Duration of a write batch of the tables, at least and at most, in microseconds.
    pub tables_us: (u64, u64),
    /// Interval at which the tables are persisted, in microseconds.
    pub persist_us: u64,
    /// Pause between two comparisons of the content of the tables, in microseconds.
    pub compare_us: u64,
    /// Size of a log segment, in bytes.
    pub segment_bytes: u64,
    /// Size of the log that is kept although the tables are durable, in bytes.
    pub log_keep_bytes: u64,
    /// Gives Raft small windows.
    pub narrow: bool,
    /// The initial engine, as an index into [`crate::engines::Engines::all`].
    pub engine: usize,
    /// Producers and waiting clients use queues.
    pub queues: bool,
    /// Number of connections that send commands without waiting for replies.
    pub pipelines: u64,
    /// The operator also offers engines with faulty conversions, and rolls upgrades back.
    pub faulty_conversions: bool,
    /// Most nodes use read leases, and each start draws this setting and the election timeout anew.
    pub read_leases: bool,
    /// Sick disks are the only fault, and the other nodes must keep serving.
    pub checks_service: bool,
    /// There are only planned changes and a slow node, and no client may notice them.
    pub is_maintenance: bool,
    /// There are no faults, but connections that pipeline expensive writes. No other client may wait long.
    pub has_greedy_clients: bool,
    /// Every node tells its leader that it is ready. The checks of planned changes must then fail.
    pub feigns_readiness: bool,
    /// The cluster grows from one voter, so that its nodes can return from copies of any age.
    pub grows: bool,
    /// Nodes learn the state of their disks. Without that, the check of the service must fail.
    pub watches_disks: bool,
    /// Rate of each fault.
    pub rates: Vec<(Fault, Rate)>,
    /// A guarantee that is broken on purpose.
    pub mutation: Option<Mutation>,
}

impl Plan {
    /// Draws the plan of this seed.
    pub fn of(seed: u64) -> Plan {
        let mut random = Random::of(seed, "plan");
        let nodes = match random.below(20) {
            0 => 1,
            1 => 2,
            2..=10 => 3,
            11 => 4,
            _ => 5,
        };
        let is_long = Random::of(seed, "length").percent(LONG_PERCENT);
        let latency_low = random.scale(50, 20 * MILLI);
        let sync_low = random.scale(30, 10 * MILLI);
        let tables_low = random.scale(10, 5 * MILLI);
        let mut plan = Plan {
            seed,
            nodes,
            joins_max: Random::of(seed, "newcomers").between(1, JOINS_MAX),
            faults_us: random.between(6 * SECOND, 20 * SECOND) / if is_long { 1 } else { 2 },
            clients: random.between(2, 6),
            keys: random.between(1, 6),
            pause_us: random.scale(5 * MILLI, 400 * MILLI),
            sessions: random.percent(50),
            operations_max: u64::MAX,
            latency_us: (latency_low, latency_low * random.between(1, 4)),
            sync_us: (sync_low, sync_low * random.between(1, 6)),
            tables_us: (tables_low, tables_low * random.between(1, 6)),
            persist_us: random.scale(100 * MILLI, 5 * SECOND),
            compare_us: Random::of(seed, "compare").scale(300 * MILLI, 5 * SECOND),
            segment_bytes: random.scale(1 << 10, 64 << 10),
            log_keep_bytes: if random.percent(65) { random.scale(1, 16 << 10) } else { 1 << 30 },
            narrow: random.percent(40),
            engine: *random.pick(&[0, 0, 0, 0, 0, 0, 0, 1, 2, 2]),
            queues: false,
            pipelines: *Random::of(seed, "pipelines").pick(&[0, 0, 0, 0, 2, 3]),
            faulty_conversions: Random::of(seed, "conversions").percent(FAULTY_CONVERSIONS_PERCENT),
            read_leases: seed % 3 == 1,
            rates: rates(&mut random),
            checks_service: false,
            is_maintenance: false,
            has_greedy_clients: false,
            feigns_readiness: false,
            grows: false,
            watches_disks: true,
            mutation: None,
        };
        if plan.engine == QUEUE_ENGINE || Random::of(seed, "queues").percent(QUEUES_PERCENT) {
            (plan.queues, plan.engine) = (true, QUEUE_ENGINE);
        }
        plan
    }

    /// Draws a plan in which the disks of a minority fall sick, and all else is fast and sound.
    pub fn with_sick_minority(seed: u64) -> Plan {
        let drawn = Plan::of(seed);
        let fast = |(low, high): (u64, u64)| (low.min(2 * MILLI), high.min(8 * MILLI));
        Plan {
            nodes: drawn.nodes.max(3),
            faults_us: 18 * SECOND,
            pause_us: drawn.pause_us.max(400 * MILLI),
            latency_us: fast(drawn.latency_us),
            sync_us: fast(drawn.sync_us),
            tables_us: fast(drawn.tables_us),
            read_leases: false,
            checks_service: true,
            rates: vec![(Fault::SickDisk, Rate::EveryUs(4 * SECOND))],
            ..drawn
        }
    }

    /// Draws a plan of planned changes, in which all but one node are fast and sound.
    pub fn with_maintenance(seed: u64) -> Plan {
        Plan {
            joins_max: JOINS_MAX,
            clients: 0,
            engine: 0,
            queues: false,
            pipelines: 0,
            narrow: false,
            checks_service: false,
            is_maintenance: true,
            rates: Vec::new(),
            ..Plan::with_sick_minority(seed)
        }
    }

    /// Draws a plan with greedy clients, in which all nodes are fast and sound.
    pub fn with_greedy_clients(seed: u64) -> Plan {
        Plan {
            nodes: 3,
            faults_us: 8 * SECOND,
            engine: QUEUE_ENGINE,
            is_maintenance: false,
            has_greedy_clients: true,
            ..Plan::with_maintenance(seed)
        }
    }

    /// Draws a plan in which a cluster grows from one voter, and its nodes return from old copies.
    pub fn with_old_copies(seed: u64) -> Plan {
        let drawn = Plan::of(seed);
        let mut random = Random::of(seed, "old copies");

        // Other faults are rarer here, because a copy returns only while no other disk lacks data.
        let rarer = |(fault, rate): &(Fault, Rate)| match rate {
            Rate::EveryUs(mean) => (*fault, Rate::EveryUs((*mean).max(3 * SECOND))),
            Rate::PerMillion(_) => (*fault, *rate),
        };
        let is_kept = |(fault, _): &&(Fault, Rate)| !matches!(fault, Fault::Membership | Fault::SilentCorruption);
        let mut rates: Vec<(Fault, Rate)> = drawn.rates.iter().filter(is_kept).map(rarer).collect();
        rates.push((Fault::Membership, Rate::EveryUs(random.scale(300 * MILLI, 2 * SECOND))));
        rates.push((Fault::OldCopy, Rate::EveryUs(random.scale(100 * MILLI, SECOND))));

        Plan {
            nodes: 1,
            joins_max: JOINS_MAX,
            faults_us: random.between(12 * SECOND, 20 * SECOND),
            clients: drawn.clients.min(3),
            pause_us: drawn.pause_us.max(300 * MILLI),
            persist_us: drawn.persist_us.min(SECOND),
            // The models of these know one history only.
            queues: false,
            pipelines: 0,
            read_leases: false,
            grows: true,
            rates,
            ..drawn
        }
    }

    /// Draws a plan in which a guarantee is broken, of the kind whose checks can find that.
    pub fn with_mutation(seed: u64, mutation: Mutation) -> Plan {
        let draw = if mutation == Mutation::OverrunsIgnored {
            Plan::with_greedy_clients
        } else if matches!(mutation, Mutation::CallsNotAwaited | Mutation::ReportsDropped) {
            Plan::with_old_copies
        } else {
            Plan::of
        };
        draw(seed).mutated(mutation)
    }

    /// Breaks a guarantee.
    pub fn mutated(self, mutation: Mutation) -> Plan {
        let plan = Plan { mutation: Some(mutation), ..self };
        // Below this level, no delivery of an element can be confirmed.
        Plan { queues: plan.queues && Feature::Returns.is_in(plan.format_level()), ..plan }
    }

    /// Returns the highest format level that the nodes support.
    pub fn format_level(&self) -> u8 {
        match self.mutation {
            Some(Mutation::OrderIgnored) => Feature::Pipelines.level() - 1,
            Some(Mutation::OverrunsIgnored) => Feature::Overruns.level() - 1,
            Some(_) | None => outboard_wire::FORMAT_LEVEL,
        }
    }

    /// Returns whether nodes use read leases. No mutation concerns them, and they would hide lost
    /// votes, because a node that has just started gives none.
    pub fn uses_read_leases(&self) -> bool {
        self.read_leases && self.mutation.is_none()
    }

    /// Returns the maximum number of nodes over the whole run.
    pub fn nodes_max(&self) -> u64 {
        self.nodes + self.joins_max
    }

    /// Returns whether the membership may change.
    pub fn churns(&self) -> bool {
        self.is_maintenance || self.rate(Fault::Membership).or(self.rate(Fault::Wipe)).is_some()
    }

    /// Returns whether nodes may return from old copies.
    pub fn has_old_copies(&self) -> bool {
        self.rate(Fault::OldCopy).is_some()
    }

    /// Returns the rate of this fault, if it is enabled.
    pub fn rate(&self, fault: Fault) -> Option<Rate> {
        self.rates.iter().find(|(drawn, _)| *drawn == fault).map(|(_, rate)| *rate)
    }

    /// Returns the probability of a fault in millionths; 0 if it occurs at intervals.
    pub fn per_million(&self, fault: Fault) -> u32 {
        match self.rate(fault) {
            Some(Rate::PerMillion(chance)) => chance,
            Some(Rate::EveryUs(_)) | None => 0,
        }
    }

    /// Disables these faults.
    pub fn without(mut self, faults: &BTreeSet<Fault>) -> Plan {
        self.rates.retain(|(fault, _)| !faults.contains(fault));
        self
    }

    /// Returns the command line that repeats this plan.
    pub fn line(&self) -> String {
        let (drawn, kind) = match self {
            Plan { checks_service: true, .. } => (Plan::with_sick_minority(self.seed), " --sick-minority"),
            Plan { is_maintenance: true, .. } => (Plan::with_maintenance(self.seed), " --maintenance"),
            Plan { has_greedy_clients: true, .. } => (Plan::with_greedy_clients(self.seed), " --greedy"),
            Plan { grows: true, .. } => (Plan::with_old_copies(self.seed), " --old-copies"),
            _ => (Plan::of(self.seed), ""),
        };
        let mut line = format!("cargo run --release -p outboard-sim -- --seed {}{kind}", self.seed);
        if self.faults_us != drawn.faults_us {
            line += &format!(" --faults-ms {}", self.faults_us.div_ceil(MILLI));
        }
        if self.operations_max != u64::MAX {
            line += &format!(" --operations {}", self.operations_max);
        }
        let kept: BTreeSet<Fault> = self.rates.iter().map(|(fault, _)| *fault).collect();
        let disabled: Vec<&str> =
            drawn.rates.iter().filter(|(fault, _)| !kept.contains(fault)).map(|(fault, _)| fault.name()).collect();
        if !disabled.is_empty() {
            line += &format!(" --without {}", disabled.join(","));
        }
        if let Some(mutation) = self.mutation {
            line += &format!(" --mutation {}", mutation.name());
        }
        line
    }
}

/// Percentage of simulations that run twice as long. Most defects show early, so it is low.
const LONG_PERCENT: u32 = 10;
/// The first engine that has queues, as an index into [`crate::engines::Engines::all`].
pub(crate) const QUEUE_ENGINE: usize = 2;
/// Percentage of the simulations with another initial engine that use queues instead.
const QUEUES_PERCENT: u32 = 15;
/// Percentage of the simulations with faulty conversions.
const FAULTY_CONVERSIONS_PERCENT: u32 = 30;
/// Maximum number of nodes that may join during one run.
const JOINS_MAX: u64 = 5;
/// Percentage of simulations with faults that include those faults which are rare or slow.
const WANTED_PERCENT: u32 = 60;
/// Minimum probability that a snapshot is interrupted, in millionths, if that fault is enabled.
const SNAPSHOT_CUT_PER_MILLION_MIN: u32 = 300_000;

/// Draws the rates of all faults. Some seeds enable every fault, some a few at high rates, and some
/// almost none.
fn rates(random: &mut Random) -> Vec<(Fault, Rate)> {
    let share = *random.pick(&[0, 10, 25, 45, 70]);
    let mut rates = Vec::new();
    // Old copies need a cluster that grows.
    for fault in Fault::ALL.into_iter().filter(|fault| *fault != Fault::OldCopy) {
        // Drawn even if it is not used, so that the other faults draw the same numbers in every
        // case.
        let wanted = matches!(fault, Fault::Upgrade | Fault::SnapshotCut | Fault::Membership | Fault::ClockJump);
        let wanted = wanted && share > 0;
        let share = if wanted { share.max(WANTED_PERCENT) } else { share };
        let is_enabled = random.percent(share);
        let chance = random.scale(500, 150_000) as u32;
        let every = random.scale(SECOND / 2, 15 * SECOND);
        if is_enabled {
            // Slow faults are more useful if they begin early.
            let is_slow = matches!(fault, Fault::Upgrade | Fault::Membership | Fault::ClockJump);
            let every = if is_slow { every.min(4 * SECOND) } else { every };
            // Faults with few opportunities get a high probability.
            let chance = if matches!(fault, Fault::EnginesLost | Fault::SnapshotCut) { chance * 5 } else { chance };
            let chance = if fault == Fault::SnapshotCut { chance.max(SNAPSHOT_CUT_PER_MILLION_MIN) } else { chance };
            let rate = if fault.is_by_chance() { Rate::PerMillion(chance) } else { Rate::EveryUs(every) };
            rates.push((fault, rate));
        }
    }
    rates
}
