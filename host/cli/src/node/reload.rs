//! The files with the certificates and the users of the Redis listener. A node reads them at its start,
//! and again when they have changed or at SIGHUP. That signal never ends a node.

use std::fmt::Display;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use crate::error::{CliError, Code, unreadable};
use crate::input::signals;
use crate::node::watched_files::WatchedFiles;
use outboard_interchange::text;
use outboard_node::Gateway;
use outboard_redis::{ClientCertificates, Options, Reloads, SeenLines, TlsConfig, TlsError, Users, UsersError};
use outboard_wire::metrics::Moment;
use tokio::runtime::Runtime;
use tokio::signal::unix::{Signal, SignalKind};

/// Interval at which the node looks whether the files have changed.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Maximum length of a password, in bytes.
pub(crate) const PASSWORD_BYTES_MAX: usize = 4_096;

/// The files for TLS.
#[derive(Clone)]
pub(crate) struct TlsFiles {
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
    /// The CAs of the clients, if the listener asks for their certificates.
    pub(crate) authorities: Option<PathBuf>,
    /// Whether a client may come without a certificate all the same.
    pub(crate) are_clients_optional: bool,
}

/// Why the users are read.
#[derive(Copy, Clone, Eq, PartialEq)]
enum Reading {
    AtStart,
    AtSignal,
    AfterChange,
}

/// The files with the certificates and the users of a listener.
#[derive(Clone, Default)]
pub(crate) struct CredentialFiles {
    tls: Option<TlsFiles>,
    users: Option<PathBuf>,
    password: Option<PathBuf>,
    seen: SeenLines,
    watched_tls: WatchedFiles,
    watched_users: WatchedFiles,
    /// The content of the users file that is in use.
    users_text: Arc<Mutex<String>>,
    reloads: Reloads,
    /// When the certificate in use expires.
    expiry: Arc<Mutex<Option<SystemTime>>>,
}

impl CredentialFiles {
    /// Begins to watch the files, which have yet to be read.
    pub(crate) fn new(
        tls: Option<TlsFiles>,
        users: Option<PathBuf>,
        password: Option<PathBuf>,
        seen: SeenLines,
    ) -> CredentialFiles {
        let of_tls = tls.iter().flat_map(|it| [&it.certificate, &it.key].into_iter().chain(&it.authorities));
        let watched_tls = WatchedFiles::new(of_tls.cloned().collect());
        let watched_users = WatchedFiles::new(users.iter().chain(&password).cloned().collect());
        CredentialFiles { tls, users, password, seen, watched_tls, watched_users, ..CredentialFiles::default() }
    }

    /// Reads the files, and returns the options with their content.
    pub(crate) fn read_into(&self, mut options: Options) -> Result<Options, CliError> {
        self.read_tls(|tls| options.tls = Some(tls))?;
        self.read_users(Reading::AtStart, |users| options.users = users)?;
        Ok(Options { reloads: self.reloads.clone(), seen_lines: self.seen.clone(), ..options })
    }

    /// Reloads the files that change, and all of them at each hangup, until the node ends. The listener
    /// keeps what it has in place of a file with an error.
    fn keep_current(mut self, hangups: &Receiver<()>, node: &Gateway) {
        loop {
            let is_asked = match hangups.recv_timeout(CHECK_EVERY) {
                Ok(()) => true,
                Err(RecvTimeoutError::Timeout) => false,
                Err(RecvTimeoutError::Disconnected) => return,
            };
            if is_asked && self.tls.is_none() && self.users.is_none() && self.password.is_none() {
                tracing::info!("SIGHUP reloads nothing: this node has no certificate or users for Redis clients");
            }
            if self.watched_tls.are_due(is_asked) {
                match self.read_tls(|tls| self.reloads.replace_tls(tls)) {
                    Ok(()) => self.publish_expiry(node),
                    Err(error) => tracing::error!("the Redis listener keeps its certificate: {}", error.message),
                }
            }
            let reading = if is_asked { Reading::AtSignal } else { Reading::AfterChange };
            if self.watched_users.are_due(is_asked)
                && let Err(error) = self.read_users(reading, |users| self.reloads.replace_users(users))
            {
                tracing::error!("the Redis listener keeps its users: {}", error.message);
            }
        }
    }

    fn read_tls(&self, take: impl FnOnce(TlsConfig)) -> Result<(), CliError> {
        let Some(TlsFiles { certificate, key, authorities, are_clients_optional }) = &self.tls else { return Ok(()) };
        let unusable = |error: TlsError| {
            let path = match error {
                TlsError::Key | TlsError::KindOfKey => key,
                TlsError::Authority(_) => authorities.as_ref().unwrap_or(certificate),
                TlsError::Certificate(_) | TlsError::Pair(_) => certificate,
            };
            CliError::new(Code::Credentials, format!("{}: {error}", path.display()))
        };
        let chain = read_pem(certificate)?;
        let of_clients = authorities.as_deref().map(read_pem).transpose()?;
        let clients = of_clients
            .as_deref()
            .map(|authorities| ClientCertificates { authorities, are_optional: *are_clients_optional });
        take(outboard_redis::tls_with_clients(&chain, &read_pem(key)?, clients).map_err(unusable)?);
        *self.expiry.lock().unwrap_or_else(PoisonError::into_inner) = outboard_identity::first_expiry(&chain);
        Ok(())
    }

