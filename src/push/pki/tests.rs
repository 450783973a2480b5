//! The rules of verification, on certificates of a real authority.

use chrono::{DateTime, TimeDelta, Utc};

use super::authority::{Applicant, FleetAuthority, PrivateKey};
use super::encoding::{CertificateBytes, Validity};
use super::trust::CertificateFlaw::{Expired, NotYetValid, Revoked, Unknown};
use super::trust::FleetRole::{Host, Operator};
use super::trust::{FleetTrust, build_date};

fn day(number: i64) -> DateTime<Utc> {
    build_date() + TimeDelta::days(number)
}

/// A fleet with the host `web1`, whose certificate has the serial number 7.
fn fleet(issued: DateTime<Utc>) -> (FleetAuthority, FleetTrust, CertificateBytes) {
    let authority = FleetAuthority(PrivateKey::generate().unwrap());
    let trust = FleetTrust { authority: authority.certificate(issued).unwrap(), revocations: None };
    let key = &PrivateKey::generate().unwrap().public();
    let host =
        authority.issue(Applicant { role: Host, name: "web1", addresses: &[], key }, 7, issued);
    (authority, trust, host.unwrap())
}

#[test]
fn a_certificate_holds_in_its_time_its_role_and_its_fleet() {
    let (_, trust, host) = fleet(day(10));
    for (now, flaw) in
        [(-9000, None), (8, Some(NotYetValid)), (9, None), (100, None), (101, Some(Expired))]
    {
        assert_eq!(trust.verify(&host, Host, day(now)).err(), flaw, "day {now}");
    }
    assert_eq!([69, 70].map(|now| Validity::of(&host).unwrap().is_due(day(now))), [false, true]);
    assert_eq!(trust.verify(&host, Operator, day(10)), Err(Unknown));
    assert_eq!(trust.verify(&fleet(day(10)).2, Host, day(-9000)), Err(Unknown));
    let (_, trust, old) = fleet(day(-91));
    assert_eq!(
        trust.verify(&old, Host, day(-9000)),
        Err(Expired),
        "an unset clock revives nothing"
    );
}

#[test]
fn only_a_newer_list_of_the_authority_replaces_the_present_one() {
    let (authority, mut trust, host) = fleet(day(1));
    assert_eq!(trust.update(authority.revoke(&[7], day(3)).unwrap(), &host, Host), Ok(true));
    assert_eq!(trust.update(authority.revoke(&[], day(2)).unwrap(), &host, Host), Ok(false));
    assert_eq!(trust.update(authority.revoke(&[8], day(4)).unwrap(), &host, Host), Ok(false));
    assert_eq!(
        trust.update(fleet(day(1)).0.revoke(&[7], day(4)).unwrap(), &host, Host),
        Err(Unknown)
    );
    let newer = authority.revoke(&[7, 8], day(4)).unwrap();
    for index in 0..newer.len() {
        let mut forged = newer.to_vec();
        forged[index] ^= 1;
        assert_eq!(trust.update(forged.into(), &host, Host), Err(Unknown), "byte {index}");
    }
    assert_eq!(trust.verify(&host, Host, day(5)), Err(Revoked));
}
