//! Generates Secrets. A template cannot do that: without access to the cluster, it would have to
//! invent new values at each rendering. They are no part of the release, so that no tool prunes or
//! replaces them. A key that exists is never changed.

use super::api::{Api, SECRET};
use crate::commands::discovery::parse_secret;
use crate::error::{CliError, Code};
use crate::hint::hint;
use clap::Args;
use data_encoding::BASE64;
use outboard_identity::{ServerCertificate, SharedSecret};
use outboard_interchange::text;
use serde_json::Value;

#[derive(Args, Debug)]
pub(super) struct SecretArgs {
    /// Secret with the keys join and admin
    #[arg(long, value_name = "NAME")]
    nodes_secret: String,
    /// Generate those keys if they are missing
    #[arg(long)]
    generate_nodes_secret: bool,
    /// Generate the key password of this Secret if it is missing
    #[arg(long, value_name = "NAME")]
    generate_password: Option<String>,
    /// Generate a certificate in this Secret if it has none
    #[arg(long, value_name = "NAME", requires = "tls_name")]
    generate_tls: Option<String>,
    /// DNS name or IP address for that certificate; can be repeated
    #[arg(long, value_name = "NAME")]
    tls_name: Vec<String>,
}

impl SecretArgs {
    pub(super) fn generate(&self, api: &Api) -> Result<(), CliError> {
        let random = |name: &str, key: &'static str| fill(api, name, key, || Ok(vec![(key, SharedSecret::generate())]));
        if self.generate_nodes_secret {
            ["join", "admin"].into_iter().try_for_each(|key| random(&self.nodes_secret, key))?;
        }
        self.generate_password.iter().try_for_each(|name| random(name, "password"))?;
        let certificate = || {
            let ServerCertificate { certificate, key, authority } = ServerCertificate::create(&self.tls_name)?;
            Ok(vec![("tls.crt", certificate), ("tls.key", key), ("ca.crt", authority)])
        };
        self.generate_tls.iter().try_for_each(|name| fill(api, name, "tls.crt", certificate))
    }

    /// The team's own Secret may appear later than the release.
    pub(super) fn admin(&self, api: &Api) -> Result<SharedSecret, CliError> {
        let origin = format!("the key admin of the Secret {}", self.nodes_secret);
        let secret = api.find(SECRET, &self.nodes_secret)?;
        let bytes = secret.and_then(|secret| BASE64.decode(secret["data"]["admin"].as_str()?.as_bytes()).ok());
        let bytes = bytes.ok_or_else(|| CliError::new(Code::Unavailable, format!("{origin} does not exist")))?;
        let text =
            text::read_all(&bytes[..]).map_err(|error| CliError::new(Code::Usage, format!("{origin}: {error}")))?;
        parse_secret(&text, &origin)
    }
}

/// Adds keys to a Secret that lacks `key`.
fn fill(
    api: &Api,
    name: &str,
    key: &str,
    create: impl FnOnce() -> Result<Vec<(&'static str, String)>, CliError>,
) -> Result<(), CliError> {
    let secret = api.find(SECRET, name)?;
    if secret.as_ref().and_then(|secret| secret["data"][key].as_str()).is_some_and(|value| !value.is_empty()) {
        return Ok(());
    }
    let data: Value = create()?.into_iter().map(|(key, text)| (key, BASE64.encode(text.as_bytes()))).collect();
    api.set_data(SECRET, name, secret.as_ref(), &data)?;
    hint!("generated {key} in the Secret {name}");
    Ok(())
}
