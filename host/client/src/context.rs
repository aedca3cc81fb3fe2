//! A context: everything that a client needs to connect to a cluster, in one TOML file with inline
//! certificates.
//!
//! The file holds a private key. It is written with mode 0600 into a directory of mode 0700, and no
//! error or debug output of this module shows the key. Contexts are addressed by name in the user's
//! configuration directory (`outboard/contexts/NAME.toml`), or by path.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use outboard_identity::{ClusterId, Credentials, CredentialsError};
use serde::{Deserialize, Serialize};

/// Maximum size of a context file, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// A cluster's endpoints and the client's credentials for it.
#[derive(Clone, Debug)]
pub struct Context {
    /// ID of the cluster. The credentials must belong to it.
    pub cluster: ClusterId,
    /// `host:port` of some of its nodes. The client learns the others from leader hints.
    pub endpoints: Vec<String>,
    /// The client's certificate and private key, and the CA certificate.
    pub credentials: Credentials,
}

impl Context {
    /// Creates a context for the cluster to which the credentials belong.
    pub fn new(endpoints: Vec<String>, credentials: Credentials) -> Context {
        Context { cluster: credentials.cluster(), endpoints, credentials }
    }

    /// Loads a context by name, or by path if the argument has a path separator or ends in `.toml`.
    pub fn load(name_or_path: &str) -> Result<Context, ContextError> {
        let path = if is_path(name_or_path) { PathBuf::from(name_or_path) } else { Context::path_of(name_or_path)? };
        if !is_path(name_or_path) && !path.exists() {
            return Err(ContextError::NotFound { name: name_or_path.to_owned(), known: Context::list(), path });
        }
        Context::load_file(&path)
    }

    /// Loads a context from a file.
    pub fn load_file(path: &Path) -> Result<Context, ContextError> {
        let read = || {
            if fs::metadata(path)?.len() > FILE_BYTES_MAX {
                return Err(io::Error::new(io::ErrorKind::FileTooLarge, "the file is too large for a context"));
            }
            fs::read_to_string(path)
        };
        let text = read().map_err(|source| ContextError::Read { path: path.to_owned(), source })?;
        Context::parse(&text).map_err(|what| ContextError::Damaged { path: path.to_owned(), what })
    }

    /// Writes the file, readable only by its owner. After a crash, either the old or the new file
    /// is complete.
    pub fn save(&self, path: &Path) -> Result<(), ContextError> {
        write_private(path, self.to_toml().as_bytes())
            .map_err(|source| ContextError::Write { path: path.to_owned(), source })
    }

    /// Returns the path for a context of this name, whether or not it exists.
    pub fn path_of(name: &str) -> Result<PathBuf, ContextError> {
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        if name.is_empty() || name.starts_with('.') || !name.bytes().all(plain) {
            return Err(ContextError::Name(name.to_owned()));
        }
        Ok(Context::folder().ok_or(ContextError::NoFolder)?.join(format!("{name}.toml")))
    }

    /// Returns the user's context directory: `$XDG_CONFIG_HOME/outboard/contexts`, or the same
    /// below `~/.config`.
    pub fn folder() -> Option<PathBuf> {
        let set = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let config = set("XDG_CONFIG_HOME").or_else(|| set("HOME").map(|home| home.join(".config")))?;
        Some(config.join("outboard").join("contexts"))
    }

    /// Returns the sorted names of the user's contexts. The list is empty if the directory cannot
    /// be read.
    pub fn list() -> Vec<String> {
        let entries = Context::folder().and_then(|folder| fs::read_dir(folder).ok());
        let stem = |entry: fs::DirEntry| {
            let name = entry.file_name().into_string().ok()?;
            name.strip_suffix(".toml").map(str::to_owned)
        };
        let mut names: Vec<String> = entries.into_iter().flatten().flatten().filter_map(stem).collect();
        names.sort();
        names
    }

