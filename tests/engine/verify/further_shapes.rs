//! The other rows of the table of real programs.

use super::real_programs::late::{Cause, Place};
use super::real_programs::shapes;

#[test]
fn nginx_is_judged_rightly() {
    shapes::NGINX.is_judged_rightly();
}

#[test]
fn nginx_on_another_port_is_judged_rightly() {
    shapes::NGINX_ON_ANOTHER_PORT.is_judged_rightly();
}

#[test]
fn gunicorn_is_judged_rightly() {
    shapes::GUNICORN.is_judged_rightly();
}

#[test]
fn gunicorn_with_check_is_judged_rightly() {
    shapes::GUNICORN_WITH_CHECK.is_judged_rightly();
}

#[test]
fn gunicorn_with_snapshot_is_judged_rightly() {
    shapes::GUNICORN_WITH_SNAPSHOT.is_judged_rightly();
}

#[test]
fn s6_with_open_port_is_judged_rightly() {
    shapes::S6_WITH_OPEN_PORT.is_judged_rightly();
}

#[test]
fn supervisord_is_judged_rightly() {
    shapes::SUPERVISORD.is_judged_rightly();
}

#[test]
fn php_behind_nginx_is_judged_rightly() {
    shapes::PHP_BEHIND_NGINX.is_judged_rightly();
}

#[test]
fn php_on_loopback_is_judged_rightly() {
    shapes::PHP_ON_LOOPBACK.is_judged_rightly();
}

#[test]
fn worker_after_migration_is_judged_rightly() {
    shapes::WORKER_AFTER_MIGRATION.is_judged_rightly();
}

#[test]
fn worker_with_time_limit_is_judged_rightly() {
    shapes::WORKER_WITH_TIME_LIMIT.is_judged_rightly();
}

#[test]
fn redis_is_judged_rightly() {
    shapes::REDIS.is_judged_rightly();
}

#[test]
fn postgresql_is_judged_rightly() {
    shapes::POSTGRESQL.is_judged_rightly();
}

#[test]
fn a_loading_database_of_another_stack_undoes_no_good_version() {
    Cause::Loading(Place::OtherStack).undoes_no_good_version();
}

#[test]
fn a_loading_database_behind_a_socket_undoes_no_good_version() {
    Cause::LoadingBehindSocket.undoes_no_good_version();
}

#[test]
fn a_database_without_its_socket_undoes_no_good_version() {
    Cause::NoSocketYet.undoes_no_good_version();
}

#[test]
fn a_database_without_its_port_undoes_no_good_version() {
    Cause::NoPortYet(Place::SameStack).undoes_no_good_version();
}

#[test]
fn a_database_of_another_stack_without_its_port_undoes_no_good_version() {
    Cause::NoPortYet(Place::OtherStack).undoes_no_good_version();
}

#[test]
fn a_migrating_job_undoes_no_good_version() {
    Cause::Job.undoes_no_good_version();
}

#[test]
fn a_migrating_worker_undoes_no_good_version() {
    Cause::Worker(Place::SameStack).undoes_no_good_version();
}

#[test]
fn a_worker_that_migrates_another_stack_undoes_no_good_version() {
    Cause::Worker(Place::OtherStack).undoes_no_good_version();
}
