//! The Helm chart and `kubernetes-up`, against the real control plane of Kubernetes.
//!
//! - `bed/` is the cluster, `clients.rs` has the applications, and `release.rs` runs Helm.
//! - `script.rs` tests `kubernetes-up`, and `migration.rs` the move from there to the chart.
//! - The other files test the chart. `sts.rs` gives the pods of `archives.rs` a cloud identity.

mod archives;
mod bed;
mod clients;
mod disruptions;
mod engines;
mod installing;
mod losses;
mod migration;
mod names;
mod release;
mod rollouts;
mod scaling;
mod scheduling;
mod script;
mod secrets;
mod sts;
mod upgrading;
