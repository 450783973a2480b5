//! The rules for what a container gets from outside: mounts, devices, ports, networks and names.

use std::path::Path;

use serde_json::Value;

use super::sides::{Sides, Words, entries, items, text, words};
use crate::reconcile::model::data::is_anonymous;
use crate::reconcile::model::mounts::clean;
use crate::reconcile::model::opened::path_of;

/// Anonymous volumes do not count, since the image and the container before bring some too.
pub(super) fn mounts(it: &Sides<'_>) -> bool {
    let mut meant = Words::new();
    for volume in items(&it.service["volumes"]) {
        let (kind, source) = (text(&volume["type"]), text(&volume["source"]));
        let source = match kind.as_str() {
            "bind" => path_of(volume).unwrap_or(source),
            "volume" if source.is_empty() => continue,
            "volume" => text(&it.definition["volumes"][&source]["name"]),
            _ => String::new(),
        };
        meant.insert(mount(&kind, &source, &text(&volume["target"]), volume["read_only"] != true));
    }
    for (section, folder) in [("secrets", "/run/secrets"), ("configs", "/")] {
        for usage in items(&it.service[section]) {
            let name = text(&usage["source"]);
            // Compose copies all other content into the container.
            let Some(file) = path_of(&it.definition[section][&name]) else { continue };
            let target = Path::new(folder).join(usage["target"].as_str().unwrap_or(&name));
            meant.insert(mount("bind", &file, &target.to_string_lossy(), false));
        }
    }

    let mut had = Words::new();
    for one in items(&it.container["Mounts"]) {
        let (kind, name) = (text(&one["Type"]), text(&one["Name"]));
        let target = text(&one["Destination"]);
        let source = match kind.as_str() {
            "bind" => text(&one["Source"]),
            "volume" if is_anonymous(&name) => continue,
            "volume" => name,
            "tmpfs" if it.host_config("Tmpfs").get(&target).is_some() => continue,
            _ => String::new(),
        };
        had.insert(mount(&kind, &source, &target, one["RW"] == true));
    }
    meant == had
}

fn mount(kind: &str, source: &str, target: &str, is_writable: bool) -> String {
    format!("{kind} {} {} {}", clean(source), clean(target), is_writable && !source.is_empty())
}

pub(super) fn tmpfs(it: &Sides<'_>) -> bool {
    let as_entry = |one: &String| {
        let (target, options) = one.split_once(':').unwrap_or((one, ""));
        format!("{target}={options}")
    };
    words(&it.service["tmpfs"]).iter().map(as_entry).collect::<Words>() == it.host("Tmpfs")
}

/// The host side and the container side of each entry of `devices`.
fn declared_devices(it: &Sides<'_>) -> Vec<(String, String)> {
    let sides = |device: &Value| {
        let Some(short) = device.as_str() else {
            return (text(&device["source"]), text(&device["target"]));
        };
        let mut parts = short.split(':');
        let source = parts.next().unwrap_or_default();
        (source.to_owned(), parts.next().unwrap_or(source).to_owned())
    };
    items(&it.service["devices"]).map(sides).collect()
}

pub(super) fn devices(it: &Sides<'_>) -> bool {
    let mut meant = declared_devices(it);
    meant.retain(|(source, _)| source.starts_with('/'));
    let had = items(it.host_config("Devices"));
    meant.into_iter().eq(had.map(|one| (text(&one["PathOnHost"]), text(&one["PathInContainer"]))))
}

/// GPUs, and the devices of the container device interface.
pub(super) fn device_requests(it: &Sides<'_>) -> bool {
    let request = |driver: &Value, count: &Value, ids: &Value| match words(ids) {
        ids if ids.is_empty() => [format!("{} {:?}", text(driver), words(count))].into(),
        ids => ids,
    };
    let reserved = &it.service["deploy"]["resources"]["reservations"]["devices"];
    let declared = items(&it.service["gpus"]).chain(items(reserved));
    let by_name = declared_devices(it).into_iter().map(|(source, _)| source);
    let meant: Words = declared
        .flat_map(|one| request(&one["driver"], &one["count"], &one["device_ids"]))
        .chain(by_name.filter(|source| !source.starts_with('/')))
        .collect();
    let had = items(it.host_config("DeviceRequests"));
    meant == had.flat_map(|one| request(&one["Driver"], &one["Count"], &one["DeviceIDs"])).collect()
}

