//! The death of a leader on a network where, unlike on loopback, Linux limits ICMP errors.

use super::network::{Network, wait_for_log};
use super::utf8;
use outboard_tests::wait_for;

#[test]
#[ignore = "needs outside programs"]
fn outside_busy_followers_learn_that_the_process_of_their_leader_has_ended() {
    let network = Network::create(&["redis-cli", "redis-benchmark"]);
    let machines = [(); 3].map(|()| network.machine());
    assert_eq!(machines[0].sh("cat /proc/sys/net/ipv4/icmp_ratelimit").text(), "1000", "the default of Linux");
    let out = network.path("cluster");
    let out = utf8(&out);
    let members = [0, 1, 2].map(|n| format!("n{n}={}:4410", machines[n].ipv4())).join(",");
    network.hub.outboard(&format!("cluster init --nodes {members} --out {out}")).finish().ok();
    let [leader, mut followers @ ..] = [0, 1, 2].map(|n| {
        let mut node = machines[n].outboard(&format!("start --data-dir {out}/n{n} --redis 127.0.0.1:6379"));
        wait_for_log(&mut node, "listens on");
        node
    });
    let context = format!("{out}/admin.toml");
    network.hub.wait_for_voters(&context, 3);
    // A transfer fails while its target lags.
    let transfer = || network.hub.outboard(&format!("-c {context} leader transfer n0 --timeout 10s")).finish();
    let make_leader = || wait_for("n0 to lead", || (transfer().code == Some(0)).then_some(()));
    make_leader();

    // Each follower forwards writes, so that its QUIC packets use up the errors.
    let _load = [1, 2].map(|n| machines[n].spawn(["redis-benchmark", "-q", "-l", "incr", &format!("load-{n}")]));
    for n in [1, 2] {
        let writes = || machines[n].sh(&format!("redis-cli get load-{n}")).text().parse::<u64>().ok();
        wait_for("the load", || writes().filter(|count| *count > 500));
    }
    // On a busy machine, the load may have caused an election.
    make_leader();
    drop(leader);
    assert_eq!(machines[1].sh("redis-cli incr after").text(), "1");
    // A follower asks only until its election timeout, so this line shows that it has not waited.
    for follower in &mut followers {
        wait_for_log(follower, "its machine reports that its port is closed");
    }
}
