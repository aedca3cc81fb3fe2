//! How much of what was written to a socket is still on its way. A Unix socket has no such way, and only
//! Linux tells it for TCP. Elsewhere, everything counts as arrived.

use super::stream::Stream;

/// The number of bytes that the other side has not acknowledged.
pub(super) fn unacknowledged(stream: &Stream) -> u64 {
    system::length::<{ system::UNACKNOWLEDGED }>(stream)
}

/// The number of bytes that have not been sent.
pub(super) fn unsent(stream: &Stream) -> u64 {
    system::length::<{ system::UNSENT }>(stream)
}

#[cfg(target_os = "linux")]
mod system {
    use super::Stream;
    use rustix::ioctl::{Getter, Opcode, ioctl};
    use std::ffi::c_int;

    /// `SIOCOUTQ`.
    pub(super) const UNACKNOWLEDGED: Opcode = libc::TIOCOUTQ as Opcode;
    /// `SIOCOUTQNSD`.
    pub(super) const UNSENT: Opcode = 0x894b;

    #[expect(unsafe_code, reason = "no library has a safe call for these two requests")]
    pub(super) fn length<const REQUEST: Opcode>(stream: &Stream) -> u64 {
        let Stream::Tcp(socket) = stream else { return 0 };
        // SAFETY: on a TCP socket, both requests write one `int` and do nothing else.
        let length = unsafe { ioctl(socket, Getter::<REQUEST, c_int>::new()) };
        length.map_or(0, |length| length.try_into().unwrap_or(0))
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    pub(super) const UNACKNOWLEDGED: u8 = 0;
    pub(super) const UNSENT: u8 = 1;

    pub(super) fn length<const REQUEST: u8>(_: &super::Stream) -> u64 {
        0
    }
}
