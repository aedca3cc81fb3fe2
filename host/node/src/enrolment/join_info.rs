//! The information about the cluster that a joiner gets in the response to its join: a version
//! byte, then postcard. The incarnation follows at the end, where earlier versions ignore it.

use outboard_raft::NodeId;
use outboard_state::control::{Control, InitialMembers, Member};
use outboard_wire::access::Enrolled;
use serde::{Deserialize, Serialize};

const VERSION: u8 = 1;

/// Everything that a joiner needs besides its certificate.
#[derive(Eq, PartialEq, Debug, Serialize, Deserialize)]
pub(super) struct JoinInfo {
    /// Name of the joiner.
    pub(super) name: String,
    /// The founding nodes: number, name and address.
    initial_members: Vec<(u64, String, String)>,
    /// The current nodes: number, name and address.
    members: Vec<(u64, String, String)>,
    /// How often the cluster was recovered. Only nodes of the same incarnation connect.
    #[serde(skip)]
    pub(super) incarnation: u64,
}

impl JoinInfo {
    /// Creates the response for a node or client that was just enrolled.
    pub(super) fn of(
        enrolled: &Enrolled,
        initial_members: &InitialMembers,
        incarnation: u64,
        control: &Control,
    ) -> JoinInfo {
        let (Enrolled::Node { name, .. } | Enrolled::Client { name }) = enrolled;
        let first = |(node, member): (&NodeId, &Member)| (node.0, member.name.clone(), member.address.clone());
        let listed = control.directory.iter();
        JoinInfo {
            name: name.clone(),
            incarnation,
            initial_members: initial_members.iter().map(first).collect(),
            members: listed.map(|(node, listed)| (node.0, listed.name.clone(), listed.address.clone())).collect(),
        }
    }

    pub(super) fn initial_members(&self) -> InitialMembers {
        members(&self.initial_members)
    }

    pub(super) fn members(&self) -> InitialMembers {
        members(&self.members)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        postcard::to_extend(&(self, self.incarnation), vec![VERSION]).expect("postcard can encode this type")
    }

    /// Returns `None` if the bytes are invalid or have another version.
    pub(super) fn decode(bytes: &[u8]) -> Option<JoinInfo> {
        match bytes.split_first() {
            Some((&VERSION, told)) => {
                let (info, rest) = postcard::take_from_bytes(told).ok()?;
                let incarnation = if rest.is_empty() { 0 } else { postcard::from_bytes(rest).ok()? };
                Some(JoinInfo { incarnation, ..info })
            }
            Some(_) | None => None,
        }
    }
}

fn members(listed: &[(u64, String, String)]) -> InitialMembers {
    let member = |(node, name, address): &(u64, String, String)| {
        (NodeId(*node), Member { name: name.clone(), address: address.clone() })
    };
    listed.iter().map(member).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn join_info_is_read_back_and_another_version_is_rejected() {
        let somebody = (2, "b".to_owned(), "b:1".to_owned());
        let info = JoinInfo { name: "c".to_owned(), initial_members: vec![], members: vec![somebody], incarnation: 3 };
        let mut bytes = info.encode();
        assert_eq!(JoinInfo::decode(&bytes), Some(info));
        let of_earlier_version = JoinInfo::decode(&bytes[..bytes.len() - 1]);
        assert_eq!(of_earlier_version.map(|info| info.incarnation), Some(0));
        assert_eq!(JoinInfo::decode(&bytes[..bytes.len() - 2]), None);
        bytes[0] += 1;
        assert_eq!(JoinInfo::decode(&bytes), None);
        assert_eq!(JoinInfo::decode(&[]), None);
    }
}