    /// Parses the text of a context file. The error says what is wrong, and never quotes the key.
    pub fn parse(text: &str) -> Result<Context, String> {
        // Use only the message: TOML's full error quotes the line, which may contain a part of the
        // key.
        let file: Shape = toml::from_str(text).map_err(|error| match error.span() {
            Some(span) if span.end > 0 => {
                let line = 1 + text.bytes().take(span.start).filter(|byte| *byte == b'\n').count();
                format!("line {line}: {}", error.message())
            }
            Some(_) | None => error.message().to_owned(),
        })?;
        let cluster: ClusterId = file.cluster.parse().map_err(|error| format!("cluster: {error}"))?;
        let PemFile { certificate, key, ca } = file.credentials;
        let credentials = Credentials::from_pem(&certificate, &key, &ca).map_err(|error| match error {
            // The path is only a label here: it says which of the three PEM texts is invalid.
            CredentialsError::Damaged { path, what } => format!("[credentials] {}: {what}", path.display()),
            other @ (CredentialsError::Read { .. }
            | CredentialsError::Write { .. }
            | CredentialsError::Issue { .. }) => other.to_string(),
        })?;
        if credentials.cluster() != cluster {
            return Err(format!("the cluster is {cluster}, but the certificate belongs to {}", credentials.cluster()));
        }
        if file.endpoints.is_empty() {
            return Err("endpoints: at least one is required".to_owned());
        }
        Ok(Context { cluster, endpoints: file.endpoints, credentials })
    }

    fn to_toml(&self) -> String {
        let file = Shape {
            cluster: self.cluster.to_string(),
            endpoints: self.endpoints.clone(),
            credentials: PemFile {
                certificate: self.credentials.certificate_pem().to_owned(),
                key: self.credentials.key_pem().to_owned(),
                ca: self.credentials.ca_pem().to_owned(),
            },
        };
        let body = toml::to_string(&file).expect("a context has only string values");
        format!("# Connection settings for an Outboard cluster. Contains a private key: keep this file secret.\n{body}")
    }
}

/// The TOML structure of the file.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Shape {
    cluster: String,
    endpoints: Vec<String>,
    credentials: PemFile,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PemFile {
    certificate: String,
    key: String,
    ca: String,
}

/// Why a context cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ContextError {
    /// There is no context of this name.
    #[error("there is no context {name:?} ({})", path.display())]
    NotFound {
        /// The requested name.
        name: String,
        /// The contexts that exist.
        known: Vec<String>,
        /// The path where the context was expected.
        path: PathBuf,
    },
    /// The name is not valid as a file name.
    #[error("{0:?} is not a valid context name; use letters, digits, '.', '_' and '-'")]
    Name(String),
    /// Neither HOME nor XDG_CONFIG_HOME is set.
    #[error("there is no configuration directory: neither HOME nor XDG_CONFIG_HOME is set")]
    NoFolder,
    /// The file cannot be read.
    #[error("cannot read the context {}: {source}", path.display())]
    Read {
        /// The path of the file.
        path: PathBuf,
        /// The error from the operating system.
        source: io::Error,
    },
    /// The file cannot be written.
    #[error("cannot write the context {}: {source}", path.display())]
    Write {
        /// The path of the file.
        path: PathBuf,
        /// The error from the operating system.
        source: io::Error,
    },
    /// The content of the file is invalid.
    #[error("the context {} is invalid: {what}", path.display())]
    Damaged {
        /// The path of the file.
        path: PathBuf,
        /// What is wrong with the content.
        what: String,
    },
}

fn is_path(text: &str) -> bool {
    text.contains(std::path::is_separator) || text.to_ascii_lowercase().ends_with(".toml")
}

fn write_private(path: &Path, content: &[u8]) -> io::Result<()> {
    if let Some(folder) = path.parent().filter(|folder| !folder.as_os_str().is_empty()) {
        let mut builder = DirBuilder::new();
        builder.recursive(true);
        #[cfg(unix)]
        std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
        builder.create(folder)?;
    }
    let fresh = path.with_extension("toml.new");
    let mut file = lock_file(&fresh)?;
    // If root changes a context, its owner must still be able to read it.
    #[cfg(unix)]
    if let Ok(old) = fs::symlink_metadata(path) {
        use std::os::unix::fs::{MetadataExt, lchown};
        // Only root is allowed to do this.
        let is_required = file.metadata()?.uid() == 0 && old.uid() != 0;
        lchown(&fresh, Some(old.uid()), Some(old.gid())).or_else(|e| if is_required { Err(e) } else { Ok(()) })?;
    }
    file.set_len(0)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&fresh, path)
}

