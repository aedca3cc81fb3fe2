//! Installations with Helm, and from rendered templates.

use super::bed::images::{MISSING, SECOND};
use super::bed::{Kubernetes, PODS, image};
use super::release::Release;
use super::upgrading::protected_claims;
use crate::deploying::container::text;
use serde_json::json;
use std::collections::BTreeMap;

/// Returns the number of pods in each zone that has any, in ascending order.
pub(super) fn spread(kubernetes: &Kubernetes) -> Vec<usize> {
    let mut zones = BTreeMap::new();
    for pod in kubernetes.pods() {
        // The name of a machine begins with its zone.
        *zones.entry(text(&pod["spec"]["nodeName"])[..1].to_owned()).or_insert(0) += 1;
    }
    let mut counts = Vec::from_iter(zones.into_values());
    counts.sort_unstable();
    counts
}

fn secrets(kubernetes: &Kubernetes) -> [BTreeMap<String, String>; 3] {
    ["auth", "tls", "nodes"].map(|name| kubernetes.content(&format!("secrets/outboard-{name}")))
}

#[test]
#[ignore = "needs outside programs"]
fn outside_helm_installs_three_protected_nodes_in_three_zones_and_a_reinstallation_finds_their_data() {
    let kubernetes = Kubernetes::start();
    let mut release = Release::new(&kubernetes);
    release.values["networkPolicy"]["enabled"] = true.into();

    // The first attempt has a setting with which no node starts.
    release.values["settings"]["memory"] = "1MiB".into();
    let helm = release.begin();
    release.wait_for_status("CrashLoopBackOff");
    helm.interrupt();
    helm.finish().assert_exit(1);
    release.values["settings"] = json!({});
    let printed = release.apply().to_string();
    assert_eq!(spread(&kubernetes), [1, 1, 1]);
    let clients = release.clients();
    clients.assert_protected();
    clients.wait_for_sentinels(3);
    let queue = clients.start_queue();

    let generated = secrets(&kubernetes);
    let logs = ["outboard-apply", PODS[0], PODS[1]].map(|pod| kubernetes.last_log(pod)).concat() + &printed;
    for secret in [&clients.password, &generated[2]["join"], &generated[2]["admin"]] {
        assert!(secret.len() >= 32 && !logs.contains(secret), "{logs}");
    }
    for pod in PODS {
        kubernetes.exec(pod, "outboard status").ok();
        kubernetes.exec(pod, "test ! -e /var/run/secrets").ok();
    }
    let rights =
        |account: &str| kubernetes.kubectl(&format!("auth can-i --list --as=system:serviceaccount:shop:{account}"));
    assert_eq!(rights("outboard").text(), rights("default").text(), "the nodes have no rights of their own");
    let metrics = kubernetes.network().hub.sh("curl --noproxy '*' --silent outboard-1.outboard:9410/metrics");
    let budget = metrics.text().lines().find(|line| line.starts_with("outboard_memory_limit_bytes{part=\"all\""));
    assert!(budget.is_some_and(|line| line.ends_with(" 1073741824")), "{budget:?} is a quarter of the limit");

    let before = kubernetes.incarnations();
    let id = release.record("id");
    release.apply();
    assert_eq!(kubernetes.incarnations(), before);
    queue.finish();

    let done = clients.redis("scard done");
    release.uninstall();
    release.apply();
    assert_eq!(clients.redis("scard done"), done);
    assert_eq!(release.record("id"), id);
    assert_eq!(secrets(&kubernetes), generated);
}

#[test]
#[ignore = "needs outside programs"]
fn outside_rendered_templates_form_a_cluster_keep_its_secrets_and_repair_a_missing_image() {
    let kubernetes = Kubernetes::start();
    let mut release = Release::new(&kubernetes);
    assert_eq!(release.spawn("template").finish().ok().text(), release.spawn("template").finish().ok().text());
    release.apply_template();
    release.wait_for_jobs();
    assert_eq!(protected_claims(&kubernetes), PODS.map(|pod| format!("data-{pod}")));
    let queue = release.clients().start_queue();

    // Argo CD runs the Jobs again with each sync.
    let generated = secrets(&kubernetes);
    let before = kubernetes.incarnations();
    kubernetes.take_least_ready();
    kubernetes.kubectl("delete jobs --all");
    release.apply_template();
    release.wait_for_jobs();
    assert_eq!(secrets(&kubernetes), generated);
    assert_eq!(kubernetes.incarnations(), before);

    // The Job cannot start either, so the image reaches only a pod that is deleted anyway.
    release.values["image"] = MISSING.into();
    release.apply_template();
    kubernetes.recreate(&["outboard-1"]);
    kubernetes.wait_for_log("outboard-1", "ImagePullBackOff");
    queue.assert_no_errors();
    assert_eq!(kubernetes.restarted_since(&before), ["outboard-1"]);

    kubernetes.kubectl("delete jobs --all");
    release.values["image"] = SECOND.into();
    release.apply_template();
    release.wait_for_jobs();
    assert!(kubernetes.pods().iter().all(|pod| image(pod) == SECOND));
    assert_eq!(kubernetes.take_least_ready(), 2);
    assert_eq!(secrets(&kubernetes), generated);
    queue.finish();
}
