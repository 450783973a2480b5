//! A real etcd cluster on loopback addresses. It ends when dropped.

use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::{Signal, kill_process};
use serde_json::Value;

use super::{Output, Running, free_address, run, wait_for};

/// A cluster.
pub struct EtcdCluster {
    /// The client address of each member.
    pub addresses: Vec<SocketAddrV4>,
    peers: Vec<SocketAddrV4>,
    members: Vec<Option<Running>>,
    dir: PathBuf,
    more: Vec<String>,
}

impl EtcdCluster {
    /// Starts `size` members with their data below `dir`.
    pub fn start(dir: &Path, size: usize) -> EtcdCluster {
        let mut cluster = EtcdCluster {
            addresses: (0..size).map(|_| free_address()).collect(),
            peers: (0..size).map(|_| free_address()).collect(),
            members: (0..size).map(|_| None).collect(),
            dir: dir.to_owned(),
            more: Vec::new(),
        };
        cluster.heal();
        cluster
    }

    /// Restarts a single member so that it also listens at `address`, with `cert.pem` and `key.pem`
    /// of its directory, for clients with a certificate from `ca.crt`.
    pub fn add_tls(&mut self, address: SocketAddrV4) {
        let flags = format!(
            "--listen-client-urls=http://{},https://{address} --client-cert-auth \
             --cert-file=cert.pem --key-file=key.pem --trusted-ca-file=ca.crt",
            self.addresses[0]
        );
        self.restart_with(&flags);
    }

    /// Restarts a single member with these further flags.
    pub fn restart_with(&mut self, flags: &str) {
        self.more = flags.split_whitespace().map(str::to_owned).collect();
        self.kill(0);
        self.heal();
    }

    /// The value for `lease.url`.
    pub fn url(&self) -> String {
        format!("etcd://{}", self.endpoints())
    }

    /// Ends a member with SIGKILL.
    pub fn kill(&mut self, member: usize) {
        self.members[member] = None;
    }

    /// Suspends a member: it accepts connections and answers nothing.
    pub fn suspend(&self, member: usize) {
        let process = self.members[member].as_ref().expect("a running member");
        kill_process(process.pid(), Signal::STOP).expect("to suspend etcd");
    }

    /// Resumes or starts every member, and waits until all are healthy.
    pub fn heal(&mut self) {
        for member in 0..self.members.len() {
            match &self.members[member] {
                Some(process) => kill_process(process.pid(), Signal::CONT).expect("to resume etcd"),
                None => self.members[member] = Some(Running::start(self.command(member))),
            }
        }
        self.etcdctl(&["endpoint", "health"]);
    }

    /// The index of the leader.
    pub fn leader(&self) -> usize {
        wait_for("a leader", 120, || {
            let all = self.etcdctl(&["endpoint", "status", "-w", "json"]).json();
            let mut all = all.as_array()?.iter().map(|member| &member["Status"]);
            all.position(|status| status["leader"] == status["header"]["member_id"])
        })
    }

    /// The ids of the holders of a group, as etcd's own client reads them.
    pub fn holders(&self, group: &str) -> Vec<String> {
        let value = self.etcdctl(&["get", "--print-value-only", &format!("renew/lease/{group}")]);
        let value: Value = serde_json::from_str(&value.stdout).unwrap_or_default();
        let holders = value["holders"].as_array().into_iter().flatten();
        holders.map(|holder| super::text(holder, "/id").to_owned()).collect()
    }

    /// Repeats a command of etcdctl until it succeeds.
    pub fn etcdctl(&self, args: &[&str]) -> Output {
        wait_for("etcd", 120, || {
            let mut etcdctl = without_proxy("etcdctl");
            etcdctl.args(["--endpoints", &self.endpoints()]).args(args);
            Some(run(etcdctl)).filter(|output| output.code == 0)
        })
    }

    fn endpoints(&self) -> String {
        self.addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
    }

    fn command(&self, member: usize) -> Command {
        let all = self.peers.iter().enumerate().map(|(n, peer)| format!("m{n}=http://{peer}"));
        let (client, peer) = (self.addresses[member], self.peers[member]);
        // The member also ends if the test is killed.
        let mut etcd = without_proxy("setpriv");
        etcd.current_dir(&self.dir)
            .args(["--pdeathsig", "KILL", "etcd", &format!("--name=m{member}")])
            .arg(format!("--initial-cluster={}", all.collect::<Vec<_>>().join(",")))
            .arg(format!("--listen-client-urls=http://{client}"))
            .arg(format!("--advertise-client-urls=http://{client}"))
            .arg(format!("--listen-peer-urls=http://{peer}"))
            .arg(format!("--initial-advertise-peer-urls=http://{peer}"))
            .args(&self.more)
            // Version 3.4 refuses to start on this architecture without it.
            .env("ETCD_UNSUPPORTED_ARCH", "arm64");
        etcd
    }
}

fn without_proxy(program: &str) -> Command {
    let mut command = Command::new(program);
    command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command
}
