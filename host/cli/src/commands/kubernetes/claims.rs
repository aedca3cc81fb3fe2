//! The volume claims of the pods.
//!
//! A claim gets the labels of the StatefulSet's selector. If Argo CD tracks objects by their label,
//! it takes the claims for objects that the application no longer has, and deletes them. The Jobs
//! add the annotations that forbid this. The StatefulSet's template cannot have them: Kubernetes
//! refuses to change it, and `helm template` cannot tell a new release from an installed one.

use super::api::{Api, CLAIM};
use crate::error::{CliError, Code};
use crate::hint::hint;
use serde_json::{Map, Value};

/// The most `replicas` that the chart accepts. Claims stay when a release has fewer pods.
const CLAIMS_MAX: usize = 15;
/// Annotations that are lists of options, each with the options that a claim needs.
const PROTECTION: [(&str, &[&str]); 2] = [
    ("argocd.argoproj.io/sync-options", &["Prune=false", "Delete=false"]),
    // Otherwise the application would stay out of sync.
    ("argocd.argoproj.io/compare-options", &["IgnoreExtraneous"]),
];

/// Annotates all claims of a StatefulSet.
pub(super) fn protect(api: &Api, set: &str) -> Result<(), CliError> {
    match (0..CLAIMS_MAX).try_for_each(|number| protect_one(api, &format!("data-{set}-{number}"))) {
        // The chart of release 0.6.0 gives no right to the claims.
        Err(error) if error.code == Code::Forbidden => {
            hint!("cannot protect the volume claims from Argo CD, so upgrade the chart: {}", error.message);
            Ok(())
        }
        protected => protected,
    }
}

fn protect_one(api: &Api, name: &str) -> Result<(), CliError> {
    let Some(claim) = api.find(CLAIM, name)? else { return Ok(()) };
    let changes = missing_annotations(&claim["metadata"]["annotations"]);
    if changes.is_empty() { Ok(()) } else { api.annotate(CLAIM, name, &changes.into()) }
}

/// An option that somebody has set keeps its value, such as `Delete=confirm`.
fn missing_annotations(annotations: &Value) -> Map<String, Value> {
    fn key(option: &str) -> &str {
        option.split_once('=').map_or(option, |(key, _)| key)
    }

    let mut changes = Map::new();
    for (annotation, needed) in PROTECTION {
        let list = annotations[annotation].as_str().unwrap_or("");
        let present: Vec<&str> = list.split(',').map(str::trim).filter(|option| !option.is_empty()).collect();
        let missing: Vec<&str> =
            needed.iter().copied().filter(|option| present.iter().all(|it| key(it) != key(option))).collect();
        if !missing.is_empty() {
            changes.insert(annotation.to_owned(), [present, missing].concat().join(",").into());
        }
    }
    changes
}

/// Says what the claim of a pod lacks, if it has no volume.
pub(super) fn obstacle(api: &Api, pod: &str) -> Option<String> {
    // This only explains a wait, so a failure must not end the Job.
    let claim = api.find(CLAIM, &format!("data-{pod}")).ok().flatten()?;
    if claim["status"]["phase"] != "Pending" {
        return None;
    }

    let driver = claim["metadata"]["annotations"]["volume.kubernetes.io/storage-provisioner"].as_str();
    Some(match (claim["spec"]["storageClassName"].as_str(), driver) {
        (None, _) => "its volume claim has no storage class, because there is no default class: mark one as the \
                      default, or uninstall the release, delete its claims and set persistence.storageClass"
            .to_owned(),
        (Some(class), Some(driver)) => format!("the driver {driver} has not created its volume of the class {class}"),
        (Some(class), None) => format!("it has no volume of the storage class {class} yet"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_options_of_a_claim_are_completed_and_never_changed() {
        let [(sync, _), (compare, _)] = PROTECTION;
        let completed = Value::from(missing_annotations(&json!({ sync: "Delete=confirm, Replace=true" })));
        assert_eq!(completed, json!({ sync: "Delete=confirm,Replace=true,Prune=false", compare: "IgnoreExtraneous" }));
        assert!(missing_annotations(&completed).is_empty());
    }
}
