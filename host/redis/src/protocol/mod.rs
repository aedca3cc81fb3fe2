//! Bytes to commands and back. Nothing here knows what a command means.
//!
//! | file | job |
//! | --- | --- |
//! | `transport` `stream` | the socket, for TCP or Unix, and with or without TLS |
//! | `send_queue` | the written bytes that the client has not acknowledged |
//! | `input` | received bytes, and the requests in them |
//! | `request` `inline` `http` | the parsers of arrays, of inline commands, and of stray HTTP |
//! | `output` | replies that the socket has not accepted; `outboard_resp` encodes them |

pub(crate) mod http;
mod inline;
pub(crate) mod input;
pub(crate) mod output;
pub(crate) mod request;
mod send_queue;
pub(crate) mod stream;
pub(crate) mod transport;

pub(crate) use outboard_wire::glob;
