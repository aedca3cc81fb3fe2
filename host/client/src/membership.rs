//! Members, tokens, clients, and the renewal of this client's certificate.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::call::{expect_response, unexpected_response};
use crate::client::Client;
use crate::context::Context;
use crate::error::ClientError;
use crate::retry_decision::RetryPolicy;
use outboard_identity::{Credentials, Principal};
use outboard_wire::access::{AccessCommand, AccessLists, MemberChange, MemberInfo, Role, TokenSpec};
use outboard_wire::client::{AdminRequest, LocalRequest, Request, RequestBody, Response, UpdateRequest};
use tokio::time::sleep;

/// Timeout of one renewal. It is tried again later.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between checks whether the certificate is due for renewal. When it is due, it is still
/// valid for a month.
const CHECK_INTERVAL: Duration = Duration::from_secs(3_600);
/// Interval between attempts after a renewal has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

impl Client {
    /// Lists the members as the leader sees them.
    pub async fn members(&self) -> Result<Vec<MemberInfo>, ClientError> {
        let response = self.call_access(RequestBody::Admin(AdminRequest::MemberList), RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the member list", Response::Members(members) => members)
    }

    /// Changes the membership. Returns once the change is committed; a new voter is promoted when
    /// it has caught up. `forced` makes the change even if voters are unreachable or a learner lags
    /// behind. `dry_run` only checks whether the change would be accepted.
    pub async fn change_members(&self, change: MemberChange, forced: bool, dry_run: bool) -> Result<(), ClientError> {
        self.call_unit(RequestBody::Admin(AdminRequest::MemberChange { change, forced, dry_run }), RetryPolicy::Never)
            .await
    }

    /// Changes the address at which other nodes and clients reach a node, as `host:port`.
    pub async fn set_address(&self, node: u64, address: &str) -> Result<(), ClientError> {
        let command = AccessCommand::MemberAddress { node, address: address.to_owned() };
        self.call_unit(RequestBody::Update(UpdateRequest::Access(command)), RetryPolicy::Idempotent).await
    }

    /// Checks whether this client may make a request, without making it.
    pub async fn check_permission(&self, body: RequestBody) -> Result<(), ClientError> {
        let request = Request { timeout_ms: 0, body }.encode().into();
        self.call_unit(RequestBody::Local(LocalRequest::CheckPermission { request }), RetryPolicy::Idempotent).await
    }

    /// Registers a token with the cluster. The secret of the token stays with its creator.
    pub async fn create_token(&self, spec: TokenSpec) -> Result<(), ClientError> {
        self.call_unit(
            RequestBody::Update(UpdateRequest::Access(AccessCommand::TokenCreate(spec))),
            RetryPolicy::Idempotent,
        )
        .await
    }

    /// Like [`Client::create_token`], for clients with the role `backup`. It needs format level 5.
    pub async fn create_backup_token(&self, spec: TokenSpec) -> Result<(), ClientError> {
        let command = AccessCommand::BackupToken(spec);
        self.call_unit(RequestBody::Update(UpdateRequest::Access(command)), RetryPolicy::Idempotent).await
    }

    /// Revokes a token, so that nobody else can join with it.
    pub async fn revoke_token(&self, id: u64) -> Result<(), ClientError> {
        self.call_unit(
            RequestBody::Update(UpdateRequest::Access(AccessCommand::TokenRevoke { id })),
            RetryPolicy::Never,
        )
        .await
    }

    /// Lists all tokens and clients. Those with the role `backup` appear as readers.
    pub async fn access_lists(&self) -> Result<AccessLists, ClientError> {
        self.lists(AdminRequest::AccessLists).await
    }

    /// Lists the tokens and clients with the role `backup`.
    pub async fn backup_lists(&self) -> Result<AccessLists, ClientError> {
        match self.lists(AdminRequest::BackupLists).await {
            // A cluster has none while one of its nodes does not know this request.
            Err(ClientError::Invalid(_)) => Ok(AccessLists { tokens: Vec::new(), clients: Vec::new() }),
            lists => lists,
        }
    }

    async fn lists(&self, request: AdminRequest) -> Result<AccessLists, ClientError> {
        let response = self.call_access(RequestBody::Admin(request), RetryPolicy::Idempotent).await?;
        expect_response!(response, "a request for the tokens and clients", Response::AccessLists(lists) => *lists)
    }

    /// Sets the role of a client.
    pub async fn set_role(&self, name: &str, role: Role) -> Result<(), ClientError> {
        let command = AccessCommand::ClientRole { name: name.to_owned(), role };
        self.call_unit(RequestBody::Update(UpdateRequest::Access(command)), RetryPolicy::Idempotent).await
    }

    /// Gives a client the role `backup`. It needs format level 5.
    pub async fn set_backup_role(&self, name: &str) -> Result<(), ClientError> {
        let command = AccessCommand::BackupRole { name: name.to_owned() };
        self.call_unit(RequestBody::Update(UpdateRequest::Access(command)), RetryPolicy::Idempotent).await
    }

    /// Revokes a client at once and permanently. A client that revokes itself is disconnected
    /// before it gets a response; this counts as success.
    pub async fn revoke_client(&self, name: &str) -> Result<(), ClientError> {
        let command = AccessCommand::ClientRevoke { name: name.to_owned() };
        let answer = self.call_unit(RequestBody::Update(UpdateRequest::Access(command)), RetryPolicy::Idempotent).await;
        let credentials = self.inner.dialler.credentials();
        let is_self = matches!(credentials.principal(), Principal::Client { name: own } if own == name);
        match answer {
            Err(ClientError::Auth(_)) if is_self && self.inner.is_revoked() => Ok(()),
            answer => answer,
        }
    }

    /// Returns whether a node has reported that this client is revoked.
    pub fn is_revoked(&self) -> bool {
        self.inner.is_revoked()
    }

    /// Returns whether two thirds of the certificate's validity have passed.
    pub fn renewal_due(&self) -> bool {
        self.inner.dialler.credentials().renewal_due(SystemTime::now())
    }

    /// Requests a new certificate for the same key and uses it for new connections; existing
    /// connections stay open. The caller has to save the returned credentials where it loaded the
    /// old ones from.
    pub async fn renew(&self) -> Result<Credentials, ClientError> {
        let present = self.inner.dialler.credentials();
        let request = present.renewal_request().map_err(|error| ClientError::Auth(error.to_string()))?;
        let body = RequestBody::Local(LocalRequest::Renew { request: request.der().to_vec().into() });
        let time_limit = RENEWAL_TIMEOUT.min(self.options().timeout);
        let response = self.inner.call(body, RetryPolicy::Idempotent, time_limit).await?;
        let Response::Certificate { certificate, authority } = response else {
            return Err(unexpected_response("a certificate renewal", &response));
        };
        let renewed = present.renewed(&certificate, &authority);
        let renewed = renewed.map_err(|error| ClientError::Protocol(error.to_string()))?;
        self.inner.dialler.set_credentials(&renewed).map_err(|error| ClientError::Auth(error.to_string()))?;
        Ok(renewed)
    }

    /// Returns a task that renews the certificate when it is due and writes it to the context file,
    /// until the last clone of this client is dropped. Programs that run for weeks should spawn it.
    /// `tell` receives a message for each failed attempt; the first attempt is made a month before
    /// the certificate expires.
    pub fn keep_renewed(
        &self,
        path: impl Into<PathBuf>,
        mut tell: impl FnMut(String) + Send + 'static,
    ) -> impl Future<Output = ()> + Send + 'static {
        let inner = Arc::downgrade(&self.inner);
        let path = path.into();
        async move {
            while let Some(inner) = inner.upgrade() {
                let client = Client { inner, database: 0 };
                let renewed = if client.renewal_due() { client.renew_into(&path).await } else { Ok(()) };
                drop(client);
                let pause = if renewed.is_ok() { CHECK_INTERVAL } else { RETRY_INTERVAL };
                if let Err(what) = renewed {
                    tell(what);
                }
                sleep(pause).await;
            }
        }
    }

    async fn renew_into(&self, path: &Path) -> Result<(), String> {
        let renewed = self.renew().await.map_err(|error| format!("cannot renew the certificate yet: {error}"))?;
        let context = Context::load_file(path);
        let kept = context.and_then(|context| Context { credentials: renewed, ..context }.save(path));
        // This client already uses the new certificate. A program that starts with the old file
        // renews it again.
        kept.map_err(|error| format!("the certificate was renewed but cannot be saved: {error}"))
    }

    async fn call_access(&self, body: RequestBody, policy: RetryPolicy) -> Result<Response, ClientError> {
        self.inner.call(body, policy, self.options().timeout).await
    }

    async fn call_unit(&self, body: RequestBody, policy: RetryPolicy) -> Result<(), ClientError> {
        let response = self.call_access(body, policy).await?;
        if response == Response::Done {
            Ok(())
        } else {
            Err(unexpected_response("a change of members or access", &response))
        }
    }
}
