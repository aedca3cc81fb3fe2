//! The lines of the users file that a node has last told the cluster of. It keeps them in a file, so
//! that it also reports a change that was made while it was down.
//!
//! The file has, in postcard, a salt of 16 bytes and a map from names to digests of 32 bytes. A node
//! without a sound file takes its users file for unchanged.

use super::file_link;
use super::passwords::random;
use super::user::User;
use super::users::Users;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::Arc;

/// What a node remembers of its users file and its password file.
#[derive(Clone)]
pub struct SeenLines {
    /// `None` if nothing outlasts the process.
    path: Option<PathBuf>,
    content: Content,
}

#[derive(Clone, Serialize, Deserialize)]
struct Content {
    salt: [u8; 16],
    digests: BTreeMap<String, [u8; 32]>,
}

impl Default for SeenLines {
    fn default() -> SeenLines {
        SeenLines { path: None, content: Content { salt: random(), digests: BTreeMap::new() } }
    }
}

impl SeenLines {
    /// Reads the file in which they are kept. It need not exist yet.
    pub fn load(path: PathBuf) -> SeenLines {
        let stored = std::fs::read(&path).ok().and_then(|bytes| postcard::from_bytes(&bytes).ok());
        SeenLines { path: Some(path), content: stored.unwrap_or_else(|| SeenLines::default().content) }
    }

    /// The salt for the password of a password file. With another one, it would count as another password.
    pub fn salt(&self) -> [u8; 16] {
        self.content.salt
    }

    /// Returns the users whose lines are different or gone in this file.
    pub(crate) fn changed_in(&self, file: &Users) -> Vec<String> {
        let now = digests(file);
        let changed = self.content.digests.iter().filter(|(name, digest)| now.get(*name) != Some(digest));
        changed.map(|(name, _)| name.clone()).collect()
    }

    /// Keeps the lines of this file for the next start. It waits for the disk.
    pub(crate) fn save(&self, file: &Users) -> io::Result<()> {
        let Some(path) = &self.path else { return Ok(()) };
        let content = Content { salt: self.content.salt, digests: digests(file) };
        let bytes = postcard::to_stdvec(&content).map_err(io::Error::other)?;

        let new = path.with_extension("new");
        let mut out = File::options().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
        out.write_all(&bytes)?;
        out.sync_all()?;
        std::fs::rename(new, path)
    }
}

fn digests(file: &Users) -> BTreeMap<String, [u8; 32]> {
    let digest = |(name, line): (&String, &Arc<User>)| {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&file_link::digest(&line.rights).to_le_bytes());
        line.passwords.iter().for_each(|password| _ = hasher.update(password.text.as_bytes()));
        (name.clone(), *hasher.finalize().as_bytes())
    };
    file.known.iter().map(digest).collect()
}
