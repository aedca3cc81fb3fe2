//! `kubernetes-up` and `kubernetes.yaml`. The file `kubectl` beside this one replaces that program,
//! and [`Kubernetes`] runs the pods: their commands, variables, volumes, names and probes.

use super::container::{self, Container, items, text, volume, words, yaml};
use super::network::{Network, voters, wait_for_log};
use super::{packaging, read, utf8, write};
use outboard_tests::{CommandResult, Running, root, wait_for};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;

const NAMESPACE: &str = "shop";

struct Pod {
    process: Running,
    container: Container,
    is_ready: bool,
}

struct Kubernetes {
    pods: BTreeMap<String, Pod>,
    /// The objects that were applied.
    objects: Vec<Value>,
    network: Network,
}

impl Kubernetes {
    /// Runs `kubernetes-up`.
    fn up(&mut self) -> CommandResult {
        let kubectl = root().join("tests/processes/deploying");
        let script = "PATH=\"$0:$PATH\" STATE=\"$1\" exec \"$2\" registry.example/outboard:1";
        let (state, up) = (self.network.path(""), packaging("kubernetes-up"));
        let mut running = self.network.hub.spawn(["sh", "-c", script, utf8(&kubectl), utf8(&state), utf8(&up)]);
        wait_for("kubernetes-up", || {
            self.reconcile();
            (!running.is_running()).then_some(())
        });
        running.finish()
    }

    fn set(&self) -> &Value {
        &self.objects.iter().find(|object| object["kind"] == "StatefulSet").expect("there is a StatefulSet")["spec"]
    }

    /// Creates the missing pods, probes all of them, and publishes their names.
    fn reconcile(&mut self) {
        if std::fs::rename(self.network.path("applied"), self.network.path("manifest")).is_ok() {
            self.objects = yaml(&self.network.path("manifest"));
            write(self.network.path("scale"), &self.set()["replicas"].to_string());
            std::fs::rename(self.network.path("scale"), self.network.path("replicas")).expect("it can be renamed");
        }
        if self.objects.is_empty() {
            return;
        }
        let set = self.set().clone();
        let replicas = set["replicas"].as_u64().expect("a number");
        for name in (0..replicas).map(|number| format!("outboard-{number}")) {
            if !self.pods.contains_key(&name) {
                self.pods.insert(name.clone(), self.create_pod(&name));
            }
            let is_ready = self.probe(&name, "readinessProbe");
            let pod = self.pods.get_mut(&name).expect("it exists");
            pod.is_ready = is_ready;
            assert!(pod.process.is_running(), "{name} has ended: {}", pod.process.stderr_text());
            if !is_ready && set["podManagementPolicy"] != "Parallel" {
                break;
            }
        }
        self.network.set_names(self.names());
        if self.pods.values().filter(|pod| pod.is_ready).count() as u64 == replicas {
            write(self.network.path("ready"), "");
        }
    }

    /// The names of the services, and of the pods of a headless one.
    fn names(&self) -> Vec<String> {
        let mut names = Vec::new();
        for service in self.objects.iter().filter(|object| object["kind"] == "Service") {
            let (name, spec) = (text(&service["metadata"]["name"]), &service["spec"]);
            for (pod, Pod { container, is_ready, .. }) in &self.pods {
                let host = if spec["clusterIP"] == "None" { format!("{pod}.{name}") } else { name.to_owned() };
                if *is_ready || spec["publishNotReadyAddresses"] == true {
                    names.push(format!("{} {host} {host}.{NAMESPACE}.svc", container.machine.ipv4()));
                }
            }
        }
        names
    }

