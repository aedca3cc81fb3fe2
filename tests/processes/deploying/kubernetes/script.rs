//! `kubernetes-up` and `kubernetes.yaml`.

use super::bed::api::name;
use super::bed::images::{CRASHING, FIRST, SECOND};
use super::bed::{Kubernetes, Outage, PODS, image, is_ready};
use super::clients::Clients;
use crate::deploying::network::Network;
use crate::deploying::{packaging, read, utf8, write};
use outboard_tests::{Running, wait_for};

pub(super) fn up(kubernetes: &Kubernetes, image: &str) -> Running {
    kubernetes.spawn_script(&[utf8(&packaging("kubernetes-up")), image])
}

pub(super) fn clients(kubernetes: &Kubernetes) -> Clients<'_> {
    Clients::new(kubernetes, "outboard-redis", "outboard-redis")
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_cluster_of_kubernetes_up_serves_redis_and_survives_new_pods_and_lost_volumes() {
    let kubernetes = Kubernetes::start();
    let printed = up(&kubernetes, FIRST).finish().ok().to_string();
    kubernetes.wait_until_healthy(3);
    let clients = clients(&kubernetes);
    assert!(clients.password.len() >= 32 && !printed.contains(&clients.password), "{printed}");
    assert!(!printed.contains("obt1_"), "{printed}");
    clients.assert_protected();
    clients.wait_for_sentinels(3);
    let mut queue = clients.start_queue();

    // All pods come back with other addresses.
    kubernetes.recreate(&PODS);
    kubernetes.wait_until_healthy(3);

    kubernetes.lose_volumes(&["outboard-0"]);
    kubernetes.wait_for_log("outboard-0", "waiting for kubernetes-up");
    assert!(up(&kubernetes, FIRST).finish().ok().text().contains("outboard-0 has lost its volume"));
    kubernetes.wait_until_healthy(3);
    assert_eq!(kubernetes.content("secrets/outboard-redis")["password"], clients.password);
    queue.forgive_errors();
    queue.finish();
    let local = kubernetes.exec("outboard-0", "outboard call scard done -e 127.0.0.1:4410 --consistency follower");
    assert_eq!(local.ok().text(), clients.redis("scard done"));

    // The loss of all volumes leads to no empty cluster with the same password.
    kubernetes.lose_volumes(&PODS);
    let refused = up(&kubernetes, FIRST).finish();
    refused.assert_exit(1).assert_stderr(["all volumes are empty", "delete configmap outboard-cluster"]);
    kubernetes.exec("outboard-0", "test ! -e /data/node").ok();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_kubernetes_up_replaces_only_pods_that_the_majority_does_not_need() {
    let kubernetes = Kubernetes::start();
    // Earlier releases left the strategy to Kubernetes.
    let manifest = read(packaging("kubernetes.yaml")).replace("image: outboard\n", &format!("image: {FIRST}\n"));
    let earlier: Vec<_> = manifest.lines().filter(|line| !line.contains("updateStrategy")).collect();
    let folder = kubernetes.network().hub.home();
    write(folder.join("kubernetes.yaml"), &earlier.join("\n"));
    write(folder.join("kubernetes-up"), &read(packaging("kubernetes-up")));
    kubernetes.spawn_script(&[utf8(&folder.join("kubernetes-up")), FIRST]).finish().ok();
    let strategy = kubernetes.kubectl("get statefulset outboard -o jsonpath={.spec.updateStrategy.type}");
    assert_eq!(strategy.text(), "RollingUpdate");
    let mut queue = clients(&kubernetes).start_queue();

    // A rolling update would now delete outboard-2.
    kubernetes.hold_down(&["outboard-0"], Outage::Container);
    queue.forgive_errors();
    kubernetes.take_least_ready();
    let before = kubernetes.incarnations();
    let script = up(&kubernetes, SECOND);
    kubernetes.wait_for_pod("a new outboard-0", |pod| name(pod) == "outboard-0" && image(pod) == SECOND);
    queue.wait_for_more(60);
    assert_eq!(kubernetes.restarted_since(&before), ["outboard-0"]);
    kubernetes.end_outages();
    script.finish().ok();
    assert!(kubernetes.pods().iter().all(|pod| image(pod) == SECOND));

    let before = kubernetes.incarnations();
    up(&kubernetes, CRASHING).finish().assert_exit(1).assert_stderr(["outboard-2 keeps failing"]);
    assert_eq!(kubernetes.restarted_since(&before), ["outboard-2"]);
    up(&kubernetes, SECOND).finish().ok();
    kubernetes.wait_until_healthy(3);
    assert_eq!(kubernetes.restarted_since(&before), ["outboard-2"]);
    assert_eq!(kubernetes.take_least_ready(), 2);
    queue.assert_no_errors();

    // The machine of outboard-0 fails while outboard-2 is replaced, and Kubernetes does not notice.
    let script = up(&kubernetes, FIRST);
    wait_for("the rollout", || script.stdout_text().contains("replacing outboard-2").then_some(()));
    kubernetes.hold_down(&["outboard-2"], Outage::Container);
    kubernetes.hold_down(&["outboard-0"], Outage::Unnoticed);
    kubernetes.wait_for_pod("the end of the majority", |pod| name(pod) == "outboard-1" && !is_ready(pod));
    kubernetes.end_outages_of(&["outboard-2"]);
    kubernetes.wait_for_pod("the new pod", |pod| image(pod) == FIRST && is_ready(pod));
    queue.forgive_errors();
    queue.wait_for_more(60);
    assert_eq!(kubernetes.restarted_since(&before), ["outboard-2"]);
    kubernetes.end_outages();
    script.finish().ok();
    queue.forgive_errors();
    queue.finish();
}

#[test]
#[ignore = "needs outside programs"]
fn outside_kubernetes_up_waits_beyond_its_timeout_only_while_a_node_catches_up() {
    let network = Network::create(&[]);
    // Three nodes exist, and one is not ready until the script has asked why.
    let kubectl = r#"#!/bin/sh
        case "$*" in
        *"outboard/release"*) ;;
        *"get statefulset"*) echo 3 ;;
        *"get pods"*)
            [ -e asked ] && ready=True || ready=False
            printf 'outboard-%s,3,true,%s,0,\n' 0 True 1 $ready 2 True ;;
        *"member list"*) touch asked; printf 'NODE ROLE ADDRESS REACHABLE LAG\noutboard-1 %s\n' "$MEMBER" ;;
        *"outboard status"*) echo "$FAULT" ;;
        *) echo node ;;
        esac"#;
    write(network.hub.home().join("kubectl"), kubectl);
    // An hour passes between any two looks at the clock.
    write(network.hub.home().join("date"), "#!/bin/sh\necho >>hours; echo $(($(wc -l <hours) * 3600))");
    for (member, fault, code) in [
        ("joining a:1 yes 9", "catching up: 18 of 30 GiB", 0),
        ("voter a:1 yes 900000", r#""cause": "behind""#, 0),
        ("joining a:1 yes 9", "cannot catch up: the snapshot needs 9 MiB more free space", 1),
        ("voter a:1 yes 900000", r#""cause": "disk_full""#, 1),
        ("joining a:1 no 9", "", 1),
        ("voter a:1 yes 0", "", 1),
    ] {
        let script = "rm -f asked; chmod +x kubectl date; PATH=\"$PWD:$PATH\" MEMBER=$0 FAULT=$1 exec \"$2\" image";
        network
            .hub
            .spawn(["sh", "-ec", script, member, fault, utf8(&packaging("kubernetes-up"))])
            .finish()
            .assert_exit(code);
    }
}
