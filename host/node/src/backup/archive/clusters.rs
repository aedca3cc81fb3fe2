//! The clusters that have kept one archive, each after the loss of the one before.
//!
//! A cluster that is given an unused location writes there. A cluster that is founded to *continue* a
//! location has a *link* there, and writes to a folder that is named after its id. That folder is an
//! archive like any other. So two clusters never share a file, and no restore changes earlier moments.
//!
//! Invariants:
//! - A link is stored before its cluster runs. One without a folder may be of a cluster that never ran.
//! - Of two founders that store a link at the same time, at least one sees the other, and gives up.

use super::format::{self, LINK};
use super::head::Heads;
use super::location::Location;
use super::name::{HEAD_FILE, LINK_PREFIX, Link, Name};
use super::reader::Archive;
use super::{ArchiveError, flaw_of};
use crate::backup::age::Identity;
use outboard_identity::ClusterId;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The links of a location when it was listed.
pub struct Clusters {
    root: Location,
    /// Oldest first.
    links: Vec<Link>,
}

/// The size and the date of every file in a location. They change while any of its clusters writes.
#[derive(Eq, PartialEq, Debug)]
pub struct Activity(BTreeMap<PathBuf, (u64, u64)>);

impl Activity {
    /// When the last file was written, in milliseconds since 1970 on the store's clock.
    pub fn last_ms(&self) -> Option<u64> {
        self.0.values().map(|(_, modified_ms)| *modified_ms).max()
    }
}

/// Where one cluster writes.
#[derive(Clone)]
pub(crate) struct Home {
    root: Location,
    /// The cluster's link, and what [`Clusters::add`] has stored in it. `None` if it writes to the root.
    link: Option<(Link, Option<String>)>,
}

impl Clusters {
    /// Lists the links. A directory that does not exist is an error.
    pub fn list(root: &Location) -> Result<Clusters, ArchiveError> {
        let mut links: Vec<Link> = root.list(LINK_PREFIX)?.iter().filter_map(|file| Link::parse(&file.name)).collect();
        links.sort_unstable();
        Ok(Clusters { root: root.clone(), links })
    }

    fn locations(&self) -> impl Iterator<Item = Location> {
        let folders = self.links.iter().map(|link| self.root.folder(&link.cluster.to_string()));
        std::iter::once(self.root.clone()).chain(folders)
    }

    /// Opens the archives of all clusters that have written anything, oldest first.
    pub fn open(&self, identities: &[Identity]) -> Result<Vec<Archive>, ArchiveError> {
        let mut archives = Vec::new();
        for location in self.locations() {
            match Archive::open(&location, identities.to_vec()) {
                Err(error) if error.is_absence() => {}
                opened => archives.push(opened?),
            }
        }
        Ok(archives)
    }

    /// Lists all files again, including those of clusters that were added since.
    pub fn activity(&self) -> Result<Activity, ArchiveError> {
        let is_own = |name: &str| name == HEAD_FILE || Name::parse(name).is_some() || Link::parse(name).is_some();
        let mut files = BTreeMap::new();
        for location in self.locations() {
            let listed = match location.list("") {
                Err(error) if error.is_absence() => Vec::new(),
                listed => listed?,
            };
            let own = listed.into_iter().filter(|file| is_own(&file.name));
            files.extend(own.map(|file| (location.path.join(file.name), (file.bytes, file.modified_ms))));
        }
        Ok(Activity(files))
    }

    /// Whether one cluster was founded to continue another, directly or not.
    pub fn has_succeeded(&self, later: ClusterId, earlier: ClusterId) -> Result<bool, ArchiveError> {
        let Some(position) = self.links.iter().position(|link| link.cluster == later) else { return Ok(false) };
        if self.links[..position].iter().any(|link| link.cluster == earlier) {
            return Ok(true);
        }
        Ok(Heads::load(&self.root)?.clusters.contains(&earlier.0))
    }

    /// The last cluster and its link, if it has taken the place of this one.
    pub(crate) fn successor_of(&self, cluster: ClusterId) -> Result<Option<(ClusterId, PathBuf)>, ArchiveError> {
        let Some(last) = self.links.last().filter(|last| last.cluster != cluster) else { return Ok(None) };
        Ok(self.has_succeeded(last.cluster, cluster)?.then(|| (last.cluster, self.root.file(last).path())))
    }

    /// The file that makes a cluster the successor of earlier ones.
    pub fn link_of(&self, cluster: ClusterId) -> Option<PathBuf> {
        self.find(cluster).map(|link| self.root.file(link).path())
    }

    fn find(&self, cluster: ClusterId) -> Option<Link> {
        self.links.iter().copied().rfind(|link| link.cluster == cluster)
    }

    /// The moment that was chosen for the restore of a cluster, as the operator has written it.
    pub fn chosen_moment(&self, cluster: ClusterId) -> Result<Option<String>, ArchiveError> {
        let Some(link) = self.find(cluster) else { return Ok(None) };
        let file = self.root.file(link);
        format::open(file.open()?, LINK).map(|(moment, _)| moment).map_err(|error| file.unreadable(error))
    }

