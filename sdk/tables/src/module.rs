//! The modules that an engine names in its description. They concern no table, so a
//! [`Description`](crate::Description) leaves them out, and a cluster does not keep them.

/// A module of an engine.
#[derive(Clone, Eq, PartialEq, Debug)]
#[non_exhaustive]
pub struct Module {
    /// Its name.
    pub name: String,
    /// Its version.
    pub version: String,
    /// The name under which clients of Redis look for it.
    pub listed_name: String,
    /// The number that they take for its version.
    pub listed_version: u32,
    /// The name of its layout.
    pub layout: String,
}

impl Module {
    /// The modules in the text of a valid description.
    pub fn all(text: &str) -> Vec<Module> {
        let (mut modules, mut layout) = (Vec::new(), "");
        for line in text.lines() {
            match &line.split(' ').collect::<Vec<_>>()[..] {
                ["part", name, _] => layout = name,
                ["module", words @ ..] => modules.extend(Module::parse(layout, words)),
                _ => {}
            }
        }
        modules
    }

    /// Reads the words after `module`. They appear in INFO and in ACL rules, so they are plain.
    pub(crate) fn parse(layout: &str, words: &[&str]) -> Option<Module> {
        let [name, version, listed_name, listed_version] = words else { return None };
        let plain = |word: &str| {
            let is_plain = word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_+".contains(&byte));
            (is_plain && (1..=64).contains(&word.len())).then(|| word.to_owned())
        };
        Some(Module {
            name: plain(name)?,
            version: plain(version)?,
            listed_name: plain(listed_name)?,
            listed_version: listed_version.parse().ok()?,
            layout: layout.to_owned(),
        })
    }
}
