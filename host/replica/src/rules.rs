//! The rule for each kind of request: the role that it requires, and when it may be sent again.

use outboard_sandbox::Component;
use outboard_wire::access::{AccessCommand, Role};
use outboard_wire::archives::ArchiveChange;
use outboard_wire::client::{
    AdminRequest, CommandRequest, LocalRequest, RequestBody, TransactionRequest, UpdateRequest,
};
use outboard_wire::hooks::Hook;
use outboard_wire::returns::QueueChange;
use outboard_wire::standby::StandbyRequest;
use outboard_wire::waiting::{Queues, WaitRequest};

/// The role that a request requires.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum RequiredRole {
    /// Any role.
    Any,
    /// One of these roles, or admin.
    One(&'static [Role]),
    /// The role `backup`, or admin.
    Backup,
    /// No client may make the request. It is reserved for nodes.
    Node,
}

const ANY: RequiredRole = RequiredRole::Any;
pub(crate) const READ: RequiredRole = RequiredRole::One(&[Role::Reader, Role::Writer]);
pub(crate) const WRITE: RequiredRole = RequiredRole::One(&[Role::Writer]);
const OPERATE: RequiredRole = RequiredRole::One(&[Role::Operator]);
pub(crate) const DEPLOY: RequiredRole = RequiredRole::One(&[Role::Deployer]);
const DATA: RequiredRole = RequiredRole::One(&[Role::Reader, Role::Writer, Role::Deployer]);
pub(crate) const ADMINISTER: RequiredRole = RequiredRole::One(&[]);
const NODE: RequiredRole = RequiredRole::Node;

/// What a kind of request requires.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Rule {
    pub(crate) role: RequiredRole,
    /// What the request does. It completes the error "… may not …".
    pub(crate) action: &'static str,
    pub(crate) retry: RetryPolicy,
}

impl Rule {
    fn new(role: RequiredRole, action: &'static str, retry: RetryPolicy) -> Rule {
        Rule { role, action, retry }
    }
}

/// When a request may be sent to the leader again.
#[derive(Copy, Clone, Eq, PartialEq, Debug)]
pub(crate) enum RetryPolicy {
    /// Never. The client has to decide.
    Never,
    /// Only if the request was certainly not applied.
    IfNotDone,
    /// Always: the request is idempotent.
    Idempotent,
    /// Always: the request id ensures that it is applied only once.
    Deduplicated,
}

impl RetryPolicy {
    /// Whether the request may be sent again even if an earlier attempt may have applied it.
    pub(crate) fn always(self) -> bool {
        matches!(self, RetryPolicy::Idempotent | RetryPolicy::Deduplicated)
    }
}

/// Returns the rule for a request.
pub(crate) fn rule(body: &RequestBody, component: Option<&Component>) -> Rule {
    match body {
        RequestBody::Command(command) | RequestBody::IncidentalRead(command) => command_rule(command, component),
        RequestBody::Transaction(transaction) => transaction_rule(transaction),
        RequestBody::Update(update) => update_rule(update),
        RequestBody::Admin(request) => admin_rule(request),
        RequestBody::Local(request) => local_rule(request),
        RequestBody::Wait(request) => wait_rule(request),
    }
}

/// What an engine command requires.
fn command_rule(request: &CommandRequest, component: Option<&Component>) -> Rule {
    let spec = component.and_then(|component| component.find(request.command().words));
    let retry = if request.id.is_some() { RetryPolicy::Deduplicated } else { RetryPolicy::IfNotDone };
    match spec {
        _ if imports_rows(request.command().name()) => Rule::new(ADMINISTER, "import rows", retry),
        Some(spec) if !spec.writes => Rule::new(READ, "run a command that reads", RetryPolicy::Idempotent),
        Some(_) => Rule::new(WRITE, "run a command that writes", retry),
        // A command that this node does not know may be a write on a node with a newer engine.
        None => Rule::new(WRITE, "run a command that is not known to read only", retry),
    }
}

/// What a transaction requires.
fn transaction_rule(transaction: &TransactionRequest) -> Rule {
    let retry = if transaction.id.is_some() { RetryPolicy::Deduplicated } else { RetryPolicy::IfNotDone };
    if transaction.commands().any(|command| imports_rows(command.name())) {
        return Rule::new(ADMINISTER, "import rows", retry);
    }
    Rule::new(WRITE, "run transactions", retry)
}

