//! The state that all threads of a listener share, so that clients see one server.
//!
//! A command of the engine on a plain connection takes none of its locks, unless it is slow. It
//! only reads the memory budgets, and changes them if its connection holds more than
//! [`SMALL_BYTES`](outboard_wire::limits::redis::SMALL_BYTES).

use super::accounts::Accounts;
use super::clients::Clients;
use crate::access::credentials::Credentials;
use crate::access::directory::Directory;
use crate::access::logins::Logins;
use crate::access::passwords::{hex, random};
use crate::backend::Backend;
use crate::features::acl_log::AclLog;
use crate::features::blocking::BlockedClients;
use crate::features::client_counts::{Headcount, Watches};
use crate::features::command_stats::{CommandStats, Totals};
use crate::features::counters::Counters;
use crate::features::discovery::AskedNames;
use crate::features::guards::Guards;
use crate::features::latency::LatencyMonitor;
use crate::features::long_counts::LongCounts;
use crate::features::monitor::Backlog;
use crate::features::pause::Pause;
use crate::features::redirects::Redirects;
use crate::features::slow_log::SlowLog;
use crate::features::subscriptions::SubscriptionTables;
use crate::features::subscriptions::message::LongMessages;
use crate::features::tracking::TrackingTables;
use crate::lock::Lock;
use crate::options::Options;
use crate::replies::inbox::Inbox;
use outboard_wire::key_stats::KeyStats;
use outboard_wire::manifest::Manifest;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// The state of the whole listener.
pub(crate) struct SharedState {
    pub(crate) options: Options,
    /// The address of the listener.
    pub(crate) address: SocketAddr,
    /// Differs at each start.
    pub(crate) run_id: String,
    pub(crate) threads: Box<[ThreadHandle]>,
    pub(crate) clients: Arc<dyn Clients>,
    pub(crate) logins: Logins,
    pub(crate) credentials: Credentials,
    pub(crate) acl_log: AclLog,
    pub(crate) subscriptions: Arc<SubscriptionTables>,
    pub(crate) long_messages: Arc<LongMessages>,
    pub(crate) tracking: Arc<TrackingTables>,
    pub(crate) redirects: Redirects,
    pub(crate) blocked: BlockedClients,
    pub(crate) subscribers: Headcount,
    pub(crate) watches: Arc<Watches>,
    asked_names: AskedNames,
    names_of_guests: AskedNames,
    pub(crate) long_counts: LongCounts,
    /// The node's counts at the last CONFIG RESETSTAT.
    pub(crate) key_stats_at_reset: Lock<KeyStats>,
    pub(crate) slow_log: Arc<SlowLog>,
    pub(crate) latency: LatencyMonitor,
    /// The commands that MONITOR shows.
    pub(crate) monitored: Backlog,
    pub(crate) pause: Arc<Pause>,
    pub(crate) guards: Guards,
    /// The values that CONFIG SET has given to the settings that only tune Redis, by their index.
    pub(crate) tuning: Lock<BTreeMap<usize, String>>,
    /// Time after which an idle connection is closed, in seconds; 0 if it never is.
    pub(crate) idle_timeout_s: AtomicU64,
}

/// What other threads use of one thread.
pub(crate) struct ThreadHandle {
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) accounts: Accounts,
    /// The counts of the thread's latest command table.
    pub(crate) command_stats: Lock<Arc<CommandStats>>,
}

impl SharedState {
    pub(crate) fn new(
        options: Options,
        address: SocketAddr,
        threads: usize,
        backend: &impl Backend,
        clients: Arc<dyn Clients>,
    ) -> SharedState {
        backend.bound_stored_bytes(options.stored_bytes_max);
        let accounts = Accounts::new(&options);
        let reply_memory = accounts.budgets.replies.clone();
        let handle = |_| ThreadHandle {
            inbox: Arc::new(Inbox::new(reply_memory.clone())),
            accounts: accounts.with_own_counters(),
            command_stats: Lock::default(),
        };
        SharedState {
            address,
            run_id: hex(&random::<20>()),
            threads: (0..threads).map(handle).collect(),
            clients,
            logins: Logins::new(),
            credentials: Credentials::new(
                options.tls.clone(),
                Directory::new(options.users.clone(), options.is_open()),
                backend.users().is_some(),
            ),
            acl_log: AclLog::default(),
            subscriptions: Arc::new(SubscriptionTables::new(options.subscription_bytes_max)),
            long_messages: Arc::new(LongMessages::new(reply_memory)),
            tracking: Arc::new(TrackingTables::new(options.tracking_bytes_max, threads)),
            redirects: Redirects::default(),
            blocked: BlockedClients::new(backend.summary().time_us, options.request_bytes_max / 2),
            subscribers: Headcount::default(),
            watches: Arc::default(),
            asked_names: AskedNames::default(),
            names_of_guests: AskedNames::default(),
            long_counts: LongCounts::default(),
            key_stats_at_reset: Lock::default(),
            slow_log: Arc::default(),
            latency: LatencyMonitor::default(),
            monitored: Backlog::default(),
            pause: Arc::default(),
            guards: Guards::new(&options),
            tuning: Lock::default(),
            idle_timeout_s: options.idle_timeout_s.into(),
            options,
        }
    }

    /// Returns the master names of guests, or of the other clients. Guests neither learn nor
    /// displace the names of the others.
    pub(crate) fn asked_names(&self, of_guests: bool) -> &AskedNames {
        if of_guests { &self.names_of_guests } else { &self.asked_names }
    }

    /// Adds up a number of all threads.
    pub(crate) fn sum(&self, number: impl Fn(&Counters) -> u64) -> u64 {
        self.threads.iter().map(|thread| number(&thread.accounts.counters)).sum()
    }

    /// Returns the number of error replies by their codes.
    pub(crate) fn errors_by_code(&self) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        self.threads.iter().for_each(|thread| thread.accounts.counters.add_errors_to(&mut counts));
        counts
    }

    /// Returns the commands that were called since this engine became active, by their
    /// names in lower case.
    pub(crate) fn called_commands(&self, manifest: Option<&Arc<Manifest>>) -> BTreeMap<String, Totals> {
        let mut all = BTreeMap::new();
        let stats = self.threads.iter().map(|thread| thread.command_stats.lock().clone());
        stats.filter(|stats| stats.is_for(manifest)).for_each(|stats| stats.add_to(&mut all));
        all.retain(|_, totals| totals.calls > 0);
        all
    }

    /// Resets all counters, for CONFIG RESETSTAT.
    pub(crate) fn reset_counters(&self) {
        self.slow_log.reset_calls();
        for thread in &self.threads {
            thread.accounts.counters.reset();
            let stats = thread.command_stats.lock().clone();
            stats.reset();
        }
    }
}
