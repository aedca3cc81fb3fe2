//! Members, tokens, clients and roles, as they appear in requests, log entries and responses.
//!
//! These types are plain data. `outboard-net` defines the record of a token and checks proofs.
//! Here, a token is its number and the public half of its secret, so that no request and no log
//! entry contains a secret.

pub use crate::deprecated::{Enrols, Standing, Wish};
use crate::numbered;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// A client's role, which determines what it may do. Programs match this list, so it is closed;
/// [`AnyRole`] also has the later roles.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
pub enum Role {
    /// Can read.
    Reader,
    /// Can read and write.
    Writer,
    /// Can change the membership and transfer leadership.
    Operator,
    /// Can push and upgrade engines.
    Deployer,
    /// Can do everything, including the management of tokens and roles.
    Admin,
}

numbered!(Role {
    0 => Reader,
    1 => Writer,
    2 => Operator,
    3 => Deployer,
    4 => Admin,
});

impl Role {
    /// All roles.
    pub const ALL: [Role; 5] = [Role::Reader, Role::Writer, Role::Operator, Role::Deployer, Role::Admin];

    /// The name of the role on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Role::Reader => "reader",
            Role::Writer => "writer",
            Role::Operator => "operator",
            Role::Deployer => "deployer",
            Role::Admin => "admin",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> Result<Role, String> {
        let known = Role::ALL.into_iter().find(|role| role.name() == text);
        known.ok_or_else(|| format!("{text:?} is not a role; use reader, writer, operator, deployer or admin"))
    }
}

crate::deprecated::level!(BACKUP_ROLE_LEVEL = BackupRole);

/// Any role of a client.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
#[non_exhaustive]
pub enum AnyRole {
    /// One of the roles that every release knows.
    Basic(Role),
    /// Can copy the state and the log of the cluster, as `backup follow` does, and nothing else.
    Backup,
}

impl AnyRole {
    /// The name of the role on the command line.
    pub fn name(self) -> &'static str {
        match self {
            AnyRole::Basic(role) => role.name(),
            AnyRole::Backup => "backup",
        }
    }

    /// What stands for this role in a token and in [`AccessLists`], which every release can read.
    pub fn listed(self) -> Role {
        match self {
            AnyRole::Basic(role) => role,
            AnyRole::Backup => Role::Reader,
        }
    }
}

impl From<Role> for AnyRole {
    fn from(role: Role) -> AnyRole {
        AnyRole::Basic(role)
    }
}

impl fmt::Display for AnyRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for AnyRole {
    type Err = String;

    fn from_str(text: &str) -> Result<AnyRole, String> {
        let mut all = Role::ALL.into_iter().map(AnyRole::Basic).chain([AnyRole::Backup]);
        let known = all.find(|role| role.name() == text);
        known.ok_or_else(|| format!("{text:?} is not a role; use reader, writer, operator, deployer, backup or admin"))
    }
}

/// The role that a node is to have in the cluster.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum NodeRole {
    /// The node gets a vote once it has caught up.
    Voter,
    /// The node replicates the log but has no vote.
    Learner,
    /// The node is a learner in another region, and can take the place of the voters. Since format
    /// level 9.
    Standby,
}

numbered!(NodeRole {
    0 => Voter,
    1 => Learner,
    2 => Standby,
});

/// What a token is for.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub enum TokenPurpose {
    /// Joins a node with this role.
    Node(NodeRole),
    /// Joins a client with this role.
    Client(Role),
}

numbered!(TokenPurpose {
    0 => Node(wish),
    1 => Client(role),
});

impl TokenPurpose {
    /// Every purpose that a token can have.
    pub const ALL: [TokenPurpose; 8] = [
        TokenPurpose::Node(NodeRole::Voter),
        TokenPurpose::Node(NodeRole::Learner),
        TokenPurpose::Node(NodeRole::Standby),
        TokenPurpose::Client(Role::Reader),
        TokenPurpose::Client(Role::Writer),
        TokenPurpose::Client(Role::Operator),
        TokenPurpose::Client(Role::Deployer),
        TokenPurpose::Client(Role::Admin),
    ];

    /// Whether the token is for a node.
    pub fn is_node(self) -> bool {
        match self {
            TokenPurpose::Node(_) => true,
            TokenPurpose::Client(_) => false,
        }
    }
}

impl fmt::Display for TokenPurpose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TokenPurpose::Node(NodeRole::Voter) => f.write_str("voter"),
            TokenPurpose::Node(NodeRole::Learner) => f.write_str("learner"),
            TokenPurpose::Node(NodeRole::Standby) => f.write_str("standby"),
            TokenPurpose::Client(role) => write!(f, "client ({role})"),
        }
    }
}

/// A command that changes members, tokens or clients. It is validated when its entry is applied.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum AccessCommand {
    /// Deletes a node that was enrolled but never added to the membership.
    MemberForget {
        /// The node id.
        node: u64,
    },
    /// Creates a token.
    TokenCreate(TokenSpec),
    /// Revokes a token. No one can join with it any more.
    TokenRevoke {
        /// The token's number.
        id: u64,
    },
    /// Enrols a node or client that joins with a token, and counts as one use of the token. Only
    /// nodes send this.
    Enrol(Enrolment),
    /// Sets the role of a client.
    ClientRole {
        /// The client's name.
        name: String,
        /// The new role.
        role: Role,
    },
    /// Revokes a client. All of its certificates become invalid, and its name cannot be reused.
    ClientRevoke {
        /// The client's name.
        name: String,
    },
    /// Changes the address of a node. Since format level 3.
    MemberAddress {
        /// The node id.
        node: u64,
        /// The new address as `host:port`.
        address: String,
    },
    /// Creates a token for clients with the role [`AnyRole::Backup`], whatever its purpose says.
    BackupToken(TokenSpec),
    /// Gives a client the role [`AnyRole::Backup`].
    BackupRole {
        /// The client's name.
        name: String,
    },
}

