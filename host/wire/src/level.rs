//! Format levels, and the table of what each level adds.
//!
//! A cluster uses the highest level that all of its members support. Every change to the meaning or
//! the encoding of stored data is a [`Feature`] of a new level, and takes effect only when the
//! cluster uses that level. Other code names a feature, and never a number.

/// The highest format level that this program reads and writes.
pub const FORMAT_LEVEL: u8 = 9;

macro_rules! features {
    ($($level:literal => { $($(#[$doc:meta])+ $name:ident,)+ })+) => {
        /// Something that a cluster does, or that a program understands, from some format level on.
        #[derive(Copy, Clone, Eq, PartialEq, Debug)]
        pub enum Feature {
            $($($(#[$doc])+ $name,)+)+
        }

        impl Feature {
            /// The lowest format level with this feature.
            #[inline]
            pub const fn level(self) -> u8 {
                match self {
                    $($(Feature::$name)|+ => $level,)+
                }
            }
        }
    };
}

features! {
    1 => {
        /// Entries begin with their level, and have state hashes. Those of the first release do not
        /// ([`crate::level_zero`]).
        Levels,
    }
    2 => {
        /// The [layouts](crate::command::Layout) of engines have names.
        NamedLayouts,
        /// A change of the engine can convert tables, and be reversed ([`crate::engine_change`]).
        EngineChanges,
    }
    3 => {
        /// The address of a node can change.
        MemberAddresses,
        /// Nodes run PUBLISH themselves, if the engine has no command of that name.
        HostPublish,
    }
    4 => {
        /// Nodes compare the content of their tables.
        ContentCheck,
        /// An admin can step the log's time back.
        TimeStep,
        /// Engines can have contract 0.3. Commands have a [`crate::context`], transactions can be
        /// long, and a watcher ends when one of its keys expires.
        Contexts,
        /// Conversions are checked ([`crate::conversion_check`]).
        ConversionCheck,
        /// Nodes understand an [`Announcement`](crate::listeners::Announcement).
        Announcements,
    }
    5 => {
        /// Engines can have contract 0.4, and the [`crate::entry_limits`] can be set.
        EntryLimits,
        /// The cluster remembers each layout of which the tables have records, and refuses an
        /// engine that would misread a later one.
        LayoutHistory,
        /// Commands can have a [`crate::sender`].
        Senders,
        /// Listeners report their [`crate::subscribers`].
        Subscribers,
        /// Clients can have the role `backup`.
        BackupRole,
        /// The cluster keeps and compares descriptions of tables, and converts only the tables of
        /// an extension.
        Descriptions,
        /// Nodes understand [`FurtherPorts`](crate::listeners::FurtherPorts).
        FurtherPorts,
    }
    6 => {
        /// The writes of a connection run only in their order, and the reply to a forwarded command
        /// says at which point of the log it has run ([`crate::pipeline`]).
        Pipelines,
        /// An admin can edit [`crate::timers`].
        TimerEdits,
        /// Engines can have contract 0.5, with [`crate::hooks`].
        Hooks,
        /// A caller can [have limits](crate::sender::Caller::Limited).
        LimitedCallers,
        /// Nodes understand an [`IncidentalRead`](crate::client::RequestBody::IncidentalRead).
        IncidentalReads,
        /// The cluster stores [`crate::redis_users`].
        StoredUsers,
        /// The cluster converts an [`crate::extension`] at any position of a layout.
        Modules,
        /// Nodes understand a [`LeaseMessage`](crate::peer::LeaseMessage), and keep their promises
        /// across a restart.
        ReadLease,
        /// Long values enter the state hashes as digests.
        ValueDigests,
        /// Every loss has a name, also that of a field or of timers, and the cluster returns to the
        /// old engine by itself only if there is none.
        NamedLoss,
        /// Nodes understand reports of [`crate::health`].
        Health,
        /// Nodes understand offers of snapshots ([`crate::catch_up`]).
        SnapshotOffers,
    }
    7 => {
        /// Engines can have contract 0.6. A [`crate::sender`] has the limits of its user whole, and
        /// tells the leader by which users it was judged. Keys can be read-only or write-only.
        WholeLimits,
        /// The lists of [`crate::subscribers`] have the names of channels, and every PUBLISH counts
        /// them.
        ClusterCounts,
        /// Nodes understand a listener [without a port](crate::listeners::Advertised::NO_PORT).
        NoPort,
        /// Nodes understand the messages of a planned [`crate::succession`].
        Succession,
        /// A change of the engine checks the key types and triggers of [`crate::modules`], and entries
        /// of maps that would merge. An admin can rebuild what a trigger derives.
        ModuleData,
        /// The cluster keeps an [`crate::audit`] trail, and nodes pass on the actors of requests.
        Audit,
        /// The state hashes use XXH3 instead of BLAKE3.
        Xxh3Chain,
    }
    8 => {
        /// The cluster has a slot for each of its [`crate::archives`], and a backup can have the
        /// limits and the audit trail.
        Archives,
        /// The length of an argument follows the [`crate::entry_limits`], and entries can be longer.
        LongerValues,
        /// A watcher and a blocked command can have many keys.
        ManyKeys,
        /// Consumers can use a reserve while a disk is full, and engines can declare kinds of writes.
        ConsumerReserve,
        /// Nodes understand the requests of each other's [listeners](crate::bulk::BulkHeader::Listener).
        ClusterClients,
        /// A switch of the engine compares what its triggers derive with the stored keys.
        CheckedTriggers,
        /// Engines can read the keys of other versions of a module, and convert keys for them.
        KeyShapes,
        /// Nodes take snapshots [as sorted files](crate::bulk::BulkHeader::SnapshotFiles).
        SnapshotFiles,
        /// Engines can have contract 0.7, and read the head of a value.
        Heads,
    }
    9 => {
        /// Engines can have contract 0.8, and what a lost reply has taken goes back ([`crate::returns`]).
        Returns,
        /// On a full disk, jobs stop being handed out before the writes of their workers are refused,
        /// and the commits of reads have room.
        Overdraft,
        /// Entries say how much fuel their leader expects, and writes are deferred behind those that
        /// need far more.
        Overruns,
        /// One of the [`crate::redis_users`] can follow its line in a users file.
        FileLinks,
        /// `CLIENT PAUSE` holds on all nodes ([`crate::pause`]).
        Pauses,
        /// Nodes understand a request for the [commit index](crate::client::AdminRequest::CommitIndex).
        CommitIndex,
        /// Nodes report their [`crate::lineage`], and the cluster keeps milestones and counts its memberships.
        Lineage,
        /// A learner can be a [`crate::standby`].
        Standbys,
        /// The cluster remembers that a member is gone, and raises no limit until another has its place.
        Vacancies,
    }
}

impl Feature {
    /// Whether this format level has the feature.
    #[inline]
    pub const fn is_in(self, level: u8) -> bool {
        level >= self.level()
    }
}
