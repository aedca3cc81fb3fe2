//! Lost volumes. `archives.rs` loses all of them.

use super::bed::{Kubernetes, Outage, PODS};
use super::release::Release;

/// Returns the value that a message advises to set, such as `c-1/1` for `recover=c-1/1`.
pub(super) fn advised(message: &str, name: &str) -> String {
    let (_, rest) = message.split_once(&format!("{name}=")).unwrap_or_else(|| panic!("no {name} in {message}"));
    rest.chars().take_while(|letter| letter.is_ascii_alphanumeric() || "-/".contains(*letter)).collect()
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_pod_replaces_its_lost_volume_and_a_lost_majority_waits_for_the_value_that_recovers_it() {
    let kubernetes = Kubernetes::start();
    let mut release = Release::installed(&kubernetes);
    let clients = release.clients();
    let mut queue = clients.start_queue();
    let id = release.record("id");

    // The first pod has founded the cluster, and leads it.
    for pod in [PODS[0], PODS[2]] {
        assert_eq!(clients.redis(&format!("set before {pod}")), "OK");
        kubernetes.take_least_ready();
        kubernetes.lose_volumes(&[pod]);
        kubernetes.wait_for_log(pod, "enrolled in the cluster through");
        kubernetes.wait_until_healthy(3);
        assert_eq!(kubernetes.take_least_ready(), 2);
        let local = kubernetes.exec(pod, "outboard get before -e 127.0.0.1:4410 --consistency follower");
        assert_eq!(local.ok().text(), pod);
        queue.forgive_errors();
    }

    // While another pod is down, a pod with an empty volume must not complete the majority.
    kubernetes.hold_down(&[PODS[2]], Outage::Container);
    kubernetes.lose_volumes(&[PODS[1]]);
    kubernetes.wait_for_log(PODS[1], "has no leader");
    kubernetes.end_outages();
    kubernetes.wait_until_healthy(3);
    queue.forgive_errors();

    // Only the leader is sure to have every acknowledged job. The second loss needs another value.
    for _ in 0..2 {
        let survivor = kubernetes.leader(PODS[0]);
        let lost = Vec::from_iter(PODS.into_iter().filter(|pod| *pod != survivor));
        kubernetes.lose_volumes(&lost);
        let loss = advised(&kubernetes.wait_for_log(lost[0], "has lost its majority"), "recover");
        assert!(loss.starts_with(&id) && release.values["recover"] != loss, "{loss}");
        let refusal = release.refusal();
        assert!(refusal.contains("has lost its majority") && advised(&refusal, "recover") == loss, "{refusal}");

        release.values["recover"] = loss.into();
        release.apply();
        assert_eq!(release.record("id"), id);
        queue.forgive_errors();
    }

    let before = kubernetes.incarnations();
    release.apply();
    assert_eq!(kubernetes.incarnations(), before, "the value can stay");
    queue.finish();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_five_nodes_replace_two_lost_volumes_and_recover_from_the_best_of_two_survivors() {
    let kubernetes = Kubernetes::start();
    let mut release = Release::new(&kubernetes);
    release.values["replicas"] = 5.into();
    release.apply();
    let mut queue = release.clients().start_queue();
    kubernetes.lose_volumes(&["outboard-0", "outboard-3"]);
    kubernetes.wait_until_healthy(5);

    // The first survivor lacks the last jobs.
    kubernetes.hold_down(&["outboard-0"], Outage::Container);
    queue.forgive_errors();
    let leader = kubernetes.leader("outboard-1");
    let mut lost = vec!["outboard-1", "outboard-2", "outboard-3", "outboard-4"];
    lost.retain(|pod| *pod != leader);
    kubernetes.lose_volumes(&lost);
    kubernetes.end_outages();
    release.values["recover"] = advised(&release.refusal(), "recover").into();
    release.apply();
    queue.forgive_errors();
    queue.finish();
}
