//! Measures BullMQ with `tests/clients/node/bullmq_rate.mjs`.

use super::CLIENTS;
use crate::process::output;
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::process::Command;

const SCRIPT: &str = "bullmq_rate.mjs";

/// The script, in a directory with its libraries.
pub(super) struct Bullmq(PathBuf);

impl Bullmq {
    pub(super) fn install(folder: &Path) -> Result<Bullmq> {
        let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("../clients/node");
        std::fs::create_dir_all(folder)?;
        for file in [".npmrc", "package.json", "package-lock.json", SCRIPT] {
            std::fs::copy(sources.join(file), folder.join(file))?;
        }
        let arguments = ["ci", "--omit=dev", "--no-audit", "--no-fund", "--ignore-scripts"];
        output(Command::new("npm").args(arguments).current_dir(folder)).context("BullMQ needs nodejs and npm")?;
        Ok(Bullmq(folder.join(SCRIPT)))
    }

    /// Runs jobs, and returns how many complete per second.
    pub(super) fn measure(&self, port: u16, jobs: u64) -> Result<f64> {
        let arguments = [port.into(), jobs, CLIENTS as u64].map(|number| number.to_string());
        let printed = String::from_utf8(output(Command::new("node").arg(&self.0).args(arguments))?)?;
        printed.trim().parse().with_context(|| format!("{SCRIPT} printed no rate: {printed}"))
    }
}
