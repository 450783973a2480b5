//! The engine's JSON. Fields that are missing or null get their empty value: which of the two it is
//! differs between versions. These types go no further than this folder.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer};

/// Null is the empty value.
fn nullable<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(d: D) -> Result<T, D::Error> {
    Ok(Option::deserialize(d)?.unwrap_or_default())
}

macro_rules! wire {
    ($(#[$doc:meta])* $name:ident { $($(#[$attr:meta])* $field:ident: $type:ty),* $(,)? }) => {
        $(#[$doc])*
        #[derive(Debug, Default, Deserialize)]
        #[serde(rename_all = "PascalCase", default)]
        pub struct $name {
            $($(#[$attr])* #[serde(deserialize_with = "nullable")] pub $field: $type,)*
        }
    };
}

wire!(Info {
    docker_root_dir: String,
    driver_status: Vec<Vec<String>>,
    containerd: Containerd,
    registry_config: RegistryConfig,
    #[serde(rename = "OSType")]
    os_type: String,
    architecture: String,
    name: String,
    swarm: Swarm,
    server_version: String,
    security_options: Vec<String>,
    buildah_version: String,
    runtimes: BTreeMap<String, serde::de::IgnoredAny>,
    #[serde(rename = "CDISpecDirs")]
    cdi_spec_dirs: Vec<String>,
    discovered_devices: Option<Vec<DeviceInfo>>,
});

wire!(DeviceInfo {
    #[serde(rename = "ID")]
    id: String,
});

wire!(Containerd { address: String });

wire!(Swarm { local_node_state: String });

wire!(RegistryConfig {
    #[serde(rename = "InsecureRegistryCIDRs")]
    insecure_registry_cidrs: Vec<String>,
    index_configs: BTreeMap<String, IndexConfig>,
    mirrors: Vec<String>,
});

wire!(IndexConfig { secure: bool });

wire!(Event {
    action: String,
    actor: Actor,
    #[serde(rename = "timeNano")]
    time_nano: i64,
});

wire!(Actor {
    #[serde(rename = "ID")]
    id: String,
    attributes: BTreeMap<String, String>,
});

wire!(Listed {
    id: String,
    names: Vec<String>,
    image: String,
    #[serde(rename = "ImageID")]
    image_id: String,
    image_manifest_descriptor: Descriptor,
    created: i64,
    state: String,
    status: String,
    labels: BTreeMap<String, String>,
    mounts: Vec<Mount>,
    network_settings: NetworkSettings,
    ports: Vec<Port>,
});

wire!(Port {
    #[serde(rename = "IP")]
    ip: String,
    public_port: u16,
    r#type: String,
});

wire!(Descriptor {
    #[serde(rename = "digest")]
    digest: String,
});

wire!(Mount {
    #[serde(rename = "Type")]
    kind: String,
    name: String,
    source: String,
    destination: String,
    #[serde(rename = "RW")]
    rw: bool,
});

wire!(NetworkSettings { networks: BTreeMap<String, Endpoint>, });

wire!(Endpoint {
    #[serde(rename = "NetworkID")]
    network_id: String,
    #[serde(rename = "EndpointID")]
    endpoint_id: String,
    #[serde(rename = "IPAddress")]
    ip_address: String,
    #[serde(rename = "GlobalIPv6Address")]
    global_ipv6_address: String,
    mac_address: String,
    aliases: Vec<String>,
    #[serde(rename = "IPAMConfig")]
    ipam_config: Chosen,
});

wire!(Chosen {
    #[serde(rename = "IPv4Address")]
    ipv4_address: String,
    #[serde(rename = "IPv6Address")]
    ipv6_address: String,
});

wire!(Inspected {
    id: String,
    name: String,
    image: String,
    created: String,
    args: Vec<String>,
    app_armor_profile: String,
    #[serde(rename = "ExecIDs")]
    exec_ids: Vec<String>,
    restart_count: u64,
    state: State,
    config: Config,
    host_config: HostConfig,
    mounts: Vec<Mount>,
    network_settings: NetworkSettings,
});

wire!(State {
    status: String,
    #[serde(rename = "OOMKilled")]
    oom_killed: bool,
    pid: i32,
    exit_code: i64,
    error: String,
    started_at: String,
    finished_at: String,
    health: Option<Health>,
});

wire!(Health { status: String, failing_streak: u32, log: Vec<Probe> });
wire!(Probe { start: String, end: String, exit_code: i64 });

wire!(Config {
    image: String,
    hostname: String,
    working_dir: String,
    exposed_ports: BTreeMap<String, serde_json::Value>,
    env: Vec<String>,
    labels: BTreeMap<String, String>,
    shell: Vec<String>,
    healthcheck: Healthcheck,
});

wire!(
    /// Durations in nanoseconds; 0 is "docker's default".
    Healthcheck {
        test: Vec<String>,
        interval: u64,
        timeout: u64,
        start_period: u64,
        retries: u32,
    }
);

wire!(HostConfig {
    restart_policy: RestartPolicy,
    network_mode: String,
    ipc_mode: String,
    pid_mode: String,
    #[serde(rename = "UTSMode")]
    uts_mode: String,
    auto_remove: bool,
    privileged: bool,
    cap_add: Vec<String>,
    volumes_from: Vec<String>,
    port_bindings: BTreeMap<String, Option<Vec<PortBinding>>>,
});

wire!(
    /// `HostPort` may be a range, and is empty or 0 for any port.
    PortBinding { host_ip: String, host_port: String }
);

wire!(RestartPolicy { name: String, maximum_retry_count: u64 });

wire!(
    /// The fields of a container or image inspection that are needed to read a log.
    LogSource { image: String, config: Process, host_config: Logging, state: CheckState }
);
wire!(Process { tty: bool, env: Vec<String> });
wire!(Logging { log_config: LogConfig });
wire!(LogConfig { r#type: String });
wire!(CheckState { health: CheckLog });
wire!(CheckLog { log: Vec<Check> });
wire!(Check { output: String, exit_code: i64 });

wire!(Manifests { manifests: Vec<Manifest>, });

wire!(Manifest { descriptor: Descriptor, available: bool });

wire!(Image {
    id: String,
    repo_tags: Vec<String>,
    repo_digests: Vec<String>,
    size: u64,
    architecture: String,
    /// Text in an inspection, a number in a listing.
    created: serde_json::Value,
    config: ImageConfig,
    #[serde(rename = "RootFS")]
    root_fs: RootFs,
});

wire!(RootFs { layers: Vec<String> });

wire!(ImageConfig {
    exposed_ports: BTreeMap<String, serde::de::IgnoredAny>,
    env: Vec<String>,
    volumes: BTreeMap<String, serde::de::IgnoredAny>,
    labels: BTreeMap<String, String>,
    healthcheck: Healthcheck,
});

wire!(Network {
    id: String,
    name: String,
    scope: String,
    driver: String,
    labels: BTreeMap<String, String>,
    containers: BTreeMap<String, Attached>,
    #[serde(rename = "IPAM")]
    ipam: Ipam,
});

wire!(Ipam { driver: String, config: Vec<Pool> });

wire!(Pool {
    subnet: String,
    #[serde(rename = "IPRange")]
    ip_range: String,
    gateway: String,
    auxiliary_addresses: BTreeMap<String, String>,
});

wire!(Attached { name: String });

wire!(Volume {
    name: String,
    driver: String,
    mountpoint: String,
    labels: BTreeMap<String, String>,
    options: BTreeMap<String, String>,
});
wire!(Volumes { volumes: Vec<Volume> });

/// One line of a pull's stream.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct PullLine {
    pub id: String,
    pub status: String,
    pub progress_detail: Option<ProgressDetail>,
    pub error: String,
    pub error_detail: Option<ErrorDetail>,
}

/// The progress of one layer, in bytes.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ProgressDetail {
    pub current: u64,
    pub total: u64,
}

/// The error of a failed pull.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ErrorDetail {
    pub message: String,
}

/// The engine's own message in the body of a refusal, or the body itself.
pub fn message_in(body: &[u8]) -> String {
    #[derive(Deserialize)]
    struct Refusal {
        message: String,
    }
    match serde_json::from_slice::<Refusal>(body) {
        Ok(refusal) => refusal.message,
        Err(_) => String::from_utf8_lossy(body).trim().chars().take(1000).collect(),
    }
}
