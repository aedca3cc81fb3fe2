//! Takes over a new certificate or new users, and closes the connections of users that have
//! changed.

use crate::access::credentials::Replacements;
use crate::access::users::Users;
use crate::state::log_throttle::LogTopic;
use crate::worker::Worker;
use std::convert::Infallible;
use std::rc::Rc;

/// Takes over new credentials when they arrive. One thread does this for all.
pub(crate) async fn reload(worker: Rc<Worker>) -> Infallible {
    let options = &worker.listener.options;
    loop {
        let Replacements { tls, users } = options.reloads.take().await;
        if let Some(tls) = tls.filter(|_| options.tls.is_some()) {
            worker.listener.shared.credentials.set_tls(tls);
            tracing::info!("reloaded the certificate of the Redis listener");
        }
        if let Some(users) = users.filter(|_| !options.users.is_empty()) {
            replace_users(&worker, &users);
        }
    }
}

fn replace_users(worker: &Worker, users: &Users) {
    worker.listener.shared.credentials.set_users(users.clone());
    worker.listener.shared.logins.replace_users(users.clone());
    let mut closed_connections = 0;
    // A login on another thread is confirmed either before its connection is visited here, or with
    // the new users.
    for connection in worker.clients.all() {
        let mut connection = connection.lock();
        let session = connection.session();
        if session.user.as_ref().is_some_and(|name| users.revision(name.as_bytes()) != session.revision) {
            connection.disconnect(LogTopic::Login, "its user was changed or removed", &worker.listener);
            closed_connections += 1;
        }
    }
    tracing::info!(users = users.names().count(), closed_connections, "reloaded the users of the Redis listener");
}
