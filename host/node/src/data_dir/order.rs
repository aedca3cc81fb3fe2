//! The files with which a node gets from one history to another.
//!
//! ```text
//! DIR/order.toml   the order that the node carries out before it starts (`recovery/orders.rs`)
//! DIR/superseded   exists while a promoted standby has the place of this node's cluster
//! ```

use crate::error::StartError;
use crate::files;
use outboard_wire::standby::HistoryOrder;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

const ORDER: &str = "order.toml";
const SUPERSEDED: &str = "superseded";

/// Records an order durably.
pub(crate) fn save(dir: &Path, order: &HistoryOrder) -> Result<(), StartError> {
    let path = dir.join(ORDER);
    let text = toml::to_string(order).map_err(io::Error::other);
    let saved = text.and_then(|text| files::replace(&path, &path.with_added_extension("new"), &text));
    saved.map_err(|source| StartError::Folder { path, source })
}

/// Returns the order that is due.
pub(crate) fn load(dir: &Path) -> Result<Option<HistoryOrder>, StartError> {
    let path = dir.join(ORDER);
    match fs::read_to_string(&path).and_then(|text| toml::from_str(&text).map_err(io::Error::other)) {
        Ok(order) => Ok(Some(order)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(source) => Err(StartError::Folder { path, source }),
    }
}

/// Records durably that no order is due.
pub(crate) fn clear(dir: &Path) -> Result<(), StartError> {
    remove(dir, ORDER)
}

/// Whether a promoted standby has the place of this node's cluster.
pub(crate) fn is_superseded(dir: &Path) -> bool {
    dir.join(SUPERSEDED).exists()
}

/// Records that durably, so that the node serves nobody after a restart either.
pub(crate) fn mark_superseded(dir: &Path) -> io::Result<()> {
    File::create(dir.join(SUPERSEDED))?;
    files::sync_dir(dir)
}

/// Records durably that the node belongs to the current cluster again.
pub(crate) fn clear_superseded(dir: &Path) -> Result<(), StartError> {
    remove(dir, SUPERSEDED)
}

fn remove(dir: &Path, name: &str) -> Result<(), StartError> {
    let path = dir.join(name);
    match fs::remove_file(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| files::sync_dir(dir)).map_err(|source| StartError::Folder { path, source }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_test_support::{temp_dir, write_file};
    use outboard_wire::lineage::EntryId;
    use outboard_wire::standby::{Promotion, Rejoining};

    #[test]
    fn the_orders_of_this_version_stay_readable() {
        let promote = "[promote]\nincarnation = 1\nvoters = [4, 5]\n\n[promote.last]\nindex = 9\nterm = 2\n\n\
                       [promote.first]\nindex = 70\nterm = 3\n";
        let rejoin = "[rejoin]\nincarnation = 1\nsaves_data = true\nmay_vote = false\n";
        let (last, first) = (EntryId { index: 9, term: 2 }, EntryId { index: 70, term: 3 });
        let orders = [
            (promote, HistoryOrder::Promote(Promotion { incarnation: 1, last, first, voters: vec![4, 5] })),
            (rejoin, HistoryOrder::Rejoin(Rejoining { incarnation: 1, saves_data: true, may_vote: false })),
        ];

        let dir = temp_dir();
        for (text, order) in orders {
            write_file(dir.path().join(ORDER), text);
            assert_eq!(load(dir.path()).expect("readable"), Some(order.clone()));
            save(dir.path(), &order).expect("writable");
            assert_eq!(load(dir.path()).expect("readable"), Some(order));
        }
        clear(dir.path()).expect("writable");
        assert_eq!(load(dir.path()).expect("readable"), None);
    }
}
