//! One follower's claim to an archive: its epoch, what it knows to be stored, and its head.
//!
//! Two followers exclude each other without conditional writes: each writes its own head, and then
//! looks at the others. So at least one of them sees the other.

use super::base::BaseLabel;
use super::catalog::Catalog;
use super::format::{self, CLUSTER};
use super::head::{Head, Heads};
use super::location::Location;
use super::name::{BaseName, HEAD_FILE, Name};
use super::tail::Tail;
use super::{ArchiveError, flaw_of, locked};
use outboard_identity::ClusterId;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, OnceLock};

/// The bits of an epoch that depend on the keys of a follower that encrypts.
const KEY_BITS: u32 = 0xffff_0000;

/// What a follower knows to be stored.
#[derive(Default)]
pub(super) struct Stored {
    pub(super) tail: Option<Tail>,
    /// The bases from the floor on whose labels can be read.
    pub(super) bases: BTreeMap<BaseName, BaseLabel>,
    /// The bases that somebody else has deleted. The head names them until the loss is reported
    /// and the newest moment can be restored.
    pub(super) lost: Vec<BaseName>,
    pub(super) floor: u64,
    /// For the head.
    pub(super) deadline_ms: Option<u64>,
    /// The epoch of the follower from which the archive was taken over.
    pub(super) earlier_epoch: Option<u64>,
}

impl Stored {
    pub(super) fn raise_floor(&mut self, floor: u64) {
        self.floor = self.floor.max(floor);
        self.bases.retain(|name, _| name.index >= self.floor);
        self.lost.retain(|name| name.index >= self.floor);
    }
}

pub(super) struct Claim {
    pub(super) location: Location,
    pub(super) cluster: u128,
    /// The fingerprint of the recipients, if the follower encrypts.
    pub(super) keys: Option<[u8; 32]>,
    /// The low half of the epoch. It tells apart followers that start at the same time.
    nonce: u32,
    epoch: OnceLock<u64>,
    /// It is never locked during a request.
    stored: Mutex<Stored>,
    /// The head as it is known to be stored. It is locked while a head is written.
    written: Mutex<Option<Head>>,
}

impl Claim {
    /// Reads the state of an archive, and refuses one that this follower must not continue.
    pub(super) fn open(
        location: &Location,
        cluster: u128,
        keys: Option<[u8; 32]>,
        nonce: u32,
    ) -> Result<Claim, ArchiveError> {
        let is_encrypted = keys.is_some();
        let nonce = keys.map_or(nonce, |keys| {
            let [a, b, c, d, ..] = *blake3::keyed_hash(&keys, &cluster.to_le_bytes()).as_bytes();
            u32::from_be_bytes([a, b, c, d]) & KEY_BITS | nonce & !KEY_BITS
        });
        let (epoch, stored, written) = Default::default();
        let claim = Claim { location: location.clone(), cluster, keys, nonce, epoch, stored, written };
        let catalog = claim.list()?;
        let bases: Vec<BaseLabel> = claim.stored().bases.values().copied().collect();
        if !is_encrypted && bases.iter().any(|base| base.recipients.is_some()) {
            return Err(ArchiveError::Encrypted);
        } else if is_encrypted && bases.iter().any(|base| base.recipients.is_none()) {
            tracing::warn!("the archive has unencrypted files, which stay until retention deletes them");
        }
        claim.find_tail(&catalog)?;
        claim.stored().deadline_ms = catalog.heads.newest.deadline_ms;
        if catalog.is_empty() {
            claim.take()?;
        }
        Ok(claim)
    }

    pub(super) fn find_tail(&self, catalog: &Catalog) -> Result<(), ArchiveError> {
        let oldest_base = self.stored().bases.values().next().map(|base| base.at);
        Tail::find(catalog, oldest_base).map(|tail| self.stored().tail = tail)
    }

