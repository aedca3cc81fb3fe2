//! Standbys, and the orders that promote them. Use a client that is pinned to the node in question.

use crate::call::expect_response;
use crate::client::Client;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use outboard_wire::client::{LocalRequest, RequestBody, Response};
use outboard_wire::standby::{HistoryOrder, StandbyReport, StandbyRequest};

impl Client {
    /// Returns what the node that is asked knows about the standbys. Nodes that do not support format
    /// level 9 answer with [`ClientError::Invalid`].
    pub async fn standby_report(&self) -> Result<StandbyReport, ClientError> {
        let request = RequestBody::Local(LocalRequest::Standby(StandbyRequest::Report));
        let response = self.call_admin(request, RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the standbys", Response::Standby(report) => *report)
    }

    /// Lets the node that is asked restart with another history. This takes an admin.
    #[doc(hidden)]
    pub async fn order_history(&self, order: HistoryOrder) -> Result<(), ClientError> {
        let request = RequestBody::Local(LocalRequest::Standby(StandbyRequest::Order(order)));
        let response = self.call_admin(request, RetryPolicy::Never).await?;
        expect_response!(response, "an order to a standby", Response::Done => ())
    }
}