    fn publish_expiry(&self, node: &Gateway) {
        let expiry = *self.expiry.lock().unwrap_or_else(PoisonError::into_inner);
        node.metrics().set_time(Moment::RedisCertificateExpiry, expiry);
    }

    /// Unless somebody has asked for the reading, a file that seems half written is left alone: a
    /// user whose line ends too early has more rights.
    fn read_users(&self, reading: Reading, take: impl FnOnce(Users)) -> Result<(), CliError> {
        let Some(path) = self.users.as_ref().or(self.password.as_ref()) else { return Ok(()) };
        let invalid = |why: &dyn Display| CliError::new(Code::Credentials, format!("{}: {why}", path.display()));
        let text = self.users.as_deref().map(read_text).transpose()?.unwrap_or_default();
        let default = self.password.as_deref().map(|path| default_user(path, &self.seen.salt())).transpose()?;
        let mut in_use = self.users_text.lock().unwrap_or_else(PoisonError::into_inner);
        if reading == Reading::AfterChange && self.watched_users.have_changed_meanwhile() {
            return Ok(());
        }
        if reading == Reading::AfterChange && is_cut_off(&text, &in_use) {
            return Err(invalid(&"the last line seems cut off; if it is complete, end it with a line break"));
        }
        let all = format!("{text}\n{}", default.unwrap_or_default());
        let users = match Users::parse(&all) {
            // Deleting the last line revokes its user like any other.
            Err(UsersError::Empty) if reading != Reading::AtStart => Users::nobody(),
            parsed => parsed.map_err(|error| invalid(&error).help("outboard redis user NAME"))?,
        };
        take(if self.users.is_some() { users } else { users.of_password_file() });
        *in_use = text;
        Ok(())
    }
}

fn read_text(path: &Path) -> Result<String, CliError> {
    text::read_file(path).map_err(|error| unreadable(path, &error))
}

/// Returns the line of a users file for the user `default` with the password in this file.
fn default_user(path: &Path, salt: &[u8]) -> Result<String, CliError> {
    let invalid = |why: &dyn Display| CliError::new(Code::Credentials, format!("{}: {why}", path.display()));
    let text = read_text(path)?;
    let mut lines = text.split(['\r', '\n']).filter(|line| !line.trim().is_empty());
    let Some(password) = lines.next().filter(|line| line.len() <= PASSWORD_BYTES_MAX && lines.next().is_none()) else {
        let expected = format!("expected one line with a password of 1 to {PASSWORD_BYTES_MAX} bytes");
        return Err(invalid(&expected).help("outboard redis acl genpass"));
    };
    if password.trim() != password {
        tracing::warn!(
            "the password in {} begins or ends with a space, which clients have to send too",
            path.display()
        );
    }
    outboard_redis::user_line("default", password.as_bytes(), salt).map_err(|error| invalid(&error))
}

/// Returns whether a text ends, without a line break, in the middle of a line of an earlier text.
fn is_cut_off(text: &str, earlier: &str) -> bool {
    let last = text.rsplit(['\n', '\r']).next().unwrap_or_default().trim();
    !last.is_empty() && earlier.lines().map(str::trim).any(|line| line.len() > last.len() && line.starts_with(last))
}

/// Reads a file in PEM format. A file that cannot be decoded as text is invalid.
fn read_pem(path: &Path) -> Result<Vec<u8>, CliError> {
    text::read_pem(path).map(String::into_bytes).map_err(|error| {
        if error.kind() != ErrorKind::InvalidData {
            return unreadable(path, &error);
        }
        CliError::new(Code::Credentials, format!("{} is not a PEM file: {error}", path.display()))
    })
}

/// Receives SIGHUP. Signals that arrive before [`Hangups::serve`] are handled then.
pub(crate) struct Hangups(Signal);

impl Hangups {
    pub(crate) fn new(runtime: &Runtime) -> Result<Hangups, CliError> {
        let _entered = runtime.enter();
        signals::listen(SignalKind::hangup()).map(Hangups)
    }

    /// Reloads the files on a thread of its own: a read can hang, and must delay neither the watchdog
    /// nor the end of the process. Call it inside the runtime.
    pub(crate) fn serve(mut self, files: CredentialFiles, node: Gateway) {
        files.publish_expiry(&node);
        let (wake, woken) = std::sync::mpsc::sync_channel(1);
        let reload = move || files.keep_current(&woken, &node);
        if let Err(error) = std::thread::Builder::new().name("reload".into()).spawn(reload) {
            return tracing::error!(%error, "cannot start a thread; the Redis listener keeps its certificate and its users");
        }
        tokio::spawn(async move {
            while self.0.recv().await.is_some() {
                // If the channel is full, a reload is still to begin.
                wake.try_send(()).ok();
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::is_cut_off;

    #[test]
    fn a_file_is_cut_off_wherever_it_ends_within_a_known_line() {
        let earlier = "ana hash\r\napp hash reader ~app:*";
        for length in 1..="app hash reader ~app:".len() {
            assert!(is_cut_off(&earlier[.."ana hash\r\n".len() + length], earlier), "{length}");
        }
        for text in [earlier, "", "ana hash", "ana hash\napp hash\n", "ana hash\napp other"] {
            assert!(!is_cut_off(text, earlier), "{text:?}");
        }
    }
}
