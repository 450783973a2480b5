//! Compares the devices, ports, networks and names of a container with those in its compose
//! definition.
//!
//! These rules of `likeness` serve containers whose hash label is of no use, as when another
//! version of compose made them. Each returns true if the two sides agree. They allow for the
//! defaults that compose or the engine fills in.

use std::net::IpAddr;

use semver::Version;
use serde_json::Value;

use super::sides::{Sides, Words, entries, items, number, text, words};
use renew_clients::docker::engine::is_joined_by_compose;

/// From this API on, a MAC address belongs to a network.
const API_WITH_ENDPOINT_MAC: (u32, u32) = (1, 44);

/// An entry of `devices`: the host side, the container side and the permissions.
fn declared_device(device: &Value) -> [String; 3] {
    let Some(short) = device.as_str() else {
        return ["source", "target", "permissions"].map(|key| text(&device[key]));
    };
    let mut parts = short.split(':');
    std::array::from_fn(|_| parts.next().unwrap_or_default().to_owned())
}

/// Spells a device with all its defaults, since versions of compose differ in filling them in.
fn device_word([source, target, permissions]: [String; 3]) -> String {
    let target = if target.is_empty() { &source } else { &target };
    let permissions = if permissions.is_empty() { "rwm" } else { &permissions };
    format!("{source}:{target}:{permissions}")
}

pub(super) fn devices(it: &Sides<'_>) -> bool {
    let mut expected: Words =
        items(&it.service["devices"]).map(declared_device).map(device_word).collect();
    // An entry that is no path is a name such as `nvidia.com/gpu=all`: see `device_requests`.
    expected.retain(|device| device.starts_with('/'));
    let mut actual = Words::new();
    for one in items(it.host_config("Devices")) {
        let parts =
            ["PathOnHost", "PathInContainer", "CgroupPermissions"].map(|field| text(&one[field]));
        actual.insert(device_word(parts));
    }
    expected == actual
}

/// Compares the GPUs, and the devices of the container device interface.
pub(super) fn device_requests(it: &Sides<'_>) -> bool {
    // A request is spelled as its device ids, or else as its driver and count.
    let request = |driver: &Value, count: &Value, ids: &Value| match words(ids) {
        ids if ids.is_empty() => [format!("{} {}", text(driver), number(count).max(0))].into(),
        ids => ids,
    };
    let reserved = &it.service["deploy"]["resources"]["reservations"]["devices"];
    let declared = items(&it.service["gpus"]).chain(items(reserved));
    let by_name = items(&it.service["devices"]).map(declared_device).map(|[source, ..]| source);
    let expected: Words = declared
        .flat_map(|one| request(&one["driver"], &one["count"], &one["device_ids"]))
        .chain(by_name.filter(|source| !source.starts_with('/')))
        .collect();
    let actual = items(it.host_config("DeviceRequests"));
    expected
        == actual
            .flat_map(|one| request(&one["Driver"], &one["Count"], &one["DeviceIDs"]))
            .collect()
}

pub(super) fn ports(it: &Sides<'_>) -> bool {
    let mut expected = Words::new();
    for port in items(&it.service["ports"]) {
        expected.insert(binding(&inner_port(port), &port["host_ip"], &port["published"]));
    }
    let mut actual = Words::new();
    for (inner, all) in entries(it.host_config("PortBindings")) {
        actual.extend(items(all).map(|one| binding(inner, &one["HostIp"], &one["HostPort"])));
    }
    expected == actual
}

fn inner_port(port: &Value) -> String {
    format!("{}/{}", port["target"], port["protocol"].as_str().unwrap_or("tcp"))
}

/// Spells a port binding in one way. An empty address equals `0.0.0.0`, and an empty host port
/// equals 0, which lets the engine choose.
fn binding(inner: &str, host: &Value, published: &Value) -> String {
    let host = Some(address(host)).filter(|host| host != "0.0.0.0");
    format!(
        "{} {} {}",
        inner.to_lowercase(),
        host.unwrap_or_default(),
        text(published).trim_start_matches('0')
    )
}

