//! Changes of `replicas`.

use super::bed::{Kubernetes, PODS};
use super::installing::spread;
use super::release::Release;
use outboard_tests::wait_for;

#[test]
#[ignore = "needs outside programs"]
fn outside_members_join_and_leave_in_step_with_the_replicas() {
    let kubernetes = Kubernetes::start();
    let mut release = Release::installed(&kubernetes);
    let queue = release.clients().start_queue();
    let before = kubernetes.incarnations();
    kubernetes.take_least_ready();

    // The claims stay, so the pods that return find the data of removed members.
    for replicas in [5, 3, 5, 3] {
        release.values["replicas"] = replicas.into();
        release.apply();
        assert_eq!(spread(&kubernetes).len(), 3);
        assert_eq!(kubernetes.restarted_since(&before), [""; 0]);
        queue.assert_no_errors();
        // A release that shrinks the cluster must remove the leader. A transfer fails while its
        // target lags.
        let transfer = format!("outboard leader transfer outboard-{}", replicas - 1);
        wait_for("the last pod to lead", || kubernetes.exec(PODS[0], &transfer).code.filter(|code| *code == 0));
    }
    assert_eq!(kubernetes.take_least_ready(), 3);

    // The pods that go are the majority.
    release.values["replicas"] = 1.into();
    release.apply();
    assert_eq!(kubernetes.restarted_since(&before), PODS[1..]);
    queue.assert_no_errors();

    release.values["replicas"] = 3.into();
    release.finish(kubernetes.program("helm").spawn(["rollback", "outboard"]));
    queue.finish();
}
