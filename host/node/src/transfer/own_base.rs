//! A base for the archive that this node keeps. It has the pace and the limits of one for a client.

use super::backup::{self, Wanted};
use super::frames::Frames;
use super::pace::Pace;
use crate::backup::keeper::Feed;
use crate::task_context::TaskContext;
use crate::threads::blocking;
use bytes::Bytes;
use outboard_identity::Principal;
use outboard_wire::audit::{Action, Category, Outcome};
use tokio::sync::OwnedSemaphorePermit;

pub(crate) struct OwnBase {
    context: TaskContext,
    /// `None` after the end.
    frames: Option<Frames>,
    pace: Pace,
    taken_ms: u64,
    _turn: OwnedSemaphorePermit,
}

impl OwnBase {
    pub(crate) async fn begin(context: &TaskContext) -> Result<OwnBase, String> {
        let turn = context.backups.clone().try_acquire_owned();
        let turn = turn.map_err(|_| "the node is busy with other backups or exports")?;
        let published = backup::latest(context, false).await?;
        let taken_ms = context.real_time.now_or_wall_ms();
        let owned = context.clone();
        let frames = blocking(move || backup::read(&owned, published, Wanted::Base)).await?;
        Ok(OwnBase { context: context.clone(), frames: Some(frames), pace: Pace::new(context), taken_ms, _turn: turn })
    }
}

impl Feed for OwnBase {
    async fn next(&mut self) -> Result<Option<Bytes>, String> {
        let Some(mut frames) = self.frames.take() else { return Ok(None) };
        let Some(frame) = frames.next().await else { return frames.end().await.map(|()| None) };
        self.frames = Some(frames);
        self.pace.pause(frame.len()).await;
        Ok(Some(frame))
    }

    async fn confirm(&mut self) {
        let actor = crate::audit::actor_of(&Principal::Node(self.context.id));
        self.context.notes.add(Action::new(Category::Copies, "backup base").by(actor, Outcome::Done));
        backup::on_stored(&self.context, self.taken_ms).await;
    }
}
