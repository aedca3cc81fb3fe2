//! Assumes a role through STS, with other credentials or with the token of a web identity.

use super::keys::{Keys, missing};
use super::signature;
use crate::error::{Error, ErrorKind};
use crate::http;
use crate::settings::{Settings, Values, unusable};
use rusty_s3::Credentials;
use ureq::Agent;

pub(super) struct Role {
    arn: String,
    /// The setting that names the role.
    origin: &'static str,
    session_name: Option<String>,
    duration_seconds: Option<String>,
    external_id: Option<String>,
}

impl Role {
    pub(super) fn of_variables(variables: &Values) -> Result<Role, Error> {
        let arn = variables.get("AWS_ROLE_ARN");
        let arn = arn.ok_or_else(|| unusable("AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN is not"))?;
        let session_name = variables.get("AWS_ROLE_SESSION_NAME").map(str::to_owned);
        Ok(Role {
            arn: arn.to_owned(),
            origin: "AWS_ROLE_ARN",
            session_name,
            duration_seconds: None,
            external_id: None,
        })
    }

    pub(super) fn of_profile(arn: &str, profile: &Values) -> Role {
        let get = |name| profile.get(name).map(str::to_owned);
        Role {
            arn: arn.to_owned(),
            origin: "role_arn",
            session_name: get("role_session_name"),
            duration_seconds: get("duration_seconds"),
            external_id: get("external_id"),
        }
    }

    pub(super) fn assume(&self, agent: &Agent, settings: &Settings, signer: &Credentials) -> Result<Keys, Error> {
        let form = self.form("AssumeRole", self.external_id.as_deref().map(|id| ("ExternalId", id)));
        let url = settings.endpoint("sts")?;
        let headers = signature::headers(&url, &form, settings.region()?, signer, jiff::Timestamp::now());
        let secrets = [signer.secret(), signer.token().unwrap_or(signer.secret()), "Signature="];
        post(agent, &url, "AssumeRole", &form, &headers, &secrets).map_err(|error| self.explain(error))
    }

    /// This request has no signature. The file is read each time, because its token is rotated.
    pub(super) fn assume_with_token(&self, agent: &Agent, settings: &Settings, file: &str) -> Result<Keys, Error> {
        let token = std::fs::read_to_string(file).map_err(|error| {
            missing(format!("cannot read {file}: {error}"))
                .advise("check AWS_WEB_IDENTITY_TOKEN_FILE or the profile's web_identity_token_file")
        })?;
        let action = "AssumeRoleWithWebIdentity";
        let form = self.form(action, Some(("WebIdentityToken", token.trim())));
        post(agent, &settings.endpoint("sts")?, action, &form, &[], &[token.trim()])
            .map_err(|error| self.explain(error))
    }

    fn form(&self, action: &str, last_field: Option<(&str, &str)>) -> String {
        url::form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("Action", action), ("Version", "2011-06-15"), ("RoleArn", &self.arn)])
            .append_pair("RoleSessionName", self.session_name.as_deref().unwrap_or("outboard"))
            .extend_pairs(self.duration_seconds.as_ref().map(|seconds| ("DurationSeconds", seconds)))
            .extend_pairs(last_field)
            .finish()
    }

    /// Replaces the advice about a bucket, which does not apply to STS.
    fn explain(&self, error: Error) -> Error {
        let error = error.context(&format!("cannot assume the role {} ({})", self.arn, self.origin));
        if error.is_transient() {
            error.or_advise("check the network, AWS_ENDPOINT_URL_STS, AWS_REGION and any HTTP proxy")
        } else if matches!(error.kind(), ErrorKind::Tls | ErrorKind::ClockSkew | ErrorKind::BadCredentials) {
            error
        } else {
            missing(error.to_string()).advise("check the role's settings and trust policy, and AWS_ENDPOINT_URL_STS")
        }
    }
}

fn post(
    agent: &Agent,
    url: &url::Url,
    action: &str,
    form: &str,
    headers: &[(&str, String)],
    secrets: &[&str],
) -> Result<Keys, Error> {
    let mut request = agent.post(url.as_str()).content_type("application/x-www-form-urlencoded");
    for (name, value) in headers {
        request = request.header(*name, value);
    }
    let mut response = request.send(form).map_err(|error| http::broken(url, &error))?;
    let body = http::body(url, &mut response, secrets)?;
    let root = http::document(&response, body, &format!("{action}Response"))?;
    let mut results = root.all("AssumeRoleResult").chain(root.all("AssumeRoleWithWebIdentityResult"));
    let found = results.find_map(|result| result.all("Credentials").next());
    Keys::read(|name| found?.text(name))
}
