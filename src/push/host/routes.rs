//! The routes for operators. The type of a handler demands the caller's identity.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

use super::answer::{OpenRequest, Routed, malformed, refuse, refuse_with, unreadable};
use super::keys::{HostKeys, identify};
use super::outcome::current_release;
use super::runs::PushHost;
use super::{enrol, self_update};
use crate::control::http::{RequestHead, ServerResponse};
use crate::push::pki::authority::random;
use crate::push::pki::tls::Operator;
use crate::push::protocol::{
    self, FollowRequest, HostHealth, PackHeaders, Remedy, RollbackRequest, no_route, preferred_wait,
};
use crate::status::UpdateStatus;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::spool;
use renew_base::sys::disk::temp::TempDir;
use renew_base::sys::sha256::{copy_hashing, hex};
use renew_base::sys::time::clock::Clock;
use renew_core::config::{Config, PushFollow};
use renew_core::state::repository::pushed::{PushOrder, PushRun};
use renew_core::state::repository::{commits, pushed};
use renew_core::state::self_update::slot_dir::SlotDir;
use renew_reconcile::{PushIntake, bytes};
use renew_stacks::source::target::short;

type Handler = fn(&Arc<PushHost>, &Operator, &mut OpenRequest<'_, '_>) -> Routed;

/// Method, path and handler. A path that ends with a slash is followed by an id.
const ROUTES: &[(&str, &str, Handler)] = &[
    ("POST", PUSH, push),
    ("POST", "/v1/plan", plan),
    ("POST", "/v1/rollback", rollback),
    ("POST", "/v1/follow", follow),
    ("POST", "/v1/retry", remedy),
    ("POST", "/v1/accept", remedy),
    ("POST", "/v1/approve", remedy),
    ("POST", "/v1/unlock", remedy),
    ("POST", "/v1/pause", remedy),
    ("POST", "/v1/resume", remedy),
    ("POST", "/v1/update-self", self_update::order),
    ("POST", "/v1/certificate", certificate),
    ("GET", RUNS, run),
    ("GET", "/v1/releases", releases),
    ("GET", "/v1/health", health),
    ("GET", "/v1/status", status),
    ("GET", WHY, why),
];

const PUSH: &str = "/v1/push";
const RUNS: &str = "/v1/runs/";
const WHY: &str = "/v1/why/";

/// The longest body of an order for one service.
const ORDER_BYTES_MAX: u64 = 8192;

/// Time that such an order waits for a scheduled run of its service.
const ORDER_PATIENCE: Duration = Duration::from_secs(20);

/// Time for a pack, which may be large and come over a slow line.
const PACK_TIMEOUT: Duration = Duration::from_mins(30);

/// Passes a request to its handler.
pub fn route(
    host: &Arc<PushHost>,
    operator: &Operator,
    request: &mut OpenRequest<'_, '_>,
) -> Routed {
    let path = &request.head.path;
    let found = ROUTES
        .iter()
        .find(|(_, known, _)| path == known || known.ends_with('/') && path.starts_with(known));
    let (method, known, handler) = found.ok_or_else(|| refuse(no_route()))?;
    if request.head.method != *method {
        let problem = Problem::setup(Cause::Method, format!("{known} takes {method}"), "use that");
        return Err(refuse(problem).with("Allow", method));
    }
    handler(host, operator, request)
}

fn push(host: &Arc<PushHost>, operator: &Operator, request: &mut OpenRequest<'_, '_>) -> Routed {
    let pack = PackHeaders::parse(request.head).map_err(malformed)?;
    let run = new_run(host, request.head, PushOrder::Deploy(pack.commit.clone()))?;
    if let Some(permit) = host.admit(&run)? {
        let (name, commit) = (operator.name(), short(&pack.commit));
        with_pack(host, request, &pack, |intake, file| {
            let accepted = intake.accept(name, &run.id, &pack.commit, file);
            accepted.inspect_err(|problem| {
                let message = format!("refused {commit} of {name}: {}", problem.message);
                host.note("push_refused", Some(&run.id), &message);
            })
        })?;
        host.audit(operator, &run, &format!("commit {commit}"));
        // The target names this run too, so it takes place even without this record.
        if let Err(problem) = pushed::save_run(&host.state(), &run) {
            log::warn!("{problem}");
        }
        permit.start().map_err(refuse)?;
    }
    host.answer(&run.id, preferred_wait(request.head))
}

fn plan(host: &Arc<PushHost>, operator: &Operator, request: &mut OpenRequest<'_, '_>) -> Routed {
    let pack = PackHeaders::parse(request.head).map_err(malformed)?;
    let run = new_run(host, request.head, PushOrder::Deploy(pack.commit.clone()))?;
    let _permit = host.admit(&run)?.ok_or_else(|| malformed("Renew-Run is the id of a push"))?;
    let report = with_pack(host, request, &pack, |intake, file| {
        intake.plan(operator.name(), &pack.commit, file)
    })?;
    Ok(ServerResponse::json(200, &host.passes.plan_document(&report)))
}

