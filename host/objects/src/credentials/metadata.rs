//! Asks the endpoint of a container (ECS, EKS Pod Identity) or of an EC2 instance (IMDSv2).
//!
//! Both usually answer in plain text, so no request uses a proxy or follows a redirect.

use super::keys::{Keys, MAX_ANSWER_BYTES, json, missing};
use crate::error::{Error, ErrorKind};
use crate::http;
use crate::settings::{Settings, Values, plain_url, unusable};
use std::time::Duration;
use ureq::Agent;
use ureq::http::{HeaderValue, Method, Request};
use url::{Host, Url};

const RELATIVE_URI: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const TOKEN_FILE: &str = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";
const INSTANCE_ENDPOINT: &str = "AWS_EC2_METADATA_SERVICE_ENDPOINT";
const INSTANCE_MODE: &str = "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE";

const ECS_HOST: &str = "169.254.170.2";
const EKS_HOSTS: [&str; 2] = ["169.254.170.23", "[fd00:ec2::23]"];
/// The limit for a whole request. It is short, because the services run on the same machine.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The container's endpoint, if the variables name one.
pub(super) fn container_url(variables: &Values) -> Result<Option<Url>, Error> {
    if let Some(path) = variables.get(RELATIVE_URI) {
        // Without the slash, the text could change the host.
        let url = plain_url(&format!("http://{ECS_HOST}{path}")).filter(|_| path.starts_with('/'));
        return url.map(Some).ok_or_else(|| unusable(format!("{RELATIVE_URI} does not begin with a slash")));
    }
    let Some(text) = variables.get(FULL_URI) else { return Ok(None) };
    let url = plain_url(text).filter(|url| url.scheme() == "https" || is_local(url));
    let refusal = || unusable(format!("{FULL_URI} must use https, or http with the address of loopback, ECS or EKS"));
    url.map(Some).ok_or_else(refusal)
}

fn is_local(url: &Url) -> bool {
    let is_loopback = match url.host() {
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        Some(Host::Domain(name)) => name == "localhost",
        None => false,
    };
    is_loopback || url.host_str().is_some_and(|host| host == ECS_HOST || EKS_HOSTS.contains(&host))
}

/// The metadata service of the instance.
pub(super) fn instance_url(settings: &Settings) -> Result<Url, Error> {
    let mode = settings.get(&[INSTANCE_MODE], "ec2_metadata_service_endpoint_mode").map(str::to_ascii_lowercase);
    let usual = match mode.as_deref() {
        None | Some("ipv4") => "http://169.254.169.254",
        Some("ipv6") => "http://[fd00:ec2::254]",
        Some(_) => return Err(unusable(format!("{INSTANCE_MODE} must be IPv4 or IPv6"))),
    };
    plain_url(settings.get(&[INSTANCE_ENDPOINT], "ec2_metadata_service_endpoint").unwrap_or(usual))
        .ok_or_else(|| unusable(format!("{INSTANCE_ENDPOINT} is not of the form http://HOST[:PORT]")))
}

pub(super) fn of_container(agent: &Agent, url: &Url, variables: &Values) -> Result<Keys, Error> {
    let fetch = || {
        let unreadable = |file, error| missing(format!("cannot read {file} ({TOKEN_FILE}): {error}"));
        // Kubernetes rotates the token in this file.
        let token = match variables.get(TOKEN_FILE) {
            Some(file) => Some(std::fs::read_to_string(file).map_err(|error| unreadable(file, error))?),
            None => variables.get("AWS_CONTAINER_AUTHORIZATION_TOKEN").map(str::to_owned),
        };
        parse(&ask(agent, Method::GET, url, token.as_deref().map(|token| ("authorization", token)))?)
    };
    let advice = "check the role of the task or pod, and the variables that begin with AWS_CONTAINER_";
    fetch().map_err(|error| error.context("cannot get the credentials of the container").advise(advice))
}

