//! The environment and the command line of a pod's container.

use super::api::{Mirror, content};
use super::control_plane::API_PORT;
use super::site::Site;
use crate::deploying::container::{entrypoint, items, text, words};
use serde_json::Value;
use std::collections::BTreeMap;

pub(super) type Variables = BTreeMap<String, String>;

/// Settings for a busy machine with a small disk. The others keep their defaults.
const SETTINGS: [(&str, &str); 3] =
    [("OUTBOARD_DISK_RESERVE", "0"), ("OUTBOARD_ELECTION_TIMEOUT", "3s"), ("RESOLV_MULTI", "on")];

/// Returns the variables as they are now, or what is missing for them.
pub(super) fn resolve(site: &Site, pod: &Value) -> Result<Variables, String> {
    let container = &pod["spec"]["containers"][0];
    let mut variables: Variables = SETTINGS.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    variables.insert("KUBERNETES_SERVICE_HOST".to_owned(), site.network.hub.ipv4());
    variables.insert("KUBERNETES_SERVICE_PORT".to_owned(), API_PORT.to_string());
    for source in items(&container["envFrom"]) {
        let found = match source.get("secretRef") {
            Some(reference) => look_up(&site.secrets, reference)?,
            None => look_up(&site.config_maps, &source["configMapRef"])?,
        };
        let prefix = source["prefix"].as_str().unwrap_or_default();
        variables.extend(found.into_iter().map(|(name, value)| (format!("{prefix}{name}"), value)));
    }
    for variable in items(&container["env"]) {
        let source = &variable["valueFrom"];
        let value = if source.is_null() {
            Some(expand(variable["value"].as_str().unwrap_or_default(), &variables))
        } else if let Some(reference) = source.get("secretKeyRef") {
            look_up_key(&site.secrets, reference)?
        } else if let Some(reference) = source.get("configMapKeyRef") {
            look_up_key(&site.config_maps, reference)?
        } else {
            Some(field(pod, &source["fieldRef"]))
        };
        variables.extend(value.map(|value| (text(&variable["name"]).to_owned(), value)));
    }
    Ok(variables)
}

/// Returns the field of a pod that a `fieldRef` names.
pub(super) fn field(pod: &Value, reference: &Value) -> String {
    text(text(&reference["fieldPath"]).split('.').fold(pod, |object, name| &object[name])).to_owned()
}

/// Returns the content of the Secret or ConfigMap that a reference names.
pub(super) fn look_up(objects: &Mirror, reference: &Value) -> Result<BTreeMap<String, String>, String> {
    let name = text(reference.get("secretName").unwrap_or(&reference["name"]));
    match objects.get(name) {
        Some(object) => Ok(content(&object)),
        None if reference["optional"] == true => Ok(BTreeMap::new()),
        None => Err(format!("{name} does not exist")),
    }
}

fn look_up_key(objects: &Mirror, reference: &Value) -> Result<Option<String>, String> {
    match look_up(objects, reference)?.remove(text(&reference["key"])) {
        None if reference["optional"] != true => Err(format!("{} has no key {}", reference["name"], reference["key"])),
        value => Ok(value),
    }
}

pub(super) fn command_line(container: &Value, variables: &Variables) -> Vec<String> {
    let command = container.get("command").map_or_else(entrypoint, words);
    command.into_iter().chain(words(&container["args"])).map(|word| expand(&word, variables)).collect()
}

/// Replaces each `$(NAME)` whose variable exists.
fn expand(word: &str, variables: &Variables) -> String {
    variables.iter().fold(word.to_owned(), |word, (name, value)| word.replace(&format!("$({name})"), value))
}
