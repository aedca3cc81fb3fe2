//! `engines/examples/ledger` with another name for the field `overdraft`.

include!(concat!(env!("OUT_DIR"), "/ledger.rs"));
