//! The file of `--cluster-file`. It remembers outside of the data directory to which cluster this
//! machine belongs, so that the loss of the directory never leads to a second cluster.
//!
//! It has one line: the id of the cluster, a space, and the name of the node. Later versions may add
//! words. A file that exists counts even if it cannot be understood.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Component, Path, PathBuf};

use crate::error::{CliError, Code, unreadable, unwritable};
use outboard_identity::ClusterId;
use outboard_interchange::text;
use outboard_node::formation::Resident;

/// Only so many bytes are read, in case the flag names another file.
const BYTES_MAX: u64 = 4 << 10;

/// The cluster file of a node that starts.
pub(crate) struct ClusterFile {
    path: PathBuf,
    data_dir: PathBuf,
    content: Content,
}

enum Content {
    Missing,
    Node(Resident),
    Unknown,
}

impl ClusterFile {
    pub(crate) fn open(path: &Path, data_dir: &Path) -> Result<ClusterFile, CliError> {
        if is_within(path, data_dir) {
            let text = format!("{} is in the data directory, and would be lost with it", path.display());
            return Err(CliError::new(Code::Usage, text).help("use --cluster-file FILE on another disk or volume"));
        }
        let mut bytes = Vec::new();
        let content = match File::open(path).and_then(|file| file.take(BYTES_MAX).read_to_end(&mut bytes)) {
            Ok(_) => parse(&bytes).map_or(Content::Unknown, Content::Node),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Content::Missing,
            Err(error) => return Err(unreadable(path, &error)),
        };
        Ok(ClusterFile { path: path.to_owned(), data_dir: data_dir.to_owned(), content })
    }

    /// The cluster that the file names.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        if let Content::Node(node) = &self.content { Some(node.cluster) } else { None }
    }

    /// Fails unless this machine may found a cluster.
    pub(crate) fn check_founding(&self) -> Result<(), CliError> {
        let (what, name) = match &self.content {
            Content::Missing => return Ok(()),
            Content::Node(node) => (format!("was the node {} of {}", node.name, node.cluster), node.name.as_str()),
            Content::Unknown => ("has belonged to a cluster".to_owned(), "NODE"),
        };
        Err(refuse_founding(&self.data_dir, &self.path, &what, name))
    }

    /// Fails if the data directory has a node of another cluster, such as a restored backup.
    pub(crate) fn check_resident(&self, node: &Resident) -> Result<(), CliError> {
        let (path, dir) = (self.path.display(), self.data_dir.display());
        match &self.content {
            Content::Node(known) if known.cluster != node.cluster => {
                let (own, other) = (node.cluster, known.cluster);
                let text = format!("{dir} belongs to {own}, but {path} says that this machine belongs to {other}");
                Err(CliError::new(Code::SecondMaster, text)
                    .help(format!("if no node of {other} will ever serve these clients again, delete {path}")))
            }
            Content::Missing | Content::Node(_) | Content::Unknown => Ok(()),
        }
    }

    /// Fails if the file could not be written later.
    pub(crate) fn check_writable(&self) -> Result<(), CliError> {
        self.check_replaceable()?;
        create_fresh(&self.path)
            .and_then(|(_, fresh)| fs::remove_file(fresh))
            .map_err(|error| unwritable(&self.path, &error))
    }

    /// Records this node, durably.
    pub(crate) fn record(&self, node: &Resident) -> Result<(), CliError> {
        if matches!(&self.content, Content::Node(known) if known == node) {
            return Ok(());
        }
        self.check_replaceable()?;
        let line = format!("{} {}\n", node.cluster, node.name);
        write_durably(&self.path, &line).map_err(|error| unwritable(&self.path, &error))
    }

    /// The flag may name a file with other content by mistake.
    fn check_replaceable(&self) -> Result<(), CliError> {
        if !matches!(self.content, Content::Unknown)
            || fs::metadata(&self.path).is_ok_and(|it| it.is_file() && it.len() == 0)
        {
            return Ok(());
        }
        let text = format!("{} does not name a cluster, so it is not replaced", self.path.display());
        Err(CliError::new(Code::Usage, text).help("use --cluster-file FILE with a new file, or delete this one"))
    }
}

