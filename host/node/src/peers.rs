//! The other nodes: which of them this node connects to and accepts ([`connections`]), where it
//! finds them (`address`, `search`), how they learn that it has moved ([`own_address`]), and when it
//! gives way to another cluster ([`rivals`]).

mod address;
pub(crate) mod connections;
pub(crate) mod own_address;
pub(crate) mod rivals;
mod search;
