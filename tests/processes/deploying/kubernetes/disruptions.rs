//! Drained machines, and pods that all restart at once. No Job runs meanwhile.

use super::bed::api::name;
use super::bed::{Kubernetes, Outage, PODS, is_ready};
use super::release::Release;
use crate::deploying::container::text;

#[test]
#[ignore = "needs outside programs"]
fn outside_drains_keep_the_majority_and_the_cluster_comes_back_after_all_pods_have_restarted() {
    let kubernetes = Kubernetes::start();
    let release = Release::installed(&kubernetes);
    let mut queue = release.clients().start_queue();

    // The machines of all pods are drained at the same time.
    let before = kubernetes.incarnations();
    kubernetes.take_least_ready();
    let drain = |pod| kubernetes.program("kubectl").spawn(["drain", text(&kubernetes.pod(pod)["spec"]["nodeName"])]);
    for running in PODS.map(drain) {
        running.finish().ok();
    }
    kubernetes.wait_until_healthy(3);
    assert_eq!(kubernetes.restarted_since(&before), PODS);
    assert_eq!(kubernetes.take_least_ready(), 2);
    queue.assert_no_errors();

    // Each pod comes back with another address.
    kubernetes.recreate(&PODS);
    kubernetes.wait_until_healthy(3);
    queue.forgive_errors();

    // After a power failure, the first pod stays down.
    kubernetes.hold_down(&PODS, Outage::Container);
    kubernetes.recreate(&PODS);
    kubernetes.end_outages_of(&PODS[1..]);
    for other in &PODS[1..] {
        kubernetes.wait_for_pod(other, |pod| name(pod) == *other && is_ready(pod));
    }
    queue.forgive_errors();
    kubernetes.end_outages();
    kubernetes.wait_until_healthy(3);
    queue.finish();
}
