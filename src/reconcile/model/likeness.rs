//! Compares a definition with the settings that the engine shows of a container. Pure.
//!
//! The hash with which compose labels a container differs from one version of compose to the next, even
//! for the same files. The settings that they give the engine do not, so those decide about a container
//! of another version. Each key is turned into a set of words, once from the definition and once from the
//! container (docker/compose `pkg/compose/create.go`).

mod attachments;
mod process;
mod sides;

use std::collections::BTreeSet;

use serde_json::Value;

use super::dollars::plain;
use crate::docker::engine::Shown;
use sides::{Sides, entries, words};

/// The way in which a key is compared.
#[derive(Clone, Copy)]
enum Rule {
    /// It equals this field of the `HostConfig`.
    Host(&'static str),
    /// The same, but without the key the engine has a default of its own.
    HostIfSet(&'static str),
    /// It equals this field of the `Config`, which the image fills without the key.
    Config(&'static str),
    /// This function tells.
    By(fn(&Sides<'_>) -> bool),
    /// The container has no trace of it, or the rule of another key covers it.
    Unseen,
}

#[rustfmt::skip] // A table.
const RULES: &[(&str, Rule)] = {
    use Rule::{By, Config, Host, HostIfSet, Unseen};
    &[
        ("annotations", Host("Annotations")), ("cgroup_parent", Host("CgroupParent")),
        ("cpu_period", Host("CpuPeriod")), ("cpu_quota", Host("CpuQuota")),
        ("cpu_rt_period", Host("CpuRealtimePeriod")), ("cpu_rt_runtime", Host("CpuRealtimeRuntime")),
        ("cpu_shares", Host("CpuShares")), ("cpuset", Host("CpusetCpus")),
        ("device_cgroup_rules", Host("DeviceCgroupRules")), ("dns", Host("Dns")),
        ("dns_opt", Host("DnsOptions")), ("dns_search", Host("DnsSearch")), ("group_add", Host("GroupAdd")),
        ("init", Host("Init")), ("oom_kill_disable", Host("OomKillDisable")),
        ("oom_score_adj", Host("OomScoreAdj")), ("privileged", Host("Privileged")),
        ("read_only", Host("ReadonlyRootfs")), ("storage_opt", Host("StorageOpt")),
        ("sysctls", Host("Sysctls")), ("userns_mode", Host("UsernsMode")), ("uts", Host("UTSMode")),
        ("volume_driver", Host("VolumeDriver")),

        ("cgroup", HostIfSet("CgroupnsMode")), ("isolation", HostIfSet("Isolation")),
        ("mem_swappiness", HostIfSet("MemorySwappiness")), ("memswap_limit", HostIfSet("MemorySwap")),
        ("runtime", HostIfSet("Runtime")), ("shm_size", HostIfSet("ShmSize")),

        ("domainname", Config("Domainname")), ("stdin_open", Config("OpenStdin")),
        ("stop_signal", Config("StopSignal")), ("tty", Config("Tty")), ("user", Config("User")),
        ("working_dir", Config("WorkingDir")),

        ("command", By(process::command)), ("entrypoint", By(process::entrypoint)),
        ("environment", By(process::environment)), ("labels", By(process::labels)),
        ("healthcheck", By(process::healthcheck)), ("restart", By(process::restart)),
        ("stop_grace_period", By(process::stop_grace_period)), ("logging", By(process::logging)),
        ("cap_add", By(|it| process::capabilities(it, "cap_add", "CapAdd"))),
        ("cap_drop", By(|it| process::capabilities(it, "cap_drop", "CapDrop"))),
        ("security_opt", By(process::security_options)), ("ulimits", By(process::ulimits)),
        ("cpus", By(process::cpus)),
        ("mem_limit", By(|it| it.limit("mem_limit", "/limits/memory") == it.host("Memory"))),
        ("mem_reservation", By(|it| it.limit("mem_reservation", "/reservations/memory") == it.host("MemoryReservation"))),
        ("pids_limit", By(|it| it.limit("pids_limit", "/limits/pids") == it.host("PidsLimit"))),
        ("blkio_config", By(|it| words(&it.service["blkio_config"]["weight"]) == it.host("BlkioWeight"))),

        ("volumes", By(attachments::mounts)), ("tmpfs", By(attachments::tmpfs)),
        ("devices", By(attachments::devices)), ("gpus", By(attachments::device_requests)),
        ("ports", By(attachments::ports)), ("expose", By(attachments::exposed_ports)),
        ("networks", By(attachments::networks)), ("extra_hosts", By(attachments::extra_hosts)),
        ("container_name", By(attachments::container_name)), ("hostname", By(attachments::hostname)),
        ("network_mode", By(|it| attachments::namespace(it, "network_mode", "NetworkMode"))),
        ("ipc", By(|it| attachments::namespace(it, "ipc", "IpcMode"))),
        ("pid", By(|it| attachments::namespace(it, "pid", "PidMode"))),
        ("mac_address", By(attachments::mac_address)),

        ("attach", Unseen), ("configs", Unseen), ("deploy", Unseen), ("env_file", Unseen),
        ("external_links", Unseen), ("label_file", Unseen), ("links", Unseen), ("platform", Unseen),
        ("post_start", Unseen), ("pre_start", Unseen), ("pre_stop", Unseen), ("secrets", Unseen),
    ]
};

/// The keys in which a container differs from a `definition`. A key that has no rule is among them.
pub fn differences(definition: &Value, shown: &Shown) -> BTreeSet<String> {
    let definition: Value =
        serde_json::from_str(&plain(&definition.to_string())).unwrap_or_default();
    let sides = Sides {
        definition: &definition,
        service: &definition["service"],
        container: &shown.container,
        image: &shown.image["Config"],
    };
    let differing = RULES.iter().filter(|(key, rule)| !sides.agree(key, *rule));
    let declared = entries(sides.service).map(|(key, _)| key.as_str());
    let unknown =
        declared.filter(|key| !key.starts_with("x-") && RULES.iter().all(|(it, _)| it != key));
    differing.map(|(key, _)| *key).chain(unknown).map(str::to_owned).collect()
}

impl Sides<'_> {
    fn agree(&self, key: &str, rule: Rule) -> bool {
        let declared = words(&self.service[key]);
        match rule {
            Rule::Host(field) => declared == self.host(field),
            Rule::HostIfSet(field) => declared.is_empty() || declared == self.host(field),
            Rule::Config(field) if declared.is_empty() => {
                words(&self.image[field]) == words(self.config(field))
            }
            Rule::Config(field) => declared == words(self.config(field)),
            Rule::By(agree) => agree(self),
            Rule::Unseen => true,
        }
    }
}
