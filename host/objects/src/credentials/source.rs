//! Selects the source of credentials from the variables and the profiles, without a request.
//!
//! The first source that is configured counts, even if it fails, because a later source would act
//! under another identity.

use super::keys::missing;
use super::metadata::{container_url, instance_url};
use super::sts::Role;
use crate::error::Error;
use crate::settings::{Settings, Values, read_profile, unusable};
use rusty_s3::Credentials;
use url::Url;

const KEY_VARIABLES: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
const KEY_SETTINGS: [&str; 3] = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];
const LOG_IN: &str = "log in with AWS's CLI, and select another profile that has \
                      `credential_process = aws configure export-credentials --profile NAME --format process`";

pub(super) enum Source {
    Static(Credentials),
    WebIdentity { role: Role, token_file: String },
    Role { role: Role, signer: Box<Source> },
    Process(String),
    Container(Url),
    Instance(Url),
}

pub(super) fn select(settings: &Settings) -> Result<Source, Error> {
    let Settings { variables, profile } = settings;
    // Such a profile could never apply if the keys that it asks for overrode it.
    let keys_are_for_role =
        profile.get("role_arn").is_some() && profile.get("credential_source") == Some("Environment");
    if !keys_are_for_role && let Some(source) = keys(variables, KEY_VARIABLES)? {
        return Ok(source);
    }
    if let Some(file) = variables.get("AWS_WEB_IDENTITY_TOKEN_FILE") {
        return Ok(Source::WebIdentity { role: Role::of_variables(variables)?, token_file: file.to_owned() });
    }
    if let Some(source) = of_profile(settings, variables.get("AWS_PROFILE").unwrap_or("default"), profile, &[])? {
        return Ok(source);
    }
    if let Some(url) = container_url(variables)? {
        return Ok(Source::Container(url));
    }
    // Unlike the SDKs, this needs a setting: outside EC2, anybody may answer at that address.
    if metadata_disabled_is(variables, "false") {
        return Ok(Source::Instance(instance_url(settings)?));
    }
    Err(missing("there are no credentials for the object store"))
}

/// The source of one profile. `earlier` are the profiles whose `source_profile` has led here.
fn of_profile(settings: &Settings, name: &str, profile: &Values, earlier: &[&str]) -> Result<Option<Source>, Error> {
    let refuse = |reason: &str| unusable(format!("the profile {name:?} {reason}")).advise("correct the profile");
    let chain = [earlier, &[name]].concat();
    let own_keys = keys(profile, KEY_SETTINGS)?;
    // A profile with keys may be its own source, because the keys of a source override its role.
    if earlier.contains(&name) && !(earlier == [name] && own_keys.is_some()) {
        return Err(refuse(&format!("is in a cycle of `source_profile`: {}", chain.join(", "))));
    }
    let arn = profile.get("role_arn");
    if own_keys.is_some() && (arn.is_none() || !earlier.is_empty()) {
        return Ok(own_keys);
    }

    let Some(arn) = arn else {
        if profile.get("web_identity_token_file").is_some() {
            return Err(refuse("has `web_identity_token_file`, but no `role_arn`"));
        }
        let process = profile.get("credential_process").map(|command| Source::Process(command.to_owned()));
        let has_login = ["sso_session", "sso_start_url", "login_session"].iter().any(|it| profile.get(it).is_some());
        if has_login && process.is_none() {
            return Err(refuse("uses single sign-on, which is not supported").advise(LOG_IN));
        }
        return Ok(process);
    };
    if profile.get("mfa_serial").is_some() {
        return Err(refuse("uses MFA, which is not supported").advise(LOG_IN));
    }
    if profile.get("duration_seconds").is_some_and(|seconds| seconds.parse::<u32>().is_err()) {
        return Err(refuse("has a `duration_seconds` that is not a number"));
    }

    let role = Role::of_profile(arn, profile);
    let signer = match ["source_profile", "credential_source", "web_identity_token_file"].map(|it| profile.get(it)) {
        [Some(next), None, None] => {
            let found = of_profile(settings, next, &read_profile(&settings.variables, next)?, &chain)?;
            let advice = "add keys to that profile, or correct `source_profile`";
            found.ok_or_else(|| missing(format!("the source profile {next:?} has no credentials")).advise(advice))?
        }
        [None, Some(source), None] => named(settings, source)?,
        [None, None, Some(file)] => return Ok(Some(Source::WebIdentity { role, token_file: file.to_owned() })),
        _ => return Err(refuse("needs exactly one of source_profile, credential_source and web_identity_token_file")),
    };
    Ok(Some(Source::Role { role, signer: Box::new(signer) }))
}

/// The source that a profile's `credential_source` names.
fn named(settings: &Settings, name: &str) -> Result<Source, Error> {
    let variables = &settings.variables;
    let refuse = |advice| unusable(format!("the profile's `credential_source = {name}` is unavailable")).advise(advice);
    match name {
        "Environment" => {
            keys(variables, KEY_VARIABLES)?.ok_or_else(|| refuse("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"))
        }
        "EcsContainer" => container_url(variables)?
            .map(Source::Container)
            .ok_or_else(|| refuse("set AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or AWS_CONTAINER_CREDENTIALS_FULL_URI")),
        "Ec2InstanceMetadata" if metadata_disabled_is(variables, "true") => {
            Err(refuse("set AWS_EC2_METADATA_DISABLED=false"))
        }
        "Ec2InstanceMetadata" => Ok(Source::Instance(instance_url(settings)?)),
        _ => Err(refuse("set it to Environment, EcsContainer or Ec2InstanceMetadata")),
    }
}

fn metadata_disabled_is(variables: &Values, word: &str) -> bool {
    variables.get("AWS_EC2_METADATA_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case(word))
}

fn keys(values: &Values, names: [&str; 3]) -> Result<Option<Source>, Error> {
    let half = |set, unset| Err(missing(format!("{set} is set, but {unset} is not")));
    let credentials = match names.map(|name| values.get(name)) {
        [Some(key), Some(secret), Some(token)] => Credentials::new_with_token(key, secret, token),
        [Some(key), Some(secret), None] => Credentials::new(key, secret),
        [Some(_), None, _] => return half(names[0], names[1]),
        [None, Some(_), _] => return half(names[1], names[0]),
        [None, None, _] => return Ok(None),
    };
    Ok(Some(Source::Static(credentials)))
}
