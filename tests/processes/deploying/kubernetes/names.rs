//! DNS that lags or fails, and addresses that other pods have had before.

use super::bed::images::SECOND;
use super::bed::{Answers, Kubernetes, Outage, PODS, image, is_ready};
use super::release::Release;
use crate::deploying::container::text;
use crate::deploying::network::wait_for_log;
use outboard_tests::wait_for;
use std::time::Duration;

#[test]
#[ignore = "needs outside programs"]
#[allow(clippy::print_stdout, reason = "the test reports what it has measured")]
fn outside_a_rollout_pauses_no_write_while_dns_has_the_old_addresses() {
    let kubernetes = Kubernetes::start();
    let mut release = Release::installed(&kubernetes);
    let queue = release.clients().start_queue();

    // No answer expires, so the outcome does not depend on the speed of this machine.
    kubernetes.set_dns(Answers::CachedFor(Duration::MAX));
    for pod in PODS {
        kubernetes.exec(PODS[0], &format!("getent ahostsv4 {pod}.outboard.shop.svc")).ok();
    }
    release.values["image"] = SECOND.into();
    let helm = release.begin();

    // Only the last old pod can tell the two new ones of each other.
    for count in 1..=PODS.len() {
        let updated = || kubernetes.pods().iter().filter(|pod| image(pod) == SECOND).count();
        wait_for(&format!("{count} new pods"), || (updated() >= count).then_some(()));
    }
    queue.assert_no_errors();
    assert_eq!(kubernetes.pods().iter().filter(|pod| is_ready(pod)).count(), 2, "the last pod needs DNS");

    kubernetes.set_dns(Answers::USUAL);
    release.finish(helm);
    let pause = queue.longest_pause();
    println!("the longest pause of a write: {pause:?}");
    assert!(pause < Some(Duration::from_secs(10)));
    queue.finish();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_cluster_shrinks_safely_while_dns_fails_and_not_at_all_while_its_members_are_unknown() {
    let kubernetes = Kubernetes::start();
    let mut release = Release::new(&kubernetes);
    release.values["replicas"] = 5.into();
    release.apply();
    let mut queue = release.clients().start_queue();

    // The pods that go are the majority.
    kubernetes.set_dns(Answers::Failing);
    release.values["replicas"] = 2.into();
    let helm = release.begin();
    wait_for("fewer pods", || (kubernetes.pods().len() == 2).then_some(()));
    queue.assert_no_errors();
    kubernetes.set_dns(Answers::USUAL);
    release.finish(helm);

    // Pods without addresses have no names, but they have data.
    kubernetes.hold_down(&PODS[..2], Outage::Container);
    kubernetes.recreate(&PODS[..2]);
    release.values["replicas"] = 1.into();
    assert!(release.failure().contains("outboard-shrink"));
    release.wait_for_status("its members are unknown");
    assert_eq!(kubernetes.pods().len(), 2);

    kubernetes.end_outages();
    kubernetes.wait_until_healthy(2);
    queue.forgive_errors();
    kubernetes.set_dns(Answers::Empty);
    let helm = release.begin();
    wait_for("one pod", || (kubernetes.pods().len() == 1).then_some(()));
    queue.assert_no_errors();
    kubernetes.set_dns(Answers::USUAL);
    release.finish(helm);
    queue.finish();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_new_release_runs_at_an_address_that_another_cluster_still_dials() {
    let kubernetes = Kubernetes::start();
    let mut release = Release::new(&kubernetes);
    // In a larger release, the first node is alone only for a moment, which a call may miss.
    release.values["replicas"] = 1.into();
    release.apply();

    let hub = &kubernetes.network().hub;
    let first = kubernetes.pod(PODS[0]);
    let nodes = format!("n1={}:4410,n2={}:4410", hub.ipv4(), text(&first["status"]["podIP"]));
    hub.outboard(&format!("cluster init --nodes {nodes} --out other")).finish().ok();
    let mut other = hub.outboard("start --data-dir other/n1");
    wait_for_log(&mut other, "listens on");

    kubernetes.wait_for_log(PODS[0], "another cluster calls this address");
    release.values["replicas"] = 3.into();
    release.apply();
    release.clients().start_queue().finish();
}
