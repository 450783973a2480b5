//! Converts the engine's JSON to our types: labels become fields, strings become enums, and
//! placeholders (the year 1, `<none>`) are dropped. Sends no request.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::types::{self, ContainerId, ImageId, Platform};
use super::wire::{
    self, Health, Healthcheck, Image, Info, Inspected, Listed, Mount, Network, NetworkSettings,
    RestartPolicy,
};
use crate::docker::digest::Digest;
use renew_base::maps::IntoMap;
use renew_base::sys::container::{
    self, Access, ComposeOrigin, Grant, HELPER, Lifetime, Namespace, OwnContainer, OwnMount,
};
use renew_base::sys::net::ports::{Port, Protocol};
use renew_core::decide::version::PG_MAJOR;

/// The row of `DriverStatus` by which an engine shows that it uses the containerd image store.
const SNAPSHOTTER: [&str; 2] = ["driver-type", "io.containerd.snapshotter.v1"];

impl From<Info> for types::Info {
    fn from(raw: Info) -> types::Info {
        let blocks = raw.registry_config.insecure_registry_cidrs.iter();
        let named = raw.registry_config.index_configs.into_iter();
        types::Info {
            mirrors: raw.registry_config.mirrors,
            root_dir: raw.docker_root_dir,
            store: match raw.driver_status.iter().any(|row| *row == SNAPSHOTTER) {
                true => types::ImageStore::Containerd { socket: raw.containerd.address },
                false => types::ImageStore::Classic,
            },
            insecure_registries: types::InsecureRegistries {
                needs_certificate: named.map(|(name, config)| (name, config.secure)).into_map(),
                blocks: blocks.filter_map(|text| text.parse().ok()).collect(),
            },
            platform: Platform::from_machine(&raw.os_type, &raw.architecture),
            name: raw.name,
            version: raw.server_version,
            is_podman: !raw.buildah_version.is_empty(),
            is_rootless: raw.security_options.iter().any(|option| option == "name=rootless"),
            in_a_swarm: raw.swarm.local_node_state == "active",
            runtimes: raw.runtimes.into_keys().collect(),
            has_cdi: !raw.cdi_spec_dirs.is_empty(),
            cdi_devices: raw
                .discovered_devices
                .map(|all| all.into_iter().map(|device| device.id).collect()),
        }
    }
}

impl From<Listed> for types::Container {
    fn from(mut raw: Listed) -> types::Container {
        // renew's own mounts only show it the host. They do not make it a user of anybody's data.
        let label = |name: &str| raw.labels.get(&format!("com.docker.compose.{name}")).cloned();
        let is_updated_here = container::compose().is_some_and(|own| {
            container::is_helper()
                && label("project").as_ref() == Some(&own.project)
                && label("service").as_ref() == Some(&own.service)
        });
        if container::id() == Some(&raw.id) || is_updated_here || raw.labels.contains_key(HELPER) {
            raw.mounts.clear();
        }
        types::Container {
            name: own_name(&raw.names),
            project: label("project").unwrap_or_default(),
            compose_service: label("service").unwrap_or_default(),
            number: label("container-number").and_then(|text| text.parse().ok()),
            config_hash: label("config-hash"),
            working_dir: label("project.working_dir"),
            config_files: label("project.config_files"),
            id: ContainerId(raw.id),
            state: raw.state.as_str().into(),
            status: raw.status,
            image_id: ImageId(raw.image_id),
            image_ref: raw.image,
            image_manifest_digest: Digest::parse(&raw.image_manifest_descriptor.digest),
            created: seconds(raw.created),
            labels: raw.labels,
            mounts: raw.mounts.into_iter().map(types::ContainerMount::from).collect(),
            networks: raw.network_settings.into(),
            ports: raw.ports.iter().filter_map(published).collect(),
        }
    }
}

