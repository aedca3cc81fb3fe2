//! The commands, variables, volumes and health checks of `compose.yaml`.

use super::container::{self, Container, entrypoint, items, text, volume, words, yaml};
use super::network::{Network, wait_for_log};
use super::packaging;
use outboard_tests::{Running, wait_for};
use serde_json::Value;

struct Service<'a> {
    container: Container,
    definition: &'a Value,
}

impl<'a> Service<'a> {
    fn create(network: &Network, definition: &'a Value) -> Service<'a> {
        // A new volume takes its owner and its mode from the directory of the image.
        let mounts = items(&definition["volumes"]).map(|mount| text(mount).split_once(':').expect("NAME:PATH"));
        let mounts: Vec<_> =
            mounts.map(|(name, path)| (volume(network, name, &container::user(), "700"), path)).collect();
        let variables = definition["environment"].as_object().into_iter().flatten();
        let variables = variables.map(|(name, value)| format!("{name}={}", text(value))).collect();
        Service { container: Container::create(network, &mounts, variables), definition }
    }

    fn start(&self) -> Running {
        let program = self.definition.get("entrypoint").map_or_else(entrypoint, words);
        self.container.spawn([program, words(&self.definition["command"])].concat())
    }

    fn is_healthy(&self) -> bool {
        let test = words(&self.definition["healthcheck"]["test"]);
        assert_eq!(test[0], "CMD");
        self.container.spawn(&test[1..]).finish().code == Some(0)
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_compose_gives_three_nodes_with_a_password_that_are_healthy_only_with_a_leader() {
    let network = container::network(&["redis-cli"]);
    let file = yaml(&packaging("compose.yaml")).remove(0);
    assert!(!file.to_string().contains('$'), "Compose would replace a variable, which this test does not");
    let init = Service::create(&network, &file["services"]["init"]);
    init.start().finish().ok();
    let names = ["n1", "n2", "n3"];
    let nodes = names.map(|name| Service::create(&network, &file["services"][name]));
    network.set_names(names.iter().zip(&nodes).map(|(name, node)| format!("{} {name}", node.container.machine.ipv4())));

    let mut first = nodes[0].start();
    wait_for_log(&mut first, "status page");
    assert!(!nodes[0].is_healthy(), "one node of three has no leader");
    let others = [nodes[1].start(), nodes[2].start()];
    wait_for("healthy nodes", || nodes.iter().all(Service::is_healthy).then_some(()));

    let password = || nodes[0].container.exec("cat /data/redis/password").ok().text().to_owned();
    let login = format!("REDISCLI_AUTH={}", password());
    assert!(password().len() >= 32);
    let redis = |login: &str, line: &str| network.hub.sh(&format!("{login} redis-cli {line}")).text().to_owned();
    for (count, (name, node)) in (1..).zip(names.iter().zip(&nodes)) {
        let ports = words(&node.definition["ports"]);
        assert!(ports.iter().all(|port| port.starts_with("127.0.0.1:")), "other machines reach {ports:?}");
        assert!(redis("", &format!("-h {name} incr visits")).starts_with("NOAUTH"));
        assert_eq!(redis(&login, &format!("-h {name} incr visits")), count.to_string());
    }

    // Where a client on the host, or in another container, arrives if it connects to `HOST:PORT`.
    let from_host = |address: &str| {
        names.iter().zip(&nodes).find_map(|(name, node)| {
            let ports = words(&node.definition["ports"]);
            ports.iter().find_map(|port| Some(format!("-h {name} -p {}", port.strip_prefix(&format!("{address}:"))?)))
        })
    };
    let from_container = |address: &str| {
        let (host, port) = address.split_once(':')?;
        names.contains(&host).then(|| format!("-h {host} -p {port}"))
    };
    let check = |sentinel: &str, route: &dyn Fn(&str) -> Option<String>| {
        let ask = |address: &str, line: &str| {
            let arrival = route(address).unwrap_or_else(|| panic!("a client of {sentinel} cannot reach {address}"));
            redis(&login, &format!("{arrival} {line}"))
        };
        let master = wait_for("a master", || {
            let named = ask(sentinel, "sentinel get-master-addr-by-name mymaster");
            named.split_once('\n').map(|(host, port)| format!("{host}:{port}"))
        });
        assert_eq!(ask(&master, "get visits"), "3");
        let others = wait_for("the other Sentinels", || {
            let listed = ask(sentinel, "sentinel sentinels mymaster");
            let lines: Vec<&str> = listed.lines().collect();
            let others = lines.windows(4).filter(|it| it[0] == "ip").map(|it| format!("{}:{}", it[1], it[3]));
            Some(others.collect::<Vec<_>>()).filter(|others| others.len() == 2)
        });
        let role = |address: &str| ask(address, "role").lines().next().map(str::to_owned);
        others.iter().for_each(|other| assert_eq!(role(other), role(sentinel), "{other}"));
    };
    check("127.0.0.1:6381", &from_host);
    check("127.0.0.1:26382", &from_host);
    check("n2:6379", &from_container);
    check("n3:26379", &from_container);

    // A second `up` runs `init` again.
    init.start().finish().ok();
    assert!(login.ends_with(&password()));
    assert_eq!(nodes[0].container.exec("outboard get visits").ok().text(), "3");

    // A node that has lost its directory founds no cluster, but replaces its old member.
    let [second, third] = others;
    drop(third);
    std::fs::remove_dir_all(network.path("data/cluster/n3")).expect("the directory exists");
    let third = nodes[2].start();
    wait_for("the new node", || nodes[2].is_healthy().then_some(()));
    assert_eq!(redis(&login, "-h n3 get visits"), "3");

    drop([second, third]);
    wait_for("the last node to be unhealthy", || (!nodes[0].is_healthy()).then_some(()));
    drop(first);
    std::fs::remove_dir_all(network.path("data/cluster")).expect("the directory exists");
    init.start().finish().assert_exit(6).assert_stderr(["a cluster has run here"]);
}
