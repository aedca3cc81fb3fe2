//! Options of the listener, and the check that it is not reachable from other machines without
//! protection.

use crate::access::credentials::Reloads;
use crate::access::seen_lines::SeenLines;
use crate::access::users::Users;
use crate::tls::AuthClients;
use outboard_wire::limits::MemoryBudget;
use outboard_wire::limits::redis::CONNECTIONS_MAX;
use rustls::ServerConfig;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

/// Options of the listener.
#[derive(Clone)]
pub struct Options {
    /// Server configuration for TLS, which then applies to all connections. See [`tls_from_pem`](crate::tls_from_pem).
    pub tls: Option<Arc<ServerConfig>>,
    /// Whether `tls` asks clients for certificates.
    pub auth_clients: AuthClients,
    /// Whether a client is logged in as the user that the common name in its certificate names.
    pub takes_user_from_certificate: bool,
    /// The users of the node's file, beside those of the cluster. With any, clients need a login.
    pub users: Users,
    /// What that file had when the node last told the cluster of it.
    pub seen_lines: SeenLines,
    /// Whether clients need a login even without a users file.
    pub requires_login: bool,
    /// Whether other machines can reach the listener. It sets this itself if a port is outside
    /// loopback.
    pub is_exposed: bool,
    /// Whether their clients may do without a login all the same, if `default` needs no password.
    pub allows_anonymous: bool,
    /// Replaces `tls` and `users` while the listener runs.
    pub reloads: Reloads,
    /// Whether the members appear as a Redis Cluster with one shard.
    pub is_cluster: bool,
    /// The names that SENTINEL MASTERS lists. The other commands of Sentinel accept any name.
    pub master_names: Vec<String>,
    /// Whether the Sentinel ports tell clients the master although they have not logged in.
    pub is_sentinel_public: bool,
    /// Whether the master refers go-redis to the Sentinels of the other nodes.
    pub has_referrals: bool,
    /// Whether the nodes other than the master appear as its replicas.
    pub has_replicas: bool,
    /// Maximum number of connections at the same time.
    pub connections_max: usize,
    /// Time after which an idle connection is closed, in seconds. 0 is never.
    pub idle_timeout_s: u64,
    /// The version of Redis to report, in place of that which fits the engine.
    pub redis_version: Option<String>,
    /// Memory budget of all connections for requests that are incomplete or in progress, in bytes.
    pub request_bytes_max: usize,
    /// Memory budget of all connections for replies that clients have not read, in bytes.
    pub reply_bytes_max: usize,
    /// Memory budget of all connections for subscriptions, in bytes.
    pub subscription_bytes_max: usize,
    /// Memory budget of all connections for the keys that clients have cached, in bytes.
    pub tracking_bytes_max: usize,
    /// Time that the node gets for one command, in milliseconds.
    pub timeout_ms: u32,
    /// Whether a command that fails in MULTI or in a script keeps the writes before it, as in
    /// Redis. Otherwise nothing is kept. Engines before contract 0.3 never keep them.
    pub keeps_going: bool,
    /// Writes that add data are refused while the node's data is larger, in bytes. 0 is no bound.
    pub stored_bytes_max: u64,
    /// Writes are refused while fewer voters are live than this many and one.
    pub replicas_min: u32,
    /// Advice for clients that need more than the active engine has.
    pub upgrade_hint: Option<UpgradeHint>,
}

/// Advice that follows the error for a command or a database that the active engine lacks, in
/// parentheses.
#[derive(Copy, Clone, Debug)]
pub struct UpgradeHint {
    /// Returns the advice for a command, if another engine has it. Names such as `A.B` and `A.C`
    /// form a family, and an engine that has one command of a family gets no advice for the others.
    pub command: fn(&str) -> Option<String>,
    /// The advice for the databases 1 to 15.
    pub databases: &'static str,
}

impl Options {
    /// Returns options for a node with this memory budget, without TLS and logins. Redis clients
    /// get half of the node's memory for requests and for replies.
    pub fn within(memory: MemoryBudget) -> Options {
        let half = |bytes: u64| usize::try_from(bytes / 2).unwrap_or(usize::MAX);
        Options {
            tls: None,
            auth_clients: AuthClients::No,
            takes_user_from_certificate: false,
            users: Users::no_login(),
            seen_lines: SeenLines::default(),
            requires_login: false,
            is_exposed: false,
            allows_anonymous: false,
            reloads: Reloads::default(),
            is_cluster: false,
            master_names: vec!["mymaster".to_owned(), "outboard".to_owned()],
            is_sentinel_public: false,
            has_referrals: false,
            has_replicas: false,
            connections_max: CONNECTIONS_MAX,
            idle_timeout_s: 0,
            redis_version: None,
            request_bytes_max: half(memory.requests()),
            reply_bytes_max: half(memory.replies()),
            subscription_bytes_max: usize::try_from(memory.subscriptions()).unwrap_or(usize::MAX),
            tracking_bytes_max: usize::try_from(memory.tracked_keys()).unwrap_or(usize::MAX),
            timeout_ms: 5_000,
            keeps_going: false,
            stored_bytes_max: 0,
            replicas_min: 0,
            upgrade_hint: None,
        }
    }

