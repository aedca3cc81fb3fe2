//! The audit trail: who has done what, from where, when, and with what result.
//!
//! A [`Record`] reaches the replicated state in one of two ways:
//!
//! - An entry that changes the cluster ends with a [`Claim`]. Applying it makes the change and
//!   writes the record, so neither exists without the other.
//! - What happens on one node, such as a backup or a refused login, waits among that node's
//!   [`Notes`] until an entry of its own carries it.
//!
//! Only nodes create actors, from the connections that they have authenticated. A client's text
//! reaches only the details of an action, and errors are not recorded, because they can quote data.
//!
//! | module | job |
//! | --- | --- |
//! | `notes` | the events of a node that are not in the log yet |
//! | `commands` | which commands of engines are audited |

mod commands;
mod notes;

pub use notes::{NoteBatch, Notes};

use crate::client::Response;
use crate::command::{EngineRecord, Owner};
use crate::engine_change::EngineChange;
use crate::{codec, numbered};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::SocketAddr;

/// The number of records that the cluster keeps of each [`Category`].
pub const RECORDS_KEPT: u64 = 10_000;
/// Maximum length of a name or of one detail, in bytes.
const WORD_BYTES_MAX: usize = 128;
/// The size after which an action takes no more details, in bytes.
const DETAILS_BYTES_MAX: usize = 512;
/// Stands for text or details that are left out.
pub const OMITTED: &str = "…";

/// Defines a stored enum whose variants have names for users.
macro_rules! named {
    ($(#[$doc:meta])+ $name:ident { $($(#[$each:meta])+ $variant:ident = ($number:literal, $text:literal),)+ }) => {
        $(#[$doc])+
        #[derive(Copy, Clone, Eq, PartialEq, Debug)]
        #[non_exhaustive]
        pub enum $name {
            $($(#[$each])+ $variant = $number,)+
        }

        numbered!($name { $($number => $variant),+ });

        impl $name {
            /// Its name in listings and in JSON.
            pub fn name(self) -> &'static str {
                match self {
                    $($name::$variant => $text,)+
                }
            }
        }
    };
}

named! {
    /// What kind of name an actor has.
    ActorKind {
        /// Somebody who has not proved a name, or whose entry does not have it.
        Unknown = (0, "unknown"),
        /// A user of the Redis listeners.
        User = (1, "user"),
        /// A client with a certificate.
        Client = (2, "client"),
        /// The holder of a join token.
        Token = (3, "token"),
        /// The cluster or a node, by itself.
        Cluster = (4, "cluster"),
        /// An account of the machine on which an offline command has run.
        Local = (5, "local"),
    }
}

named! {
    /// How an action has ended.
    Outcome {
        /// It has taken effect.
        Done = (0, "ok"),
        /// It was accepted, and continues.
        Started = (1, "started"),
        /// It was allowed, and has failed.
        Failed = (2, "failed"),
        /// The actor lacks the right or the credentials.
        Denied = (3, "denied"),
    }
}

impl Outcome {
    /// The outcome of a request that manages the cluster.
    pub fn of(response: &Response) -> Outcome {
        if matches!(response, Response::Done | Response::Upgraded(_) | Response::Enrolled(_) | Response::LogTime(_)) {
            Outcome::Done
        } else if matches!(response, Response::EngineConverting(_)) {
            Outcome::Started
        } else if matches!(response, Response::Forbidden(_)) {
            Outcome::Denied
        } else {
            Outcome::Failed
        }
    }
}

named! {
    /// Records displace only older ones of the same category.
    Category {
        /// Users, clients, tokens, members, limits, engines and restores.
        Cluster = (0, "cluster"),
        /// Commands that remove or move much data.
        Data = (1, "data"),
        /// Settings, functions and scripts, which applications may set at each start.
        Settings = (2, "settings"),
        /// Backups and exports.
        Copies = (3, "copies"),
        /// Refused logins.
        Logins = (4, "logins"),
        /// Other actions that were denied.
        Denials = (5, "denials"),
        /// Actions that have failed.
        Failures = (6, "failures"),
    }
}

/// Where an actor has connected from.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
#[non_exhaustive]
pub enum Origin {
    /// An address of the network.
    Network(SocketAddr),
    /// The Unix socket of a Redis listener.
    UnixSocket,
}

numbered!(Origin {
    0 => Network(address),
    1 => UnixSocket,
});

impl From<SocketAddr> for Origin {
    fn from(address: SocketAddr) -> Origin {
        Origin::Network((address.ip().to_canonical(), address.port()).into())
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Network(address) => address.fmt(f),
            Origin::UnixSocket => f.write_str("unix"),
        }
    }
}

/// Who acts.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Actor {
    /// What kind of name it has.
    pub kind: ActorKind,
    /// Its name; empty for the cluster and for unknown actors.
    pub name: String,
    /// Where it has connected from, if that is known.
    pub from: Option<Origin>,
}

impl Actor {
    /// The cluster itself.
    pub const CLUSTER: Actor = Actor { kind: ActorKind::Cluster, name: String::new(), from: None };
    /// Somebody of whom nothing is known.
    pub const UNKNOWN: Actor = Actor { kind: ActorKind::Unknown, name: String::new(), from: None };

    /// An actor with a name, whose origin is not known.
    pub fn new(kind: ActorKind, name: impl AsRef<[u8]>) -> Actor {
        Actor { kind, name: word(name.as_ref()), from: None }
    }

    /// The owner of a request.
    pub fn of_owner(owner: &Owner) -> Actor {
        match owner {
            Owner::Client(name) => Actor::new(ActorKind::Client, name),
            Owner::Node(_) => Actor::CLUSTER,
        }
    }

    /// The same actor, connected from there.
    pub fn at(self, from: impl Into<Origin>) -> Actor {
        Actor { from: Some(from.into()), ..self }
    }
}

/// What is done.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Action {
    /// The category of its record, unless it fails or is denied.
    pub category: Category,
    /// The command, such as `FLUSHALL` or `token create`.
    pub name: String,
    /// What it concerns, such as the name of an index. A client may have chosen this text.
    pub details: Vec<String>,
    /// The database, if it concerns one.
    pub database: Option<u8>,
    /// The command that has called it, such as `EVAL`.
    pub within: Option<String>,
}

