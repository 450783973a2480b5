//! Searches for databases before a rollback that a page has asked for. Changes nothing.
//!
//! A rollback deletes the databases in the own layers of the containers that it replaces. That is a
//! decision for somebody with a shell, since no button deletes data.

use super::snapshots::choices;
use super::{find_release, lock_service, order_for};
use crate::pass::{PassRequest, with_preview_context};
use crate::run::losses_by_order;
use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem};
use renew_base::secrets::SecretScope;
use renew_base::text::list::join_first;
use renew_clients::connections::Clients;
use renew_core::config::Service;
use renew_core::state::{AsShown, DataCopy};

/// The rollback of a button.
#[derive(Clone, Copy)]
pub enum PageRollback {
    /// To this release, or else to the previous one.
    WithoutData(Option<u64>),
    WithData(u64),
}

/// Plans a rollback, and searches the containers that it would delete.
///
/// # Errors
/// Fails if one of them has a database that may not be lost, or cannot be searched. Also fails if the
/// service is no longer as it was `seen`, or no plan can be made.
pub fn check_page_rollback(
    clients: &Clients<'_>,
    request: &PassRequest<'_>,
    service: &Service,
    rollback: PageRollback,
    seen: &AsShown,
) -> Result<(), Problem> {
    let name = service.name.as_str();
    // The command takes the lock anew, and then checks once more what was seen.
    let (state, lock) = lock_service(request.config, name, Some(seen))?;
    let record = state.record(name)?;
    drop(lock);
    let (release_id, option) = match rollback {
        PageRollback::WithoutData(id) => (id, ""),
        PageRollback::WithData(id) => (Some(id), " --with-data"),
    };
    let release = find_release(&state, name, &record, release_id)?;
    let mut order = order_for(&release, clients.clock.now());
    if let PageRollback::WithData(_) = rollback {
        let parts: Vec<DataCopy> =
            record.data.going_back(&record, &release).into_iter().cloned().collect();
        order.copies = choices(&parts).unwrap_or_default();
    }
    let _secrets = SecretScope::open();
    let checked = with_preview_context(clients, request, |cx, _| {
        let losses = losses_by_order(RunScope::preview(cx, service), order)?;
        if losses.is_empty() {
            return Ok(());
        }
        let resolution = format!(
            "this needs a shell on the host: save the data, then run `renew rollback {name} --to {}{option}`",
            release.id
        );
        Err(Problem::setup(Cause::NeedsShell, join_first(&losses, "; "), resolution))
    });
    checked.flatten().map_err(Problem::without_secrets)
}
