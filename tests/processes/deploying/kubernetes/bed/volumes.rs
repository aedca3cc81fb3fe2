//! The volumes of a pod as folders. They belong to root and to the pod's `fsGroup`.

use super::api::{Mirror, core, name, request, uid};
use super::site::Site;
use super::variables::{field, look_up};
use crate::deploying::container::{Mount, items, text, volume};
use crate::deploying::write;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};

/// The content and the mode of files, by their names.
type Files = BTreeMap<String, (String, u64)>;

pub(super) struct Volumes<'a> {
    site: &'a Site,
    pod: Value,
    /// What the volumes of Secrets and the like contain, by their names.
    written: BTreeMap<String, Files>,
    version: usize,
    /// The tokens of the service account, by their audiences.
    tokens: BTreeMap<String, String>,
}

impl<'a> Volumes<'a> {
    pub(super) fn new(site: &'a Site, pod: Value) -> Volumes<'a> {
        Volumes { site, pod, written: BTreeMap::new(), version: 0, tokens: BTreeMap::new() }
    }

    /// Returns the mounts of the container, or what is missing for them.
    pub(super) fn mount(&mut self) -> Result<Vec<Mount>, String> {
        self.update()?;
        let container = &self.pod["spec"]["containers"][0];
        let mut mounts = Vec::new();
        for mount in items(&container["volumeMounts"]) {
            assert!(mount["subPath"].is_null(), "a subPath never sees an update");
            let spec = items(&self.pod["spec"]["volumes"]).find(|spec| spec["name"] == mount["name"]);
            let spec = spec.expect("the API server has checked the name");
            let is_writable = mount["readOnly"] != true && !self.written.contains_key(text(&spec["name"]));
            let target = text(&mount["mountPath"]).to_owned();
            mounts.push(Mount { source: self.folder(spec)?, target, is_writable });
        }
        if let Some(limit) = container["resources"]["limits"]["memory"].as_str() {
            mounts.push(Mount::read_only(self.control_group(limit), "/sys/fs/cgroup"));
        }
        Ok(mounts)
    }

    /// Writes the current content of Secrets and the like.
    pub(super) fn update(&mut self) -> Result<(), String> {
        for spec in items(&self.pod["spec"]["volumes"].clone()) {
            let Some(files) = self.files(spec)? else { continue };
            let name = text(&spec["name"]);
            if self.written.get(name) != Some(&files) {
                self.version += 1;
                self.swap(&self.folder(spec)?, &files);
                self.written.insert(name.to_owned(), files);
            }
        }
        Ok(())
    }

    fn group(&self) -> Option<u32> {
        self.pod["spec"]["securityContext"]["fsGroup"].as_u64().map(|group| group as u32)
    }

    fn folder(&self, spec: &Value) -> Result<PathBuf, String> {
        let network = &self.site.network;
        let owner = format!("0:{}", self.group().unwrap_or(0));
        if let Some(claim) = spec["persistentVolumeClaim"]["claimName"].as_str() {
            // A new claim of the same name has another UID, and so an empty volume.
            let claim = self.site.claims.get(claim).ok_or(format!("{claim} does not exist"))?;
            let path = volume(network, uid(&claim), &owner, "2775");
            volume(network, &format!("{}/lost+found", uid(&claim)), &owner, "2770");
            return Ok(path);
        }
        Ok(volume(network, &format!("{}/{}", uid(&self.pod), text(&spec["name"])), &owner, "2777"))
    }

    /// Plain files take the place of the control group, so nothing enforces the limit.
    fn control_group(&self, limit: &str) -> PathBuf {
        let (number, shift) = limit.strip_suffix("Gi").map_or((limit.trim_end_matches("Mi"), 20), |gib| (gib, 30));
        let bytes = number.parse::<u64>().expect("the limit is in Gi or Mi") << shift;
        let folder = volume(&self.site.network, &format!("{}/control.group", uid(&self.pod)), "0:0", "755");
        write(folder.join("memory.max"), &bytes.to_string());
        folder
    }

    /// Returns `None` for a volume whose content does not come from the API server.
    fn files(&mut self, spec: &Value) -> Result<Option<Files>, String> {
        let (sources, mode) = match ["projected", "secret", "configMap"].into_iter().find(|kind| spec[kind].is_object())
        {
            Some("projected") => (spec["projected"]["sources"].clone(), &spec["projected"]["defaultMode"]),
            Some(kind) => (json!([spec]), &spec[kind]["defaultMode"]),
            None => return Ok(None),
        };
        let mode = mode.as_u64().expect("the API server sets a default");
        let mut files = Files::new();
        for source in items(&sources) {
            if let Some(reference) = source.get("secret") {
                files.extend(select(&self.site.secrets, reference, mode)?);
            } else if let Some(reference) = source.get("configMap") {
                files.extend(select(&self.site.config_maps, reference, mode)?);
            } else if let Some(token) = source.get("serviceAccountToken") {
                files.insert(text(&token["path"]).to_owned(), (self.token(&token["audience"])?, mode));
            }
            for item in items(&source["downwardAPI"]["items"]) {
                files.insert(text(&item["path"]).to_owned(), (field(&self.pod, &item["fieldRef"]), mode));
            }
        }
        Ok(Some(files))
    }

    fn token(&mut self, audience: &Value) -> Result<String, String> {
        let key = audience.to_string();
        if !self.tokens.contains_key(&key) {
            let pod = json!({ "apiVersion": "v1", "kind": "Pod", "name": name(&self.pod), "uid": uid(&self.pod) });
            let spec = json!({ "audiences": Vec::from_iter(audience.as_str()), "boundObjectRef": pod });
            let path = core(&format!("serviceaccounts/{}/token", text(&self.pod["spec"]["serviceAccountName"])));
            let answer = request("POST", &path, &json!({ "spec": spec }))?;
            self.tokens.insert(key.clone(), text(&answer["status"]["token"]).to_owned());
        }
        Ok(self.tokens[&key].clone())
    }

    /// Replaces all files at once, as the kubelet does: each is a link through the link `..data`.
    fn swap(&self, folder: &Path, files: &Files) {
        let version = format!("..{}", self.version);
        fs::create_dir(folder.join(&version)).expect("the directory can be created");
        for (name, (content, mode)) in files {
            let path = folder.join(&version).join(name);
            write(&path, content);
            let mode = *mode as u32 | if self.group().is_some() { 0o440 } else { 0 };
            chown(&path, None, self.group()).expect("root may change the group");
            fs::set_permissions(&path, PermissionsExt::from_mode(mode)).expect("the file exists");
        }
        symlink(version, folder.join("..next")).expect("the link can be created");
        fs::rename(folder.join("..next"), folder.join("..data")).expect("the link can be replaced");
        for name in files.keys().filter(|name| !folder.join(name).is_symlink()) {
            symlink(format!("..data/{name}"), folder.join(name)).expect("the link can be created");
        }
    }
}

/// Returns the keys of a Secret or ConfigMap that a volume asks for.
fn select(objects: &Mirror, reference: &Value, mode: u64) -> Result<Files, String> {
    let content = look_up(objects, reference)?;
    if reference["items"].is_null() {
        return Ok(content.into_iter().map(|(key, value)| (key, (value, mode))).collect());
    }
    let mut files = Files::new();
    for item in items(&reference["items"]) {
        if let Some(value) = content.get(text(&item["key"])) {
            files.insert(text(&item["path"]).to_owned(), (value.clone(), item["mode"].as_u64().unwrap_or(mode)));
        } else if reference["optional"] != true {
            return Err(format!("a volume lacks the key {}", item["key"]));
        }
    }
    Ok(files)
}