pub(super) fn ports(it: &Sides<'_>) -> bool {
    let binding = |inside: &str, address: &Value, published: &Value| {
        format!("{inside} {} {:?}", text(address).replace("0.0.0.0", ""), words(published))
    };
    let declared = items(&it.service["ports"]).map(|port| {
        let inside = format!("{}/{}", port["target"], port["protocol"].as_str().unwrap_or("tcp"));
        binding(&inside, &port["host_ip"], &port["published"])
    });
    let had = entries(it.host_config("PortBindings")).flat_map(|(inside, all)| {
        items(all).map(move |one| binding(inside, &one["HostIp"], &one["HostPort"]))
    });
    declared.collect::<Words>() == had.collect()
}

/// Versions differ in whether they expand a range, and the image adds its own ports.
pub(super) fn exposed_ports(it: &Sides<'_>) -> bool {
    words(&it.service["expose"]).iter().filter(|port| !port.contains('-')).all(|port| {
        let names = [port.clone(), format!("{port}/tcp")];
        names.iter().any(|name| it.config("ExposedPorts").get(name).is_some())
    })
}

pub(super) fn networks(it: &Sides<'_>) -> bool {
    let (declared, had) = (&it.service["networks"], &it.container["NetworkSettings"]["Networks"]);
    let is_joined = |(key, wanted): (&String, &Value)| {
        had.get(text(&it.definition["networks"][key]["name"])).is_some_and(|end| {
            words(&wanted["aliases"]).is_subset(&words(&end["Aliases"]))
                && text(&wanted["ipv4_address"]) == text(&end["IPAMConfig"]["IPv4Address"])
                && text(&wanted["ipv6_address"]) == text(&end["IPAMConfig"]["IPv6Address"])
        })
    };
    declared.is_null()
        || entries(declared).count() == entries(had).count() && entries(declared).all(is_joined)
}

/// The planner looks at which container is joined.
pub(super) fn namespace(it: &Sides<'_>, key: &str, field: &str) -> bool {
    let (declared, had) = (text(&it.service[key]), text(it.host_config(field)));
    let joins = |mode: &str| mode.starts_with("service:") || mode.starts_with("container:");
    match declared.as_str() {
        "" => had != "host" && !joins(&had),
        mode if joins(mode) => joins(&had),
        mode => mode == had,
    }
}

pub(super) fn extra_hosts(it: &Sides<'_>) -> bool {
    let declared = words(&it.service["extra_hosts"]);
    declared.iter().map(|one| one.replacen('=', ":", 1)).collect::<Words>() == it.host("ExtraHosts")
}

pub(super) fn container_name(it: &Sides<'_>) -> bool {
    let had = text(&it.container["Name"]);
    it.service["container_name"].as_str().is_none_or(|name| had.trim_start_matches('/') == name)
}

/// Without the key, the engine takes the name of what the container joins, or else the start of an ID. That is
/// the ID of its predecessor if another tool has copied it.
pub(super) fn hostname(it: &Sides<'_>) -> bool {
    let (declared, had) = (text(&it.service["hostname"]), text(it.config("Hostname")));
    if !declared.is_empty() {
        return declared == had;
    }
    let modes = ["NetworkMode", "UTSMode"].map(|field| text(it.host_config(field)));
    let is_borrowed = modes.iter().any(|mode| mode == "host" || mode.starts_with("container:"));
    let is_short_id = had.len() == 12 && had.bytes().all(|it| it.is_ascii_hexdigit());
    is_borrowed || is_short_id
}

/// From API 1.44 on, the address belongs to a network.
pub(super) fn mac_address(it: &Sides<'_>) -> bool {
    let ends = entries(&it.container["NetworkSettings"]["Networks"]);
    let mut had = ends.map(|(_, end)| &end["MacAddress"]).chain([it.config("MacAddress")]);
    let meant = text(&it.service["mac_address"]);
    meant.is_empty() || had.any(|address| text(address).eq_ignore_ascii_case(&meant))
}
