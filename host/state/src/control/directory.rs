//! The directory: name, address and intended role of every admitted node. It is replicated through
//! the log and included in snapshots, so that every node can find all others.
//!
//! A node is listed from its enrolment until the entry that removes it from the membership. The
//! leader proposes memberships of listed nodes only. Node numbers are assigned in ascending order
//! and never reused, so a node whose number was assigned but which is not listed was removed.
//!
//! Until its first change, the directory consists of the founding nodes, which every node reads
//! from its `node.toml`.

use super::{damaged, decode_record, encode_record, key_of, number_of, put_record, read_all};
use outboard_raft::{Membership, NodeId};
use outboard_store::{StoreError, Table, Transaction, View};
use outboard_wire::access::NodeRole;
use outboard_wire::limits::{ADDRESS_BYTES_MAX, MEMBERS_MAX, NAME_BYTES_MAX, NODE_NUMBERS_MAX};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const MEMBERS: Table = Table::control(5);
/// Key of the next node number.
const NEXT: &[u8] = b"next";
/// Key of the number of memberships.
const MEMBERSHIPS: &[u8] = b"memberships";

/// The nodes that the cluster was created with.
pub type InitialMembers = BTreeMap<NodeId, Member>;

/// Name and address of a node.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Member {
    /// The name that the operator has given it.
    pub name: String,
    /// Where others reach it, as `host:port`.
    pub address: String,
}

/// An entry of the directory.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct DirectoryEntry {
    /// The name that the operator has given it.
    pub name: String,
    /// Where others reach it, as `host:port`.
    pub address: String,
    /// The role that the node gets when it is added to the membership. Later, it only tells whether
    /// the node is a standby.
    pub role: NodeRole,
}

/// The nodes of the cluster, by number.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct Directory {
    nodes: BTreeMap<NodeId, DirectoryEntry>,
    next: u64,
    /// The number of memberships that were applied since format level 9.
    memberships: u64,
    /// Whether the directory is stored in the tables. Until its first change, it is not.
    stored: bool,
}

/// Why a node can't be added to the directory.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(crate) enum DirectoryError {
    /// The name is invalid or taken; with the reason.
    Name(String),
    /// Any other reason.
    Other(String),
}

impl Directory {
    pub(crate) fn of_initial_members(initial_members: &InitialMembers) -> Directory {
        let entry = |(node, member): (&NodeId, &Member)| {
            let name = member.name.clone();
            let address = member.address.clone();
            (*node, DirectoryEntry { name, address, role: NodeRole::Voter })
        };
        let next = initial_members.last_key_value().map_or(1, |(node, _)| node.0 + 1);
        Directory { nodes: initial_members.iter().map(entry).collect(), next, memberships: 0, stored: false }
    }

    /// Loads the directory from the tables.
    pub(super) fn load(view: &dyn View, initial_members: &InitialMembers) -> Result<Directory, StoreError> {
        let mut directory = Directory { stored: true, ..Directory::default() };
        for (key, value) in read_all(view, MEMBERS)? {
            if &key[..] == NEXT {
                directory.next = number_of(&value).ok_or_else(|| damaged("next node's number"))?;
                continue;
            }
            if &key[..] == MEMBERSHIPS {
                directory.memberships = number_of(&value).ok_or_else(|| damaged("number of memberships"))?;
                continue;
            }
            let node = number_of(&key).ok_or_else(|| damaged("address book"))?;
            directory.nodes.insert(NodeId(node), decode_record("address book", &value)?);
        }
        if directory.next == 0 {
            return Ok(Directory::of_initial_members(initial_members));
        }
        Ok(directory)
    }

    /// The entry of a node.
    pub fn get(&self, node: NodeId) -> Option<&DirectoryEntry> {
        self.nodes.get(&node)
    }