    /// Makes a new cluster the last one. Fails with [`ArchiveError::Locked`] if another was added since
    /// the listing.
    pub fn add(&self, cluster: ClusterId, chosen_moment: Option<&str>) -> Result<(), ArchiveError> {
        // An interrupted start of this node may have stored the link.
        if self.links.last().is_some_and(|last| last.cluster == cluster) {
            return Ok(());
        }

        let number = self.links.last().map_or(Some(1), |last| last.number.checked_add(1));
        let link = Link { number: number.ok_or(ArchiveError::Locked)?, cluster };
        self.root.file(link).put(&format::begin(LINK, &chosen_moment))?;

        let is_rival = |other: &Link| *other != link && !self.links.contains(other);
        if Clusters::list(&self.root)?.links.iter().any(is_rival) {
            return self.root.delete(&[link.to_string()]).and(Err(ArchiveError::Locked));
        }
        Ok(())
    }
}

impl Home {
    /// Finds out where in a location a cluster writes.
    pub(crate) fn of(root: &Location, cluster: ClusterId) -> Result<Home, ArchiveError> {
        let clusters = match Clusters::list(root) {
            // The writer creates the directory.
            Err(error) if error.is_absence() => return Ok(Home { root: root.clone(), link: None }),
            listed => listed?,
        };

        if let Some(link) = clusters.find(cluster) {
            let moment = flaw_of(clusters.chosen_moment(cluster))?.unwrap_or_else(|flaw| {
                tracing::warn!("{flaw}");
                None
            });
            return Ok(Home { root: root.clone(), link: Some((link, moment)) });
        }

        // The root is only for a cluster that was there before all others.
        match clusters.links.last() {
            Some(last) if Heads::load(root)?.is_empty => Err(ArchiveError::OtherCluster(last.cluster)),
            Some(_) | None => Ok(Home { root: root.clone(), link: None }),
        }
    }

    /// The archive of the cluster.
    pub(crate) fn location(&self) -> Location {
        match &self.link {
            Some((link, _)) => self.root.folder(&link.cluster.to_string()),
            None => self.root.clone(),
        }
    }

    pub(crate) fn has_link(&self) -> bool {
        self.link.is_some()
    }

    /// Stores the cluster's link again if it is lost, because a restore would not find the cluster.
    /// Fails with [`ArchiveError::Replaced`] if a restore would prefer a later cluster.
    pub(crate) fn check(&self) -> Result<(), ArchiveError> {
        let links = Clusters::list(&self.root)?.links;
        if let Some((link, moment)) = self.link.as_ref().filter(|(link, _)| !links.contains(link)) {
            tracing::warn!("the file {link} of the archive is lost, and is written again");
            self.root.file(link).put(&format::begin(LINK, moment))?;
        }

        let own = self.link.as_ref().map(|(link, _)| *link);
        match links.last().filter(|last| Some(**last) > own) {
            Some(last) => Err(ArchiveError::Replaced { by: last.cluster, link: last.to_string() }),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: ClusterId = ClusterId(7);
    const SECOND: ClusterId = ClusterId(3);

    fn list(dir: &tempfile::TempDir) -> Clusters {
        Clusters::list(&Location::directory(dir.path())).expect("the directory can be listed")
    }

    #[test]
    fn of_two_founders_only_one_gets_a_link() {
        let dir = tempfile::tempdir().expect("a directory");
        let [one, other] = [list(&dir), list(&dir)];
        one.add(FIRST, None).expect("nobody else was there");
        assert!(matches!(other.add(SECOND, None), Err(ArchiveError::Locked)));
        assert_eq!(list(&dir).links, [Link { number: 1, cluster: FIRST }]);

        let stranger = Home::of(&Location::directory(dir.path()), SECOND);
        assert!(matches!(stranger, Err(ArchiveError::OtherCluster(FIRST))));
    }

    #[test]
    fn a_writer_stores_its_lost_link_again_and_notices_a_successor() {
        let dir = tempfile::tempdir().expect("a directory");
        list(&dir).add(FIRST, Some("14:02")).expect("nobody else was there");
        let home = Home::of(&Location::directory(dir.path()), FIRST).expect("it has a link");

        std::fs::remove_file(list(&dir).link_of(FIRST).expect("it has a link")).expect("the file exists");
        home.check().expect("it is the last cluster");
        assert_eq!(list(&dir).chosen_moment(FIRST).expect("it is intact").as_deref(), Some("14:02"));

        list(&dir).add(SECOND, None).expect("nobody else was there");
        assert!(matches!(home.check(), Err(ArchiveError::Replaced { by: SECOND, .. })));
        let has_succeeded = |later, earlier| list(&dir).has_succeeded(later, earlier).expect("it can be read");
        assert!(has_succeeded(SECOND, FIRST) && !has_succeeded(FIRST, SECOND));
    }
}
