//! An archive in an object store, the loss of all volumes, and releases that begin with its data.

use super::bed::{Kubernetes, PODS};
use super::losses::advised;
use super::release::Release;
use super::sts;
use crate::encryption::ANA;
use crate::objects::seaweed::Seaweed;
use outboard_tests::wait_for;
use serde_json::{Value, json};

/// Adds to the pods what the webhook of EKS adds for a service account with a role.
fn add_cloud_identity(values: &mut Value, host: &str, store: &Seaweed) {
    let variables = [
        ("AWS_ENDPOINT_URL", format!("http://{host}:{}", store.address.port())),
        ("AWS_ENDPOINT_URL_STS", format!("http://{}", sts::start(host))),
        ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/archive".to_owned()),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", "/var/run/secrets/aws/token".to_owned()),
    ];
    values["extraEnv"] = json!(variables.map(|(name, value)| json!({ "name": name, "value": value })));
    let token = json!({ "serviceAccountToken": { "audience": sts::AUDIENCE, "path": "token" } });
    values["extraVolumes"] = json!([{ "name": "aws", "projected": { "sources": [token] } }]);
    values["extraVolumeMounts"] = json!([{ "name": "aws", "mountPath": "/var/run/secrets/aws" }]);
}

/// Waits until the archive is healthy and has what is committed now. Returns that index.
fn wait_until_archived(kubernetes: &Kubernetes) -> u64 {
    let document = |line| kubernetes.exec(PODS[0], line).document();
    let commit = document("outboard status -o json")["commit"].as_u64().expect("the cluster has a leader");
    wait_for("the archive", || {
        let listed = document("outboard backup list -o json");
        let has_commit =
            |archive: &Value| archive["healthy"] == true && archive["last"]["index"].as_u64() >= Some(commit);
        listed["archives"].as_array()?.iter().any(has_commit).then_some(commit)
    })
}

#[test]
#[ignore = "needs outside programs"]
fn outside_nodes_keep_an_archive_that_replaces_a_lost_cluster_and_installs_a_release_at_a_moment() {
    let kubernetes = Kubernetes::start();
    // The store is in the network of the hub, as this thread is.
    let store = Seaweed::start_with(&["-s3.ip.bind=0.0.0.0".to_owned()]);
    let mut release = Release::new(&kubernetes);
    add_cloud_identity(&mut release.values, &kubernetes.network().hub.ipv4(), &store);
    release.values["archive"] = json!({ "url": "s3://backups/first", "encryptTo": ANA.public, "maxLag": "10s" });
    release.apply();
    let clients = release.clients();
    let queue = clients.start_queue();
    assert_eq!(clients.redis("set moment early"), "OK");
    let early = wait_until_archived(&kubernetes);
    assert_eq!(clients.redis("set moment late"), "OK");
    queue.finish();
    let done = clients.redis("scard done");
    wait_until_archived(&kubernetes);

    // Neither the pods nor a release begin an empty cluster.
    let lost = release.record("id");
    kubernetes.lose_volumes(&PODS);
    assert_eq!(advised(&kubernetes.wait_for_log(PODS[0], "all volumes are empty"), "replaceCluster"), lost);
    let refusal = release.refusal();
    assert!(refusal.contains("all volumes are empty") && advised(&refusal, "replaceCluster") == lost, "{refusal}");

    release.values["replaceCluster"] = lost.as_str().into();
    release.values["archive"]["url"] = "s3://backups/second".into();
    release.values["restore"]["from"] = "s3://backups/first".into();
    let refusal = release.refusal();
    assert!(refusal.contains("encrypted"), "{refusal}");
    assert_eq!(release.record("id"), lost);

    let key = ANA.file(kubernetes.network().hub.home());
    kubernetes.kubectl(&format!("create secret generic archive-key --from-file=identity={key}"));
    release.values["restore"]["identitySecret"] = "archive-key".into();
    release.apply();
    assert_ne!(release.record("id"), lost);
    assert_eq!([clients.redis("get moment"), clients.redis("scard done")], ["late", &done]);
    clients.start_queue().finish();
    wait_until_archived(&kubernetes);

    // Nothing but the archive and its key remains for a new installation.
    release.uninstall();
    kubernetes.kubectl("delete pvc --all");
    kubernetes
        .kubectl("delete configmap/outboard-cluster secret/outboard-auth secret/outboard-tls secret/outboard-nodes");
    release.values["replaceCluster"] = "".into();
    release.values["archive"] = json!({});
    release.values["restore"]["until"] = early.into();
    release.apply();
    assert_eq!(release.clients().redis("get moment"), "early");
}

#[test]
#[ignore = "needs outside programs"]
fn outside_the_same_values_create_a_cluster_and_restore_it_after_each_loss() {
    let kubernetes = Kubernetes::start();
    let store = Seaweed::start_with(&["-s3.ip.bind=0.0.0.0".to_owned()]);
    let mut release = Release::new(&kubernetes);
    add_cloud_identity(&mut release.values, &kubernetes.network().hub.ipv4(), &store);
    let key = ANA.file(kubernetes.network().hub.home());
    kubernetes.kubectl(&format!("create secret generic archive-key --from-file=identity={key}"));
    release.values["archive"] = json!({ "url": "s3://backups/jobs", "encryptTo": ANA.public, "maxLag": "10s" });
    release.values["restore"] = json!({ "from": "s3://backups/jobs", "identitySecret": "archive-key" });

    release.apply();
    assert_eq!(release.clients().redis("append story a"), "1");
    wait_until_archived(&kubernetes);

    // The pods need no release, and the next release accepts their cluster.
    let lost = release.record("id");
    kubernetes.lose_volumes(&PODS);
    kubernetes.wait_for_log(PODS[0], "created the cluster");
    release.apply();
    assert_ne!(release.record("id"), lost);
    assert_eq!(release.clients().redis("append story b"), "2");
    wait_until_archived(&kubernetes);

    // Nothing but the archive and its key remains in another region.
    release.uninstall();
    kubernetes.kubectl("delete pvc --all");
    kubernetes
        .kubectl("delete configmap/outboard-cluster secret/outboard-auth secret/outboard-tls secret/outboard-nodes");
    release.apply();
    assert_eq!(release.clients().redis("get story"), "ab");
    wait_until_archived(&kubernetes);
}
