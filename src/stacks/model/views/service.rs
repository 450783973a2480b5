//! The view of one compose service.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Map, Value};

use super::{DeviceRequest, EndpointView, MountView, PortView, items, members, referred, texts};
use crate::model::dollars::plain;
use renew_core::config::value::duration;
use renew_core::state::ServiceRecord;

/// Docker's default time for a container to stop.
pub const STOP_GRACE: Duration = Duration::from_secs(10);

/// The keys of one compose service, in a model or in a definition. It has no `Debug`, which would
/// print the secrets in its environment.
#[derive(Clone, Copy, PartialEq)]
pub struct ServiceView<'m>(pub(crate) &'m Value);

/// A compose service without any key.
impl Default for ServiceView<'_> {
    fn default() -> Self {
        ServiceView(&Value::Null)
    }
}

impl<'m> ServiceView<'m> {
    /// Wraps an entry of a model's `services`.
    pub fn new(keys: &'m Value) -> ServiceView<'m> {
        ServiceView(keys)
    }

    /// The compose service of a [definition](crate::model::Model::definition).
    pub fn of(definition: &'m Value) -> ServiceView<'m> {
        ServiceView::new(&definition["service"])
    }

    /// The compose service of a recorded version.
    pub fn recorded(version: &'m ServiceRecord) -> ServiceView<'m> {
        ServiceView::of(&version.definition)
    }

    /// The written reference. [`Model::image`](crate::model::Model::image) has one for every
    /// compose service.
    pub fn image(self) -> Option<&'m str> {
        self.0["image"].as_str()
    }

    pub fn platform(self) -> Option<&'m str> {
        self.0["platform"].as_str()
    }

    /// Returns true if it has a `build:`, whether or not its image comes from there.
    pub fn has_build(self) -> bool {
        !self.0["build"].is_null()
    }

    pub fn pull_policy(self) -> Option<&'m str> {
        self.0["pull_policy"].as_str()
    }

    pub fn is_never_pulled(self) -> bool {
        self.pull_policy() == Some("never")
    }

    /// Returns true if `up` may pull or build its image although that is on this host.
    pub fn fetches_at_start(self) -> bool {
        !matches!(self.pull_policy(), None | Some("" | "never" | "missing" | "if_not_present"))
    }