/// Converts a published port. Returns `None` for a port that is only exposed.
fn published(raw: &wire::Port) -> Option<Port> {
    let protocol = Protocol::named(&raw.r#type)?;
    let (address, number) = (raw.ip.parse().ok(), raw.public_port);
    (number != 0).then_some(Port { address, number, protocol })
}

/// Converts the port bindings of a container, which are keyed by `PORT/PROTOCOL`.
fn bound(raw: &BTreeMap<String, Option<Vec<wire::PortBinding>>>) -> Vec<Port> {
    let mut ports = Vec::new();
    for (inside, bindings) in raw {
        let Some(protocol) = inside.split_once('/').and_then(|(_, name)| Protocol::named(name))
        else {
            continue;
        };
        for binding in bindings.iter().flatten() {
            let address = binding.host_ip.parse().ok();
            let numbers = Port::numbers(&binding.host_port).into_iter().flatten();
            ports.extend(numbers.map(|number| Port { address, number, protocol }));
        }
    }
    ports
}

/// Picks the container's own name, which has one slash. Links add names with two.
fn own_name(names: &[String]) -> String {
    let own = names.iter().find(|name| name.matches('/').count() == 1).or(names.first());
    own.map(|name| name.trim_start_matches('/').to_owned()).unwrap_or_default()
}

impl From<Inspected> for types::Inspected {
    fn from(raw: Inspected) -> types::Inspected {
        let probes = raw.state.health.iter().flat_map(|health| &health.log);
        let has_process = ["running", "paused"].contains(&raw.state.status.as_str());
        let thawed =
            raw.state.health.as_ref().filter(|_| has_process).and_then(Health::before_freeze);
        let aliases = raw.network_settings.networks.values().flat_map(|end| end.aliases.clone());
        let tcp_port = |port: &String| port.strip_suffix("/tcp")?.parse().ok();
        types::Inspected {
            aliases: aliases.chain([raw.config.hostname]).collect(),
            exposed_ports: raw.config.exposed_ports.keys().filter_map(tcp_port).collect(),
            arguments: types::Environment(raw.args),
            passes: probes
                .clone()
                .filter(|probe| probe.exit_code == 0)
                .filter_map(|probe| time(&probe.end))
                .collect(),
            failed_probes: raw.state.health.as_ref().map_or(0, |health| health.failing_streak),
            has_passed_probe: probes.clone().any(|probe| probe.exit_code == 0),
            probes: probes.filter_map(|one| Some(time(&one.start)?..time(&one.end)?)).collect(),
            id: ContainerId(raw.id),
            name: raw.name.trim_start_matches('/').to_owned(),
            image_id: ImageId(raw.image),
            image_ref: raw.config.image,
            state: raw.state.status.as_str().into(),
            pid: raw.state.pid,
            exit_code: raw.state.exit_code,
            oom_killed: raw.state.oom_killed,
            error: raw.state.error,
            created: time(&raw.created),
            started_at: time(&raw.state.started_at),
            finished_at: time(&raw.state.finished_at),
            restart_count: raw.restart_count,
            health: thawed.or(raw.state.health.as_ref().and_then(Health::known)),
            healthcheck: raw.config.healthcheck.known(),
            restart_policy: raw.host_config.restart_policy.into(),
            env: types::Environment(raw.config.env),
            labels: raw.config.labels,
            mounts: raw.mounts.into_iter().map(types::ContainerMount::from).collect(),
            networks: raw.network_settings.into(),
            ports: bound(&raw.host_config.port_bindings),
            network_mode: raw.host_config.network_mode,
            ipc_mode: raw.host_config.ipc_mode,
            pid_mode: raw.host_config.pid_mode,
            volumes_from: raw.host_config.volumes_from,
            shell: raw.config.shell,
            exec_ids: raw.exec_ids,
        }
    }
}

impl From<Inspected> for OwnContainer {
    fn from(raw: Inspected) -> OwnContainer {
        let (uts_mode, is_removed) =
            (raw.host_config.uts_mode.clone(), raw.host_config.auto_remove);
        let may_trace = raw.host_config.privileged
            || raw.host_config.cap_add.iter().any(|it| {
                ["SYS_PTRACE", "ALL"].contains(&it.to_uppercase().trim_start_matches("CAP_"))
            });
        let is_unconfined = ["", "unconfined"].contains(&raw.app_armor_profile.as_str());
        let granted = Grant::ALL.into_iter().zip([may_trace, is_unconfined]);
        let working_dir = raw.config.working_dir.clone().into();
        let runs_daemon = container::starts_daemon(&raw.args);
        let seen = types::Inspected::from(raw);
        let updated = seen.labels.get(HELPER).cloned();
        let prefix = if updated.is_some() { HELPER } else { "com.docker.compose" };
        let label = |name: &str| seen.labels.get(&format!("{prefix}.{name}")).cloned();
        let modes = Namespace::ALL.into_iter().zip([seen.network_mode, seen.pid_mode, uts_mode]);
        let mounts =
            seen.mounts.into_iter().filter(|it| !it.source.is_empty()).map(|it| OwnMount {
                on_host: it.source.into(),
                inside: it.destination.into(),
                access: if it.writable { Access::Write } else { Access::Read },
            });
        OwnContainer {
            is_helper: updated.is_some(),
            name: updated.unwrap_or(seen.name),
            image: seen.image_ref,
            compose: label("project").zip(label("service")).map(|(project, service)| {
                ComposeOrigin {
                    project,
                    service,
                    files: label("project.config_files")
                        .unwrap_or_default()
                        .split_terminator(',')
                        .map(str::to_owned)
                        .collect(),
                }
            }),
            lifetime: match seen.restart_policy {
                _ if is_removed => Lifetime::OneCommand,
                types::RestartPolicy::Always | types::RestartPolicy::UnlessStopped => {
                    Lifetime::Restarted
                }
                _ => Lifetime::UntilExit,
            },
            started_at: seen.started_at,
            granted: granted.filter(|(_, has)| *has).map(|(it, _)| it).collect(),
            working_dir,
            runs_daemon,
            mounts: mounts.collect(),
            shared: modes.filter(|(_, mode)| mode == "host").map(|(it, _)| it).collect(),
        }
    }
}

impl From<&str> for types::State {
    fn from(text: &str) -> types::State {
        match text {
            "created" => types::State::Created,
            "running" => types::State::Running,
            "paused" => types::State::Paused,
            "restarting" => types::State::Restarting,
            "removing" => types::State::Removing,
            "exited" => types::State::Exited,
            "dead" => types::State::Dead,
            other => types::State::Unknown(other.to_owned()),
        }
    }
}

impl Health {
    /// The engine calls a container unhealthy from `docker pause` until its next check (moby,
    /// `CloseMonitorChannel`). Returns what its checks say in that case.
    fn before_freeze(&self) -> Option<types::HealthStatus> {
        let has_passed = self.log.last().is_some_and(|probe| probe.exit_code == 0);
        let health =
            if has_passed { types::HealthStatus::Healthy } else { types::HealthStatus::Starting };
        let is_unhealthy = self.known() == Some(types::HealthStatus::Unhealthy);
        (is_unhealthy && self.failing_streak == 0).then_some(health)
    }

    fn known(&self) -> Option<types::HealthStatus> {
        Some(match self.status.as_str() {
            "" | "none" => return None,
            "starting" => types::HealthStatus::Starting,
            "healthy" => types::HealthStatus::Healthy,
            "unhealthy" => types::HealthStatus::Unhealthy,
            other => types::HealthStatus::Unknown(other.to_owned()),
        })
    }
}

impl Healthcheck {
    fn known(self) -> Option<types::Healthcheck> {
        if self.test.first()? == "NONE" {
            return None;
        }
        Some(types::Healthcheck {
            interval: duration_or_secs(self.interval, 30),
            timeout: duration_or_secs(self.timeout, 30),
            retries: if self.retries == 0 { 3 } else { self.retries },
            start_period: Duration::from_nanos(self.start_period),
            command: self.test,
        })
    }
}

impl From<RestartPolicy> for types::RestartPolicy {
    fn from(raw: RestartPolicy) -> types::RestartPolicy {
        match raw.name.as_str() {
            "" | "no" => types::RestartPolicy::No,
            "always" => types::RestartPolicy::Always,
            "unless-stopped" => types::RestartPolicy::UnlessStopped,
            "on-failure" => types::RestartPolicy::OnFailure(raw.maximum_retry_count),
            other => types::RestartPolicy::Unknown(other.to_owned()),
        }
    }
}

impl From<Mount> for types::ContainerMount {
    fn from(raw: Mount) -> types::ContainerMount {
        let Mount { kind, name, source, destination, rw: writable } = raw;
        types::ContainerMount { kind, name, source, destination, writable }
    }
}

impl From<NetworkSettings> for Vec<types::Network> {
    fn from(raw: NetworkSettings) -> Vec<types::Network> {
        let mut networks = Vec::new();
        for (name, end) in raw.networks {
            let addresses = parse_addresses(&[end.ip_address, end.global_ipv6_address]);
            networks.push(types::Network {
                name,
                id: end.network_id,
                // Podman gives an endpoint no id.
                is_connected: !end.endpoint_id.is_empty() || !addresses.is_empty(),
                addresses,
                chosen: parse_addresses(&[
                    end.ipam_config.ipv4_address,
                    end.ipam_config.ipv6_address,
                ]),
                mac: end.mac_address,
            });
        }
        networks
    }
}

fn parse_addresses(texts: &[String]) -> Vec<IpAddr> {
    texts.iter().filter_map(|text| text.parse().ok()).collect()
}

impl From<Network> for types::NetworkInspected {
    fn from(raw: Network) -> types::NetworkInspected {
        let containers = raw.containers.into_iter();
        let pool = |pool: &wire::Pool| {
            let auxiliary = pool.auxiliary_addresses.values().map(String::as_str);
            let wire::Pool { subnet, ip_range, gateway, .. } = pool;
            types::AddressPool::declared(
                subnet,
                ip_range,
                gateway,
                auxiliary,
                raw.driver == "bridge",
            )
        };
        types::NetworkInspected {
            id: raw.id,
            name: raw.name,
            driver: raw.driver.clone(),
            has_shared_pools: raw.scope == "local"
                && matches!(raw.ipam.driver.as_str(), "" | "default"),
            labels: raw.labels,
            pools: raw.ipam.config.iter().map(pool).collect(),
            containers: containers.map(|(id, end)| (ContainerId(id), end.name)).into_map(),
        }
    }
}

impl From<Image> for types::Image {
    fn from(mut raw: Image) -> types::Image {
        // The containerd store makes a digest of every tag.
        raw.repo_digests.retain(|name| {
            !matches!(
                name.split('@').next(),
                Some(types::SECOND_TAGS | types::BUILD_MARKS | types::WAITING_TAGS)
            )
        });
        types::Image {
            id: ImageId(raw.id),
            repo_tags: without_placeholders(raw.repo_tags),
            repo_digests: without_placeholders(raw.repo_digests),
            size: raw.size,
            layers: raw.root_fs.layers,
            created: raw.created.as_str().and_then(time),
            architecture: Some(raw.architecture).filter(|text| !text.is_empty()),
            exposed_ports: raw.config.exposed_ports.into_keys().collect(),
            volumes: raw.config.volumes.into_keys().collect(),
            versions: raw
                .config
                .env
                .into_iter()
                .filter(|it| it.contains("_VERSION=") || it.starts_with(PG_MAJOR))
                .collect(),
            labels: raw.config.labels,
            healthcheck: raw.config.healthcheck.known(),
        }
    }
}

/// A time in a list; 0 is "not known".
fn seconds(since_1970: i64) -> Option<DateTime<Utc>> {
    DateTime::from_timestamp(since_1970, 0).filter(|time| time.timestamp() > 0)
}

/// A time of the engine; its zero (the year 1) is "never".
fn time(text: &str) -> Option<DateTime<Utc>> {
    let time = DateTime::parse_from_rfc3339(text).ok()?.to_utc();
    (time.timestamp() > 0).then_some(time)
}

/// Converts a duration of the engine, in which 0 stands for the default.
fn duration_or_secs(nanoseconds: u64, default: u64) -> Duration {
    match nanoseconds {
        0 => Duration::from_secs(default),
        given => Duration::from_nanos(given),
    }
}

/// Drops the `<none>` entries that old engines list for an image without a name.
fn without_placeholders(names: Vec<String>) -> Vec<String> {
    names.into_iter().filter(|name| !name.starts_with("<none>")).collect()
}