    /// The name of a node, or its number as `#4` if it is not listed. `n4` may be the name of
    /// another node.
    pub fn name_of(&self, node: NodeId) -> String {
        self.nodes.get(&node).map_or_else(|| format!("#{}", node.0), |entry| entry.name.clone())
    }

    /// All nodes with their entries, in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &DirectoryEntry)> {
        self.nodes.iter().map(|(node, entry)| (*node, entry))
    }

    /// All nodes, in ascending order.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.keys().copied()
    }

    /// Nodes that were admitted and later removed.
    pub fn removed(&self) -> BTreeSet<NodeId> {
        (1..self.next).map(NodeId).filter(|node| !self.nodes.contains_key(node)).collect()
    }

    /// Whether a node with this number was admitted and later removed.
    pub fn is_removed(&self, node: NodeId) -> bool {
        node.0 < self.next && !self.nodes.contains_key(&node)
    }

    /// Whether a node is a standby.
    pub fn is_standby(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|entry| entry.role == NodeRole::Standby)
    }

    /// The standbys, in ascending order.
    pub fn standbys(&self) -> impl Iterator<Item = NodeId> {
        self.nodes().filter(|node| self.is_standby(*node))
    }

    /// How often a node was admitted or removed, or the membership has changed. It never falls.
    pub fn changes(&self) -> u64 {
        let admitted = self.next.saturating_sub(1);
        let removed = admitted.saturating_sub(self.nodes.len() as u64);
        admitted + removed + self.memberships
    }

    /// Adds a node and assigns its number.
    pub(crate) fn add(
        &mut self,
        name: &str,
        address: &str,
        role: NodeRole,
        txn: &mut Transaction,
    ) -> Result<Result<NodeId, DirectoryError>, StoreError> {
        if let Err(why) = self.validate(name, address) {
            return Ok(Err(why));
        }
        self.store_initial_members(txn)?;
        let node = NodeId(self.next);
        self.next += 1;
        let name = if name.is_empty() { self.free_name(node) } else { name.to_owned() };
        let entry = DirectoryEntry { name, address: address.to_owned(), role };
        put(node, &entry, txn)?;
        put_record(txn, MEMBERS, NEXT, key_of(self.next).to_vec())?;
        self.nodes.insert(node, entry);
        Ok(Ok(node))
    }

    fn validate(&self, name: &str, address: &str) -> Result<(), DirectoryError> {
        let other = |why: String| Err(DirectoryError::Other(why));
        if self.nodes.len() >= MEMBERS_MAX {
            return other(format!("a cluster has at most {MEMBERS_MAX} nodes"));
        }
        if self.next >= NODE_NUMBERS_MAX {
            return other(format!("the cluster has used all {NODE_NUMBERS_MAX} node numbers"));
        }
        if let Err(why) = self.validate_address(address) {
            return other(why);
        }
        if !name.is_empty() && !is_name(name) {
            return Err(DirectoryError::Name(format!(
                "{name:?} is not a valid name (1 to {NAME_BYTES_MAX} lowercase letters, digits and dashes)"
            )));
        }
        if self.nodes.values().any(|entry| entry.name == name) {
            return Err(DirectoryError::Name(format!("another node is called {name}")));
        }
        Ok(())
    }

    fn validate_address(&self, address: &str) -> Result<(), String> {
        let port = address.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        if port.is_none_or(|port| port == 0) || address.len() > ADDRESS_BYTES_MAX {
            return Err(format!("the address {address:?} is not HOST:PORT"));
        }
        match self.nodes.values().find(|entry| entry.address == address) {
            Some(taken) => Err(format!("{} has the address {address} already", taken.name)),
            None => Ok(()),
        }
    }

    /// Changes the address of a node. The inner error is a message for the user.
    pub(crate) fn set_address(
        &mut self,
        node: NodeId,
        address: &str,
        txn: &mut Transaction,
    ) -> Result<Result<(), String>, StoreError> {
        let Some(entry) = self.nodes.get(&node) else { return Ok(Err(format!("there is no node {node}"))) };
        if entry.address == address {
            // This is most likely a retry of the same request, so it gets the same response.
            return Ok(Ok(()));
        }
        if let Err(why) = self.validate_address(address) {
            return Ok(Err(why));
        }
        self.store_initial_members(txn)?;
        let entry = self.nodes.get_mut(&node).expect("the node was found above");
        entry.address = address.to_owned();
        put(node, entry, txn)?;
        Ok(Ok(()))
    }

    /// `n4` for node 4, or `n4-2` and so on if that name is taken.
    fn free_name(&self, node: NodeId) -> String {
        let names: BTreeSet<&str> = self.nodes.values().map(|entry| entry.name.as_str()).collect();
        let candidates = std::iter::once(node.to_string()).chain((2..).map(|number| format!("{node}-{number}")));
        let mut free = candidates.filter(|name| !names.contains(name.as_str()));
        free.next().expect("there are more names than nodes")
    }

    /// Removes a node from the directory.
    pub(crate) fn remove(&mut self, node: NodeId, txn: &mut Transaction) -> Result<(), StoreError> {
        if self.nodes.contains_key(&node) {
            self.store_initial_members(txn)?;
            self.nodes.remove(&node);
            txn.delete(MEMBERS, &key_of(node.0))?;
        }
        Ok(())
    }

    /// Counts a new membership.
    pub(crate) fn count_membership(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        self.store_initial_members(txn)?;
        self.memberships += 1;
        put_record(txn, MEMBERS, MEMBERSHIPS, key_of(self.memberships).to_vec())
    }

    /// Removes the nodes that have left the membership. A standby that gets a vote is no longer one,
    /// and the voters that lose their votes in the same step become standbys.
    pub(crate) fn on_membership(
        &mut self,
        before: &Membership,
        after: &Membership,
        txn: &mut Transaction,
    ) -> Result<(), StoreError> {
        for node in before.members().difference(&after.members()) {
            self.remove(*node, txn)?;
        }

        let promoted: Vec<NodeId> = self.standbys().filter(|node| after.voters.contains(node)).collect();
        let demoted = before.voters.difference(&after.voters).filter(|_| !promoted.is_empty());
        let promotions = promoted.iter().map(|node| (node, NodeRole::Voter));
        for (node, role) in promotions.chain(demoted.map(|node| (node, NodeRole::Standby))) {
            if let Some(entry) = self.nodes.get_mut(node) {
                entry.role = role;
                put(*node, entry, txn)?;
            }
        }
        Ok(())
    }

    fn store_initial_members(&mut self, txn: &mut Transaction) -> Result<(), StoreError> {
        if !std::mem::replace(&mut self.stored, true) {
            for (node, entry) in &self.nodes {
                put(*node, entry, txn)?;
            }
            put_record(txn, MEMBERS, NEXT, key_of(self.next).to_vec())?;
        }
        Ok(())
    }
}

