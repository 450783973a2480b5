//! The rows of the table of real programs that every change must pass.

use super::real_programs::late::{Cause, Place};
use super::real_programs::shapes;

#[test]
fn nginx_without_curl_is_judged_rightly() {
    shapes::NGINX_WITHOUT_CURL.is_judged_rightly();
}

#[test]
fn s6_is_judged_rightly() {
    shapes::S6.is_judged_rightly();
}

#[test]
fn worker_is_judged_rightly() {
    shapes::WORKER.is_judged_rightly();
}

#[test]
fn a_loading_database_undoes_no_good_version() {
    Cause::Loading(Place::SameStack).undoes_no_good_version();
}