/// Compares `expose`. The container may also expose the ports of its image and its published ports.
pub(super) fn exposed_ports(it: &Sides<'_>) -> bool {
    let expected = single_ports(words(&it.service["expose"]));
    let actual = single_ports(names(it.config("ExposedPorts")));
    let mut implied = single_ports(names(&it.image_config["ExposedPorts"]));
    implied.extend(single_ports(names(it.host_config("PortBindings"))));
    expected.is_subset(&actual) && actual.difference(&expected).all(|port| implied.contains(port))
}

/// Expands ranges of ports and adds the protocol, since versions differ in whether they do so.
fn single_ports(ranges: Words) -> Words {
    let mut ports = Words::new();
    for entry in ranges {
        let (range, protocol) = entry.split_once('/').unwrap_or((&entry, "tcp"));
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        if let (Ok(first), Ok(last)) = (first.parse::<u16>(), last.parse::<u16>()) {
            ports.extend((first..=last).map(|port| format!("{port}/{}", protocol.to_lowercase())));
        }
    }
    ports
}

/// Compares the networks. An undeclared network is a difference only if compose has joined the
/// container to it, which means that the container comes from another definition.
pub(super) fn networks(it: &Sides<'_>) -> bool {
    let declared = &it.service["networks"];
    let actual = &it.container["NetworkSettings"]["Networks"];
    let mut undeclared = names(actual);
    for (key, options) in entries(declared) {
        let name = text(&it.definition["networks"][key]["name"]);
        if !actual.get(&name).is_some_and(|endpoint| is_joined_as(it, options, endpoint)) {
            return false;
        }
        undeclared.remove(&name);
    }
    declared.is_null() || undeclared.iter().all(|name| is_joined_by_hand(it, name, &actual[name]))
}

/// Returns true if the container's endpoint in a network has the declared aliases and fixed
/// addresses.
fn is_joined_as(it: &Sides<'_>, options: &Value, endpoint: &Value) -> bool {
    let expected = words(&options["aliases"]);
    let actual = words(&endpoint["Aliases"]);
    let fixed = &endpoint["IPAMConfig"];
    expected.is_subset(&actual)
        && actual.difference(&expected).all(|alias| is_implied_alias(it, alias))
        && address(&options["ipv4_address"]) == address(&fixed["IPv4Address"])
        && address(&options["ipv6_address"]) == address(&fixed["IPv6Address"])
        && addresses(&options["link_local_ips"]) == addresses(&fixed["LinkLocalIPs"])
        && (it.api < API_WITH_ENDPOINT_MAC || has_mac(it, &options["mac_address"]))
}

/// Returns true for an alias that compose or the engine adds. The container may have been renamed
/// since.
fn is_implied_alias(it: &Sides<'_>, alias: &str) -> bool {
    let [project, service, replica] =
        ["project", "service", "container-number"].map(|name| compose_label(it, name));
    let first_name = format!("{project}-{service}-{replica}");
    let names = [service, first_name, own_name(it), text(it.config("Hostname"))];
    is_short_id(alias) || names.iter().any(|name| name == alias)
}

/// Returns true if somebody other than compose has connected the container to a `network`. Compose
/// creates a container in one network, its `NetworkMode`, and joins it to the others.
fn is_joined_by_hand(it: &Sides<'_>, network: &str, endpoint: &Value) -> bool {
    *it.host_config("NetworkMode") != network
        && !is_joined_by_compose(endpoint, &own_name(it), &compose_label(it, "service"))
}

/// Compares DNS servers or search domains. Their order counts, since the resolver tries them in
/// turn.
pub(super) fn resolver_list(it: &Sides<'_>, key: &str, field: &str) -> bool {
    addresses(&it.service[key]) == addresses(it.host_config(field))
}