numbered!(AccessCommand {
    0 => MemberForget { node },
    1 => TokenCreate(token),
    2 => TokenRevoke { id },
    3 => Enrol(enrolment),
    4 => ClientRole { name, role },
    5 => ClientRevoke { name },
    6 => MemberAddress { node, address },
    7 => BackupToken(token),
    8 => BackupRole { name },
});

/// The properties of a new token.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct TokenSpec {
    /// The token's number.
    pub id: u64,
    /// The public half of the token's secret.
    pub verifier: [u8; 32],
    /// What the token is for.
    pub purpose: TokenPurpose,
    /// Time for which the token is valid, in milliseconds of log time.
    pub ttl_ms: u64,
    /// The number of nodes or clients that can join with the token.
    pub uses: u32,
}

impl TokenSpec {
    /// Whether the nodes that join with the token are standbys.
    pub fn is_for_standbys(&self) -> bool {
        self.purpose == TokenPurpose::Node(NodeRole::Standby)
    }
}

/// A node or client that joins with a token. A node has checked its proof that it knows the token's
/// secret.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Enrolment {
    /// The token's number.
    pub token: u64,
    /// The hash of the joining node's or client's public key.
    pub key: [u8; 32],
    /// The requested name. If it is empty, the cluster chooses one.
    pub name: String,
    /// The node's address as `host:port`. Empty for a client.
    pub address: String,
}

/// The result of a successful enrolment.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum Enrolled {
    /// A node was enrolled.
    Node {
        /// The node id.
        node: u64,
        /// The node's name.
        name: String,
    },
    /// A client was enrolled.
    Client {
        /// The client's name.
        name: String,
    },
}

/// Why an enrolment was rejected. The result is final and the same on every node.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum EnrolRejection {
    /// The token does not exist.
    UnknownToken,
    /// The token has expired.
    Expired,
    /// The token has no uses left.
    UsedUp,
    /// The node or client that joined earlier with this key was removed or revoked.
    Removed,
    /// The name cannot be used. The text says why.
    Name(String),
    /// A limit of the cluster is reached. The text names the limit.
    Full(String),
}

/// A membership change.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum MemberChange {
    /// Gives a learner a vote once it has caught up.
    Promote {
        /// The learner.
        node: u64,
    },
    /// Turns a voter into a learner.
    Demote {
        /// The voter.
        node: u64,
    },
    /// Removes a member permanently.
    Remove {
        /// The member.
        node: u64,
    },
    /// Replaces a voter by a learner in one step, once the learner has caught up.
    Replace {
        /// The voter that is removed.
        old: u64,
        /// The learner that replaces it.
        new: u64,
    },
    /// Makes all standbys the voters, and the voters standbys, in one step. Since format level 9.
    Switch {
        /// One of the standbys. It keeps a repeated request from switching back.
        to: u64,
    },
}

/// A member as the leader knows it.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct MemberInfo {
    /// The node id.
    pub node: u64,
    /// The node's name.
    pub name: String,
    /// The address as `host:port`.
    pub address: String,
    /// The member's state in the membership.
    pub state: MemberState,
    /// Whether the member is the leader.
    pub leader: bool,
    /// Whether the leader received a message from the member within the last election timeout.
    pub is_reachable: bool,
    /// The number of log entries that the member lacks.
    pub lag: u64,
}

/// The state of a node in the membership.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum MemberState {
    /// Enrolled but not a member yet, because an earlier membership change is in progress.
    Enrolled,
    /// Replicates the log and has no vote.
    Learner,
    /// Gets a vote as soon as it has caught up.
    Joining {
        /// The voter that is removed at that moment.
        replaces: Option<u64>,
    },
    /// Has a vote.
    Voter,
    /// Has a vote until the membership change in progress is complete.
    Leaving,
}

/// A token as the cluster knows it.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct TokenInfo {
    /// The token's number.
    pub id: u64,
    /// What the token is for.
    pub purpose: TokenPurpose,
    /// Remaining time for which the token is valid, in milliseconds of log time. 0 if it has
    /// expired.
    pub remaining_ms: u64,
    /// The number of nodes or clients that can still join with the token.
    pub uses_left: u32,
    /// The names of the nodes or clients that joined with the token.
    pub used_by: Vec<String>,
}

/// A client as the cluster knows it.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct ClientEntry {
    /// The client's name.
    pub name: String,
    /// The client's role.
    pub role: Role,
    /// Whether the client was revoked.
    pub revoked: bool,
}

/// All tokens and clients.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct AccessLists {
    /// The tokens, ordered by number.
    pub tokens: Vec<TokenInfo>,
    /// The clients, ordered by name.
    pub clients: Vec<ClientEntry>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_is_read_as_it_is_written() {
        for role in Role::ALL {
            assert_eq!(role.name().parse(), Ok(role));
            assert_eq!(role.name().parse(), Ok(AnyRole::Basic(role)));
        }
        assert_eq!("backup".parse(), Ok(AnyRole::Backup));
        assert!("root".parse::<Role>().expect_err("no role").contains("admin"));
    }
}
