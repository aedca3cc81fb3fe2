//! A release that the chart of Outboard 0.6.0 has installed. `chart-0.6.0.tgz` is that chart, from
//! `helm package`.

use super::bed::api::name;
use super::bed::images::SECOND;
use super::bed::{Answers, Kubernetes, PODS};
use super::release::Release;
use super::scheduling::keep_one_machine;
use crate::deploying::container::items;
use crate::deploying::packaging;
use outboard_tests::root;
use serde_json::Value;

fn with_old_chart(kubernetes: &Kubernetes) -> Release<'_> {
    let mut release = Release::new(kubernetes);
    release.chart = root().join("tests/processes/deploying/kubernetes/chart-0.6.0.tgz");
    release
}

/// Returns the claims that Argo CD would neither prune nor delete with its application.
pub(super) fn protected_claims(kubernetes: &Kubernetes) -> Vec<String> {
    let claims = serde_json::from_slice::<Value>(&kubernetes.kubectl("get pvc --output=json").stdout).expect("JSON");
    let protected = items(&claims["items"]).filter(|claim| {
        let annotations = &claim["metadata"]["annotations"];
        annotations["argocd.argoproj.io/sync-options"] == "Prune=false,Delete=false"
            && annotations["argocd.argoproj.io/compare-options"] == "IgnoreExtraneous"
    });
    protected.map(|claim| name(claim).to_owned()).collect()
}

#[test]
#[ignore = "needs outside programs"]
fn outside_an_upgrade_of_the_chart_protects_all_claims_and_keeps_pods_that_share_a_machine() {
    let kubernetes = Kubernetes::start();
    keep_one_machine(&kubernetes);
    let mut release = with_old_chart(&kubernetes);
    // The fourth claim stays without a pod.
    for replicas in [4, 3] {
        release.values["replicas"] = replicas.into();
        release.apply();
    }
    let queue = release.clients().start_queue();
    assert_eq!(protected_claims(&kubernetes), [""; 0]);
    kubernetes.take_least_ready();

    release.chart = packaging("chart");
    release.values["image"] = SECOND.into();
    assert!(release.apply().text().contains("Some nodes share a machine"));
    assert_eq!(protected_claims(&kubernetes), [0, 1, 2, 3].map(|number| format!("data-outboard-{number}")));
    queue.finish();

    // A cloud's webhook gives a pod the role of its account only when the pod is created.
    let before = kubernetes.incarnations();
    release.values["serviceAccount"]["annotations"]["eks.amazonaws.com/role-arn"] = "corrected".into();
    release.apply();
    assert_eq!(kubernetes.restarted_since(&before), PODS);

    release.finish(kubernetes.program("helm").spawn(["rollback", "outboard", "2"]));
    assert_eq!(kubernetes.take_least_ready(), 2);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_old_chart_with_this_program_does_not_shrink_while_dns_fails() {
    let kubernetes = Kubernetes::start();
    let mut release = with_old_chart(&kubernetes);
    release.apply();

    kubernetes.set_dns(Answers::Failing);
    release.values["replicas"] = 1.into();
    assert!(release.failure().contains("outboard-shrink"));
    assert!(kubernetes.last_log("outboard-shrink").contains("does not resolve"));
    assert_eq!(kubernetes.pods().len(), 3);

    kubernetes.set_dns(Answers::USUAL);
    release.apply();
}
