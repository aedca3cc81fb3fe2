//! Bulk transfers: components that are pushed and fetched, snapshots, backups and archives. Each transfer is
//! a task on the node's runtime with its own bulk stream. Blocking work, such as disk access and
//! compilation, runs on separate threads.

pub(crate) mod archive;
pub(crate) mod archive_time;
mod audit;
mod backup;
mod beside_keys;
pub(crate) mod component;
mod export;
mod frames;
mod modules;
pub(crate) mod own_base;
mod pace;
pub(crate) mod rdb;
mod reader;
pub(crate) mod snapshot;
mod table_plan;
mod tables;
mod timers;

use crate::data_dir::incoming::Form;
use crate::enrolment;
use crate::peers::backup_times;
use crate::task_context::TaskContext;
use backup::Wanted;
use bytes::Bytes;
use outboard_identity::Principal;
use outboard_net::{BulkStream, NetError};
use outboard_replica::permission;
use outboard_wire::audit::{Action, Outcome};
use outboard_wire::bulk::{BulkHeader, BulkReply};
use outboard_wire::level::Feature;
use outboard_wire::{CodecError, protocol_1};
use std::sync::atomic::Ordering;

/// Handles an incoming bulk stream.
pub(crate) async fn serve(context: TaskContext, mut stream: BulkStream) {
    let from = stream.from().clone();
    let header = BulkHeader::decode(stream.header());
    let may_lack_roles = context.raft.redirects.load(Ordering::Relaxed)
        || enrolment::is_unknown_client(&context, &from) && enrolment::await_clients(&context).await.is_err();
    let served = match (header, &from) {
        // Clients of every release then try another node, whereas a refusal is final.
        (Ok(_), Principal::Client { .. }) if may_lack_roles => Ok(()),
        (Ok(BulkHeader::Push { bytes, timeout_ms }), _) => {
            let refusal = permission::push_denial_reason(&context.control.borrow(), &from);
            match refusal {
                None => component::on_push(&context, &mut stream, bytes, timeout_ms).await,
                Some(why) => {
                    crate::audit::note(&context, &stream, &Action::of_engine("engine push", None), Outcome::Denied);
                    answer(&mut stream, BulkReply::Forbidden(why)).await
                }
            }
        }
        (Ok(BulkHeader::Backup { may_be_stale, only }), _) => {
            backup::on_backup(
                &context,
                &mut stream,
                may_be_stale,
                only.map_or(Wanted::All { has_administration: false }, Wanted::Records),
            )
            .await
        }
        (Ok(BulkHeader::Export { may_be_stale, prefix, database }), _) => {
            let wanted = Wanted::Export { prefix, database, is_for_rdb: false };
            backup::on_backup(&context, &mut stream, may_be_stale, wanted).await
        }
        (Ok(BulkHeader::Base), _) => backup::on_backup(&context, &mut stream, false, Wanted::Base).await,
        (Ok(BulkHeader::Copy { kind, patience_ms }), _) => {
            backup::on_copy(&context, &mut stream, kind, patience_ms).await
        }
        (Ok(BulkHeader::Log { after }), _) => archive::on_log(&context, &mut stream, after).await,
        (Ok(BulkHeader::Archived { upto }), _) => {
            answer(&mut stream, archive_time::on_report(&context, &from, upto).await).await
        }
        (Ok(BulkHeader::Modules { may_be_stale }), _) => modules::on_request(&context, &mut stream, may_be_stale).await,
        (Ok(BulkHeader::TriggerChecks { may_be_stale }), _) => {
            modules::on_checks(&context, &mut stream, may_be_stale).await
        }
        (Ok(BulkHeader::Audit { may_be_stale, after }), _) => {
            audit::on_request(&context, &mut stream, may_be_stale, after).await
        }
        (Ok(BulkHeader::Import { source, outcome }), _) => {
            audit::on_import(&context, &mut stream, &source, outcome).await
        }
        (Ok(BulkHeader::TablePlan), _) => table_plan::on_request(&context, &mut stream).await,
        (Ok(BulkHeader::Tables { may_be_stale }), _) => tables::on_tables(&context, &mut stream, may_be_stale).await,
        (Ok(BulkHeader::Certify(certify)), Principal::Node(node)) => {
            let reply = enrolment::on_certify(&context, *node, certify).await;
            answer(&mut stream, reply).await
        }
        (Ok(BulkHeader::Authority), Principal::Node(node)) => {
            let reply = enrolment::on_authority(&context, *node);
            answer(&mut stream, reply).await
        }
        (Ok(BulkHeader::Addresses), Principal::Node(_)) => {
            let reached = context.net.reached_peers().into_iter().map(|(node, address)| (node.0, address));
            answer(&mut stream, BulkReply::Addresses(reached.collect())).await
        }
        (Ok(BulkHeader::BackupTimes(times)), Principal::Node(_)) => {
            answer(&mut stream, BulkReply::BackupTimes(backup_times::learn(&context, times))).await
        }
        (Ok(BulkHeader::Fetch { digest }), Principal::Node(_)) => {
            component::on_fetch(&context, &mut stream, digest).await
        }
        (Ok(BulkHeader::Snapshot { term, meta }), Principal::Node(node)) => {
            snapshot::on_chunks(&context, &mut stream, *node, term, meta.into()).await
        }
        (Ok(BulkHeader::SnapshotOffer(_)), _) if !Feature::SnapshotOffers.is_in(context.format_level) => {
            answer(&mut stream, BulkReply::Refused("the format level of this node is too low".into())).await
        }
        (Ok(BulkHeader::SnapshotFiles(_)), _) if !Feature::SnapshotFiles.is_in(context.format_level) => {
            answer(&mut stream, BulkReply::Refused("the format level of this node is too low".into())).await
        }
        (Ok(BulkHeader::Listener), _) if !Feature::ClusterClients.is_in(context.format_level) => {
            answer(&mut stream, BulkReply::Refused("the format level of this node is too low".into())).await
        }
        (Ok(BulkHeader::Listener), Principal::Node(node)) => context.listener_calls.serve(&mut stream, *node).await,
        (Ok(BulkHeader::SnapshotOffer(offer)), Principal::Node(node)) => {
            snapshot::on_offer(&context, &mut stream, *node, offer, Form::Records).await
        }
        (Ok(BulkHeader::SnapshotFiles(offer)), Principal::Node(node)) => {
            snapshot::on_offer(&context, &mut stream, *node, offer, Form::Files).await
        }
        (
            Ok(
                BulkHeader::Fetch { .. }
                | BulkHeader::Snapshot { .. }
                | BulkHeader::SnapshotOffer(_)
                | BulkHeader::SnapshotFiles(_)
                | BulkHeader::Certify(_)
                | BulkHeader::Addresses
                | BulkHeader::BackupTimes(_)
                | BulkHeader::Listener
                | BulkHeader::Authority,
            ),
            Principal::Client { .. },
        ) => answer(&mut stream, BulkReply::Refused("only a node may do this".into())).await,
        (Err(CodecError::Version(protocol_1::VERSION)), _) => finish(&mut stream, protocol_1::refuse_transfer()).await,
        (Err(error), _) => answer(&mut stream, BulkReply::Refused(error.to_string())).await,
    };
    if let Err(error) = served {
        tracing::debug!(%from, %error, "a transfer was interrupted");
    }
}

/// Sends the reply and closes the stream.
pub(crate) async fn answer(stream: &mut BulkStream, reply: BulkReply) -> Result<(), NetError> {
    finish(stream, reply.encode().into()).await
}

async fn finish(stream: &mut BulkStream, last_frame: Bytes) -> Result<(), NetError> {
    stream.write_frame(last_frame).await?;
    stream.finish().await
}
