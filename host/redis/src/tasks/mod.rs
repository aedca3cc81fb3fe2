//! The tasks beside the connections: work that takes several turns, or concerns many clients.
//!
//! | file | job |
//! | --- | --- |
//! | `blocking` | runs the commands whose clients wait for data |
//! | `lists` `surveys` `key_counts` | creates the replies to CLIENT LIST, PUBSUB and INFO |
//! | `rdb` | sends RDB files |
//! | `follow` `sender` | turns the node's changes into messages, and hands them to subscribers |
//! | `monitor` | hands commands and changes to the clients of MONITOR |
//! | `beginnings` | finds the entry at which new subscriptions begin |
//! | `control` | closes connections for CLIENT KILL |
//! | `pause` | begins and ends pauses |
//! | `applied` | waits for the node to apply entries |
//! | `peers` `peer_calls` | asks the listeners of other nodes about their connections, and answers them |
//! | `redirects` | carries invalidations to connections on other nodes |
//! | `subscribers` | tells the cluster how many subscribers this node has |
//! | `caches` | tells clients when they can no longer rely on their caches |
//! | `discovery` | tells clients when they should use another node |
//! | `reclaim` | takes memory from the connections that hold the most |
//! | `acl` `logins` | changes users, and has passwords checked |
//! | `reload` `users_file` | takes over a new certificate and a new users file, and tells the cluster about the latter |
//! | `users` | takes over the users of the cluster |
//! | `report` | tells the node about the clients, for its metrics |

pub(crate) mod acl;
pub(crate) mod applied;
pub(crate) mod beginnings;
pub(crate) mod blocking;
pub(crate) mod caches;
pub(crate) mod control;
pub(crate) mod discovery;
pub(crate) mod follow;
pub(crate) mod key_counts;
pub(crate) mod lists;
pub(crate) mod logins;
pub(crate) mod monitor;
pub(crate) mod pause;
pub(crate) mod peer_calls;
pub(crate) mod peers;
pub(crate) mod rdb;
pub(crate) mod reclaim;
pub(crate) mod redirects;
pub(crate) mod reload;
pub(crate) mod report;
mod sender;
pub(crate) mod subscribers;
pub(crate) mod surveys;
pub(crate) mod users;
pub(crate) mod users_file;