/// Whether the command with this name writes rows past the rules of the engine.
fn imports_rows(name: &[u8]) -> bool {
    Hook::ImportRows.is_called_by(name)
}

/// What a request that becomes one entry requires.
fn update_rule(update: &UpdateRequest) -> Rule {
    match update {
        UpdateRequest::Watch { .. } | UpdateRequest::WatchIn { .. } | UpdateRequest::Unwatch { .. } => {
            Rule::new(WRITE, "watch keys", RetryPolicy::Idempotent)
        }
        UpdateRequest::SessionOpen | UpdateRequest::SessionClose { .. } => {
            Rule::new(WRITE, "open sessions", RetryPolicy::Idempotent)
        }
        UpdateRequest::Access(command) => {
            let (role, action) = match command {
                AccessCommand::MemberForget { .. } => (OPERATE, "change the members"),
                AccessCommand::TokenCreate(_) | AccessCommand::BackupToken(_) | AccessCommand::TokenRevoke { .. } => {
                    (ADMINISTER, "create or revoke tokens")
                }
                AccessCommand::ClientRole { .. }
                | AccessCommand::BackupRole { .. }
                | AccessCommand::ClientRevoke { .. } => (ADMINISTER, "change the roles of clients"),
                AccessCommand::MemberAddress { .. } => (ADMINISTER, "change the address of a node"),
                AccessCommand::Enrol(_) => (NODE, "enrol nodes or clients"),
            };
            // A second attempt would change nothing, but it would be answered differently, for
            // example with an error.
            Rule::new(role, action, RetryPolicy::IfNotDone)
        }
        UpdateRequest::EditTimers { id, .. } => {
            let retry = if id.is_some() { RetryPolicy::Deduplicated } else { RetryPolicy::IfNotDone };
            Rule::new(ADMINISTER, "cancel or import timers", retry)
        }
        UpdateRequest::Rebuild(_) => Rule::new(ADMINISTER, "rebuild what triggers derive", RetryPolicy::Idempotent),
        UpdateRequest::Archive(change) => {
            let (role, action) = match **change {
                ArchiveChange::Report(_) => (RequiredRole::Backup, "report on an archive"),
                ArchiveChange::WantBase(_) => (RequiredRole::Backup, "ask for a base"),
                ArchiveChange::Forget(_) => (ADMINISTER, "forget an archive"),
                ArchiveChange::Standby(_) => (NODE, "report the keys of a node"),
            };
            Rule::new(role, action, RetryPolicy::Idempotent)
        }
        UpdateRequest::Queues(QueueChange::Drain) => Rule::new(OPERATE, "drain the queues", RetryPolicy::Idempotent),
        UpdateRequest::Queues(QueueChange::Exempt(_) | QueueChange::Unexempt(_)) => {
            Rule::new(OPERATE, "exempt keys from returns", RetryPolicy::Idempotent)
        }
        UpdateRequest::Pause(_) => Rule::new(NODE, "pause the clients", RetryPolicy::IfNotDone),
        UpdateRequest::Delivered(_) => Rule::new(NODE, "confirm deliveries", RetryPolicy::Idempotent),
        UpdateRequest::Subscribers { .. } => Rule::new(NODE, "report subscribers", RetryPolicy::Idempotent),
        UpdateRequest::RedisUsers(_) => Rule::new(NODE, "store Redis users", RetryPolicy::Idempotent),
        UpdateRequest::Audit(_) => Rule::new(NODE, "write to the audit trail", RetryPolicy::Idempotent),
        UpdateRequest::EngineStage(_) => Rule::new(NODE, "register engines", RetryPolicy::Never),
    }
}

