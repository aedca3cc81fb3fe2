//! The other nodes: which of them this node connects to and accepts ([`connections`]), where it
//! finds them (`address`, `search`), how they learn that it has moved ([`own_address`]), when it
//! gives way to another cluster ([`rivals`]), and how all learn of a backup ([`backup_times`]).

mod address;
pub(crate) mod backup_times;
pub(crate) mod connections;
pub(crate) mod own_address;
pub(crate) mod rivals;
mod search;
