//! Unpacks the SDK and the manual that this program carries into a project.
//!
//! A project names the SDK by a relative path, and does not keep it under version control. Every
//! build restores the copy, so the project works on any machine, with the SDK of the program that
//! builds it. Projects depend on the paths below [`FOLDER`], so these must never change.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::error::{CliError, Code, unwritable};
use outboard_embedded::SOURCES;
use toml::{Table, Value};

/// The folder of a project that belongs to this program.
pub(super) const FOLDER: &str = ".outboard";
/// The folders below it that hold nothing but unpacked files.
const PARTS: [&str; 3] = ["sdk", "engines", "host"];
/// The files of the manual, with their paths below [`FOLDER`].
static MANUAL: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/manual.rs"));
/// The place of the templates among the carried files.
pub(super) const TEMPLATES: &str = "sdk/templates/";
/// The carried modules. Each is the crate `outboard-NAME` in `engines/modules/NAME`.
pub(super) const MODULES: [&str; 4] = ["bloom", "json", "search", "timeseries"];

/// The names of the carried crates, and their folders below [`FOLDER`].
pub(super) fn crates() -> BTreeMap<String, &'static str> {
    let named = SOURCES.iter().filter_map(|(path, text)| {
        let folder = path.strip_suffix("/Cargo.toml")?;
        let manifest: Table = text.parse().expect("cargo has read this manifest");
        Some((manifest["package"]["name"].as_str()?.to_owned(), folder))
    });
    named.collect()
}

/// The version of the carried crates.
pub(super) fn version() -> String {
    let root: Table = carried("Cargo.toml").parse().expect("cargo has read this manifest");
    root["workspace"]["package"]["version"].as_str().expect("a version is a string").to_owned()
}

/// The text of a carried file.
pub(super) fn carried(path: &str) -> &'static str {
    SOURCES.iter().find(|(carried, _)| *carried == path).expect("the program carries this file").1
}

/// Makes the SDK of a project equal to the carried one. Files that are equal already keep their
/// times, so that cargo does not compile them again.
pub(super) fn unpack(project: &Path) -> Result<(), CliError> {
    let root = project.join(FOLDER);
    let parts = PARTS.map(|part| root.join(part));
    if let Some(link) = parts.iter().chain([&root]).find(|folder| folder.is_symlink()) {
        let message = format!("{} is a link, and unpacking the SDK would replace the files behind it", link.display());
        return Err(CliError::new(Code::WriteFile, message).help("remove the link"));
    }
    let mut files: BTreeMap<PathBuf, Vec<u8>> = files().map(|(path, text)| (root.join(path), text.into())).collect();
    files.extend(MANUAL.iter().map(|(path, bytes)| (root.join(path), bytes.to_vec())));
    files.insert(root.join(".gitignore"), "*\n".into());
    for part in parts.iter().filter(|part| part.exists()) {
        remove_others(part, &files).map_err(|error| unwritable(part, &error))?;
    }
    for (file, text) in &files {
        if !fs::read(file).is_ok_and(|present| present == *text) {
            write(file, text)?;
        }
    }
    Ok(())
}

/// Writes a file, and creates its folder if necessary.
pub(crate) fn write(file: &Path, text: &(impl AsRef<[u8]> + ?Sized)) -> Result<(), CliError> {
    let folder = file.parent().map_or(Ok(()), fs::create_dir_all);
    folder.and_then(|()| fs::write(file, text)).map_err(|error| unwritable(file, &error))
}

/// The files to unpack, with their paths below [`FOLDER`].
fn files() -> impl Iterator<Item = (&'static str, String)> {
    let root: Table = carried("Cargo.toml").parse().expect("cargo has read this manifest");
    let is_unpacked = |path: &str| PARTS.iter().any(|part| path.starts_with(part)) && !path.starts_with(TEMPLATES);
    SOURCES.iter().filter(move |(path, _)| is_unpacked(path)).map(move |&(path, text)| {
        let is_manifest = path.ends_with("/Cargo.toml");
        (path, if is_manifest { standalone(text, &root["workspace"], path.matches('/').count()) } else { text.into() })
    })
}

