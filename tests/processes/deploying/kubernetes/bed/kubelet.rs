//! Stands in for the kubelets of all machines, and for the provisioner of volumes. It also tells
//! DNS the endpoints of the Services.

use super::NAMESPACE;
use super::api::{Mirror, Objects, name, request, uid};
use super::control_plane::ZONE_LABEL;
use super::dns::Records;
use super::pod::Pod;
use super::site::{Site, TICK};
use crate::deploying::container::{items, text};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread::JoinHandle;

/// Ends all pods when it is dropped.
pub(super) struct Kubelet {
    site: Arc<Site>,
    thread: Option<JoinHandle<()>>,
}

impl Kubelet {
    pub(super) fn start(site: Arc<Site>) -> Kubelet {
        let shared = site.clone();
        Kubelet { site, thread: Some(std::thread::spawn(move || run(&shared))) }
    }
}

impl Drop for Kubelet {
    fn drop(&mut self) {
        self.site.stop();
        let ended = self.thread.take().expect("it is dropped once").join();
        assert!(ended.is_ok() || std::thread::panicking(), "the kubelet has failed");
    }
}

fn run(site: &Site) {
    let slices = Mirror::start(&format!("/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices"));
    let mut started = BTreeSet::new();
    let mut provisioned = BTreeSet::new();
    std::thread::scope(|scope| {
        while !site.is_stopped() {
            site.pods.with(|pods| {
                for pod in pods.values().filter(|pod| pod["spec"]["nodeName"].is_string()) {
                    if started.insert(uid(pod).to_owned()) {
                        let pod = Pod::new(site, pod.clone());
                        scope.spawn(|| pod.run());
                    }
                }
            });
            provision(&site.claims.with(Objects::clone), &mut provisioned);
            let records = slices.with(records);
            site.network.set_names(hosts(&records));
            site.dns.set_records(records);
            std::thread::sleep(TICK);
        }
    });
}

/// Creates a volume for each new claim, in the zone of the machine that the scheduler has chosen.
fn provision(claims: &Objects, provisioned: &mut BTreeSet<String>) {
    for claim in claims.values() {
        let Some(machine) = claim["metadata"]["annotations"]["volume.kubernetes.io/selected-node"].as_str() else {
            continue;
        };
        if provisioned.contains(uid(claim)) {
            continue;
        }
        let zone = json!({ "key": ZONE_LABEL, "operator": "In", "values": [machine[..1]] });
        let spec = json!({
            "accessModes": claim["spec"]["accessModes"],
            "capacity": claim["spec"]["resources"]["requests"],
            "storageClassName": claim["spec"]["storageClassName"],
            "claimRef": { "namespace": NAMESPACE, "name": name(claim), "uid": uid(claim) },
            "csi": { "driver": "outboard.example", "volumeHandle": uid(claim) },
            "nodeAffinity": { "required": { "nodeSelectorTerms": [{ "matchExpressions": [zone] }] } },
        });
        let volume = json!({ "metadata": { "name": uid(claim) }, "spec": spec });
        if request("POST", "/api/v1/persistentvolumes", &volume).is_ok() {
            provisioned.insert(uid(claim).to_owned());
        }
    }
}

/// There is no kube-proxy, so the name of every service has the addresses of its ready endpoints.
fn records(slices: &Objects) -> Records {
    let mut records = Records::new();
    for slice in slices.values() {
        let service = text(&slice["metadata"]["labels"]["kubernetes.io/service-name"]);
        for endpoint in items(&slice["endpoints"]).filter(|endpoint| endpoint["conditions"]["ready"] == true) {
            let address = text(&endpoint["addresses"][0]).parse().expect("pods have IPv4 addresses");
            let own = endpoint["hostname"].as_str().map(|pod| format!("{pod}.{service}"));
            for host in own.as_deref().into_iter().chain([service]) {
                records.entry(format!("{host}.{NAMESPACE}.svc.cluster.local")).or_default().push(address);
            }
        }
    }
    records
}

/// Returns the lines of the hub's hosts file. Its applications know the current addresses, as they
/// would reach the current pods through kube-proxy.
fn hosts(records: &Records) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, addresses) in records {
        let long = name.trim_end_matches(".svc.cluster.local");
        let (host, _namespace) = long.rsplit_once('.').expect("a name ends with its namespace");
        lines.extend(addresses.iter().map(|address| format!("{address} {host} {long} {long}.svc {name}")));
    }
    lines
}