/// Opens and locks the temporary file that will replace the context. The lock serializes programs
/// that save at the same time, so that each writes a complete file.
fn lock_file(fresh: &Path) -> io::Result<File> {
    loop {
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(false);
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let file = options.open(fresh)?;
        file.lock()?;
        // The previous holder of the lock has probably renamed the file into place; then open a new
        // one.
        if is_at(&file, fresh)? {
            return Ok(file);
        }
    }
}

#[cfg(unix)]
fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    use std::os::unix::fs::MetadataExt;
    let own = file.metadata()?;
    match fs::metadata(path) {
        Ok(there) => Ok((there.dev(), there.ino()) == (own.dev(), own.ino())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(not(unix))]
fn is_at(_: &File, path: &Path) -> io::Result<bool> {
    path.try_exists()
}

#[cfg(test)]
mod tests {
    use super::*;
    use outboard_identity::Authority;

    fn context() -> Context {
        let authority = Authority::create(ClusterId::random()).expect("an authority");
        Context::new(vec!["127.0.0.1:4410".into()], authority.issue_client("admin").expect("credentials"))
    }

    #[test]
    fn a_context_is_read_back_from_its_file() {
        let context = context();
        let read = Context::parse(&context.to_toml()).expect("own text");
        assert_eq!((read.cluster, &read.endpoints), (context.cluster, &context.endpoints));
        assert_eq!(read.credentials.key_pem(), context.credentials.key_pem());
    }

    #[test]
    fn concurrent_saves_never_leave_an_incomplete_context_file() {
        let folder = tempfile::tempdir().expect("a directory");
        let path = folder.path().join("contexts").join("prod.toml");
        let context = context();
        context.save(&path).expect("writable");
        // A file that a crash left behind does not block a save.
        fs::write(path.with_extension("toml.new"), "half").expect("writable");
        std::thread::scope(|scope| {
            for writer in 0..4 {
                let path = &path;
                let context = &context;
                scope.spawn(move || {
                    for round in 0..25 {
                        let endpoints = vec![format!("h{writer}:{}", 1_000 + round)];
                        Context { endpoints, ..context.clone() }.save(path).expect("the save gets the lock");
                        Context::load_file(path).expect("a complete file");
                    }
                });
            }
        });
        let left = fs::read_dir(folder.path().join("contexts")).expect("readable").count();
        assert_eq!(left, 1, "only the context is left in the directory");
        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt;
            assert_eq!(fs::metadata(&path).expect("the file exists").permissions().mode() & 0o777, 0o600);
        }
    }

    #[test]
    fn neither_debug_nor_an_error_shows_the_key() {
        let context = context();
        let secret = context.credentials.key_pem().lines().nth(1).expect("a PEM has lines").to_owned();
        assert!(!format!("{context:?}").contains(&secret));
        let damaged = context.to_toml().replace("-----END PRIVATE KEY-----", "");
        assert!(!Context::parse(&damaged).expect_err("no key").contains(&secret));
        let unfinished = context.to_toml().replace(&secret, &format!("{secret}\"\"\""));
        assert!(!Context::parse(&unfinished).expect_err("no TOML").contains(&secret));
    }

    #[test]
    fn a_context_of_two_clusters_is_refused() {
        let one = context();
        let other = context();
        let mixed = one.to_toml().replace(&one.cluster.to_string(), &other.cluster.to_string());
        assert!(Context::parse(&mixed).is_err());
    }

    #[test]
    fn names_stay_inside_the_folder() {
        for name in ["", "..", ".hidden", "a b", "a\0b"] {
            assert!(matches!(Context::path_of(name), Err(ContextError::Name(_))), "{name:?} was taken");
        }
        assert!(is_path("./x") && is_path("admin.toml") && !is_path("demo"));
    }
}
