//! Takes over a new certificate or a new users file.

use crate::access::credentials::Replacements;
use crate::worker::Worker;
use outboard_wire::audit::{Action, Actor, Category, Outcome};
use std::convert::Infallible;
use std::rc::Rc;

/// Takes over new credentials when they arrive. One thread does this for all.
pub(crate) async fn reload(worker: Rc<Worker>) -> Infallible {
    let (options, credentials) = (&worker.listener.options, &worker.listener.shared.credentials);
    let audit = |what| {
        worker
            .listener
            .backend
            .audit(Action::new(Category::Cluster, "reload").with([what]).by(Actor::CLUSTER, Outcome::Done))
    };
    loop {
        let Replacements { tls, users } = options.reloads.take().await;
        if let Some(tls) = tls.filter(|_| options.tls.is_some()) {
            credentials.set_tls(tls);
            audit("certificate");
            tracing::info!("reloaded the certificate of the Redis listener");
        }
        if let Some(file) = users.filter(|_| !options.users.is_empty()) {
            let users = file.len();
            credentials.set_file(file);
            audit("users");
            let closed_connections = worker.update_connections();
            tracing::info!(users, closed_connections, "reloaded the users of the Redis listener");
        }
    }
}
