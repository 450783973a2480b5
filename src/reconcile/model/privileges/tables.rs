//! What a compose service may say without asking for anything of the host.

/// Keys of a service that change nothing outside of its container, or only how it is made, named and reached.
pub(super) const HARMLESS: &[&str] = &[
    "attach",
    "blkio_config",
    "cap_drop",
    "command",
    "container_name",
    "cpu_count",
    "cpu_percent",
    "cpu_period",
    "cpu_quota",
    "cpu_rt_period",
    "cpu_rt_runtime",
    "cpu_shares",
    "cpus",
    "cpuset",
    "depends_on",
    "develop",
    "dns",
    "dns_opt",
    "dns_search",
    "domainname",
    "entrypoint",
    "environment",
    "expose",
    "extra_hosts",
    "group_add",
    "healthcheck",
    "hostname",
    "image",
    "init",
    "isolation",
    "labels",
    "links",
    "mac_address",
    "mem_limit",
    "mem_reservation",
    "mem_swappiness",
    "memswap_limit",
    "pids_limit",
    "platform",
    "ports",
    "profiles",
    "pull_policy",
    "pull_refresh_after",
    "read_only",
    "restart",
    "scale",
    "shm_size",
    "stdin_open",
    "stop_grace_period",
    "stop_signal",
    "storage_opt",
    "tmpfs",
    "tty",
    "ulimits",
    "user",
    "working_dir",
];

/// The capabilities that every container has unless it drops them (moby, `oci/caps/defaults.go`).
pub(super) const USUAL: &[&str] = &[
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "NET_RAW",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

/// Kernel settings of which each container has its own (docker-run(1), `--sysctl`). The engine takes them for no
/// other.
pub(super) const OF_A_NAMESPACE: &[&str] =
    &["fs.mqueue.", "kernel.msg", "kernel.sem", "kernel.shm", "net."];

/// Top-level keys of a model that are asked for where a service refers to them, or never.
pub(super) const SECTIONS: &[&str] =
    &["configs", "name", "networks", "secrets", "services", "version", "volumes"];

/// Keys of a hook that are about the container alone.
pub(super) const OF_HOOKS: &[&str] = &["command", "environment", "user", "working_dir"];

/// Entries of `security_opt` that weaken nothing.
pub(super) const SAFE: &[&str] =
    &["apparmor=docker-default", "no-new-privileges", "no-new-privileges=true", "seccomp=builtin"];

/// Log drivers that keep what a container says on this host.
pub(super) const LOG_DRIVERS: &[&str] = &["", "journald", "json-file", "local", "none"];