impl Action {
    /// An action without details.
    pub fn new(category: Category, name: impl AsRef<[u8]>) -> Action {
        Action { category, name: word(name.as_ref()), details: Vec::new(), database: None, within: None }
    }

    /// An attempt to prove a name.
    pub fn login() -> Action {
        Action::new(Category::Logins, "login")
    }

    /// An action with an engine, if that is known.
    pub fn of_engine(name: &str, engine: Option<&EngineRecord>) -> Action {
        let details = engine.map(|it| [it.name.clone(), it.own_version().to_owned(), it.digest.short()]);
        Action::new(Category::Cluster, name).with(details.into_iter().flatten())
    }

    /// The end of a change of the engine. Its details are the engine that remains.
    pub fn of_change_end(change: Option<&EngineChange>, keeps_new: bool) -> Action {
        let name = match (keeps_new, change.is_some_and(|change| change.switched.is_none())) {
            (true, _) => "engine finalize",
            (false, true) => "engine abort",
            (false, false) => "engine rollback",
        };
        Action::of_engine(name, change.map(|change| if keeps_new { &change.to.engine } else { &change.from.engine }))
    }

    /// Adds details, as far as there is room.
    pub fn with(mut self, details: impl IntoIterator<Item: AsRef<[u8]>>) -> Action {
        for detail in details {
            if self.details.iter().map(|it| it.len() + 1).sum::<usize>() >= DETAILS_BYTES_MAX {
                self.details.pop_if(|last| last == OMITTED);
                self.details.push(OMITTED.to_owned());
                break;
            }
            self.details.push(word(detail.as_ref()));
        }
        self
    }

    /// The event in which this actor has done it once.
    pub fn by(self, actor: Actor, outcome: Outcome) -> Event {
        Event { actor, action: self, outcome, count: 1 }
    }
}

/// Shortens a word, and escapes the bytes that are not UTF-8.
fn word(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes[..bytes.len().min(2 * WORD_BYTES_MAX)].utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    if text.len() > WORD_BYTES_MAX {
        text.replace_range(text.floor_char_boundary(WORD_BYTES_MAX).., OMITTED);
    }
    text
}

/// An action with its actor and its result.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Event {
    /// Who has acted.
    pub actor: Actor,
    /// What it has done.
    pub action: Action,
    /// How that has ended.
    pub outcome: Outcome,
    /// The number of equal events that this one stands for.
    pub count: u64,
}

impl Event {
    /// The category of its record.
    pub fn category(&self) -> Category {
        match self.outcome {
            Outcome::Denied if self.action.category != Category::Logins => Category::Denials,
            Outcome::Done | Outcome::Started | Outcome::Denied => self.action.category,
            Outcome::Failed => Category::Failures,
        }
    }
}

/// An event in the audit trail.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Record {
    /// Counts the records of a cluster, from 1. It is the same on every node.
    pub number: u64,
    /// The index of the log entry that has written the record.
    pub index: u64,
    /// When the event happened by the cluster's clocks, in milliseconds since 1970.
    pub time_ms: u64,
    /// The name of the node to which the actor was connected.
    pub node: Option<String>,
    /// What has happened.
    pub event: Event,
}

/// A part of the trail.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Page {
    /// The id of the cluster.
    pub cluster: String,
    /// The records, by ascending number.
    pub records: Vec<Record>,
    /// The number of the newest record of the trail.
    pub newest: u64,
}

/// What the end of an entry says about its request.
#[derive(Clone, Eq, PartialEq, Debug, Deserialize)]
pub struct Claim {
    /// Who has sent it.
    pub actor: Actor,
    /// The id of the node that has received it.
    pub node: u64,
    /// What it does, unless the entry's commands for the engine say that.
    pub action: Option<Action>,
}

impl Claim {
    /// Encodes the claim with these fields.
    pub fn encode(actor: &Actor, node: u64, action: Option<&Action>) -> Vec<u8> {
        postcard::to_extend(&(actor, node, action), Vec::with_capacity(64)).expect("a vector has room")
    }

    /// Decodes the claim of an entry, if it has one.
    pub fn decode(bytes: &[u8]) -> Option<Claim> {
        codec::decode_body(bytes).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn details_are_bounded_whatever_their_bytes_and_their_number() {
        let with =
            |detail: &[u8], count| Action::login().with(vec![detail; count]).with(vec![detail; count - 1]).details;
        assert_eq!(with(b"caf\xc3\xa9\xff", 1), [r"café\xff"]);
        assert_eq!(with("aé".repeat(1_000).as_bytes(), 1), ["aé".repeat(42) + "a…"]);
        for detail in [&b""[..], b"a", &[0xff; 10_000]] {
            let details = with(detail, 10_000);
            assert!(details.join(" ").len() < 650 && details.last().is_some_and(|last| last == OMITTED));
        }
    }
}
