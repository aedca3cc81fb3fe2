//! The byte stream of a connection, with or without TLS. No method blocks: an operation that is not
//! possible now is repeated when the socket is ready.

use super::send_queue;
use super::stream::Stream;
use bytes::{BufMut, BytesMut};
use outboard_wire::limits::redis::READ_BYTES;
use rustls::ServerConnection;
use std::io::{self, BufRead, ErrorKind, IoSlice, Write};
use std::task::{Context, Poll, Waker, ready};

/// Maximum number of bytes that one read takes from a TLS socket: about one TLS record.
const TLS_READ_BYTES: usize = 17 << 10;

/// A plain or encrypted connection.
pub(crate) enum Transport {
    /// Without TLS.
    Plain(Stream),
    /// With TLS.
    Tls(Box<Tls>),
}

/// A socket with its TLS session.
pub(crate) struct Tls {
    stream: Stream,
    session: ServerConnection,
    /// Whether the client's certificate has been taken.
    is_identified: bool,
}

impl Transport {
    pub(crate) fn plain(stream: Stream) -> Transport {
        Transport::Plain(stream)
    }

    pub(crate) fn tls(stream: Stream, session: ServerConnection) -> Transport {
        Transport::Tls(Box::new(Tls { stream, session, is_identified: false }))
    }

    /// Reads once into the free part of the buffer: up to `bytes_max` bytes, or the content of one
    /// TLS record. Returns 0 at the end of the stream.
    pub(crate) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut BytesMut,
        bytes_max: usize,
    ) -> Poll<io::Result<usize>> {
        match self {
            Transport::Plain(stream) => stream.poll_read(cx, &mut into.limit(bytes_max)),
            Transport::Tls(tls) => tls.poll_read(cx, into),
        }
    }

    /// Writes as much as the socket accepts. Returns `WouldBlock` if it accepts nothing.
    pub(crate) fn write(&mut self, buffers: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Transport::Plain(stream) => match buffers {
                [one] => stream.write(one),
                several => stream.write_vectored(several),
            },
            Transport::Tls(tls) => tls.write(buffers),
        }
    }

    /// Returns whether TLS has data of its own to send.
    pub(crate) fn wants_write(&self) -> bool {
        match self {
            Transport::Plain(_) => false,
            Transport::Tls(tls) => tls.session.wants_write(),
        }
    }

    /// Sends pending TLS data.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        match self {
            Transport::Plain(_) => Ok(()),
            Transport::Tls(tls) => tls.flush(),
        }
    }

    /// Ready when a write may succeed again.
    pub(crate) fn poll_write_ready(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_write_ready(cx)
    }

    /// Closes the sending side of the connection.
    pub(crate) fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Transport::Tls(tls) = self {
            tls.session.send_close_notify();
            match tls.flush() {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    ready!(tls.stream.poll_write_ready(cx))?;
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
                Err(error) => return Poll::Ready(Err(error)),
                Ok(()) => {}
            }
        }
        self.stream_mut().poll_shutdown(cx)
    }

    /// Returns whether the end of the stream has arrived, even if data before it is still unread.
    pub(crate) fn is_closed_by_peer(&self) -> bool {
        match self.stream().poll_readable(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Ok(ready)) => ready.is_read_closed(),
            Poll::Ready(Err(_)) => true,
            Poll::Pending => false,
        }
    }

    /// Returns whether the socket has data that has not been read.
    pub(crate) fn has_input(&self) -> bool {
        rustix::io::ioctl_fionread(self.stream()).is_ok_and(|count| count > 0)
    }

    /// Returns at least the number of written bytes that the client's machine has not acknowledged.
    pub(crate) fn unacknowledged_bytes(&self) -> u64 {
        send_queue::unacknowledged(self.stream())
    }

    /// Returns at least the number of written bytes that have not left this machine.
    pub(crate) fn unsent_bytes(&self) -> u64 {
        send_queue::unsent(self.stream())
    }

    /// Takes the error that the next read or write would return.
    pub(crate) fn take_error(&self) -> Option<io::Error> {
        rustix::net::sockopt::socket_error(self.stream()).and_then(|pending| pending).err().map(io::Error::from)
    }

    /// Returns whether the TLS handshake is still in progress.
    pub(crate) fn is_handshaking(&self) -> bool {
        match self {
            Transport::Plain(_) => false,
            Transport::Tls(tls) => tls.session.is_handshaking(),
        }
    }

    /// Returns the verified certificate of the client, in DER. Call it after data has arrived. Only the
    /// first call returns it.
    #[inline]
    pub(crate) fn take_certificate(&mut self) -> Option<&[u8]> {
        let Transport::Tls(tls) = self else { return None };
        if std::mem::replace(&mut tls.is_identified, true) {
            return None;
        }
        Some(tls.session.peer_certificates()?.first()?)
    }

    fn stream(&self) -> &Stream {
        match self {
            Transport::Plain(stream) => stream,
            Transport::Tls(tls) => &tls.stream,
        }
    }

    fn stream_mut(&mut self) -> &mut Stream {
        match self {
            Transport::Plain(stream) => stream,
            Transport::Tls(tls) => &mut tls.stream,
        }
    }
}

impl Tls {
    fn poll_read(&mut self, cx: &mut Context<'_>, into: &mut BytesMut) -> Poll<io::Result<usize>> {
        let before = into.len();
        loop {
            let ended = self.take_plaintext(into)?;
            if into.len() > before || ended {
                return Poll::Ready(Ok(into.len() - before));
            }
            let mut encrypted = BytesMut::with_capacity(TLS_READ_BYTES);
            if ready!(self.stream.poll_read(cx, &mut encrypted))? == 0 {
                return Poll::Ready(Ok(0));
            }
            self.decrypt(&encrypted, into)?;
        }
    }

    fn decrypt(&mut self, mut encrypted: &[u8], into: &mut BytesMut) -> io::Result<()> {
        while !encrypted.is_empty() {
            let taken = self.session.read_tls(&mut encrypted)?;
            if let Err(error) = self.session.process_new_packets() {
                // Send the alert, which tells the client the reason.
                self.flush().ok();
                return Err(io::Error::new(ErrorKind::InvalidData, error));
            }
            if self.take_plaintext(into)? || taken == 0 {
                break;
            }
        }
        match self.flush() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(()),
            result => result,
        }
    }

    /// Copies the decrypted data. Returns true at the end of the stream.
    fn take_plaintext(&mut self, into: &mut BytesMut) -> io::Result<bool> {
        let mut reader = self.session.reader();
        loop {
            match reader.fill_buf() {
                Ok([]) => return Ok(true),
                Ok(plain) => {
                    into.extend_from_slice(plain);
                    let count = plain.len();
                    reader.consume(count);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) => return Err(error),
            }
        }
    }

    fn write(&mut self, buffers: &[IoSlice<'_>]) -> io::Result<usize> {
        self.flush()?;
        // rustls accepts data up to the limit of its buffer and returns how much it took.
        let written = self.session.writer().write_vectored(buffers)?;
        match self.flush() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            result => result?,
        }
        if written == 0 { Err(ErrorKind::WouldBlock.into()) } else { Ok(written) }
    }

    fn flush(&mut self) -> io::Result<()> {
        while self.session.wants_write() {
            self.session.write_tls(&mut self.stream)?;
        }
        Ok(())
    }
}

const _: () = assert!(TLS_READ_BYTES < READ_BYTES, "the content of one TLS record fits into the shared buffer");