/// The error for an empty data directory, of whose machine the file at `path` says `what`.
pub(super) fn refuse_founding(dir: &Path, path: &Path, what: &str, name: &str) -> CliError {
    let (path, dir) = (path.display(), dir.display());
    let text = format!(
        "{dir} contains no node, but {path} says that this machine {what}; a new cluster would cause split brain"
    );
    CliError::new(Code::SecondMaster, text).help(format!(
        "mount the volume again; if it is lost: outboard member replace {name}; if the whole cluster is gone, delete \
         {path}"
    ))
}

/// Creates or replaces a file, and its directory. A crash leaves the old file or the new one.
pub(super) fn write_durably(path: &Path, text: &str) -> io::Result<()> {
    let (mut file, fresh) = create_fresh(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(&fresh, path)?;
    File::open(fresh.parent().unwrap_or(Path::new("/")))?.sync_all()
}

fn create_fresh(path: &Path) -> io::Result<(File, PathBuf)> {
    let fresh = std::path::absolute(path)?.with_added_extension("new");
    fs::create_dir_all(fresh.parent().unwrap_or(Path::new("/")))?;
    Ok((File::create(&fresh)?, fresh))
}

fn parse(bytes: &[u8]) -> Option<Resident> {
    let text = text::read_all(bytes).ok()?;
    let mut words = text.split_whitespace();
    let cluster = words.next()?.parse().ok()?;
    let name = words.next().filter(|name| name.bytes().all(|byte| byte.is_ascii_graphic()))?;
    Some(Resident { cluster, name: name.to_owned() })
}

/// Whether a path leads into a directory.
pub(crate) fn is_within(path: &Path, dir: &Path) -> bool {
    resolved(path).starts_with(resolved(dir))
}

/// The absolute path without links, as far as it exists.
pub(super) fn resolved(path: &Path) -> PathBuf {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    absolute.components().fold(PathBuf::new(), |mut path, part| {
        if part == Component::ParentDir {
            path.pop();
        } else {
            path.push(part);
        }
        path.canonicalize().unwrap_or(path)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_test_support::{read, temp_dir, write_file};

    const LINE: &str = "c-00000000000000000000000007 oslo\n";

    fn node(cluster: u128) -> Resident {
        Resident { cluster: ClusterId(cluster), name: "oslo".into() }
    }

    #[test]
    fn a_machine_founds_one_cluster_and_runs_no_other() {
        let folder = temp_dir();
        let (path, dir) = (folder.path().join("state/cluster"), folder.path().join("data"));
        let open = || ClusterFile::open(&path, &dir).expect("readable");
        open().check_founding().and_then(|()| open().check_writable()).expect("a new machine");
        open().record(&node(7)).expect("writable");
        assert_eq!(read(&path), LINE);
        let refused = open().check_founding().expect_err("a second cluster");
        assert!(refused.code.exit() == 6 && refused.help.is_some_and(|help| help.contains("member replace oslo")));
        open().check_resident(&node(7)).expect("its own");
        assert_eq!(open().check_resident(&node(8)).expect_err("another").code, Code::SecondMaster);
    }

    #[test]
    fn a_file_with_other_content_forbids_founding_and_is_never_overwritten() {
        let folder = temp_dir();
        let (path, dir) = (folder.path().join("cluster"), folder.path().join("data"));
        for content in [&b""[..], b"memory = '1GiB'\n", b"\xff\x00"] {
            write_file(&path, content);
            let file = ClusterFile::open(&path, &dir).expect("readable");
            assert!(file.check_founding().is_err());
            assert_eq!(file.record(&node(7)).is_ok(), content.is_empty());
        }
        assert_eq!(parse(format!("\u{feff}{} later\r\n", LINE.trim()).as_bytes()), Some(node(7)));
    }

    #[test]
    fn a_file_in_the_data_directory_is_refused_by_any_path() {
        let folder = temp_dir();
        let dir = folder.path().join("data");
        let is_refused = |path: &str| ClusterFile::open(&folder.path().join(path), &dir).is_err();
        assert!(is_refused("data/cluster") && is_refused("other/../data/cluster") && !is_refused("data.cluster"));
        fs::create_dir(&dir).and_then(|()| std::os::unix::fs::symlink(&dir, folder.path().join("link"))).expect("made");
        assert!(is_refused("link/cluster") && !is_refused("data/../cluster"));
    }
}
