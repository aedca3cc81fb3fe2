//! Shows the messages of the engine above the prompt, each once.

use crate::commands::decide::messages::Follower;
use crate::commands::engine_operating::logs::POLL_EVERY;
use crate::commands::shell::prompt::Prompt;
use crate::commands::{ask, show};
use crate::error::CliError;
use crate::input::global::Global;
use outboard_client::Client;
use outboard_wire::engine_log::Level;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Maximum time to wait for the last messages. The author may have killed the nodes.
const LAST_TIMEOUT: Duration = Duration::from_secs(3);

/// The messages that are still to be shown.
pub(super) struct Messages {
    client: Client,
    prompt: Prompt,
    level: Level,
    follower: Follower,
}

impl Messages {
    /// Leaves out what the nodes have logged so far, which is a replay of earlier runs.
    pub(super) async fn from_now(client: &Client, global: &Global, prompt: &Prompt) -> Result<Messages, CliError> {
        let level = match (global.quiet, global.verbose) {
            (true, _) => Level::Error,
            (false, 0) => Level::Info,
            (false, 1) => Level::Debug,
            (false, _) => Level::Trace,
        };
        let (follower, _) = ask::engines::kept_messages(client).await?;
        Ok(Messages { client: client.clone(), prompt: prompt.clone(), level, follower })
    }

    /// Shows messages while `work` runs, and then the last ones that it has caused.
    pub(super) async fn show_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let following = async {
            loop {
                self.show_new().await;
                sleep(POLL_EVERY).await;
            }
        };
        let result = tokio::select! {
            result = work => result,
            never = following => never,
        };
        timeout(LAST_TIMEOUT, self.show_new()).await.ok(); // Dead nodes have no last messages.
        result
    }

    async fn show_new(&mut self) {
        while let Ok(items) = ask::engines::new_messages(&self.client, &mut self.follower).await {
            let shown = items.iter().filter(|item| item.reaches(self.level));
            shown.flat_map(|item| show::messages::lines(item, "")).for_each(|line| self.prompt.say(&line));
            if !self.follower.is_behind {
                return;
            }
        }
    }
}
