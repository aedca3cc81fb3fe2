//! The files with the certificate and the users of the Redis listener. A node reads them at its
//! start, and again at each SIGHUP. That signal never ends a node.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

use crate::error::{CliError, Code, unreadable};
use crate::input::signals;
use outboard_interchange::text;
use outboard_node::Gateway;
use outboard_redis::{Options, Reloads, TlsConfig, TlsError, Users};
use outboard_wire::metrics::Moment;
use tokio::runtime::Runtime;
use tokio::signal::unix::{Signal, SignalKind};

/// The files with the certificate and the users of a listener.
#[derive(Clone, Default)]
pub(crate) struct CredentialFiles {
    /// The certificate chain and its key.
    tls: Option<(PathBuf, PathBuf)>,
    users: Option<PathBuf>,
    reloads: Reloads,
    /// When the certificate in use expires.
    expiry: Arc<Mutex<Option<SystemTime>>>,
}

impl CredentialFiles {
    pub(crate) fn new(tls: Option<(PathBuf, PathBuf)>, users: Option<PathBuf>) -> CredentialFiles {
        CredentialFiles { tls, users, ..CredentialFiles::default() }
    }

    /// Reads the files, and returns the options with their content.
    pub(crate) fn read_into(&self, mut options: Options) -> Result<Options, CliError> {
        self.read_tls(|tls| options.tls = Some(tls))?;
        self.read_users(|users| options.users = users)?;
        Ok(Options { reloads: self.reloads.clone(), ..options })
    }

    /// Reads the files again. The listener keeps what it has in place of a file with an error.
    fn reload(&self) {
        if self.tls.is_none() && self.users.is_none() {
            return tracing::info!("SIGHUP reloads nothing: this node has no certificate or users for Redis clients");
        }
        if let Err(error) = self.read_tls(|tls| self.reloads.replace_tls(tls)) {
            tracing::error!("the Redis listener keeps its certificate: {}", error.message);
        }
        if let Err(error) = self.read_users(|users| self.reloads.replace_users(users)) {
            tracing::error!("the Redis listener keeps its users: {}", error.message);
        }
    }

    fn read_tls(&self, take: impl FnOnce(TlsConfig)) -> Result<(), CliError> {
        let Some((certificate, key)) = &self.tls else { return Ok(()) };
        let unusable = |error: TlsError| {
            let path = if matches!(error, TlsError::Key) { key } else { certificate };
            CliError::new(Code::Credentials, format!("{}: {error}", path.display()))
        };
        let chain = read_pem(certificate)?;
        take(outboard_redis::tls_from_pem(&chain, &read_pem(key)?).map_err(unusable)?);
        *self.expiry.lock().unwrap_or_else(PoisonError::into_inner) = outboard_identity::first_expiry(&chain);
        Ok(())
    }

    fn publish_expiry(&self, node: &Gateway) {
        let expiry = *self.expiry.lock().unwrap_or_else(PoisonError::into_inner);
        node.metrics().set_time(Moment::RedisCertificateExpiry, expiry);
    }

    fn read_users(&self, take: impl FnOnce(Users)) -> Result<(), CliError> {
        let Some(path) = &self.users else { return Ok(()) };
        let text = text::read_file(path).map_err(|error| unreadable(path, &error))?;
        Users::parse(&text).map(take).map_err(|error| {
            CliError::new(Code::Credentials, format!("{}: {error}", path.display())).help("outboard redis user NAME")
        })
    }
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

    /// Reloads the files after each signal, on a thread of its own: a read can hang, and must delay
    /// neither the watchdog nor the end of the process. Call it inside the runtime.
    pub(crate) fn serve(mut self, files: CredentialFiles, node: Gateway) {
        files.publish_expiry(&node);
        let (wake, woken) = std::sync::mpsc::sync_channel(1);
        let reload = move || {
            for () in woken {
                files.reload();
                files.publish_expiry(&node);
            }
        };
        if let Err(error) = std::thread::Builder::new().name("reload".into()).spawn(reload) {
            return tracing::error!(%error, "cannot start a thread; SIGHUP reloads nothing");
        }
        tokio::spawn(async move {
            while self.0.recv().await.is_some() {
                // If the channel is full, a reload is still to begin.
                wake.try_send(()).ok();
            }
        });
    }
}
