//! Enrolment, and later updates of the certificate and the revocation list. The host's key is never
//! sent.

use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::json;

use super::answer::{OpenRequest, Routed, malformed, refuse, unreadable};
use super::keys::{FILE_BYTES_MAX, HostKeys, HostMembership};
use super::runs::PushHost;
use crate::control::http::{self, ServerResponse};
use crate::push::pki::authority::PrivateKey;
use crate::push::pki::encoding::{
    CertificateBytes, Validity, fleet_id, from_pem, public_key, revocations_pem,
};
use crate::push::pki::tls::{ENROL_AGAIN, ExpectedHost, Operator};
use crate::push::pki::trust::{FleetRole, FleetTrust, is_name, name_in};
use crate::push::protocol::{CertificateUpdate, EnrolRequest};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::time::clock::Clock;

/// The longest body that a stranger may send. A real one has under 1 KiB.
const ENROL_BYTES_MAX: u64 = 4096;

/// The longest update. It leaves room in the membership's file for key and authority.
const UPDATE_BYTES_MAX: u64 = FILE_BYTES_MAX / 2;

/// Time that the operator gets to issue the certificate.
const ISSUE_TIMEOUT: Duration = Duration::from_secs(30);

/// Answers `POST /v1/enrol`, and the `POST /v1/certificate` that has to follow on its connection.
pub fn enrol(host: &PushHost, keys: &HostKeys, request: &mut OpenRequest<'_, '_>) -> Routed {
    let clock = &host.clock;
    // Without an invitation not even the body is parsed.
    if !matches!(keys.invitation(), Ok(Some(pending)) if pending.is_valid(clock.now())) {
        return Err(not_invited());
    }
    let asked: EnrolRequest = request.json(ENROL_BYTES_MAX)?;
    let authority: CertificateBytes = from_pem(&asked.ca_cert)
        .filter(|_| is_name(&asked.name))
        .ok_or_else(|| malformed("name or ca_cert is malformed"))?;
    let redeemed = redeem(keys, &asked, &authority, request, clock.now());
    let (key, proof) = redeemed
        .inspect_err(|problem| log::error!("{problem}"))
        .unwrap_or_default()
        .ok_or_else(not_invited)?;

    let stream = &mut *request.stream;
    stream.sock.keep();
    stream.sock.allow(ISSUE_TIMEOUT);
    let proved = ServerResponse::json(200, &json!({ "proof": proof }));
    proved.send_and_stay(stream).map_err(|cause| unreadable(cause.into()))?;
    let head = http::read_head(stream).map_err(unreadable)?;
    if head.method != "POST" || head.path != "/v1/certificate" {
        return Err(malformed("POST /v1/certificate has to follow"));
    }
    let update: CertificateUpdate = OpenRequest { head: &head, stream }.json(UPDATE_BYTES_MAX)?;

    let lock = keys.lock().map_err(refuse)?;
    // Within one fleet the revocation list survives a new enrolment.
    let before = keys.membership().unwrap_or_default().map(|before| before.trust);
    let before = before.filter(|trust| trust.authority == authority);
    let trust = before.unwrap_or(FleetTrust { authority, revocations: None });
    let offered = update.certificate.as_deref().unwrap_or_default();
    let certificate = own_certificate(offered, &key, &trust, &asked.name, clock.now())?;
    let mut membership = HostMembership { key, certificate, trust };
    take_revocations(&mut membership, &update)?;
    keys.save(&lock, &membership).map_err(refuse)?;
    let fleet = fleet_id(&membership.certificate).unwrap_or_default();
    host.note("enrolled", None, &format!("enrolled as {} in fleet {fleet}", asked.name));
    Ok(confirmation(&membership, None))
}

