//! Kubernetes clusters that lack a storage class or machines.

use super::bed::Kubernetes;
use super::release::Release;
use serde_json::Value;

/// Leaves one machine for new pods.
pub(super) fn keep_one_machine(kubernetes: &Kubernetes) {
    kubernetes.kubectl("cordon a2 b1 b2 c1 c2");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_job_says_that_a_storage_class_or_machines_are_missing_and_its_advice_works() {
    let kubernetes = Kubernetes::start();
    let set_default_class = |is_default: bool| {
        let annotation = format!("storageclass.kubernetes.io/is-default-class={is_default}");
        kubernetes.kubectl(&format!("annotate --overwrite storageclass zonal {annotation}"));
    };
    set_default_class(false);
    keep_one_machine(&kubernetes);
    let mut release = Release::new(&kubernetes);
    let helm = release.spawn("install");
    release.wait_for_status("there is no default class");

    set_default_class(true);
    release.wait_for_status("add machines, or set spread.hosts=preferred");
    let is_scheduled = |pod: &Value| pod["spec"]["nodeName"].is_string();
    kubernetes.wait_for_pod("a pod with a machine", is_scheduled);
    assert_eq!(kubernetes.pods().into_iter().filter(is_scheduled).count(), 1);
    helm.interrupt();
    helm.finish().assert_exit(1);

    // No cluster has run, so the pods without a machine hold up no smaller release.
    release.values["replicas"] = 1.into();
    release.finish(release.spawn("upgrade"));

    // The running pod, which still has the strict rule, must not keep the others out.
    release.values["replicas"] = 3.into();
    let helm = release.spawn("upgrade");
    release.wait_for_status("add machines, or set spread.hosts=preferred");
    helm.interrupt();
    helm.finish().assert_exit(1);
    release.values["spread"]["hosts"] = "preferred".into();
    release.finish(release.spawn("upgrade"));
}
