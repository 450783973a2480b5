//! The git layer and `renew sync`, against the real git command and repositories in a temporary
//! folder. These tests use no network beyond loopback.

mod checkout;
mod clone;
mod differences;
mod fetch;
mod fixture;
mod http_server;
mod init;
mod interrupted_checkout;
mod layouts;
mod local_work;
mod locks;
mod many_files;
mod ownership;
mod partial_clones;
mod position;
mod preview;
mod repair;
mod signature_headers;
mod signatures;
mod ssh;
mod submodules;
mod sync;
mod tokens;
mod untracked_files;