/// Whether a node can have this name. The name is also used for a directory and for threads.
pub fn is_name(name: &str) -> bool {
    let letters = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    letters && !name.is_empty() && name.len() <= NAME_BYTES_MAX
}

fn put(node: NodeId, entry: &DirectoryEntry, txn: &mut Transaction) -> Result<(), StoreError> {
    put_record(txn, MEMBERS, &key_of(node.0), encode_record(entry))
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_store::{MemoryStore, Store};

    fn initial_members() -> InitialMembers {
        let member = |node: u64| Member { name: format!("n{node}"), address: format!("h{node}:1") };
        (1..=3).map(|node| (NodeId(node), member(node))).collect()
    }

    fn txn() -> Transaction {
        Transaction::new(MemoryStore::new().view())
    }

    #[test]
    fn numbers_are_given_in_order_and_never_twice() {
        let mut directory = Directory::of_initial_members(&initial_members());
        let mut txn = txn();
        let add = |directory: &mut Directory, txn: &mut Transaction, address| {
            directory.add("", address, NodeRole::Voter, txn).expect("memory").expect("room")
        };
        assert_eq!(add(&mut directory, &mut txn, "h4:1"), NodeId(4));
        directory.remove(NodeId(4), &mut txn).expect("memory");
        assert_eq!(add(&mut directory, &mut txn, "h4:1"), NodeId(5));
        assert_eq!(directory.removed(), [NodeId(4)].into());
        assert!(
            directory.is_removed(NodeId(4)) && !directory.is_removed(NodeId(5)) && !directory.is_removed(NodeId(6))
        );
    }

    #[test]
    fn the_directory_starts_with_the_initial_members_and_is_stored_in_the_tables() {
        let store = MemoryStore::new();
        assert_eq!(
            Directory::load(&*store.view(), &initial_members()).expect("empty"),
            Directory::of_initial_members(&initial_members())
        );
        let mut directory = Directory::of_initial_members(&initial_members());
        let mut txn = Transaction::new(store.view());
        directory.add("rome", "rome:1", NodeRole::Learner, &mut txn).expect("memory").expect("room");
        let before = Membership::of_voters([1, 2, 3].map(NodeId));
        let after = Membership::of_voters([1, 3].map(NodeId));
        directory.on_membership(&before, &after, &mut txn).expect("memory");
        txn.commit_command();
        store.commit(txn.into_batch(1)).expect("memory");
        let read = Directory::load(&*store.view(), &InitialMembers::new()).expect("sound");
        assert_eq!(read, directory);
        assert_eq!(read.nodes().collect::<Vec<_>>(), [1, 3, 4].map(NodeId));
    }

    #[test]
    fn the_address_of_a_node_can_change_to_one_that_no_other_node_has() {
        let store = MemoryStore::new();
        let mut directory = Directory::of_initial_members(&initial_members());
        let mut txn = Transaction::new(store.view());
        let mut set = |node, address: &str| directory.set_address(NodeId(node), address, &mut txn).expect("memory");
        assert_eq!(set(2, "moved:7"), Ok(()));
        assert_eq!(set(2, "moved:7"), Ok(()), "a retry gets the same response");
        assert!(set(3, "moved:7").is_err_and(|why| why.contains("n2 has the address")));
        assert!(set(3, "moved").is_err_and(|why| why.contains("HOST:PORT")));
        assert!(set(9, "h9:1").is_err_and(|why| why.contains("no node n9")));
        txn.commit_command();
        store.commit(txn.into_batch(1)).expect("memory");
        let read = Directory::load(&*store.view(), &InitialMembers::new()).expect("sound");
        let addresses: Vec<&str> = read.iter().map(|(_, entry)| entry.address.as_str()).collect();
        assert_eq!(addresses, ["h1:1", "moved:7", "h3:1"]);
    }

    #[test]
    fn names_and_addresses_are_unique_and_the_size_of_the_directory_is_limited() {
        let mut directory = Directory::of_initial_members(&initial_members());
        let mut txn = txn();
        let mut add =
            |name: &str, address: &str| directory.add(name, address, NodeRole::Voter, &mut txn).expect("memory");
        assert!(matches!(add("n2", "x:1"), Err(DirectoryError::Name(why)) if why.contains("n2")));
        assert!(matches!(add("N 2", "x:1"), Err(DirectoryError::Name(_))));
        assert!(matches!(add("", "h2:1"), Err(DirectoryError::Other(why)) if why.contains("n2")));
        assert!(matches!(add("", "x"), Err(DirectoryError::Other(why)) if why.contains("HOST:PORT")));
        for number in 4..=MEMBERS_MAX {
            add("", &format!("x:{number}")).expect("room");
        }
        assert!(matches!(add("", "y:1"), Err(DirectoryError::Other(why)) if why.contains("at most")));
    }
}