    pub(super) fn stored(&self) -> MutexGuard<'_, Stored> {
        locked(&self.stored)
    }

    /// The epoch, once the archive is taken.
    pub(super) fn epoch(&self) -> Option<u64> {
        self.epoch.get().copied()
    }

    /// Lists the archive, and learns of the bases that others have added or removed.
    pub(super) fn list(&self) -> Result<Catalog, ArchiveError> {
        let known = self.stored().bases.clone();
        let catalog = Catalog::load(&self.location)?;
        if self.epoch().is_some_and(|own| own < catalog.epoch()) {
            return Err(ArchiveError::Locked);
        }
        self.admit(&catalog.heads, catalog.cluster)?;
        for name in catalog.bases.iter().filter(|name| !known.contains_key(name)) {
            match flaw_of(catalog.base(*name)) {
                Err(ArchiveError::Store(error)) if !error.is_transient() => {
                    tracing::warn!("cannot read a base: {error}")
                }
                opened => self.stored().bases.extend(opened?.ok().map(|base| (*name, base.label))),
            }
        }
        let mut stored = self.stored();
        stored.raise_floor(catalog.floor());
        for name in known.keys().filter(|name| !catalog.bases.contains(name)) {
            if stored.bases.remove(name).is_some() && !catalog.names.contains(&Name::Base(*name)) {
                tracing::warn!("the base {name} has disappeared from the archive");
                stored.lost.push(*name);
            }
        }
        Ok(catalog)
    }

    fn admit(&self, heads: &Heads, cluster: Option<u128>) -> Result<(), ArchiveError> {
        match heads.clusters.iter().chain(&cluster).find(|cluster| **cluster != self.cluster) {
            Some(other) => Err(ArchiveError::OtherCluster(ClusterId(*other))),
            None if heads.newest.is_encrypted && self.keys.is_none() => Err(ArchiveError::Encrypted),
            None => Ok(()),
        }
    }

    /// Takes the archive over from all earlier followers, unless that is done. Returns the epoch.
    pub(super) fn take(&self) -> Result<u64, ArchiveError> {
        if let Some(epoch) = self.epoch() {
            return Ok(epoch);
        }
        let mut written = locked(&self.written);
        if let Some(epoch) = self.epoch() {
            return Ok(epoch);
        }
        let catalog = self.list()?;
        self.stored().earlier_epoch = (!catalog.is_empty()).then(|| catalog.epoch());
        let starts = (catalog.epoch() | u64::from(u32::MAX)).checked_add(1).ok_or(ArchiveError::Locked)?;
        let epoch = starts | u64::from(self.nonce);
        *written = None;
        self.put_head(epoch, &mut written)?;
        let heads = Heads::load(&self.location)?;
        if let Err(refusal) = self.admit(&heads, None) {
            return self.location.delete(&[Name::Head(epoch).to_string()]).and(Err(refusal));
        }
        self.mark(&heads)?;
        // The floor of an earlier follower has to outlive its head.
        self.stored().raise_floor(heads.newest.floor);
        self.put_head(epoch, &mut written)?;
        if let Err(error) = self.delete_heads_before(epoch, &heads) {
            tracing::warn!("cannot delete the heads of earlier followers yet: {error}");
        }
        Ok(*self.epoch.get_or_init(|| epoch))
    }

    fn delete_heads_before(&self, epoch: u64, heads: &Heads) -> Result<(), ArchiveError> {
        let earlier = heads.epochs.iter().filter(|other| **other < epoch);
        self.location.delete(&Vec::from_iter(earlier.map(|other| Name::Head(*other).to_string())))
    }

    /// Replaces heads that are lost or damaged. Returns whether there were any.
    pub(super) fn repair_heads(&self, heads: &Heads) -> Result<bool, ArchiveError> {
        let epoch = self.take()?;
        if heads.flaw.is_none() && heads.epochs.contains(&epoch) {
            return Ok(false);
        }
        tracing::warn!("a head of the archive is lost or damaged, and is written again");
        self.rewrite_head()?;
        self.mark(heads)?;
        self.delete_heads_before(epoch, heads).map(|()| true)
    }

    /// Whether the segments of an epoch are for the keys of this follower.
    pub(super) fn has_keys_of(&self, epoch: u64) -> bool {
        self.keys.is_none() || (epoch as u32 ^ self.nonce) & KEY_BITS == 0
    }

    /// Writes the file `head`, unless it is intact.
    pub(super) fn mark(&self, heads: &Heads) -> Result<(), ArchiveError> {
        if heads.is_marked { Ok(()) } else { self.location.file(HEAD_FILE).put(&format::begin(CLUSTER, &self.cluster)) }
    }

    /// Fails if a later follower has taken the archive over. A directory has a lock instead.
    pub(super) fn check(&self) -> Result<(), ArchiveError> {
        let own = self.take()?;
        let heads = if self.location.is_directory { Vec::new() } else { self.location.list(HEAD_FILE)? };
        let is_displaced = heads.iter().filter_map(|head| Name::parse(&head.name)).any(|head| head.epoch() > own);
        if is_displaced { Err(ArchiveError::Locked) } else { Ok(()) }
    }

    /// Stores the head, if it has changed.
    pub(super) fn write_head(&self) -> Result<(), ArchiveError> {
        self.put_head(self.take()?, &mut locked(&self.written))
    }

    /// Stores the head, even if it has not changed.
    pub(super) fn rewrite_head(&self) -> Result<(), ArchiveError> {
        locked(&self.written).take();
        self.write_head()
    }

    fn put_head(&self, epoch: u64, written: &mut Option<Head>) -> Result<(), ArchiveError> {
        let stored = self.stored();
        let head = Head {
            cluster: self.cluster,
            end: stored.tail.map(|tail| (tail.last, tail.run)),
            bases: stored.bases.keys().chain(&stored.lost).map(|name| (name.index, name.epoch)).collect(),
            floor: stored.floor,
            is_encrypted: self.keys.is_some(),
            deadline_ms: stored.deadline_ms,
        };
        drop(stored);
        if written.take().as_ref() != Some(&head) {
            self.location.file(Name::Head(epoch)).put(&head.encode())?;
        }
        *written = Some(head);
        Ok(())
    }
}
