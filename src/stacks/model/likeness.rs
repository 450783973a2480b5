//! Tells whether a container matches a definition (the resolved settings of one compose service),
//! by comparing it with what the engine shows of the container. Reads no disk.
//!
//! Compose labels each container with a hash of its settings, but that hash differs from one
//! version of compose to the next, even for the same files. The settings that compose gives the
//! engine do not, so they decide about a container that another version has created. Each key is
//! turned into a set of strings ("words"), once from the definition and once from the container
//! (docker/compose `pkg/compose/create.go`).

mod attachments;
mod limits;
mod process;
mod sides;
mod storage;

use std::collections::BTreeSet;

use serde_json::Value;

use super::dollars::plain;
use crate::model::views::ServiceView;
use renew_clients::docker::engine::Shown;
use sides::{Sides, entries, words};

/// The way in which a key is compared.
#[derive(Clone, Copy)]
enum Rule {
    /// The key's value equals this field of the container's `HostConfig`.
    Host(&'static str),
    /// Like `Host`, but only if the key is set, since the engine otherwise has a default of its
    /// own.
    HostIfSet(&'static str),
    /// Like `Host`, unless the kernel lacks the ability that the second name stands for in
    /// `docker info`.
    HostIfAble(&'static str, &'static str),
    /// The key's value equals this field of the container's `Config`.
    Config(&'static str),
    /// Like `Config`, but if the key is not set, the field must have the image's value.
    Inherited(&'static str),
    /// This function returns true if the container agrees with the definition.
    By(fn(&Sides<'_>) -> bool),
    /// The key needs no comparison here: the rules of other keys or `observe::read_back` cover it.
    Covered,
}

#[rustfmt::skip] // A table.
const RULES: &[(&str, Rule)] = {
    use Rule::{By, Config, Covered, Host, HostIfAble, HostIfSet, Inherited};
    &[
        ("cgroup_parent", Host("CgroupParent")),
        ("cpu_rt_period", Host("CpuRealtimePeriod")), ("cpu_rt_runtime", Host("CpuRealtimeRuntime")),
        ("device_cgroup_rules", Host("DeviceCgroupRules")), ("dns_opt", Host("DnsOptions")),
        ("group_add", Host("GroupAdd")), ("init", Host("Init")),
        ("oom_score_adj", Host("OomScoreAdj")), ("privileged", Host("Privileged")),
        ("read_only", Host("ReadonlyRootfs")), ("storage_opt", Host("StorageOpt")),
        ("sysctls", Host("Sysctls")), ("userns_mode", Host("UsernsMode")), ("uts", Host("UTSMode")),

        ("cgroup", HostIfSet("CgroupnsMode")), ("runtime", HostIfSet("Runtime")), ("shm_size", HostIfSet("ShmSize")),

        ("cpu_period", HostIfAble("CpuPeriod", "CpuCfsPeriod")), ("cpu_quota", HostIfAble("CpuQuota", "CpuCfsQuota")),
        ("cpu_shares", HostIfAble("CpuShares", "CPUShares")), ("cpuset", HostIfAble("CpusetCpus", "CPUSet")),
        ("oom_kill_disable", HostIfAble("OomKillDisable", "OomKillDisable")),

        ("stdin_open", Config("OpenStdin")), ("tty", Config("Tty")),
        ("stop_signal", Inherited("StopSignal")), ("user", Inherited("User")),

        ("command", By(process::command)), ("entrypoint", By(process::entrypoint)),
        ("working_dir", By(process::working_dir)), ("environment", By(process::environment)),
        ("labels", By(process::labels)), ("annotations", By(process::annotations)),
        ("healthcheck", By(process::healthcheck)), ("restart", By(process::restart)),
        ("stop_grace_period", By(process::stop_grace_period)), ("logging", By(process::logging)),
        ("cap_add", By(|it| process::capabilities(it, "cap_add", "CapAdd"))),
        ("cap_drop", By(|it| process::capabilities(it, "cap_drop", "CapDrop"))),
        ("security_opt", By(process::security_options)),

        ("cpus", By(limits::cpus)), ("pids_limit", By(limits::pids)), ("ulimits", By(limits::ulimits)),
        ("mem_limit", By(limits::memory)), ("mem_reservation", By(limits::reserved_memory)),
        ("memswap_limit", By(limits::swap)), ("mem_swappiness", By(limits::swappiness)),
        ("blkio_config", By(limits::block_io)),

        ("volumes", By(storage::mounts)), ("tmpfs", By(storage::tmpfs)),

        ("devices", By(attachments::devices)), ("gpus", By(attachments::device_requests)),
        ("ports", By(attachments::ports)), ("expose", By(attachments::exposed_ports)),
        ("networks", By(attachments::networks)), ("extra_hosts", By(attachments::extra_hosts)),
        ("dns", By(|it| attachments::resolver_list(it, "dns", "Dns"))),
        ("dns_search", By(|it| attachments::resolver_list(it, "dns_search", "DnsSearch"))),
        ("container_name", By(attachments::container_name)), ("hostname", By(attachments::hostname)),
        ("domainname", By(attachments::domainname)), ("mac_address", By(attachments::mac_address)),
        ("network_mode", By(|it| attachments::namespace(it, "network_mode", "NetworkMode"))),
        ("ipc", By(|it| attachments::namespace(it, "ipc", "IpcMode"))),
        ("pid", By(|it| attachments::namespace(it, "pid", "PidMode"))),

        ("configs", Covered), ("deploy", Covered), ("env_file", Covered), ("label_file", Covered), ("secrets", Covered),
    ]
};

/// The other keys of a definition. `docs/rules/drift.md` names them too, with the options that no
/// rule reads.
#[rustfmt::skip] // A table.
const NOT_COMPARED: &[&str] = &[
    // Only compose acts on them.
    "attach", "extends", "platform", "post_start", "pre_start", "pre_stop", "provider", "pull_refresh_after",
    // They are for Windows.
    "cpu_count", "cpu_percent", "credential_spec", "isolation",
    // Their traces depend on other containers, or on who ran compose.
    "external_links", "links", "models", "use_api_socket", "volumes_from",
];

/// Returns false for a compose service to which `up` adds mounts or variables that no definition
/// shows.
pub fn is_comparable(service: ServiceView<'_>) -> bool {
    service.0["use_api_socket"].is_null() && service.0["models"].is_null()
}

/// Lists the keys in which a container differs from a `definition`. A key that is in neither
/// `RULES` nor `NOT_COMPARED` counts as a difference.
pub fn differences(definition: &Value, shown: &Shown) -> BTreeSet<String> {
    // Compose doubles each `$` in a definition, and the engine does not.
    let definition: Value =
        serde_json::from_str(&plain(&definition.to_string())).unwrap_or_default();
    // If the image is gone, all that git does not declare may have come from it.
    let image = if shown.image.is_null() { &shown.container } else { &shown.image };
    let sides = Sides {
        definition: &definition,
        service: &definition["service"],
        container: &shown.container,
        image_config: &image["Config"],
        engine: &shown.engine,
        api: shown.api,
    };
    let differing = RULES.iter().filter(|(key, rule)| !sides.agree(key, *rule));
    let declared = entries(sides.service).map(|(key, _)| key.as_str());
    let unknown = declared.filter(|key| !is_known(key));
    differing.map(|(key, _)| *key).chain(unknown).map(str::to_owned).collect()
}

fn is_known(key: &str) -> bool {
    key.starts_with("x-") || NOT_COMPARED.contains(&key) || RULES.iter().any(|(it, _)| *it == key)
}

impl Sides<'_> {
    fn agree(&self, key: &str, rule: Rule) -> bool {
        let declared = words(&self.service[key]);
        match rule {
            Rule::Host(field) => declared == self.host(field),
            Rule::HostIfSet(field) => declared.is_empty() || declared == self.host(field),
            Rule::HostIfAble(field, ability) => {
                self.kernel_lacks(ability) || declared == self.host(field)
            }
            Rule::Inherited(field) if declared.is_empty() => {
                words(&self.image_config[field]) == words(self.config(field))
            }
            Rule::Config(field) | Rule::Inherited(field) => declared == words(self.config(field)),
            Rule::By(agree) => agree(self),
            Rule::Covered => true,
        }
    }
}

#[cfg(test)]
mod tests;