/// Checks the operator's proof. If it holds, burns the invitation and returns its key and the host's
/// proof.
fn redeem(
    keys: &HostKeys,
    asked: &EnrolRequest,
    authority: &[u8],
    request: &OpenRequest<'_, '_>,
    now: DateTime<Utc>,
) -> Result<Option<(PrivateKey, String)>, Problem> {
    let lock = keys.lock()?;
    let Some(pending) = keys.invitation()?.filter(|pending| pending.is_valid(now)) else {
        return Ok(None);
    };
    if let Some((key, code)) = pending.open()
        && let Some(proofs) = code.proofs(&request.stream.conn, authority, &asked.name)
        && proofs.operator.matches(&asked.proof)
    {
        keys.burn(&lock)?;
        return Ok(Some((key, proofs.host.encode())));
    }
    keys.count_miss(&lock, pending)?;
    let peer = request.stream.sock.peer().map(|peer| peer.ip().to_string());
    log::warn!("refused an enrolment with a wrong code from {}", peer.unwrap_or_default());
    Ok(None)
}

/// Answers an operator's `POST /v1/certificate`. Neither certificate nor list ever gets older.
pub fn update(
    keys: &HostKeys,
    operator: &Operator,
    request: &mut OpenRequest<'_, '_>,
    now: DateTime<Utc>,
) -> Routed {
    let update: CertificateUpdate = request.json(UPDATE_BYTES_MAX)?;
    let lock = keys.lock().map_err(refuse)?;
    let mut own = keys.membership().map_err(refuse)?.ok_or_else(not_invited)?;
    let mut is_changed = take_revocations(&mut own, &update)?;
    if let Some(offered) = &update.certificate {
        let name = name_in(&own.certificate, FleetRole::Host).unwrap_or_default();
        let offered = own_certificate(offered, &own.key, &own.trust, &name, now)?;
        let [new, old] = [&offered, &own.certificate].map(|der| Some(Validity::of(der)?.until));
        if new > old {
            (own.certificate, is_changed) = (offered, true);
        }
    }
    if is_changed {
        keys.save(&lock, &own).map_err(refuse)?;
        log::info!("{} updated the certificate or the revocation list", operator.name());
    }
    let known = keys.fellows();
    if let Some(hosts) = update.hosts.as_ref().filter(|hosts| Some(*hosts) != known.as_ref())
        && let Err(problem) = keys.save_fellows(&lock, hosts)
    {
        log::warn!("{problem}");
    }
    Ok(confirmation(&own, update.hosts.or(known)))
}

/// Accepts a certificate only if the authority issued it for this host's name and key.
fn own_certificate(
    offered: &str,
    key: &PrivateKey,
    trust: &FleetTrust,
    name: &str,
    now: DateTime<Utc>,
) -> Result<CertificateBytes, ServerResponse> {
    let certificate: CertificateBytes = from_pem(offered)
        .filter(|certificate| public_key(certificate) == Some(key.public()))
        .ok_or_else(|| malformed("the certificate is not for the key of this host"))?;
    let checked = ExpectedHost::Member(trust.clone(), name.to_owned(), now).check(&certificate);
    checked.map(|()| certificate).map_err(|problem| {
        let resolution = format!("compare the clocks: the host's says {}", now.format("%F %R UTC"));
        refuse(problem.with_resolution(resolution))
    })
}

/// Returns true if the update had a newer revocation list.
fn take_revocations(
    own: &mut HostMembership,
    update: &CertificateUpdate,
) -> Result<bool, ServerResponse> {
    let Some(text) = &update.revocations else { return Ok(false) };
    from_pem(text)
        .and_then(|list| own.trust.update(list, &own.certificate, FleetRole::Host).ok())
        .ok_or_else(|| malformed("the revocation list is not one of this fleet"))
}

fn confirmation(own: &HostMembership, hosts: Option<Vec<String>>) -> ServerResponse {
    let revocations = own.trust.revocations.as_ref().map(revocations_pem);
    ServerResponse::json(200, &CertificateUpdate { certificate: None, revocations, hosts })
}

/// One answer for every reason, so that a stranger learns nothing from it.
fn not_invited() -> ServerResponse {
    let message = "the invitation is wrong, has expired or was used";
    refuse(Problem::setup(Cause::InvitationRefused, message, ENROL_AGAIN))
}
