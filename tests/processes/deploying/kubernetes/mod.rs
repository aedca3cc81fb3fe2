//! The Helm chart and `kubernetes-up`, against the real control plane of Kubernetes.
//!
//! - `bed/` is the cluster, `clients.rs` has the applications, and `release.rs` runs Helm.
//! - `script.rs` tests `kubernetes-up`, and the move from there to the chart.
//! - The other files test the chart.

mod bed;
mod clients;
mod script;