    fn create_pod(&self, name: &str) -> Pod {
        let pod = &self.set()["template"]["spec"];
        let spec = &pod["containers"][0];
        assert_eq!(spec["image"], "registry.example/outboard:1");
        let mut variables: Vec<(&str, String)> = Vec::new();
        let expand = |text: &str, variables: &[(&str, String)]| {
            variables.iter().fold(text.to_owned(), |text, (name, value)| text.replace(&format!("$({name})"), value))
        };
        for variable in items(&spec["env"]) {
            let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
                Some("metadata.name") => name.to_owned(),
                Some("metadata.namespace") => NAMESPACE.to_owned(),
                _ => expand(text(&variable["value"]), &variables),
            };
            variables.push((text(&variable["name"]), value));
        }
        let mounts = items(&spec["volumeMounts"]);
        let mounts: Vec<_> = mounts.map(|it| (self.volume(name, text(&it["name"])), text(&it["mountPath"]))).collect();
        let environment = variables.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let container = Container::create(&self.network, &mounts, environment);
        let enter = [container.machine.prefix(), container.prefix()].concat().join("' '");
        write(self.network.path("exec"), &format!("exec '{enter}' \"$@\""));
        std::fs::rename(self.network.path("exec"), self.network.path(&format!("exec-{name}"))).expect("it is renamed");
        let command = [words(&spec["command"]), words(&spec["args"])].concat();
        let process = container.spawn(command.iter().map(|word| expand(word, &variables)));
        Pod { process, container, is_ready: false }
    }

    /// Volumes belong to root and to the pod's `fsGroup`.
    fn volume(&self, pod: &str, name: &str) -> PathBuf {
        let spec = &self.set()["template"]["spec"];
        let owner = format!("0:{}", spec["securityContext"]["fsGroup"]);
        let Some(source) = items(&spec["volumes"]).find(|volume| volume["name"] == name) else {
            assert!(items(&self.set()["volumeClaimTemplates"]).any(|claim| claim["metadata"]["name"] == name));
            let path = volume(&self.network, &format!("{name}-{pod}"), &owner, "2775");
            volume(&self.network, &format!("{name}-{pod}/lost+found"), &owner, "2770");
            return path;
        };
        let Some(secret) = source.get("secret") else {
            let folder = format!("{name}-{pod}");
            // The folder exists only if the pod has run before.
            std::fs::remove_dir_all(self.network.path(&folder)).ok();
            return volume(&self.network, &folder, &owner, "2777");
        };
        let path = self.network.path(&format!("secret-{}", text(&secret["secretName"])));
        let mode = secret["defaultMode"].as_u64().expect("a mode");
        self.network.hub.sh(&format!("cd '{}'; chown -R {owner} .; chmod 755 .; chmod {mode:o} *", path.display()));
        path
    }

    fn probe(&self, pod: &str, kind: &str) -> bool {
        let spec = &self.set()["template"]["spec"]["containers"][0];
        let get = &spec[kind]["httpGet"];
        let port = items(&spec["ports"]).find(|port| port["name"] == get["port"]).expect("the port has a name");
        let host = self.pods[pod].container.machine.ipv4();
        let url = format!("http://{host}:{}{}", port["containerPort"], text(&get["path"]));
        self.network.hub.spawn(["curl", "--noproxy", "*", "-sf", "-m", "5", &url]).finish().code == Some(0)
    }

    fn delete_pod(&mut self, name: &str) {
        self.pods.remove(name).expect("the pod exists");
        // The file may not exist.
        std::fs::remove_file(self.network.path("ready")).ok();
    }

    /// Waits until all pods are ready, and `kubectl exec` in each finds three voters.
    fn wait_until_healthy(&mut self) {
        wait_for("three ready voters", || {
            self.reconcile();
            let has_voters = |pod: &Pod| voters(&pod.container.exec("outboard status -o json --timeout 2s")) == 3;
            (self.network.path("ready").exists() && self.pods.values().all(has_voters)).then_some(())
        });
    }

    /// Runs redis-cli as an application would, with the service and the secret.
    fn redis(&self, line: &str) -> String {
        let secret = self.network.path("secret-outboard-redis");
        let cli = "REDISCLI_AUTH=$(cat password) redis-cli --tls --cacert ca.crt -h outboard-redis";
        self.network.hub.sh(&format!("cd '{}'; {cli} {line}", secret.display())).text().to_owned()
    }
}

