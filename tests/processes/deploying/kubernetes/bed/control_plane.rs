//! The real etcd, API server, controller manager and scheduler, in the network of the hub. The
//! machines are only Node objects, and no controller minds that they send no heartbeats.

use super::api::{core, request};
use super::{NAMESPACE, certificates};
use crate::deploying::network::Network;
use crate::deploying::write;
use outboard_tests::{Program, Running, require, root, utf8, wait_for};
use serde_json::{Value, json};
use std::path::PathBuf;

pub(super) const API_PORT: u16 = 6443;
pub(super) const ZONE_LABEL: &str = "topology.kubernetes.io/zone";
const CONTROLLERS: &str = "statefulset,job,disruption,endpointslice,garbagecollector,ttl-after-finished,\
    serviceaccount,root-ca-cert-publisher,persistentvolume-binder,pvc-protection";

/// Returns the path of a program of Kubernetes, or fails the test.
pub(super) fn path_of(name: &str) -> PathBuf {
    let path = root().join("target/tmp/kubernetes/bin").join(name);
    require(path.exists(), &format!("{name} in target/tmp/kubernetes/bin (tests/setup)"));
    path
}

/// Returns a program of Kubernetes with the configuration of the administrator.
pub(super) fn program(network: &Network, name: &str) -> Program {
    Program::new(path_of(name), network.hub.home()).with_variables(&[("KUBECONFIG", utf8(&network.path("kubeconfig")))])
}

/// Starts the processes, and creates the machines, a storage class and the namespace.
pub(super) fn start(network: &Network) -> Vec<Running> {
    let folder = network.path("control-plane");
    let host = network.hub.ipv4();
    certificates::issue(&folder, &format!("IP:127.0.0.1,IP:{host}"));
    let folder = utf8(&folder);
    write(format!("{folder}/tokens"), "admin-token,admin,admin,system:masters\n");
    let server = format!("https://127.0.0.1:{API_PORT}");
    let cluster = json!({ "server": server, "certificate-authority": format!("{folder}/ca.crt") });
    let configuration = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{ "name": "test", "cluster": cluster }],
        "users": [{ "name": "admin", "user": { "token": "admin-token" } }],
        "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "admin", "namespace": NAMESPACE } }],
        "current-context": "test",
    });
    write(network.path("kubeconfig"), &configuration.to_string());

    let spawn = |name, flags: &str| program(network, name).spawn(flags.split_whitespace());
    let etcd = format!(
        "--data-dir={folder}/etcd --unsafe-no-fsync --listen-client-urls=http://127.0.0.1:2379
        --advertise-client-urls=http://127.0.0.1:2379 --listen-peer-urls=http://127.0.0.1:2380"
    );
    let api_server = format!(
        "--etcd-servers=http://127.0.0.1:2379 --advertise-address={host} --secure-port={API_PORT}
        --tls-cert-file={folder}/tls.crt --tls-private-key-file={folder}/tls.key --token-auth-file={folder}/tokens
        --authorization-mode=RBAC --service-account-issuer=https://kubernetes.default.svc
        --service-account-key-file={folder}/tls.crt --service-account-signing-key-file={folder}/tls.key
        --service-cluster-ip-range=203.0.113.0/24 --disable-admission-plugins=TaintNodesByCondition"
    );
    let mut processes = vec![spawn("etcd", &etcd), spawn("kube-apiserver", &api_server), spawn("kubectl", "proxy")];
    wait_for("the API server", || {
        assert!(processes.iter_mut().all(Running::is_running), "a part of the control plane has ended");
        request("GET", "/readyz", &Value::Null).ok()
    });
    create_objects();

    let common = format!("--kubeconfig={} --leader-elect=false --secure-port=0", network.path("kubeconfig").display());
    let controllers = format!("{common} --controllers={CONTROLLERS} --root-ca-file={folder}/ca.crt");
    // If the scheduler misses a change of a volume claim, it tries the pod again only after five minutes.
    let scheduler = format!("{common} --pod-max-in-unschedulable-pods-duration=5s");
    processes.extend([spawn("kube-controller-manager", &controllers), spawn("kube-scheduler", &scheduler)]);
    wait_for("the controllers", || request("GET", &core("serviceaccounts/default"), &Value::Null).ok());
    processes
}

fn create_objects() {
    let create = |path, object| request("POST", path, &object).expect("the object is valid");
    // Each zone has a second machine, to which a pod can move with its volume.
    for machine in ["a1", "a2", "b1", "b2", "c1", "c2"] {
        let labels =
            json!({ "kubernetes.io/hostname": machine, "kubernetes.io/os": "linux", ZONE_LABEL: machine[..1] });
        // Without constraints, the scheduler would prefer the large machines of the first zone.
        let cpus = if machine.starts_with('a') { "64" } else { "4" };
        let room = json!({ "cpu": cpus, "memory": "64Gi", "pods": "110" });
        let status =
            json!({ "capacity": room, "allocatable": room, "conditions": [{ "type": "Ready", "status": "True" }] });
        create("/api/v1/nodes", json!({ "metadata": { "name": machine, "labels": labels }, "status": status }));
    }
    let class = json!({
        "metadata": { "name": "zonal", "annotations": { "storageclass.kubernetes.io/is-default-class": "true" } },
        "provisioner": "outboard.example/folders",
        "volumeBindingMode": "WaitForFirstConsumer",
    });
    create("/apis/storage.k8s.io/v1/storageclasses", class);
    let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted" });
    create("/api/v1/namespaces", json!({ "metadata": { "name": NAMESPACE, "labels": labels } }));
}
