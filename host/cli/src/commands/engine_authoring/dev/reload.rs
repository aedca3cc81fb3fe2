//! Builds a project and makes it the engine of its development cluster.

use std::time::Instant;

use crate::commands::ask;
use crate::commands::engine_authoring::project::Project;
use crate::commands::engine_operating::{engines, undo};
use crate::commands::shell::prompt::Prompt;
use crate::component::file::{self, Component};
use crate::error::{CliError, Code};
use crate::input::global::Global;
use crate::output::print_error;
use crate::units;
use outboard_client::Client;
use outboard_component::Linking;
use outboard_sandbox::Offer;
use outboard_wire::client::engine_title;
use outboard_wire::command::{Digest, EngineRecord};

const REFUSED_HELP: &str = "see .outboard/host/docs/engines/conversions.md for a new layout, or delete the data \
                            with outboard engine dev --reset";

/// Builds and compiles the project on a thread of its own, which the end of the program does not
/// wait for. While the offer exists, the nodes copy the machine code.
pub(super) async fn build(project: &Project) -> Result<(Component, Option<Offer>), CliError> {
    let (sender, built) = tokio::sync::oneshot::channel();
    let project = project.clone();
    let build = move || {
        let component = file::from_file(&project.build(Linking::Quick)?)?;
        let offer = project.admit(&component)?.offer_compiled();
        Ok((component, offer))
    };
    // Nobody waits for the build if the program is ending.
    std::thread::spawn(move || drop(sender.send(build())));
    built.await.expect("a build does not panic")
}

/// Upgrades one cluster, and tells the user how each attempt has ended.
pub(super) struct Reloader<'a> {
    pub(super) client: Client,
    pub(super) global: &'a Global,
    pub(super) prompt: Prompt,
}

impl Reloader<'_> {
    /// Builds the project and switches to it. After an error, the old engine keeps running.
    pub(super) async fn reload(&self, project: &Project) {
        let began = Instant::now();
        self.prompt.erase();
        let switched = match build(project).await {
            Ok((component, _offer)) => self.switch(component).await,
            Err(error) => Err(error),
        };
        self.prompt.erase();
        match switched {
            Ok(new) => {
                self.prompt.say(&format!("{} is live after {}", engine_title(&new), units::short(began.elapsed())))
            }
            Err(error) => self.report(&error).await,
        }
    }

    /// Shows why the cluster does not run the project as it is saved.
    pub(super) async fn report(&self, error: &CliError) {
        print_error(error, self.global.output, self.global.quiet);
        let running = ask::engines::running(&self.client)
            .await
            .map_or("the old engine".to_owned(), |engine| engine_title(&engine));
        self.prompt.say(&format!("{running} keeps running; save a file to try again"));
    }

    /// Makes a component the engine of the cluster, unless it is that already.
    pub(super) async fn switch(&self, component: Component) -> Result<EngineRecord, CliError> {
        let old = ask::engines::running(&self.client).await?;
        if old.digest == Digest(outboard_sandbox::Digest::of(&component.bytes).0) {
            return Ok(old);
        }
        let new = engines::upload(&self.client, component).await?.engine;
        let earlier = undo::last_save(&self.client).await?.map(|save| save.from.engine);
        let switched = undo::switch(&self.client, &new, &[], undo::SAVED).await;
        // The cluster keeps the running engine, and the one before it for `:rollback`.
        if earlier.as_ref().is_none_or(|earlier| earlier.digest != new.digest)
            && let Some(unused) = if switched.is_ok() { earlier.as_ref() } else { Some(&new) }
        {
            undo::remove(&self.client, unused).await;
        }
        match switched {
            Err(error) if error.code == Code::UpgradeRefused => {
                // `dev` has no flag that gives anything up, but the advice before that holds.
                let advice = error.help.as_ref().and_then(|help| help.split_once("to give up")).unwrap_or_default().0;
                let help = format!("{advice}{REFUSED_HELP}");
                Err(error.help(help))
            }
            switched => switched.map(|_| new),
        }
    }
}
