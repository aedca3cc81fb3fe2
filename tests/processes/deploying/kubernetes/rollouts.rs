//! New images and settings, also bad ones, and also while a pod is down.

use super::bed::images::{CRASHING, FIRST, SECOND};
use super::bed::{Kubernetes, Outage, PODS, image, restarts};
use super::release::Release;
use outboard_tests::wait_for;

#[test]
#[ignore = "needs outside programs"]
fn outside_a_rollout_restarts_one_pod_at_a_time_and_waits_for_a_pod_that_is_down() {
    let kubernetes = Kubernetes::start();
    let mut release = Release::installed(&kubernetes);
    let clients = release.clients();
    let mut queue = clients.start_queue();
    kubernetes.take_least_ready();

    release.values["image"] = SECOND.into();
    release.values["settings"]["redis-version"] = "7.0.99".into();
    let helm = release.begin();
    // The Job loses its own pod on the way.
    kubernetes.wait_for_pod("the first new pod", |pod| image(pod) == SECOND);
    kubernetes.kubectl("delete pods --selector=batch.kubernetes.io/job-name");
    release.finish(helm);
    assert!(kubernetes.pods().iter().all(|pod| image(pod) == SECOND));
    assert!(clients.redis("info server").contains("redis_version:7.0.99"));
    assert_eq!(kubernetes.take_least_ready(), 2);
    queue.assert_no_errors();

    // A rolling update would now delete outboard-2, and leave one pod of three.
    for (outage, next) in [(Outage::Container, FIRST), (Outage::Unnoticed, SECOND)] {
        kubernetes.hold_down(&["outboard-0"], outage);
        queue.forgive_errors();
        let before = kubernetes.incarnations();
        release.values["image"] = next.into();
        let mut helm = release.begin();
        if outage == Outage::Unnoticed {
            release.wait_for_status("the majority needs it");
            kubernetes.hold_down(&["outboard-0"], Outage::Machine);
        }
        release.wait_for_status("outboard-0 has not come back");
        // Clients may have tried the silent machine. Meanwhile, the Job looks at the pods again.
        queue.forgive_errors();
        assert!(helm.is_running(), "{outage:?}");
        assert!(kubernetes.restarted_since(&before).iter().all(|pod| pod == "outboard-0"), "{outage:?}");

        kubernetes.end_outages();
        release.finish(helm);
        assert!(kubernetes.pods().iter().all(|pod| image(pod) == next), "{outage:?}");
        assert_eq!(kubernetes.take_least_ready(), 2, "{outage:?}");
        queue.assert_no_errors();
    }
    queue.finish();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_bad_image_or_setting_stops_at_the_first_pod_and_the_next_release_repairs_it() {
    let kubernetes = Kubernetes::start();
    let mut release = Release::installed(&kubernetes);
    let mut queue = release.clients().start_queue();
    kubernetes.take_least_ready();
    let wait_for_crashes = || kubernetes.wait_for_pod("a pod that keeps failing", |pod| restarts(pod) >= 2);

    let before = kubernetes.incarnations();
    release.values["image"] = CRASHING.into();
    let helm = release.begin();
    let failing = wait_for_crashes();
    release.wait_for_status(&failing);
    assert_eq!(kubernetes.restarted_since(&before), [failing.as_str()]);
    release.roll_back(helm);
    release.values["image"] = FIRST.into();
    assert_eq!(kubernetes.restarted_since(&before), [failing]);
    assert!(kubernetes.pods().iter().all(|pod| image(pod) == FIRST));
    queue.assert_no_errors();

    // The pod that is down is the only one that tries the bad setting.
    kubernetes.hold_down(&[PODS[0]], Outage::Container);
    queue.forgive_errors();
    let before = kubernetes.incarnations();
    release.values["settings"]["memory"] = "1MiB".into();
    let helm = release.begin();
    wait_for("a new pod", || kubernetes.incarnations().get(PODS[0]).filter(|it| **it != before[PODS[0]]).map(drop));
    kubernetes.end_outages();
    assert_eq!(wait_for_crashes(), PODS[0]);
    kubernetes.wait_for_log(PODS[0], "512");
    assert_eq!(kubernetes.restarted_since(&before), [PODS[0]]);
    helm.interrupt();
    helm.finish().assert_exit(1);

    release.values["settings"]["memory"] = "2GiB".into();
    release.apply();
    assert_eq!(kubernetes.restarted_since(&before), PODS);
    assert_eq!(kubernetes.take_least_ready(), 2);
    queue.finish();
}
