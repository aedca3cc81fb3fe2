//! The other nodes: which of them this node connects to and accepts ([`connections`]), where it
//! finds them (`address`), and how they learn that it has moved ([`own_address`]).

mod address;
pub(crate) mod connections;
pub(crate) mod own_address;
