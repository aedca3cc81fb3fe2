//! Finds credentials, and renews them while a process runs.

use crate::error::{Error, ErrorKind};
use crate::http;
use crate::settings::{Settings, Values, unusable};
use crate::xml::lacks;
use rusty_s3::Credentials;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use ureq::Agent;

/// The age at which credentials are renewed. The credentials of a role last an hour.
const RENEWAL: Duration = Duration::from_secs(10 * 60);

/// Where credentials come from, in the order of precedence.
enum Source {
    Variables(Credentials),
    WebIdentity { token_file: String, role: String },
    Profile,
}

/// The current credentials and their source.
pub(crate) struct Provider {
    settings: Settings,
    source: Source,
    current: Mutex<Option<(Credentials, Instant)>>,
}

impl Provider {
    /// Selects the source, without a request.
    pub(crate) fn new(settings: Settings) -> Result<Provider, Error> {
        let variables = &settings.variables;
        let names = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
        let source = if let Some(credentials) = keys(variables, names)? {
            Source::Variables(credentials)
        } else if let Some(file) = variables.get("AWS_WEB_IDENTITY_TOKEN_FILE") {
            let role = variables.get("AWS_ROLE_ARN");
            let role = role.ok_or_else(|| unusable("AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN is not"))?;
            Source::WebIdentity { token_file: file.to_owned(), role: role.to_owned() }
        } else {
            of_profile(&settings.profile)?;
            Source::Profile
        };
        Ok(Provider { settings, source, current: Mutex::new(None) })
    }

    /// Returns the credentials for a request, and renews them if they are old or were `refused`.
    pub(crate) fn get(&self, agent: &Agent, refused: Option<&Credentials>) -> Result<Credentials, Error> {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let credentials = match current.as_ref().filter(|(credentials, _)| Some(credentials) != refused) {
            Some((credentials, since)) if since.elapsed() < RENEWAL => return Ok(credentials.clone()),
            // A failed renewal matters only once the store refuses the old credentials.
            Some((credentials, _)) => self.fetch(agent).unwrap_or_else(|_| credentials.clone()),
            None => self.fetch(agent)?,
        };
        *current = Some((credentials.clone(), Instant::now()));
        Ok(credentials)
    }

    fn fetch(&self, agent: &Agent) -> Result<Credentials, Error> {
        match &self.source {
            Source::Variables(credentials) => Ok(credentials.clone()),
            Source::Profile => of_profile(&Settings::read(self.settings.variables.clone())?.profile),
            Source::WebIdentity { token_file, role } => self.assume(agent, token_file, role).map_err(|error| {
                let is_of_network = error.is_transient() || error.kind() == ErrorKind::Tls;
                let kind = if is_of_network { error.kind() } else { ErrorKind::Settings };
                Error::new(kind, format!("cannot assume the role {role} (AWS_ROLE_ARN): {error}"))
            }),
        }
    }

    /// Exchanges the token of a web identity for credentials. This request has no signature.
    fn assume(&self, agent: &Agent, token_file: &str, role: &str) -> Result<Credentials, Error> {
        let token = std::fs::read_to_string(token_file)
            .map_err(|error| unusable(format!("cannot read {token_file} (AWS_WEB_IDENTITY_TOKEN_FILE): {error}")))?;
        let form = [
            ("Action", "AssumeRoleWithWebIdentity"),
            ("Version", "2011-06-15"),
            ("RoleArn", role),
            ("RoleSessionName", self.settings.variables.get("AWS_ROLE_SESSION_NAME").unwrap_or("outboard")),
            ("WebIdentityToken", token.trim()),
        ];
        let url = self.settings.endpoint("sts")?;
        let mut response = agent.post(url.as_str()).send_form(form).map_err(|error| http::broken(&url, &error))?;
        let body = http::body(&url, &mut response, &[token.trim()])?;
        let root = http::document(&response, body, "AssumeRoleWithWebIdentityResponse")?;
        let found = root.all("AssumeRoleWithWebIdentityResult").find_map(|result| result.all("Credentials").next());
        let value = |name| found.and_then(|found| found.text(name)).ok_or_else(|| lacks(name));
        Ok(Credentials::new_with_token(value("AccessKeyId")?, value("SecretAccessKey")?, value("SessionToken")?))
    }
}

fn of_profile(profile: &Values) -> Result<Credentials, Error> {
    let found = keys(profile, ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"])?;
    // With a role, the profile's keys are only the means to assume that role.
    found.filter(|_| profile.get("role_arn").is_none()).ok_or_else(|| {
        let others = ["role_arn", "sso_session", "sso_start_url", "credential_process"];
        let other = others.into_iter().find(|name| profile.get(name).is_some());
        let reason = other.map_or(String::new(), |name| format!(": the profile's `{name}` is not supported"));
        Error::new(ErrorKind::NoCredentials, format!("there are no credentials for the object store{reason}"))
    })
}

fn keys(values: &Values, names: [&str; 3]) -> Result<Option<Credentials>, Error> {
    let half = |set, unset| Err(Error::new(ErrorKind::NoCredentials, format!("{set} is set, but {unset} is not")));
    match names.map(|name| values.get(name)) {
        [Some(key), Some(secret), Some(token)] => Ok(Some(Credentials::new_with_token(key, secret, token))),
        [Some(key), Some(secret), None] => Ok(Some(Credentials::new(key, secret))),
        [Some(_), None, _] => half(names[0], names[1]),
        [None, Some(_), _] => half(names[1], names[0]),
        [None, None, _] => Ok(None),
    }
}