pub(super) fn of_instance(agent: &Agent, endpoint: &Url) -> Result<Keys, Error> {
    let ask = |method, path: &str, header: (&str, &str)| {
        let mut url = endpoint.clone();
        url.set_path(&format!("{}/latest/{path}", endpoint.path().trim_end_matches('/')));
        ask(agent, method, &url, Some(header))
    };
    let fetch = || {
        let token = ask(Method::PUT, "api/token", ("x-aws-ec2-metadata-token-ttl-seconds", "300"))?;
        let session = ("x-aws-ec2-metadata-token", token.as_str());
        let folder = "meta-data/iam/security-credentials/";
        let roles = ask(Method::GET, folder, session)?;
        let role = roles.split_whitespace().next().ok_or_else(|| missing("it has no role"))?;
        parse(&ask(Method::GET, &format!("{folder}{role}"), session)?)
    };
    let advice = "attach a role to the instance, and enable IMDSv2; a container needs a hop limit of 2";
    fetch().map_err(|error| error.context("cannot get the credentials of the EC2 instance").advise(advice))
}

fn parse(answer: &str) -> Result<Keys, Error> {
    let document = json(answer.as_bytes())?;
    Keys::read(|name| document[name].as_str())
}

/// Makes one attempt. An error has neither the path nor the body, because both may be secret.
fn ask(agent: &Agent, method: Method, url: &Url, header: Option<(&str, &str)>) -> Result<String, Error> {
    let broken = |error| http::broken(url, &error);
    let mut request = Request::builder().method(&method).uri(url.as_str());
    if method == Method::PUT {
        request = request.header("content-length", 0);
    }
    if let Some((name, value)) = header {
        let value = HeaderValue::from_str(value.trim()).map_err(|_| missing("the token is not one line of text"))?;
        request = request.header(name, value);
    }
    let request = agent.configure_request(request.body(()).map_err(|error| broken(error.into()))?);
    let mut response = agent.run(request.proxy(None).timeout_global(Some(TIMEOUT)).build()).map_err(broken)?;
    let status = response.status().as_u16();
    let kind = match status {
        200 => return response.body_mut().with_config().limit(MAX_ANSWER_BYTES).read_to_string().map_err(broken),
        408 | 429 | 500.. => ErrorKind::Unavailable,
        _ => ErrorKind::NoCredentials,
    };
    Err(Error::new(kind, format!("{} answered {status}", url.origin().ascii_serialization())))
}

/// These tests only compute addresses. No test may connect to one of them.
#[cfg(test)]
mod tests {
    use super::*;

    fn container(variables: &str) -> Result<String, Error> {
        Ok(container_url(&Settings::of(variables)?.variables)?.unwrap().into())
    }

    #[test]
    fn a_relative_uri_comes_first_and_stays_at_the_host_of_ecs() {
        let both = format!("{RELATIVE_URI}=/v2/a?b {FULL_URI}=http://localhost");
        assert_eq!(container(&both).unwrap(), "http://169.254.170.2/v2/a?b");
        for path in ["@a.example/", ".a.example/", "3/"] {
            assert!(container(&format!("{RELATIVE_URI}={path}")).is_err(), "{path}");
        }
    }

    #[test]
    fn a_full_uri_needs_https_unless_its_host_is_local() {
        let allows = |scheme, host| container(&format!("{FULL_URI}={scheme}://{host}/v1")).is_ok();
        for host in ["localhost:81", "127.8.0.1", "[::1]", "169.254.170.2", "169.254.170.23", "[fd00:ec2:0::23]"] {
            assert!(allows("http", host) && !allows("ftp", host), "{host}");
        }
        for host in ["a.example", "localhost.example", "127.0.0.1.example", "192.0.2.1", "169.254.169.254"] {
            assert!(!allows("http", host) && allows("https", host), "{host}");
        }
        assert!(!allows("http", "localhost@a.example"));
    }

    #[test]
    fn the_address_of_the_instance_follows_the_mode() {
        let url = |mode| instance_url(&Settings::of(&format!("{INSTANCE_MODE}={mode}"))?).map(String::from);
        assert_eq!(url("").unwrap(), "http://169.254.169.254/");
        assert_eq!(url("IPv6").unwrap(), "http://[fd00:ec2::254]/");
        assert!(url("6").is_err());
    }
}
