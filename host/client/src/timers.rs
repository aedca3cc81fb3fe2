//! Cancels and adds the timers of the engine. A [`TablesView`](crate::TablesView) lists them.

use crate::call::unexpected_response;
use crate::client::Client;
use crate::error::ClientError;
use outboard_resp::Reply;
use outboard_wire::client::{RequestBody, Response, UpdateRequest};
use outboard_wire::timers::TimerEdit;
use std::time::Duration;

impl Client {
    /// Applies an edit once, and returns the number of timers that it has removed or added. This
    /// takes an admin, and format level 6.
    pub async fn edit_timers(&self, edit: TimerEdit, timeout: Duration) -> Result<u64, ClientError> {
        let body = RequestBody::Update(UpdateRequest::EditTimers { id: None, edit });
        let response = self.inner.call(body, self.retry_policy(false), timeout).await?;
        let reply = if let Response::Reply(reply) = &response { Reply::parse(reply).ok() } else { None };
        let count = reply.and_then(|reply| u64::try_from(reply.as_integer()?).ok());
        count.ok_or_else(|| unexpected_response("an edit of timers", &response))
    }

    /// Fails unless this client may edit timers.
    pub async fn check_timer_permission(&self) -> Result<(), ClientError> {
        let edit = TimerEdit::Cancel(Vec::new());
        self.check_permission(RequestBody::Update(UpdateRequest::EditTimers { id: None, edit })).await
    }
}