/// What a request to manage the cluster requires.
fn admin_rule(request: &AdminRequest) -> Rule {
    match request {
        AdminRequest::MemberList => Rule::new(ANY, "list the members", RetryPolicy::Idempotent),
        // A second attempt would change nothing, but it would be answered with an error.
        AdminRequest::MemberChange { .. } => Rule::new(OPERATE, "change the members", RetryPolicy::IfNotDone),
        AdminRequest::AccessLists | AdminRequest::BackupLists => {
            Rule::new(ADMINISTER, "list tokens and clients", RetryPolicy::Idempotent)
        }
        AdminRequest::LeaderTransfer { .. } => Rule::new(OPERATE, "transfer leadership", RetryPolicy::Never),
        AdminRequest::EngineUpgrade { .. } => Rule::new(DEPLOY, "upgrade the engine", RetryPolicy::Never),
        // A second attempt would change nothing, but it would be answered with an error.
        AdminRequest::EngineChangeEnd { .. } | AdminRequest::EngineReturn(_) => {
            Rule::new(DEPLOY, "end a change of the engine", RetryPolicy::IfNotDone)
        }
        AdminRequest::EngineAllowLoss { .. } => Rule::new(DEPLOY, "give up records", RetryPolicy::Idempotent),
        AdminRequest::EngineRemove { .. } => Rule::new(DEPLOY, "remove an engine", RetryPolicy::IfNotDone),
        AdminRequest::HousekeepingFaults { with_details } => {
            Rule::new(if *with_details { DATA } else { ANY }, "see why housekeeping fails", RetryPolicy::Idempotent)
        }
        AdminRequest::LogTime => Rule::new(ANY, "see the log's time", RetryPolicy::Idempotent),
        AdminRequest::SetLimit { .. } => Rule::new(ADMINISTER, "change the limits", RetryPolicy::Idempotent),
        AdminRequest::StepTimeBack => Rule::new(ADMINISTER, "step the time back", RetryPolicy::IfNotDone),
        AdminRequest::EngineFailed { .. } => Rule::new(NODE, "report failures of the engine", RetryPolicy::Idempotent),
        AdminRequest::RedisUsers { .. } => Rule::new(NODE, "read the hashes of Redis users", RetryPolicy::Idempotent),
        AdminRequest::CommitIndex => Rule::new(NODE, "read the commit index", RetryPolicy::Idempotent),
        AdminRequest::EngineReadiness(_) => Rule::new(NODE, "report whether engines can run", RetryPolicy::Never),
    }
}

/// What a request that any node answers requires.
fn local_rule(request: &LocalRequest) -> Rule {
    let action = match request {
        LocalRequest::Status | LocalRequest::NodeStatus => "see the cluster's status",
        LocalRequest::Conditions | LocalRequest::NodeCondition => "see the cluster's status",
        LocalRequest::EngineList => "list the engines",
        LocalRequest::EngineCommands | LocalRequest::EngineModules | LocalRequest::ModulesOf(_) => "list the commands",
        LocalRequest::EngineOpens | LocalRequest::MemberFaults | LocalRequest::Archives | LocalRequest::Queues => {
            "see the cluster's status"
        }
        // Messages can quote keys and values.
        LocalRequest::EngineLogs(_) | LocalRequest::NodeEngineLog(_) => {
            return Rule::new(ADMINISTER, "read the engine's messages", RetryPolicy::Idempotent);
        }
        // The reason why a change has ended can contain a key.
        LocalRequest::EngineChanges | LocalRequest::StatusWithReasons | LocalRequest::NodeStatusWithReasons => {
            return Rule::new(DATA, "see changes of the engine", RetryPolicy::Idempotent);
        }
        LocalRequest::Reports(request) | LocalRequest::NodeReport(request) if request.with_keys => {
            return Rule::new(DATA, "see changes of the engine", RetryPolicy::Idempotent);
        }
        LocalRequest::Reports(_) | LocalRequest::NodeReport(_) | LocalRequest::Limits => "see the cluster's status",
        LocalRequest::Changes { .. } | LocalRequest::Events { .. } => {
            return Rule::new(READ, "follow changes of the data", RetryPolicy::Idempotent);
        }
        LocalRequest::RedisAcl(_) => return Rule::new(ADMINISTER, "manage Redis users", RetryPolicy::Idempotent),
        LocalRequest::Standby(StandbyRequest::Report) => "see the cluster's status",
        LocalRequest::Standby(StandbyRequest::Order(_)) => {
            return Rule::new(ADMINISTER, "promote or rejoin standbys", RetryPolicy::Never);
        }
        LocalRequest::Renew { .. } => "renew a certificate",
        LocalRequest::CheckPermission { .. } => "check its permissions",
    };
    Rule::new(ANY, action, RetryPolicy::Idempotent)
}

/// What a request of a waiting client requires.
fn wait_rule(request: &WaitRequest) -> Rule {
    match request {
        WaitRequest::Turn { queues: Queues { class: Some(_), .. }, .. } => {
            Rule::new(WRITE, "wait for a turn to write", RetryPolicy::Idempotent)
        }
        WaitRequest::Turn { .. } | WaitRequest::Leave(_) => Rule::new(READ, "wait for data", RetryPolicy::Idempotent),
    }
}
