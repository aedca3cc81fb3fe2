//! The move from `kubernetes-up` to the chart, as `from-kubernetes-up.yaml` describes it.

use super::bed::images::{FIRST, SECOND};
use super::bed::{Kubernetes, PODS, image};
use super::release::Release;
use super::script::{clients, up};
use crate::deploying::packaging;

#[test]
#[ignore = "needs outside programs"]
fn outside_the_chart_takes_over_a_cluster_of_kubernetes_up_while_it_serves() {
    let kubernetes = Kubernetes::start();
    up(&kubernetes, FIRST).finish().ok();
    let mut queue = clients(&kubernetes).start_queue();
    let mut release = Release::new(&kubernetes);
    let id = release.record("id");
    kubernetes.take_least_ready();

    kubernetes.kubectl("delete statefulset outboard --cascade=orphan");
    release.values["image"] = SECOND.into();
    let values = packaging("chart/from-kubernetes-up.yaml");
    release.finish(release.spawn(&format!("install --take-ownership --values {}", values.display())));
    assert!(kubernetes.pods().iter().all(|pod| image(pod) == SECOND));
    assert_eq!(kubernetes.take_least_ready(), 2);
    assert_eq!(release.record("id"), id);
    clients(&kubernetes).assert_protected();
    queue.assert_no_errors();

    // The script is neither needed nor able to undo the move.
    up(&kubernetes, FIRST).finish().assert_exit(1).assert_stderr(["helm upgrade"]);
    kubernetes.lose_volumes(&[PODS[0]]);
    kubernetes.wait_until_healthy(3);
    queue.forgive_errors();
    release.finish(release.spawn(&format!("upgrade --values {}", values.display())));
    queue.finish();
}
