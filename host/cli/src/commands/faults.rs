//! What `status` tells about members whose disks are sick, or that do not keep up.

use crate::commands::leader::name_of;
use outboard_client::{CatchUpStage, Client, MemberFault};
use outboard_wire::status::ClusterStatus;
use serde_json::{Value, json};

/// The faults of all members. `None` if the node that was asked runs an earlier release.
#[derive(Default)]
pub(crate) struct Faults(pub(crate) Option<Vec<MemberFault>>);

impl Faults {
    pub(crate) async fn of(client: &Client) -> Faults {
        Faults(client.member_faults().await.ok())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.as_ref().is_none_or(Vec::is_empty)
    }

    /// One line for each fault.
    pub(crate) fn alarms(&self, status: &ClusterStatus) -> impl Iterator<Item = String> {
        self.0.iter().flatten().map(|fault| {
            let other = status.leader().filter(|leader| leader.node != fault.node && fault.cause.is_disabling());
            let relief = other.map(|leader| format!("; {} leads", leader.name));
            format!("{}  {}{}", name_of(status, fault.node), fault.text, relief.unwrap_or_default())
        })
    }

    /// The progress of a member that needs a snapshot.
    pub(crate) fn catch_up(&self, node: u64) -> Option<Value> {
        let catch_up =
            self.0.as_ref()?.iter().filter(|fault| fault.node == node).find_map(|it| it.catch_up.as_ref())?;
        let mut document = match catch_up.stage {
            CatchUpStage::NoRoom { missing_bytes, .. } => json!({ "stage": "no_room", "missing_bytes": missing_bytes }),
            CatchUpStage::Snapshot { done_bytes, total_bytes } => {
                json!({ "stage": "snapshot", "done_bytes": done_bytes, "total_bytes": total_bytes })
            }
            CatchUpStage::Log { entries } => json!({ "stage": "log", "entries_behind": entries }),
        };
        document["snapshots"] = catch_up.snapshots.into();
        document["stalled_ms"] = catch_up.stalled_ms.into();
        document["left_ms"] = catch_up.left_ms.into();
        Some(document)
    }

    /// The faults of one member.
    pub(crate) fn document(&self, node: u64) -> Option<Value> {
        let own = self.0.as_ref()?.iter().filter(|fault| fault.node == node);
        Some(own.map(|fault| json!({ "cause": fault.cause.name(), "text": fault.text })).collect())
    }
}
