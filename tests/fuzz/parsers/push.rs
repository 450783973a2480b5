//! The parsers of both ends of a push, for `tests/fuzz`.

use crate::{Parser, seen, text};
use renew::control::http::read_head;
use renew::push::invitation::InvitationCode;
use renew::push::pki::encoding::{
    CertificateBytes, Validity, fleet_id, from_pem, issued_at, public_key,
};
use renew::push::pki::trust::{FleetRole, FleetTrust};
use renew::push::protocol::{EnrolRequest, PackHeaders, preferred_wait, run_id};
use renew::push::sender::link::{HostAddress, HostAnswer};

const AUTHORITY: &[u8] = include_bytes!("../corpus/push-certificate/authority");
const HOST: &[u8] = include_bytes!("../corpus/push-certificate/host");
const LIST: &[u8] = include_bytes!("../corpus/push-certificate/revocations");

pub(crate) const PARSERS: &[Parser] = &[
    Parser {
        name: "push-message",
        sources: &[
            "push/protocol.rs",
            "push/invitation.rs",
            "push/host/answer.rs",
            "push/sender/link.rs",
        ],
        words: &["Renew-Base: ", "Renew-Run: ", "Prefer: wait=", "respond-async", "\r\n", "[::1]"],
        pace_us: 20,
        read: message,
    },
    Parser {
        name: "push-certificate",
        sources: &["push/pki/encoding.rs", "push/pki/trust.rs"],
        words: &["renew://operator/", "99991231235959Z"],
        pace_us: 500,
        read: certificate,
    },
];

/// Checks that nothing but ids can reach git, and that codes and addresses have one meaning.
fn message(input: &[u8]) -> Option<u64> {
    if let Ok(head) = read_head(&mut &*input) {
        let pack = PackHeaders::parse(&head).ok()?;
        assert!((pack.bases.concat() + &pack.commit).bytes().all(|byte| byte.is_ascii_hexdigit()));
        return seen(&(pack, run_id(&head), preferred_wait(&head)));
    }
    if let Ok(answer) = HostAnswer::parse(&mut &*input) {
        return seen(&answer.refusal());
    }
    if let Ok(request) = serde_json::from_slice::<EnrolRequest>(input) {
        return seen(&from_pem::<CertificateBytes>(&request.ca_cert));
    }
    if let Some(code) = InvitationCode::parse(&text(input)) {
        assert_eq!(code.reveal(), text(input));
        return seen(&code.pin);
    }
    let address = HostAddress::parse(&text(input))?;
    assert_eq!(HostAddress::parse(&address.to_string()).as_ref(), Some(&address));
    seen(&address)
}

/// Checks that exactly the authority's own certificate and revocation list are accepted.
fn certificate(input: &[u8]) -> Option<u64> {
    let mut trust = FleetTrust { authority: AUTHORITY.into(), revocations: None };
    let (offered, now) = (input.into(), Validity::of(HOST)?.until);
    assert!(trust.verify(&offered, FleetRole::Operator, now).is_err());
    assert_eq!(trust.verify(&offered, FleetRole::Host, now).is_ok(), input == HOST);
    assert_eq!(
        trust.update(input.to_vec().into(), &HOST.into(), FleetRole::Host).is_ok(),
        input == LIST
    );
    let date = Validity::of(input).map(|validity| validity.from).or(issued_at(input))?;
    seen(&(date, public_key(&offered), fleet_id(&offered)))
}