    /// Returns whether the cluster's users decide if clients need a login. This never changes while
    /// the listener runs, so no change of users opens any other listener.
    pub(crate) fn is_open(&self) -> bool {
        !self.asks_for_logins() && !self.is_protected()
    }

    /// Returns whether a setting demands logins. A certificate whose user is off must not give its
    /// client the rights of `default`.
    fn asks_for_logins(&self) -> bool {
        !self.users.is_empty() || self.requires_login || self.takes_user_from_certificate
    }

    /// Returns whether clients need a login only because strangers can reach the listener.
    pub(crate) fn is_protected(&self) -> bool {
        let admits_only_certificates = self.tls.is_some() && self.auth_clients == AuthClients::Yes;
        self.is_exposed && !self.allows_anonymous && !admits_only_certificates && !self.asks_for_logins()
    }

    /// Returns the mode that INFO and HELLO report.
    pub(crate) fn mode(&self) -> &'static str {
        if self.is_cluster { "cluster" } else { "standalone" }
    }
}

impl Default for Options {
    fn default() -> Options {
        Options::within(MemoryBudget::default())
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options")
            .field("tls", &self.tls.is_some())
            .field("auth_clients", &self.auth_clients)
            .field("takes_user_from_certificate", &self.takes_user_from_certificate)
            .field("users", &self.users)
            .field("requires_login", &self.requires_login)
            .field("is_exposed", &self.is_exposed)
            .field("allows_anonymous", &self.allows_anonymous)
            .field("is_cluster", &self.is_cluster)
            .field("master_names", &self.master_names)
            .field("is_sentinel_public", &self.is_sentinel_public)
            .field("has_referrals", &self.has_referrals)
            .field("has_replicas", &self.has_replicas)
            .field("connections_max", &self.connections_max)
            .field("idle_timeout_s", &self.idle_timeout_s)
            .field("redis_version", &self.redis_version)
            .field("request_bytes_max", &self.request_bytes_max)
            .field("reply_bytes_max", &self.reply_bytes_max)
            .field("subscription_bytes_max", &self.subscription_bytes_max)
            .field("tracking_bytes_max", &self.tracking_bytes_max)
            .field("timeout_ms", &self.timeout_ms)
            .field("keeps_going", &self.keeps_going)
            .field("stored_bytes_max", &self.stored_bytes_max)
            .field("replicas_min", &self.replicas_min)
            .field("upgrade_hint", &self.upgrade_hint)
            .finish_non_exhaustive()
    }
}

/// The listener would be reachable from other machines without TLS and without logins.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
#[error(
    "the Redis listener on {address} would be reachable from other machines without TLS or logins: \
     configure a certificate and key, or a users file, or require a login, or listen on 127.0.0.1"
)]
pub struct InsecureListener {
    /// The address of the listener.
    pub address: SocketAddr,
}

/// Checks that the operator of a listener outside loopback has chosen TLS, logins, or expressly
/// neither.
pub fn check_exposure(address: SocketAddr, options: &Options) -> Result<(), InsecureListener> {
    let has_chosen = options.tls.is_some() || options.asks_for_logins() || options.allows_anonymous;
    if has_chosen || !is_exposed(address) { Ok(()) } else { Err(InsecureListener { address }) }
}

/// Returns whether other machines may reach a port.
pub(crate) fn is_exposed(address: SocketAddr) -> bool {
    !address.ip().to_canonical().is_loopback()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exposed(address: &str, options: &Options) -> bool {
        check_exposure(address.parse().expect("an address"), options).is_err()
    }

    #[test]
    fn off_loopback_a_listener_needs_tls_or_users() {
        let open = Options::default();
        for inside in ["127.0.0.1:1", "127.9.9.9:1", "[::1]:1", "[::ffff:127.0.0.1]:1"] {
            assert!(!exposed(inside, &open), "{inside}");
        }
        for outside in ["0.0.0.0:1", "10.0.0.5:1", "[::]:1", "[fe80::1]:1", "[::ffff:10.0.0.5]:1"] {
            assert!(exposed(outside, &open), "{outside}");
        }
        let users =
            Users::parse("ana $argon2id$v=19$m=8,t=1,p=1$c2FsdHNhbHQ$L1jZpHRYzBAEr16xHrUFRY0ZYxPbUMBKvHPHKXAIxjQ");
        let users = Options { users: users.expect("a hash"), ..Options::default() };
        assert!(!exposed("0.0.0.0:1", &users));
        let (certificate, key) = crate::testing::certificate();
        let tls = crate::tls_from_pem(certificate.as_bytes(), key.as_bytes()).expect("a pair");
        assert!(!exposed("0.0.0.0:1", &Options { tls: Some(tls), ..Options::default() }));
    }

    #[test]
    fn the_error_for_a_public_listener_names_the_possible_solutions() {
        let text = check_exposure(([10, 0, 0, 5], 6379).into(), &Options::default()).expect_err("exposed").to_string();
        for word in ["10.0.0.5:6379", "certificate", "users", "127.0.0.1"] {
            assert!(text.contains(word), "{text}");
        }
    }
}
