//! The client against mocks of a store and of the services that give credentials, all on loopback.
#![cfg(test)]

mod credentials;
mod mock;
mod refusals;
mod requests;
mod tls;
mod uploads;
