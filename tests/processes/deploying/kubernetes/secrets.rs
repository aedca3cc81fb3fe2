//! Secrets that the team or cert-manager provides, and their renewal.

use super::bed::{Kubernetes, certificates};
use super::clients::Clients;
use super::installing::spread;
use super::release::Release;
use crate::deploying::read;
use outboard_tests::wait_for;
use serde_json::{Value, json};

fn apply(kubernetes: &Kubernetes, object: &Value) {
    kubernetes.program("kubectl").run_with_input(["apply", "--filename=-"], object.to_string().as_bytes()).ok();
}

fn write_secret(kubernetes: &Kubernetes, name: &str, content: &Value) {
    apply(
        kubernetes,
        &json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name }, "stringData": content }),
    );
}

/// Writes a Secret with a new certificate for these hosts, and returns the certificate.
fn issue<'a>(kubernetes: &Kubernetes, secret: &str, hosts: impl IntoIterator<Item = &'a str>) -> String {
    let folder = kubernetes.network().path("issuer");
    certificates::issue(&folder, &Vec::from_iter(hosts.into_iter().map(|host| format!("DNS:{host}"))).join(","));
    let file = |name: &str| read(folder.join(name));
    let content = json!({ "ca.crt": file("ca.crt"), "tls.crt": file("tls.crt"), "tls.key": file("tls.key") });
    write_secret(kubernetes, secret, &content);
    file("tls.crt")
}

#[test]
#[ignore = "needs outside programs"]
fn outside_five_nodes_use_the_secrets_of_the_team_and_take_a_new_certificate_and_password_without_a_restart() {
    const HOSTS: [&str; 3] = ["outboard-redis", "outboard-redis.shop.svc", "*.outboard.shop.svc"];
    let kubernetes = Kubernetes::start();
    issue(&kubernetes, "certificate", HOSTS);
    write_secret(&kubernetes, "login", &json!({ "password": "the-first-password" }));
    write_secret(&kubernetes, "nodes", &json!({ "join": "join-".repeat(8), "admin": "admin-".repeat(8) }));
    let mut release = Release::new(&kubernetes);
    release.values["replicas"] = 5.into();
    release.values["auth"]["existingSecret"] = "login".into();
    release.values["tls"]["existingSecret"] = "certificate".into();
    release.values["nodes"]["existingSecret"] = "nodes".into();
    release.apply();
    assert_eq!(spread(&kubernetes), [1, 2, 2]);
    assert!(!kubernetes.kubectl("get secrets --output=name").text().contains("secret/outboard"));
    let clients = Clients::new(&kubernetes, "login", "certificate");
    clients.assert_protected();
    let queue = clients.start_queue();

    let before = kubernetes.incarnations();
    let renewed = issue(&kubernetes, "certificate", HOSTS);
    for pod in before.keys() {
        let host = format!("{pod}.outboard.shop.svc");
        wait_for("the new certificate", || renewed.contains(&clients.certificate(&host)).then_some(()));
    }
    queue.finish();

    write_secret(&kubernetes, "login", &json!({ "password": "the-second-password" }));
    let later = Clients::new(&kubernetes, "login", "certificate");
    for pod in before.keys() {
        let ping = format!("-h {pod}.outboard.shop.svc ping");
        wait_for("the new password", || (later.redis(&ping) == "PONG").then_some(()));
        assert!(clients.redis(&ping).starts_with("NOAUTH"));
    }
    assert_eq!(kubernetes.incarnations(), before);
}

/// The test plays cert-manager. It defines the kind Certificate without a schema.
#[test]
#[ignore = "needs outside programs"]
fn outside_one_node_waits_for_the_certificate_of_cert_manager_and_takes_a_new_setting() {
    let kubernetes = Kubernetes::start();
    let schema = json!({ "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": { "name": "certificates.cert-manager.io" },
        "spec": {
            "group": "cert-manager.io",
            "scope": "Namespaced",
            "names": { "kind": "Certificate", "plural": "certificates" },
            "versions": [{ "name": "v1", "served": true, "storage": true, "schema": schema }],
        },
    });
    apply(&kubernetes, &definition);
    wait_for("the kind", || kubernetes.program("kubectl").run(["get", "certificates"]).code.filter(|code| *code == 0));
    let mut release = Release::new(&kubernetes);
    release.values["replicas"] = 1.into();
    release.values["tls"]["certManager"] = json!({ "enabled": true, "issuerRef": { "name": "internal" } });
    let helm = release.begin();
    kubernetes.wait_for_log("outboard-0", "outboard-tls does not exist");

    let wanted = |field: &str| kubernetes.kubectl(&format!("get certificate outboard -o jsonpath={{.spec.{field}}}"));
    issue(&kubernetes, wanted("secretName").text(), wanted("dnsNames[*]").text().split(' '));
    release.finish(helm);
    let clients = release.clients();
    clients.assert_protected();
    let mut queue = clients.start_queue();

    // A single node cannot restart without a pause.
    release.values["settings"]["redis-version"] = "7.0.99".into();
    release.apply();
    assert!(clients.redis("info server").contains("redis_version:7.0.99"));
    queue.forgive_errors();
    queue.finish();
}