#[test]
#[ignore = "needs outside programs"]
fn outside_a_cluster_in_kubernetes_serves_redis_and_survives_new_pods_and_lost_volumes() {
    let network = container::network(&["curl", "redis-cli"]);
    let mut cluster = Kubernetes { pods: BTreeMap::new(), objects: Vec::new(), network };
    let printed = cluster.up().ok().to_string();
    cluster.wait_until_healthy();
    for kind in ["startupProbe", "livenessProbe"] {
        assert!(cluster.pods.keys().all(|pod| cluster.probe(pod, kind)), "{kind}");
    }
    assert_eq!(cluster.redis("incr visits"), "1");

    let secret = cluster.network.path("secret-outboard-redis");
    let password = read(secret.join("password"));
    assert!(password.len() >= 32 && !printed.contains(&password) && !printed.contains("obt1_"), "{printed}");
    let in_secret = |line: &str| cluster.network.hub.sh(&format!("cd '{}'; {line}", secret.display()));
    assert!(in_secret("redis-cli --tls --cacert ca.crt -h outboard-redis ping").text().starts_with("NOAUTH"));
    assert!(!in_secret("redis-cli -h outboard-redis ping 2>&1 || true").text().contains("NOAUTH"), "plaintext");
    for host in ["outboard-redis", "outboard-redis.shop.svc", "outboard-2.outboard.shop.svc"] {
        in_secret(&format!("openssl verify -x509_strict -CAfile ca.crt -verify_hostname {host} tls.crt"));
    }

    wait_for("Sentinel to name a pod", || {
        cluster.redis("sentinel get-master-addr-by-name mymaster").ends_with(".outboard.shop.svc\n6379").then_some(())
    });
    wait_for("the Sentinel ports of the other pods", || {
        let listed = cluster.redis("-p 26379 sentinel sentinels mymaster");
        (listed.matches(".outboard.shop.svc\nport\n26379\n").count() == 2).then_some(())
    });

    // All pods come back with other addresses.
    for pod in ["outboard-0", "outboard-1", "outboard-2"] {
        cluster.delete_pod(pod);
    }
    cluster.wait_until_healthy();
    assert_eq!(cluster.redis("incr visits"), "2");

    cluster.delete_pod("outboard-0");
    std::fs::remove_dir_all(cluster.network.path("data-outboard-0")).expect("the volume can be deleted");
    cluster.reconcile();
    wait_for_log(&mut cluster.pods.get_mut("outboard-0").expect("it is back").process, "waiting for kubernetes-up");
    assert!(cluster.up().ok().text().contains("outboard-0 has lost its volume"));
    cluster.wait_until_healthy();
    assert_eq!(read(secret.join("password")), password);
    assert_eq!(cluster.redis("incr visits"), "3");
    let local = "outboard get visits -e 127.0.0.1:4410 --consistency follower";
    assert_eq!(cluster.pods["outboard-0"].container.exec(local).ok().text(), "3");

    // The loss of all volumes leads to no empty cluster with the same password.
    for pod in ["outboard-0", "outboard-1", "outboard-2"] {
        cluster.delete_pod(pod);
        std::fs::remove_dir_all(cluster.network.path(&format!("data-{pod}"))).expect("the volume can be deleted");
    }
    cluster.reconcile();
    cluster.up().assert_exit(1).assert_stderr(["all volumes are empty", "delete configmap outboard-cluster"]);
    assert!(!cluster.network.path("data-outboard-0/node").exists());
}

#[test]
#[ignore = "needs outside programs"]
fn outside_kubernetes_up_waits_beyond_its_timeout_only_while_a_node_catches_up() {
    let network = Network::create(&[]);
    // Three nodes exist, and the first wait for the pods times out.
    let kubectl = r#"#!/bin/sh
        case "$*" in
        *"get statefulset"*) echo 3 ;;
        *"rollout status"*) ! mkdir waited ;;
        *"member list"*) printf 'NODE ROLE ADDRESS REACHABLE LAG\noutboard-1 %s\n' "$MEMBER" ;;
        *"outboard status"*) echo "$FAULT" ;;
        *) echo node ;;
        esac"#;
    write(network.hub.home().join("kubectl"), kubectl);
    for (member, fault, code) in [
        ("joining a:1 yes 9", "catching up: 18 of 30 GiB", 0),
        ("voter a:1 yes 900000", r#""cause": "behind""#, 0),
        ("joining a:1 yes 9", "cannot catch up: the snapshot needs 9 MiB more free space", 1),
        ("voter a:1 yes 900000", r#""cause": "disk_full""#, 1),
        ("joining a:1 no 9", "", 1),
        ("voter a:1 yes 0", "", 1),
    ] {
        let script = "rm -rf waited; chmod +x kubectl; PATH=\"$PWD:$PATH\" MEMBER=$0 FAULT=$1 exec \"$2\" image";
        network
            .hub
            .spawn(["sh", "-ec", script, member, fault, utf8(&packaging("kubernetes-up"))])
            .finish()
            .assert_exit(code);
    }
}
