//! Mutations: guarantees of disks, nodes, engines and clients that a simulation breaks on purpose.
//! The checks must find each of them.

/// A guarantee that the simulation breaks, to test the checks.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum Mutation {
    /// The log's disk ignores syncs.
    SyncsDropped,
    /// The log's disk reports a sync before it is complete.
    AckBeforeSync,
    /// A power loss resets the log and the tables to an earlier state, as if recent syncs had not
    /// happened.
    DiskGoesBack,
    /// A node loses its vote in a crash.
    VotesForgotten,
    /// The tables' disk loses durable data.
    TablesForgotten,
    /// Any node serves linearizable reads from its local state.
    StaleReads,
    /// A node changes an entry that it forwards.
    EntriesAltered,
    /// A client receives a success for a write that may not be committed.
    WritesInvented,
    /// The tables of one node occasionally lose a write.
    TableWritesLost,
    /// A push wakes no waiting client.
    WakesDropped,
    /// A push puts its element before the others.
    ElementsOvertake,
    /// A client of a queue repeats an undecided attempt with a new request id.
    IdsRenewed,
    /// A client that has left makes one more attempt.
    LeftWaitersTake,
    /// A waiting client makes attempts without a turn.
    WaitersPoll,
    /// A consumer's command declares no return.
    ReturnsOmitted,
    /// A listener confirms no reply that it has delivered.
    ReceiptsDropped,
    /// The operator gives up all records that a conversion would lose.
    LossesAllowed,
    /// The cluster stays at a format level whose entries do not say in which order they must run.
    OrderIgnored,
    /// The cluster stays at a format level whose entries do not say how much fuel they should need.
    OverrunsIgnored,
    /// A node that restarts stands for election without waiting for the calls of other members.
    CallsNotAwaited,
    /// An old copy gets no report about the history of its peers.
    ReportsDropped,
}

impl Mutation {
    /// All mutations.
    pub const ALL: [Mutation; 21] = [
        Mutation::SyncsDropped,
        Mutation::AckBeforeSync,
        Mutation::DiskGoesBack,
        Mutation::VotesForgotten,
        Mutation::TablesForgotten,
        Mutation::StaleReads,
        Mutation::EntriesAltered,
        Mutation::WritesInvented,
        Mutation::TableWritesLost,
        Mutation::WakesDropped,
        Mutation::ElementsOvertake,
        Mutation::IdsRenewed,
        Mutation::LeftWaitersTake,
        Mutation::WaitersPoll,
        Mutation::ReturnsOmitted,
        Mutation::ReceiptsDropped,
        Mutation::LossesAllowed,
        Mutation::OrderIgnored,
        Mutation::OverrunsIgnored,
        Mutation::CallsNotAwaited,
        Mutation::ReportsDropped,
    ];

    /// Returns the name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Mutation::SyncsDropped => "syncs-dropped",
            Mutation::AckBeforeSync => "ack-before-sync",
            Mutation::DiskGoesBack => "disk-goes-back",
            Mutation::VotesForgotten => "votes-forgotten",
            Mutation::TablesForgotten => "tables-forgotten",
            Mutation::StaleReads => "stale-reads",
            Mutation::EntriesAltered => "entries-altered",
            Mutation::WritesInvented => "writes-invented",
            Mutation::TableWritesLost => "table-writes-lost",
            Mutation::WakesDropped => "wakes-dropped",
            Mutation::ElementsOvertake => "elements-overtake",
            Mutation::IdsRenewed => "ids-renewed",
            Mutation::LeftWaitersTake => "left-waiters-take",
            Mutation::WaitersPoll => "waiters-poll",
            Mutation::ReturnsOmitted => "returns-omitted",
            Mutation::ReceiptsDropped => "receipts-dropped",
            Mutation::LossesAllowed => "losses-allowed",
            Mutation::OrderIgnored => "order-ignored",
            Mutation::OverrunsIgnored => "overruns-ignored",
            Mutation::CallsNotAwaited => "calls-not-awaited",
            Mutation::ReportsDropped => "reports-dropped",
        }
    }
}