/// Removes what another version of the program has unpacked.
fn remove_others(folder: &Path, files: &BTreeMap<PathBuf, Vec<u8>>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if kind.is_dir() {
            remove_others(&entry.path(), files)?;
        } else if kind.is_symlink() || !files.contains_key(&entry.path()) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Rewrites the manifest of a crate that lies `depth` folders below the root of `workspace`, so
/// that it describes a library which inherits nothing.
fn standalone(manifest: &str, workspace: &Value, depth: usize) -> String {
    let mut manifest: Table = manifest.parse().expect("cargo has read this manifest");
    manifest.retain(|section, _| ["package", "lib", "features", "dependencies"].contains(&section));
    for (name, value) in inheriting(&mut manifest, "package") {
        *value = workspace["package"][name].clone();
    }
    for (name, value) in inheriting(&mut manifest, "dependencies") {
        let shared = &workspace["dependencies"][name];
        let only_version = || Table::from_iter([("version".to_owned(), shared.clone())]);
        let mut merged = shared.as_table().cloned().unwrap_or_else(only_version);
        if let Some(Value::String(path)) = merged.get_mut("path") {
            path.insert_str(0, &"../".repeat(depth));
        }
        for (key, own) in value.as_table().into_iter().flatten().filter(|(key, _)| *key != "workspace") {
            match (merged.get_mut(key), own) {
                (Some(Value::Array(features)), Value::Array(more)) => features.extend(more.iter().cloned()),
                _ => drop(merged.insert(key.clone(), own.clone())),
            }
        }
        *value = merged.into();
    }
    manifest.to_string()
}

/// The entries of a section that refer to the workspace.
fn inheriting<'a>(manifest: &'a mut Table, section: &str) -> Vec<(&'a String, &'a mut Value)> {
    let entries = manifest.get_mut(section).and_then(Value::as_table_mut).into_iter().flatten();
    entries.filter(|(_, value)| value.get("workspace").is_some()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_test_support::{read, temp_dir};

    #[test]
    fn every_crate_that_an_unpacked_manifest_names_is_unpacked_too() {
        let project = temp_dir();
        unpack(project.path()).expect("unpacked");
        let mut named = 0;
        for (path, text) in files().filter(|(path, _)| path.ends_with("/Cargo.toml")) {
            assert!(!text.contains("workspace"), "{path}: {text}");
            let manifest: Table = text.parse().expect("a manifest");
            let dependencies = manifest["dependencies"].as_table().expect("a table").values();
            for used in dependencies.filter_map(|dependency| dependency.get("path")?.as_str()) {
                let folder = project.path().join(FOLDER).join(path).with_file_name(used);
                assert!(folder.join("src/lib.rs").is_file(), "{path} needs {used}");
                named += 1;
            }
        }
        assert!(named > 0);
    }

    #[test]
    fn the_sdk_of_another_version_is_replaced_and_nothing_else_is_touched() {
        let project = temp_dir();
        let file = |path: &str| project.path().join(FOLDER).join(path);
        unpack(project.path()).expect("unpacked");
        for path in ["sdk/src/lib.rs", "sdk/src/gone/mod.rs", "dev/admin.toml"] {
            write(&file(path), "old").expect("written");
        }
        let equal = fs::File::options().write(true).open(file("sdk/Cargo.toml")).expect("it exists");
        equal.set_modified(std::time::UNIX_EPOCH).expect("set");
        unpack(project.path()).expect("unpacked");
        assert_eq!(read(file("sdk/src/lib.rs")), carried("sdk/src/lib.rs"));
        assert!(!file("sdk/src/gone/mod.rs").exists() && file("dev/admin.toml").exists());
        let modified = fs::metadata(file("sdk/Cargo.toml")).and_then(|file| file.modified());
        assert_eq!(modified.expect("known"), std::time::UNIX_EPOCH);
    }

    #[test]
    fn a_link_to_a_checkout_is_not_unpacked_into() {
        let project = temp_dir();
        let work = project.path().join("checkout/work.rs");
        write(&work, "mine").expect("written");
        fs::create_dir(project.path().join(FOLDER)).expect("created");
        std::os::unix::fs::symlink("../checkout", project.path().join(FOLDER).join("sdk")).expect("linked");
        assert_eq!(unpack(project.path()).expect_err("refused").code, Code::WriteFile);
        assert!(work.exists());
    }
}
