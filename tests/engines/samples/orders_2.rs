//! `engines/examples/orders` with the field and the index that its comments suggest.

include!(concat!(env!("OUT_DIR"), "/orders.rs"));
