//! Tests of the network layer with real sockets on loopback. They do not measure time, but wait for
//! conditions with a generous deadline.

mod access;
mod bulk;
mod clients;
mod credentials;
mod discovery;
mod enrolment;
mod harness;
mod hostile;
mod peers;
mod renewal;
mod unauthorized;