    /// The ids of the images that it mounts, by their sources. This key is renew's own.
    pub fn mounted_image_ids(self) -> Option<&'m Map<String, Value>> {
        self.0[ServiceRecord::MOUNTED_IMAGES].as_object()
    }

    pub fn mounted_image_id(self, source: &str) -> Option<&'m str> {
        self.mounted_image_ids()?.get(source)?.as_str()
    }

    pub fn container_name(self) -> Option<&'m str> {
        self.0["container_name"].as_str()
    }

    /// The number of containers that it declares.
    pub fn replicas(self) -> u32 {
        let declared = self.0["deploy"]["replicas"].as_u64().or_else(|| self.0["scale"].as_u64());
        declared.map_or(1, |count| u32::try_from(count).unwrap_or(u32::MAX))
    }

    /// Returns true if it runs on a schedule. It has no replicas then.
    pub fn is_job(self) -> bool {
        self.0.get(ServiceRecord::JOB).is_some()
    }

    /// The order of an update under `deploy`, which only a swarm follows.
    pub fn update_order(self) -> Option<&'m str> {
        self.0["deploy"]["update_config"]["order"].as_str()
    }

    /// Its restart policy: the name in the engine, and the limit of tries.
    pub fn restart_policy(self) -> (String, u64) {
        let deployed = &self.0["deploy"]["restart_policy"];
        let short = self.0["restart"].as_str().unwrap_or_default();
        // `deploy.restart_policy` wins over `restart`, which may be written `on-failure:3`.
        let (name, tries) = match short.split_once(':') {
            _ if deployed.is_object() => (
                deployed["condition"].as_str().unwrap_or_default(),
                deployed["max_attempts"].as_u64(),
            ),
            Some((name, tries)) => (name, tries.parse().ok()),
            None => (short, None),
        };
        let name = match name {
            "" | "none" => "no",
            "any" => "always",
            other => other,
        };
        (name.to_owned(), tries.unwrap_or(0))
    }

    /// The time that its containers get to stop.
    pub fn stop_grace(self) -> Duration {
        let written = self.0["stop_grace_period"].as_str();
        written.and_then(|text| duration::parse(text).ok()).unwrap_or(STOP_GRACE)
    }

    /// The first words of its entrypoint and of its command, in that order.
    pub fn programs(self) -> impl Iterator<Item = &'m str> {
        self.command_lines().into_iter().filter_map(|line| line[0].as_str())
    }

    /// All words of its entrypoint and of its command, in that order.
    pub fn arguments(self) -> impl Iterator<Item = &'m str> {
        self.command_lines().into_iter().flat_map(texts)
    }

    /// Its entrypoint and its command, where they are one text and no list of words.
    pub(crate) fn unsplit_commands(self) -> impl Iterator<Item = &'m str> {
        self.command_lines().into_iter().filter_map(Value::as_str)
    }

    fn command_lines(self) -> [&'m Value; 2] {
        [&self.0["entrypoint"], &self.0["command"]]
    }

    /// The variables of its environment, each with its value if it has one.
    pub fn variables(self) -> impl DoubleEndedIterator<Item = (&'m String, Option<&'m str>)> {
        members(self.environment()).map(|(name, value)| (name, value.as_str()))
    }

    /// The value of a variable of its environment.
    pub fn variable(self, name: &str) -> Option<&'m str> {
        self.environment()[name].as_str()
    }

    /// The variables that it names without a value, and that compose has not found either.
    pub fn unset_variables(self) -> impl Iterator<Item = &'m str> {
        let unset = members(self.environment()).filter(|(_, value)| value.is_null());
        unset.map(|(name, _)| name.as_str())
    }

    fn environment(self) -> &'m Value {
        &self.0["environment"]
    }

    /// Its labels, as its containers get them.
    pub fn labels(self) -> BTreeMap<String, String> {
        let all = members(&self.0["labels"]);
        all.map(|(label, value)| (label.clone(), plain(value.as_str().unwrap_or_default())))
            .collect()
    }

    /// Returns true if both have their labels printed alike.
    pub fn is_labelled_like(self, other: ServiceView<'_>) -> bool {
        self.0["labels"] == other.0["labels"]
    }

    /// Returns true if both have the same build, dependencies and profiles, which no definition has.
    pub fn is_built_and_started_like(self, other: ServiceView<'_>) -> bool {
        ["build", "depends_on", "profiles"].iter().all(|key| self.0[key] == other.0[key])
    }

    /// The compose services that it depends on.
    pub fn dependencies(self) -> impl Iterator<Item = &'m String> {
        members(&self.0["depends_on"]).map(|(name, _)| name)
    }

    /// Its `pre_start` hooks, in their order and as compose is to get them again.
    pub fn pre_start(self) -> &'m [Value] {
        self.0["pre_start"].as_array().map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns true if compose runs a hook when it starts one of its containers.
    pub fn has_start_hooks(self) -> bool {
        ["pre_start", "post_start"].iter().any(|key| self.0.get(*key).is_some())
    }

    pub fn uses_api_socket(self) -> bool {
        self.0["use_api_socket"] == true
    }

    /// The entries of its `volumes`.
    pub fn mounts(self) -> impl Iterator<Item = MountView<'m>> {
        items(&self.0["volumes"]).map(MountView)
    }

    /// The sources of its mounts, among which are the keys of the top-level volumes that it uses.
    pub(crate) fn volume_keys(self) -> BTreeSet<String> {
        referred(&self.0["volumes"])
    }

    /// The entries of its `volumes_from`: `x`, `x:ro`, `container:x` or `container:x:ro`.
    pub fn volumes_from(self) -> impl Iterator<Item = &'m str> {
        texts(self.lenders())
    }

    /// Returns true if its `volumes_from` has an entry.
    pub fn borrows_volumes(self) -> bool {
        items(self.lenders()).next().is_some()
    }

    /// Returns true if it has a `volumes_from`, even an empty one.
    pub fn has_volumes_from(self) -> bool {
        !self.lenders().is_null()
    }

    fn lenders(self) -> &'m Value {
        &self.0["volumes_from"]
    }

    /// The entries of its `ports`.
    pub fn ports(self) -> impl Iterator<Item = PortView<'m>> {
        items(&self.0["ports"]).map(PortView)
    }

    pub fn has_ports(self) -> bool {
        self.ports().next().is_some()
    }

    pub fn network_mode(self) -> Option<&'m str> {
        self.0["network_mode"].as_str()
    }

    pub fn is_on_host_network(self) -> bool {
        self.network_mode() == Some("host")
    }

    /// The keys of the top-level networks that it joins.
    pub fn network_keys(self) -> BTreeSet<String> {
        referred(&self.0["networks"])
    }

    /// Its options for each network that it joins, by the network's key.
    pub fn endpoints(self) -> impl Iterator<Item = (&'m String, EndpointView<'m>)> {
        members(&self.0["networks"]).map(|(key, options)| (key, EndpointView(options)))
    }

    /// The further names that it gives its containers.
    pub fn aliases(self) -> impl Iterator<Item = &'m str> {
        self.endpoints().flat_map(|(_, endpoint)| endpoint.aliases()).chain(self.hostname())
    }

    pub(crate) fn hostname(self) -> Option<&'m str> {
        self.0["hostname"].as_str()
    }

    /// The entries of its `links`: `SERVICE` or `SERVICE:ALIAS`.
    pub fn links(self) -> impl Iterator<Item = &'m str> {
        texts(&self.0["links"])
    }

    /// The entries of its `external_links`: `CONTAINER` or `CONTAINER:ALIAS`.
    pub fn external_links(self) -> impl Iterator<Item = &'m str> {
        texts(&self.0["external_links"])
    }

    pub fn runtime(self) -> Option<&'m str> {
        self.0["runtime"].as_str()
    }

    /// Returns true if it has any key that can ask for a runtime or a device.
    pub fn may_need_drivers(self) -> bool {
        ["runtime", "devices", "deploy", "gpus"].into_iter().any(|key| !self.0[key].is_null())
    }

    /// The host side of each entry of its `devices`: a path or a CDI name.
    pub fn device_sources(self) -> impl Iterator<Item = String> {
        items(&self.0["devices"]).map(|device| {
            let source = device["source"].as_str().or(device.as_str()).unwrap_or_default();
            plain(source.split(':').next().unwrap_or_default())
        })
    }

    /// The entries of its `devices` that are names of the container device interface (CDI), as in
    /// `nvidia.com/gpu=all`.
    pub fn named_devices(self) -> impl Iterator<Item = String> {
        self.device_sources().filter(|name| !name.starts_with('/') && name.contains('='))
    }

    /// The requests for devices under `deploy`.
    pub fn reserved_devices(self) -> impl Iterator<Item = DeviceRequest<'m>> {
        items(&self.0["deploy"]["resources"]["reservations"]["devices"]).map(DeviceRequest)
    }

    /// The requests under `gpus`.
    pub fn gpus(self) -> impl Iterator<Item = DeviceRequest<'m>> {
        items(&self.0["gpus"]).map(DeviceRequest)
    }
}
