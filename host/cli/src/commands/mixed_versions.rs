//! The line of `status` that names different versions as a possible cause of a divergence.

use outboard_wire::status::{ClusterStatus, StateComparison};
use std::collections::BTreeMap;

/// Names the nodes of each version, if states differ or have differed and the versions do too.
pub(super) fn note(status: &ClusterStatus) -> Option<String> {
    let mut versions: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut has_diverged = matches!(status.comparison(), StateComparison::Differs(_));
    for member in &status.members {
        let Some(node) = &member.status else { continue };
        versions.entry(&node.version).or_default().push(&member.name);
        has_diverged |= node.diverged.is_some();
    }
    let versions: Vec<String> =
        versions.iter().map(|(version, on)| format!("{version} on {}", on.join(", "))).collect();
    (has_diverged && versions.len() > 1).then(|| {
        format!(
            "the nodes run different versions ({}), which may be the cause of the divergence: run one version on all",
            versions.join("; ")
        )
    })
}

#[cfg(test)]
mod tests {
    use crate::commands::status::tests::cluster;
    use crate::commands::status::{Details, document, text};

    #[test]
    fn versions_are_named_only_if_they_and_the_states_differ() {
        let said = |version: &str, hash: u8| {
            let mut status = cluster();
            let node = status.members[2].status.as_mut().expect("it responds");
            node.version = version.into();
            node.state_hashes[0].hash = [hash; 32];
            let note = "different versions (0.1.0 on n1, n2; 0.2.0 on n3)";
            (
                text(&status, &Details::default()).concat().contains(note),
                document(&status, &Details::default())["warnings"].to_string().contains("versions"),
            )
        };
        assert_eq!(said("0.2.0", 2), (true, true));
        assert_eq!(said("0.2.0", 1), (false, false));
        assert_eq!(said("0.1.0", 2), (false, false));
    }
}
