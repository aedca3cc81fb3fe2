//! The empty file `read-lease`, which exists once the node has run with read leases. A leader may
//! then rely on a promise from before a restart, even if the restart has turned leases off.

use crate::error::StartError;
use outboard_replica::settings::LeaseSetting;
use std::fs::File;
use std::path::Path;

const FILE: &str = "read-lease";

/// Records durably that the lease `is_on`, if it is, and returns the setting of this run.
pub(crate) fn record(dir: &Path, is_on: bool) -> Result<LeaseSetting, StartError> {
    let path = dir.join(FILE);
    let failed = |source| StartError::Folder { path: path.clone(), source };
    let was_on = path.try_exists().map_err(failed)?;
    if is_on {
        if !was_on {
            File::create(&path).map_err(failed)?;
        }
        File::open(dir).and_then(|dir| dir.sync_all()).map_err(failed)?;
    }
    Ok(LeaseSetting::new(is_on, was_on))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_remembers_that_it_has_run_with_the_read_lease() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let runs = [false, false, true, false, false].map(|is_on| record(dir.path(), is_on).expect("a sound disk"));
        use LeaseSetting::{NeverOn, On, TurnedOff};
        assert_eq!(runs, [NeverOn, NeverOn, On, TurnedOff, TurnedOff]);
    }
}
