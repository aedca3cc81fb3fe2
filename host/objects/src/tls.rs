//! Adds TLS to ureq's connections. Its own connector takes no verifier of certificates.

use crate::error::Error;
use crate::trust;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::fmt;
use std::io::{self, Read, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, LazyBuffers, NextTimeout, Transport, TransportAdapter,
};

/// The last step of making a connection.
#[derive(Debug)]
pub(crate) struct Handshake {
    bundle: Option<String>,
    /// The configuration of the last handshake, if that has succeeded. After a failure, the
    /// certificates are read again, so that an operator can correct them without a restart.
    proven: Mutex<Option<Arc<ClientConfig>>>,
}

impl Handshake {
    /// Checks the file `bundle` at once. The system's CAs matter only once a connection needs them.
    pub(crate) fn new(bundle: Option<&str>) -> Result<Handshake, Error> {
        if bundle.is_some() {
            trust::load(bundle)?;
        }
        Ok(Handshake { bundle: bundle.map(str::to_owned), proven: Mutex::new(None) })
    }

    fn proven(&self) -> MutexGuard<'_, Option<Arc<ClientConfig>>> {
        self.proven.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn secure(&self, details: &ConnectionDetails, plain: Box<dyn Transport>) -> Result<Encrypted, ureq::Error> {
        let host = details.uri.host().unwrap_or("").trim_matches(['[', ']']).to_owned();
        let name = ServerName::try_from(host).map_err(|_| ureq::Error::Tls("the name of the host is invalid"))?;
        let proven = self.proven().clone();
        let config = proven.map_or_else(|| trust::load(self.bundle.as_deref()), Ok).map_err(io::Error::from)?;

        let socket = TransportAdapter::new(plain, details.current_time.clone());
        let mut stream = StreamOwned::new(ClientConnection::new(config.clone(), name)?, socket);
        stream.sock.set_timeout(details.timeout);
        let outcome = stream.conn.complete_io(&mut stream.sock);
        *self.proven() = outcome.is_ok().then_some(config);
        outcome?;
        let buffers = LazyBuffers::new(details.config.input_buffer_size(), details.config.output_buffer_size());
        Ok(Encrypted { stream, buffers })
    }
}

impl<Plain: Transport> Connector<Plain> for Handshake {
    type Out = Box<dyn Transport>;

    fn connect(&self, details: &ConnectionDetails, plain: Option<Plain>) -> Result<Option<Self::Out>, ureq::Error> {
        match plain.map(|plain| Box::new(plain) as Self::Out) {
            Some(plain) if details.needs_tls() => Ok(Some(Box::new(self.secure(details, plain)?))),
            plain => Ok(plain),
        }
    }
}

/// A connection after its handshake.
struct Encrypted {
    stream: StreamOwned<ClientConnection, TransportAdapter>,
    buffers: LazyBuffers,
}

impl Transport for Encrypted {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, bytes: usize, timeout: NextTimeout) -> Result<(), ureq::Error> {
        self.stream.sock.set_timeout(timeout);
        self.stream.write_all(&self.buffers.output()[..bytes])?;
        // rustls reports a failed write only with the next call.
        Ok(self.stream.flush()?)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, ureq::Error> {
        self.stream.sock.set_timeout(timeout);
        let bytes = self.stream.read(self.buffers.input_append_buf())?;
        self.buffers.input_appended(bytes);
        Ok(bytes != 0)
    }

    fn is_open(&mut self) -> bool {
        self.stream.sock.get_mut().is_open()
    }

    fn is_tls(&self) -> bool {
        true
    }
}

impl fmt::Debug for Encrypted {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Encrypted")
    }
}
