//! How a step of a change can fail.

use crate::control::ChangeRefusal;
use crate::halt::Halt;
use outboard_wire::client::Response;

/// The response to an entry about engines.
pub(crate) type Answer = Result<Response, ChangeError>;

pub(crate) enum ChangeError {
    /// Every node refuses the step for this reason.
    Refused(ChangeRefusal),
    /// This node cannot go on.
    Halt(Halt),
}

impl From<ChangeRefusal> for ChangeError {
    fn from(refusal: ChangeRefusal) -> ChangeError {
        ChangeError::Refused(refusal)
    }
}

impl<E: Into<Halt>> From<E> for ChangeError {
    fn from(error: E) -> ChangeError {
        ChangeError::Halt(error.into())
    }
}
