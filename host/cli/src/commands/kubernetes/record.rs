//! The ConfigMap that names the cluster that has run here. It outlives the volumes and the release,
//! and so tells the loss of all volumes from a first installation.

use super::api::{Api, CONFIG_MAP};
use crate::commands::discovery::survey;
use crate::error::{CliError, Code};
use clap::Args;
use serde_json::{Value, json};

#[derive(Args, Debug)]
pub(super) struct Record {
    /// ConfigMap that records the cluster
    #[arg(long, value_name = "NAME")]
    record: String,
    /// Create a new cluster if this one has lost all its volumes
    #[arg(long, value_name = "ID")]
    replace_cluster: Option<String>,
    /// Leave it to the nodes to replace a lost cluster, because they restore from their own archive
    #[arg(long)]
    nodes_restore: bool,
}

impl Record {
    /// The record that the chart gives this StatefulSet.
    pub(super) fn of(set: &str) -> Record {
        Record { record: format!("{set}-cluster"), replace_cluster: None, nodes_restore: false }
    }

    /// Whether a cluster has run here.
    pub(super) fn has_cluster(&self, api: &Api) -> Result<bool, CliError> {
        Ok(recorded(api.find(CONFIG_MAP, &self.record)?.as_ref()).is_some())
    }

    /// Fails if a cluster has run here, unless the release gives it up.
    pub(super) fn check_founding(&self, api: &Api) -> Result<(), CliError> {
        match recorded(api.find(CONFIG_MAP, &self.record)?.as_ref()) {
            Some(known) if !self.replaces(known) && !self.nodes_restore => Err(survey::all_lost(known)),
            Some(_) | None => Ok(()),
        }
    }

    /// Records the cluster that the pods have, unless they should have another.
    pub(super) fn set_cluster(&self, api: &Api, running: &str) -> Result<(), CliError> {
        if self.replaces(running) {
            let text = format!("replaceCluster names {running}, but a pod still has the data of that cluster");
            let help = "remove that value; or, to give the data up, first delete all volume claims and pods";
            return Err(CliError::new(Code::Conflict, text).help(help));
        }
        let record = api.find(CONFIG_MAP, &self.record)?;
        match recorded(record.as_ref()) {
            Some(known) if known == running => Ok(()),
            Some(known) if !self.replaces(known) && !self.nodes_restore => {
                let text = format!("the volumes belong to the cluster {running}, but {known} has run here");
                let help = format!("bring the right volumes back; or, to keep these, set replaceCluster={known}");
                Err(CliError::new(Code::SecondMaster, text).help(help))
            }
            Some(_) | None => api.set_data(CONFIG_MAP, &self.record, record.as_ref(), &json!({ "id": running })),
        }
    }

    /// Keeps the Job's last words, because the Job and its log are deleted.
    pub(super) fn set_status(&self, api: &Api, status: &str) -> Result<(), CliError> {
        let record = api.find(CONFIG_MAP, &self.record)?;
        api.set_data(CONFIG_MAP, &self.record, record.as_ref(), &json!({ "status": status }))
    }

    fn replaces(&self, cluster: &str) -> bool {
        self.replace_cluster.as_deref() == Some(cluster)
    }
}

fn recorded(record: Option<&Value>) -> Option<&str> {
    record?["data"]["id"].as_str().map(str::trim).filter(|id| !id.is_empty())
}