/// Stores the body in a temporary file for `work`. Whatever the head shows to be hopeless is refused
/// before the body is asked for.
fn with_pack<T>(
    host: &PushHost,
    request: &mut OpenRequest<'_, '_>,
    pack: &PackHeaders,
    work: impl FnOnce(&PushIntake<'_>, &Path) -> Result<T, Problem>,
) -> Result<T, ServerResponse> {
    let (config, length) = (host.config(), request.head.length);
    if config.push.follow == Some(PushFollow::Branch) {
        let message = format!("this host follows {} only, and takes no pushes", config.repo.branch);
        let resolution = "push to that branch, or change push.follow on the host";
        return Err(refuse(Problem::setup(Cause::PushOff, message, resolution)));
    }
    if length > config.push.max_bytes {
        return Err(refuse(Problem::setup(
            Cause::PushTooLarge,
            format!(
                "the pack has {}, the limit is {}",
                bytes(length),
                bytes(config.push.max_bytes)
            ),
            "keep large files out of the repository, or raise push.max_bytes on the host",
        )));
    }
    let clients = host.passes.clients(&config, &host.stop);
    let intake = PushIntake::open(&clients, &config, &pack.commit).map_err(refuse)?;
    // Without a base the sender has found no common commit. A plan leaves the repository alone.
    if pack.bases.is_empty() && request.head.path == PUSH {
        intake.catch_up().map_err(refuse)?;
    }
    if let Some(have) = intake.other_bases(&pack.bases).map_err(refuse)? {
        let message = "the host lacks a commit that the pack builds on";
        let problem = Problem::setup(Cause::NeedBase, message, "build it on commits of `have`");
        return Err(refuse_with(problem, json!({ "result": "need_base", "have": have })));
    }
    intake.check_room(length).map_err(refuse)?;
    let folder = TempDir::create_in(&host.state().temp()).map_err(not_stored)?;
    let file = receive(request, pack, folder.path())?;
    // The operator may have been revoked during the upload.
    let membership = HostKeys::at(host.state().root()).membership().map_err(refuse)?;
    identify(membership.as_ref(), &request.stream.conn, host.clock.now()).map_err(refuse)?;
    work(&intake, &file).map_err(refuse)
}

fn receive(
    request: &mut OpenRequest<'_, '_>,
    pack: &PackHeaders,
    folder: &Path,
) -> Result<PathBuf, ServerResponse> {
    let path = folder.join("pack");
    let mut file = spool::create(&path).map_err(not_stored)?;
    request.stream.sock.allow(PACK_TIMEOUT);
    let mut body = request.head.body(request.stream, request.head.length).map_err(unreadable)?;
    let sha256 = copy_hashing(&mut body, &mut file).map_err(|cause| match cause.kind() {
        io::ErrorKind::TimedOut | io::ErrorKind::UnexpectedEof => unreadable(cause.into()),
        _ => not_stored(cause),
    })?;
    if sha256 != pack.sha256 {
        let message = "the body does not match Content-SHA256";
        return Err(refuse(Problem::setup(Cause::BadPack, message, "push again")));
    }
    Ok(path)
}

fn not_stored(cause: io::Error) -> ServerResponse {
    let message = format!("cannot store the pack: {cause}");
    refuse(Problem::setup(Cause::StateWrite, message, "check the state directory of the host"))
}

fn rollback(
    host: &Arc<PushHost>,
    operator: &Operator,
    request: &mut OpenRequest<'_, '_>,
) -> Routed {
    let RollbackRequest { service, to } = request.json(ORDER_BYTES_MAX)?;
    let (config, state) = (host.config(), host.state());
    check_service(&config, &service)?;
    let run = new_run(host, request.head, PushOrder::Rollback(service.clone()))?;
    if let Some(permit) = host.admit(&run)? {
        // The record comes first: after a crash, a repeated request must not go back twice.
        pushed::save_run(&state, &run).map_err(refuse)?;
        wait_until_idle(host, &service)?;
        let release =
            renew_reconcile::rollback(&config, &service, to, None, run.since).map_err(refuse)?;
        host.audit(operator, &run, &format!("to release {}", release.id));
        permit.start().map_err(refuse)?;
    }
    host.answer(&run.id, preferred_wait(request.head))
}

fn follow(host: &Arc<PushHost>, operator: &Operator, request: &mut OpenRequest<'_, '_>) -> Routed {
    let FollowRequest { service } = request.json(ORDER_BYTES_MAX)?;
    let config = host.config();
    check_service(&config, &service)?;
    let run = new_run(host, request.head, PushOrder::Follow(service.clone()))?;
    if let Some(permit) = host.admit(&run)? {
        wait_until_idle(host, &service)?;
        // Ending a hold twice does no harm, so this run is recorded only with its answer.
        let hold = renew_reconcile::follow(&config, &service, None).map_err(refuse)?;
        host.audit(operator, &run, if hold.is_some() { "the hold has ended" } else { "no hold" });
        permit.start().map_err(refuse)?;
    }
    host.answer(&run.id, preferred_wait(request.head))
}

fn remedy(host: &Arc<PushHost>, operator: &Operator, request: &mut OpenRequest<'_, '_>) -> Routed {
    let (head, config) = (request.head, host.config());
    let verb = head.path.rsplit('/').next().unwrap_or_default();
    let remedy = Remedy::deserialize(json!({ verb: request.json::<Value>(ORDER_BYTES_MAX)? }))
        .map_err(|cause| malformed(&format!("bad body: {cause}")))?;
    let apply =
        || host.passes.remedy(&config, &host.stop, operator.name(), &remedy).map_err(refuse);
    if !remedy.has_run() {
        return Ok(ServerResponse::json(200, &apply()?));
    }
    check_service(&config, remedy.service())?;
    let order = |effect| PushOrder::Remedy { service: remedy.service().to_owned(), effect };
    let run = new_run(host, head, order(Vec::new()))?;
    if let Some(permit) = host.admit(&run)? {
        wait_until_idle(host, remedy.service())?;
        // As with `follow`, a repetition after a crash does no harm.
        let effect = Vec::deserialize(&apply()?["effect"]).unwrap_or_default();
        permit.with_order(order(effect)).start().map_err(refuse)?;
    }
    host.answer(&run.id, preferred_wait(head))
}

fn check_service(config: &Config, service: &str) -> Result<(), ServerResponse> {
    let Err(mut problem) = config.service_here(service) else { return Ok(()) };
    problem.cause = Cause::NotFound;
    Err(refuse(problem))
}

fn wait_until_idle(host: &PushHost, service: &str) -> Result<(), ServerResponse> {
    let (clock, cancel) = (&host.clock, host.stop.cancel());
    host.state().lock_within(service, ORDER_PATIENCE, clock, cancel).map(drop).map_err(refuse)
}

fn new_run(
    host: &PushHost,
    head: &RequestHead,
    order: PushOrder,
) -> Result<PushRun, ServerResponse> {
    let id = match protocol::run_id(head).map_err(malformed)? {
        Some(id) => id.to_owned(),
        None => hex(&random::<8>().map_err(refuse)?),
    };
    Ok(PushRun { id, since: host.clock.now(), order, answer: None })
}

fn certificate(
    host: &Arc<PushHost>,
    operator: &Operator,
    request: &mut OpenRequest<'_, '_>,
) -> Routed {
    enrol::update(&HostKeys::at(host.state().root()), operator, request, host.clock.now())
}

fn run(host: &Arc<PushHost>, _: &Operator, request: &mut OpenRequest<'_, '_>) -> Routed {
    let id = request.head.path.strip_prefix(RUNS).unwrap_or_default();
    host.answer(id, preferred_wait(request.head))
}

fn releases(host: &Arc<PushHost>, _: &Operator, _: &mut OpenRequest<'_, '_>) -> Routed {
    Ok(ServerResponse::json(200, &host.passes.history_document(&host.config()).map_err(refuse)?))
}

fn status(host: &Arc<PushHost>, _: &Operator, _: &mut OpenRequest<'_, '_>) -> Routed {
    let mut document = host.passes.status_document(&host.config(), None).map_err(refuse)?;
    document["health"] = json!(health_of(host));
    document["target"] = json!(commits::head(&host.state()).map(|(commit, _)| commit));
    Ok(ServerResponse::json(200, &document))
}

fn why(host: &Arc<PushHost>, _: &Operator, request: &mut OpenRequest<'_, '_>) -> Routed {
    let (config, service) =
        (host.config(), request.head.path.strip_prefix(WHY).unwrap_or_default());
    check_service(&config, service)?;
    Ok(ServerResponse::json(
        200,
        &host.passes.status_document(&config, Some(service)).map_err(refuse)?,
    ))
}

fn health(host: &Arc<PushHost>, _: &Operator, _: &mut OpenRequest<'_, '_>) -> Routed {
    Ok(ServerResponse::json(200, &health_of(host)))
}

fn health_of(host: &PushHost) -> HostHealth {
    let (config, state) = (host.config(), host.state());
    let current =
        config.here().filter_map(|service| current_release(&state, service.name.as_str()));
    let newest = current.max_by_key(|release| release.since);
    HostHealth {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        started: host.started,
        since: newest.as_ref().and_then(|release| release.since),
        commit: newest.map(|release| release.commit),
        now: host.clock.now(),
        self_update: UpdateStatus::read(&SlotDir::at(state.root())).ok().map(|(status, _)| status),
    }
}
