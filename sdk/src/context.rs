//! What a client has chosen for a command.

/// What the client has chosen for a command. It is the same on every node.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
#[non_exhaustive]
pub struct Context {
    /// The selected database: below the number that `engine!` declares.
    pub database: u32,
    /// The version of Redis' protocol that the client speaks.
    pub protocol: Protocol,
    /// Whether the client expects a failure to keep the writes before it, as in Redis. A command
    /// does that by returning a [`KeptError`](crate::reply::KeptError).
    pub keeps_going: bool,
    /// Whether the client can [`Wait`](crate::Wait). It can't in a transaction.
    pub may_wait: bool,
    /// Whether the client has already waited, and now tries again.
    pub has_waited: bool,
}

/// A version of Redis' protocol. Commands always reply with the types of RESP3, which the node
/// translates. Only a reply whose structure differs has to look at the version.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub enum Protocol {
    /// Version 2.
    Resp2,
    /// Version 3.
    #[default]
    Resp3,
}
