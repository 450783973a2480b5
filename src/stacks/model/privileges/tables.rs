//! The keys and values of a compose service that request nothing from the host, and so need no
//! permission in a `contained` service. They are lists of what is safe, so that a key which a newer
//! compose adds counts as a request.

/// Keys of a service that affect only its container, or how that is created, named and reached.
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
pub(super) const DEFAULT_CAPABILITIES: &[&str] = &[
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

/// Prefixes of the sysctls that each container has its own copy of (docker-run(1), `--sysctl`). The
/// engine refuses them in a namespace shared with the host.
pub(super) const NAMESPACED_SYSCTLS: &[&str] =
    &["fs.mqueue.", "kernel.msg", "kernel.sem", "kernel.shm", "net."];

/// Top-level keys that are harmless, or are checked where a service refers to them.
pub(super) const SECTIONS: &[&str] =
    &["configs", "models", "name", "networks", "secrets", "services", "version", "volumes"];

/// Keys of a hook that affect only the container.
pub(super) const HOOK_KEYS: &[&str] = &["command", "environment", "user", "working_dir"];

/// Entries of `security_opt` that weaken nothing.
pub(super) const SAFE_SECURITY_OPTS: &[&str] =
    &["apparmor=docker-default", "no-new-privileges", "no-new-privileges=true", "seccomp=builtin"];

/// Log drivers that keep a container's output on this host.
pub(super) const LOG_DRIVERS: &[&str] = &["", "journald", "json-file", "local", "none"];
