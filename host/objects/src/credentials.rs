//! Finds credentials as AWS's SDKs do, and renews them while a process runs.
//!
//! `source` selects where they come from. `sts`, `process` and `metadata` fetch them as `keys`, and
//! `cache` decides when to fetch them again.

mod cache;
mod keys;
mod metadata;
mod process;
mod signature;
mod source;
mod sts;

pub(crate) use cache::Cache;

use crate::error::Error;
use crate::retry::Timeouts;
use crate::settings::Settings;
use keys::Keys;
use source::Source;
use ureq::Agent;

/// Checks that the settings name a source, without a request.
pub(crate) fn find(settings: Settings, agent: Agent, timeouts: Timeouts) -> Result<Cache, Error> {
    source::select(&settings)?;
    Ok(Cache::new(move || {
        // Another program may have replaced the shared files.
        let settings = Settings::read(settings.variables.clone())?;
        fetch(&source::select(&settings)?, &settings, &agent, timeouts)
    }))
}

fn fetch(source: &Source, settings: &Settings, agent: &Agent, timeouts: Timeouts) -> Result<Keys, Error> {
    match source {
        Source::Static(credentials) => Ok(Keys { credentials: credentials.clone(), expiry: None }),
        Source::Process(command) => process::run(command, timeouts.silence),
        Source::Container(url) => metadata::of_container(agent, url, &settings.variables),
        Source::Instance(url) => metadata::of_instance(agent, url),
        Source::WebIdentity { role, token_file } => role.assume_with_token(agent, settings, token_file),
        Source::Role { role, signer } => {
            let signer = fetch(signer, settings, agent, timeouts)?;
            role.assume(agent, settings, &signer.credentials)
        }
    }
}