/// Compares the mode of a namespace. If it joins another container, any container will do here,
/// because the planner checks which one is joined.
pub(super) fn namespace(it: &Sides<'_>, key: &str, field: &str) -> bool {
    let (declared, actual) = (text(&it.service[key]), text(it.host_config(field)));
    let joins = |mode: &str| mode.starts_with("service:") || mode.starts_with("container:");
    match declared.as_str() {
        "" => actual != "host" && !joins(&actual),
        // Later engines enter the name of their default network.
        "default" => actual == "default" || actual == "bridge",
        mode if joins(mode) => joins(&actual),
        mode => mode == actual,
    }
}

pub(super) fn extra_hosts(it: &Sides<'_>) -> bool {
    let declared = words(&it.service["extra_hosts"]);
    declared.iter().map(|one| one.replacen('=', ":", 1)).collect::<Words>() == it.host("ExtraHosts")
}

pub(super) fn container_name(it: &Sides<'_>) -> bool {
    it.service["container_name"].as_str().is_none_or(|name| own_name(it) == name)
}

/// Compares `hostname`. Without the key, the engine takes the name of the host or container whose
/// namespace is joined, or else the start of a container ID. Any ID is accepted, since a container
/// that another tool has copied has the ID of its predecessor.
pub(super) fn hostname(it: &Sides<'_>) -> bool {
    let (declared, actual) = (text(&it.service["hostname"]), text(it.config("Hostname")));
    if !declared.is_empty() {
        return declared == actual;
    }
    it.joins_namespace("NetworkMode") || it.joins_namespace("UTSMode") || is_short_id(&actual)
}

/// Compares `domainname`, unless the container joins the network of another and gets its domain.
pub(super) fn domainname(it: &Sides<'_>) -> bool {
    text(it.host_config("NetworkMode")).starts_with("container:")
        || text(&it.service["domainname"]) == text(it.config("Domainname"))
}

/// Compares `mac_address`, unless the address was dropped on its way to the container. Compose 5
/// sets it on a network, where an older engine drops it. With a newer engine, compose before 2.32
/// drops it for a network without options.
pub(super) fn mac_address(it: &Sides<'_>) -> bool {
    let is_dropped = if it.api < API_WITH_ENDPOINT_MAC {
        text(it.config("MacAddress")).is_empty()
    } else {
        let maker = Version::parse(&compose_label(it, "version"));
        maker.is_ok_and(|version| version < Version::new(2, 32, 0))
            && entries(&it.service["networks"]).any(|(_, options)| options.is_null())
    };
    is_dropped || has_mac(it, &it.service["mac_address"])
}

/// Returns true if no MAC address is declared, or the container has it in some network. An empty
/// address agrees too, since a stopped container may show none.
fn has_mac(it: &Sides<'_>, expected: &Value) -> bool {
    let endpoints = entries(&it.container["NetworkSettings"]["Networks"]);
    let mut actual = endpoints.map(|(_, endpoint)| text(&endpoint["MacAddress"]));
    let expected = text(expected).to_lowercase().replace('-', ":");
    expected.is_empty()
        || actual.any(|address| address.is_empty() || address.to_lowercase() == expected)
}

fn own_name(it: &Sides<'_>) -> String {
    text(&it.container["Name"]).trim_start_matches('/').to_owned()
}

fn compose_label(it: &Sides<'_>, name: &str) -> String {
    text(&it.config("Labels")[format!("com.docker.compose.{name}")])
}

fn is_short_id(name: &str) -> bool {
    name.len() == 12 && name.bytes().all(|it| it.is_ascii_hexdigit())
}

fn names(map: &Value) -> Words {
    entries(map).map(|(name, _)| name.clone()).collect()
}

/// An IP address in its shortest spelling, as compose 5 sends it. Other text stays as it is.
fn address(value: &Value) -> String {
    let typed = text(value);
    typed.parse::<IpAddr>().map_or(typed, |address| address.to_string())
}

/// A list of IP addresses in their shortest spelling, without repetitions.
fn addresses(list: &Value) -> Vec<String> {
    let mut seen = Words::new();
    items(list).map(address).filter(|one| seen.insert(one.clone())).collect()
}
