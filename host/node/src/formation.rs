//! Creates and inspects the data directories of nodes.

pub use crate::data_dir::addresses::{known_addresses, new_address, resolve};
pub use crate::data_dir::create::{
    FirstNodeSetup, NODES_MAX, NewCluster, NodeSpec, Signing, create_cluster, form_with, has_begun_join, is_empty,
    is_vacant, temporary_dir,
};
pub use crate::data_dir::fence::{is_new_founder, vouch_for_founder};
pub use crate::data_dir::folder::{FormError, Resident, has_tables, holds_node, incarnation, resident};
pub use crate::data_dir::leftovers::{Leftovers, clear, give_up, leftovers};
pub use crate::data_dir::recovery_due::{is_recovery_due, set_recovery_due};
pub use crate::history::first_entry;
