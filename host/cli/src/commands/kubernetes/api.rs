//! The API server, as a pod reaches it with its service account. Requests block for a few seconds
//! at most. Objects are plain JSON, because the Job reads only a few of their fields.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::error::{CliError, Code, unreadable};
use serde_json::{Value, json};
use ureq::http::{Method, Request};
use ureq::tls::{PemItem, RootCerts, TlsConfig};

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A kind of object.
#[derive(Copy, Clone)]
pub(super) struct Kind {
    name: &'static str,
    group: &'static str,
    plural: &'static str,
}

pub(super) const STATEFUL_SET: Kind = Kind { name: "StatefulSet", group: "apis/apps/v1", plural: "statefulsets" };
pub(super) const POD: Kind = Kind { name: "Pod", group: "api/v1", plural: "pods" };
pub(super) const SECRET: Kind = Kind { name: "Secret", group: "api/v1", plural: "secrets" };
pub(super) const CONFIG_MAP: Kind = Kind { name: "ConfigMap", group: "api/v1", plural: "configmaps" };
pub(super) const CLAIM: Kind =
    Kind { name: "PersistentVolumeClaim", group: "api/v1", plural: "persistentvolumeclaims" };

/// A media type and a document.
type Body = (&'static str, Value);
const JSON: &str = "application/json";
const MERGE: &str = "application/merge-patch+json";
const APPLY: &str = "application/apply-patch+yaml";

/// Errors have the code [`Code::Forbidden`] if the account is refused or an object is missing, and
/// otherwise [`Code::Unavailable`].
pub(super) struct Api {
    agent: ureq::Agent,
    server: String,
    namespace: String,
}

impl Api {
    /// Whether this pod has the token of a service account.
    pub(super) fn has_account() -> bool {
        Path::new(ACCOUNT).exists()
    }

    #[expect(deprecated, reason = "the other provider, aws-lc, would lengthen the first build")]
    pub(super) fn of_this_pod() -> Result<Api, CliError> {
        let variables =
            std::env::var("KUBERNETES_SERVICE_HOST").ok().zip(std::env::var("KUBERNETES_SERVICE_PORT").ok());
        let (host, port) = variables.ok_or_else(|| {
            CliError::new(Code::Usage, "this command runs only in a pod, as a Job of the Helm chart")
                .help("helm install NAME host/cli/packaging/chart --set image=IMAGE")
        })?;
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let authorities = read("ca.crt")?;
        let roots = ureq::tls::parse_pem(authorities.as_bytes()).filter_map(|item| {
            let Ok(PemItem::Certificate(certificate)) = item else { return None };
            Some(certificate)
        });
        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .root_certs(RootCerts::from(roots));
        let config = ureq::Agent::config_builder()
            .tls_config(tls.build())
            .proxy(None)
            .user_agent("outboard")
            .http_status_as_error(false)
            .max_redirects(0)
            .timeout_global(Some(REQUEST_TIMEOUT));
        let namespace = read("namespace")?.trim().to_owned();
        Ok(Api { agent: config.build().into(), server: format!("https://{host}:{port}"), namespace })
    }

    pub(super) fn find(&self, kind: Kind, name: &str) -> Result<Option<Value>, CliError> {
        self.send(Method::GET, kind, name, None)
    }

    pub(super) fn get(&self, kind: Kind, name: &str) -> Result<Value, CliError> {
        self.find(kind, name)?.ok_or_else(|| missing(kind, name))
    }

    /// Sets these keys of a Secret or a ConfigMap, or creates it with them. It fails if they may
    /// have changed since `read`.
    pub(super) fn set_data(&self, kind: Kind, name: &str, read: Option<&Value>, data: &Value) -> Result<(), CliError> {
        let written = if let Some(object) = read {
            let metadata = json!({ "resourceVersion": object["metadata"]["resourceVersion"] });
            self.send(Method::PATCH, kind, name, Some((MERGE, json!({ "metadata": metadata, "data": data }))))
        } else {
            // Unlike a POST, this needs the right to create only for this name. The values of
            // another field manager are a conflict.
            let manager = u64::from_le_bytes(outboard_identity::crypto::random_bytes());
            let object = json!({ "apiVersion": "v1", "kind": kind.name, "metadata": { "name": name }, "data": data });
            self.send(Method::PATCH, kind, &format!("{name}?fieldManager=outboard-{manager:x}"), Some((APPLY, object)))
        };
        written?.map(drop).ok_or_else(|| missing(kind, name))
    }

    /// Sets these annotations, if the object still exists.
    pub(super) fn annotate(&self, kind: Kind, name: &str, annotations: &Value) -> Result<(), CliError> {
        self.send(Method::PATCH, kind, name, Some((MERGE, json!({ "metadata": { "annotations": annotations } }))))
            .map(drop)
    }

    /// Deletes a pod if the disruption budget permits it, so that a drain cannot take a second pod
    /// at the same time.
    pub(super) fn evict_pod(&self, name: &str, uid: &str) -> Result<(), CliError> {
        let options = json!({ "preconditions": { "uid": uid } });
        let mut eviction = json!({ "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": name } });
        eviction["deleteOptions"] = options;
        self.send(Method::POST, POD, &format!("{name}/eviction"), Some((JSON, eviction))).map(drop)
    }

    pub(super) fn delete_pod(&self, name: &str, uid: &str) -> Result<(), CliError> {
        self.send(Method::DELETE, POD, name, Some((JSON, json!({ "preconditions": { "uid": uid } })))).map(drop)
    }

    /// Returns `None` if there is no such object.
    fn send(&self, method: Method, kind: Kind, name: &str, body: Option<Body>) -> Result<Option<Value>, CliError> {
        let Kind { group, plural, .. } = kind;
        let failed = |code, why: &dyn std::fmt::Display| CliError::new(code, format!("{plural}/{name}: {why}"));
        let unreached =
            |error: ureq::Error| failed(Code::Unavailable, &format!("the API server does not answer: {error}"));
        let (content, body) = body.map_or((JSON, String::new()), |(content, body)| (content, body.to_string()));
        let request = Request::builder()
            .method(method)
            .uri(format!("{}/{group}/namespaces/{}/{plural}/{name}", self.server, self.namespace))
            // The kubelet replaces the token every hour.
            .header("authorization", format!("Bearer {}", read("token")?.trim()))
            .header("accept", JSON)
            .header("content-type", content)
            .body(body)
            .map_err(|error| failed(Code::Usage, &error))?;
        let mut response = self.agent.run(request).map_err(unreached)?;
        let document = serde_json::from_slice::<Value>(&response.body_mut().read_to_vec().map_err(unreached)?).ok();
        let status = response.status();
        let why =
            document.as_ref().and_then(|it| it["message"].as_str()).map_or_else(|| status.to_string(), str::to_owned);
        match status.as_u16() {
            200..300 if document.is_some() => Ok(document),
            404 => Ok(None),
            401 | 403 => Err(failed(Code::Forbidden, &why)),
            _ => Err(failed(Code::Unavailable, &why)),
        }
    }
}

fn missing(kind: Kind, name: &str) -> CliError {
    CliError::new(Code::Forbidden, format!("{}/{name} does not exist", kind.plural))
}

fn read(name: &str) -> Result<String, CliError> {
    let path = Path::new(ACCOUNT).join(name);
    std::fs::read_to_string(&path).map_err(|error| unreadable(&path, &error))
}
