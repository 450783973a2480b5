//! Finds what keeps two versions of a compose service from running side by side. Reads no disk.
//!
//! With `"update_order": "start_first"`, the old container serves until the new one is verified.
//! That overlap is impossible or unsafe if, for example, both would publish port 80 or write to one
//! volume. The change then stops the old container first, and `StopsFirst` gives the user the
//! reason.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use serde_json::Value;

use super::network::{addresses, hosts};
use super::storage::mounts::clean;
use super::variables::plain;
use super::{Model, sharing};
use crate::model::views::{MountKind, MountView, PortView, ServiceView};
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::Image;
use renew_core::config::DataSharing;
use renew_core::decide::plan::{Parent, Shared};

/// The keys that can give a container a namespace of the host.
const NAMESPACES: [&str; 5] = ["network_mode", "pid", "ipc", "uts", "cgroup"];

/// The reason why the old containers of a change stop before the new ones start. `Display` below
/// puts each into words. This module finds the reasons that lie in the compose file, the image or
/// the labels. The caller adds those that depend on the change, such as `Handover`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StopsFirst {
    Port(String),
    Address(String),
    HostNamespace(&'static str),
    SharedNamespace,
    Device,
    NoHealthCheck,
    CheckByName(String),
    AnonymousVolume(String),
    WritableMount(String),
    TraefikLabel(String),
    MountedFile(String),
    Handover,
    NothingServes,
    SilentUrl,
    Snapshot,
    WrittenFile,
}

impl fmt::Display for StopsFirst {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StopsFirst::Port(port) => write!(f, "it publishes the fixed port {port}"),
            StopsFirst::Address(address) => write!(f, "it has the fixed address {address}"),
            StopsFirst::HostNamespace(key) => write!(f, "it uses a namespace of the host ({key})"),
            StopsFirst::SharedNamespace => {
                f.write_str("it shares a namespace or its volumes with another container")
            }
            StopsFirst::Device => f.write_str("it has a device of the host"),
            StopsFirst::NoHealthCheck => f.write_str("it has no health check"),
            StopsFirst::CheckByName(host) => {
                write!(f, "its health check calls {host}, which the old container would answer")
            }
            StopsFirst::AnonymousVolume(path) => write!(f, "it has an anonymous volume at {path}"),
            StopsFirst::WritableMount(path) => {
                write!(f, "it has a writable mount at {path}, and share_data is not set")
            }
            StopsFirst::TraefikLabel(label) => write!(f, "its Traefik label {label} changes"),
            StopsFirst::MountedFile(path) => write!(f, "its mounted file {path} changes"),
            StopsFirst::Handover => f.write_str("a port, a name, data or a network is handed over"),
            StopsFirst::NothingServes => f.write_str("its container is not healthy"),
            StopsFirst::Snapshot => f.write_str("its data is copied for a snapshot"),
            StopsFirst::WrittenFile => {
                f.write_str("it can write a tracked file that is saved or replaced")
            }
            StopsFirst::SilentUrl => f.write_str("local_url or a site was silent after its change"),
        }
    }
}

/// Finds the first obstacle in the definition of a compose service and in its `image`. Without an
/// image, only the compose file can show a health check.
pub fn obstacle(
    model: Model<'_>,
    name: &str,
    image: Option<&Image>,
    sharing: DataSharing,
) -> Option<StopsFirst> {
    let declared = model.service(name)?;
    let address = addresses::fixed(model, declared).pop();
    fixed_port(declared)
        .or(address.map(|(.., address)| StopsFirst::Address(address.to_string())))
        .or_else(|| namespace(model, name, declared))
        .or_else(|| has_device(declared).then_some(StopsFirst::Device))
        .or_else(|| anonymous_volume(model, declared, image))
        .or_else(|| writable_mount(declared).filter(|_| sharing == DataSharing::Exclusive))
        .or_else(|| (!has_health_check(declared, image)).then_some(StopsFirst::NoHealthCheck))
        .or_else(|| check_by_name(name, declared, image))
}

/// Finds a label of Traefik that differs between the new containers and the `old` ones. Traefik
/// drops a route that two containers define differently.
pub fn changed_route(
    declared: ServiceView<'_>,
    image: Option<&Image>,
    old: &BTreeMap<String, String>,
) -> Option<StopsFirst> {
    let mut new = image.map(|image| image.labels.clone()).unwrap_or_default();
    new.extend(declared.labels().into_iter().map(|(label, value)| (plain(&label), value)));
    let mut changed = new.keys().chain(old.keys()).filter(|it| new.get(*it) != old.get(*it));
    let label = changed.find(|label| label.to_ascii_lowercase().starts_with("traefik."))?;
    Some(StopsFirst::TraefikLabel(label.clone()))
}

fn entries(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn fixed_port(declared: ServiceView<'_>) -> Option<StopsFirst> {
    let mut published = declared.ports().filter_map(PortView::published);
    published.find(|port| !["", "0"].contains(port)).map(|port| StopsFirst::Port(port.to_owned()))
}

fn namespace(model: Model<'_>, name: &str, declared: ServiceView<'_>) -> Option<StopsFirst> {
    if let Some(key) = NAMESPACES.into_iter().find(|key| declared.0[key] == "host") {
        return Some(StopsFirst::HostNamespace(key));
    }
    // A tie is what a compose service shares with another container, its parent. It counts if
    // `name` is at either end, unless it is only the `restart: true` of `depends_on`.
    let is_shared = model.services().any(|(other, service)| {
        let mut joins =
            sharing::ties(service).into_iter().filter(|it| it.shared != Shared::Restarts);
        joins.any(|tie| match &tie.parent {
            _ if other == name => true,
            Parent::Service(parent) => parent == name,
            Parent::Container(parent) => model.container_owner(parent).is_some_and(|it| it == name),
        })
    });
    is_shared.then_some(StopsFirst::SharedNamespace)
}

fn has_device(declared: ServiceView<'_>) -> bool {
    let lists = [&declared.0["devices"], &declared.0["gpus"], &declared.0["device_cgroup_rules"]];
    // `/dev/null` is the usual way to blank a file of the image.
    let is_device = |path: &str| Path::new(path).starts_with("/dev") && path != "/dev/null";
    declared.0["privileged"] == true
        || declared.runtime().is_some_and(|it| it.contains("nvidia") || it == "amd")
        || lists.iter().any(|list| entries(list).next().is_some())
        || declared.reserved_devices().next().is_some()
        || declared.mounts().any(|it| it.source().is_some_and(is_device))
}

/// Finds an anonymous volume, declared or from the image's `VOLUME`. The new container would get an
/// empty one.
fn anonymous_volume(
    model: Model<'_>,
    declared: ServiceView<'_>,
    image: Option<&Image>,
) -> Option<StopsFirst> {
    let mounts = model.mounts(declared).declared;
    let is_anonymous = |it: &MountView<'_>| {
        it.kind() == MountKind::Volume && it.source().is_none_or(str::is_empty)
    };
    let own = declared.mounts().filter(is_anonymous).map(target);
    let of_image = image.into_iter().flat_map(|image| &image.volumes).map(|path| clean(path));
    let path = own.chain(of_image.filter(|path| !mounts.contains_key(path))).next()?;
    Some(StopsFirst::AnonymousVolume(path))
}

fn writable_mount(declared: ServiceView<'_>) -> Option<StopsFirst> {
    let is_private =
        |mount: MountView<'_>| matches!(mount.kind(), MountKind::Other("tmpfs") | MountKind::Image);
    let writable = declared.mounts().find(|it| !it.is_read_only() && !is_private(*it));
    writable.map(|mount| StopsFirst::WritableMount(target(mount)))
}

fn target(mount: MountView<'_>) -> String {
    clean(&plain(mount.target().unwrap_or_default()))
}

fn has_health_check(declared: ServiceView<'_>, image: Option<&Image>) -> bool {
    let check = &declared.0["healthcheck"];
    match check["test"][0].as_str() {
        _ if check["disable"] == true => false,
        Some(kind) => kind != "NONE",
        None => image.is_some_and(|image| image.healthcheck.is_some()),
    }
}

/// Finds a host name that the health check calls and that both versions have. The old container
/// could answer such a call, and a broken new container would pass as healthy.
fn check_by_name(
    name: &str,
    declared: ServiceView<'_>,
    image: Option<&Image>,
) -> Option<StopsFirst> {
    let mut words: Vec<&str> =
        entries(&declared.0["healthcheck"]["test"]).filter_map(Value::as_str).collect();
    if let Some(check) = image.and_then(|it| it.healthcheck.as_ref()).filter(|_| words.is_empty()) {
        words.extend(check.command.iter().map(String::as_str));
    }
    // The first word is `CMD` or `CMD-SHELL`. Variables are filled in, since one may hold the host.
    let mut command = plain(&words.get(1..)?.join(" "));
    // In reverse, so that `$HOST_URL` is replaced before `$HOST`.
    for (variable, value) in declared.variables().rev() {
        let value = value.filter(|it| !it.contains('$')).unwrap_or_default();
        command = command
            .replace(&format!("${{{variable}}}"), value)
            .replace(&format!("${variable}"), value);
    }
    // The `hostname` is harmless, since inside a container it leads to that container itself.
    let aliases = declared.aliases().filter(|alias| declared.hostname() != Some(alias));
    let mut shared = [name].into_iter().chain(declared.container_name()).chain(aliases);
    shared
        .find(|host| hosts::connects_to(&command, host))
        .map(|host| StopsFirst::CheckByName(host.to_owned()))
}

/// Warns of each compose service that depends on `name` with `restart: true`. It is recreated after
/// each overlap, so requests through it fail in spite of `start_first`.
pub fn restarted_with(model: Model<'_>, name: &str) -> Vec<Problem> {
    let restarted = model.services().filter(|(_, it)| it.0["depends_on"][name]["restart"] == true);
    let warnings = restarted.map(|(other, _)| {
        let message = format!(
            "{other} has `restart: true` for {name}, and is recreated after each overlap; \
             requests through it fail meanwhile"
        );
        Problem::setup(
            Cause::RestartsProxy,
            message,
            format!("if {other} is the proxy, remove that and let it look {name} up again"),
        )
    });
    warnings.collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::{Value, json};

    use super::{DataSharing, Model, changed_route, obstacle};
    use crate::model::views::ServiceView;

    fn found(mut web: Value, other: &Value, sharing: DataSharing) -> String {
        if web.get("healthcheck").is_none() {
            web["healthcheck"] = json!({ "test": ["CMD", "true"] });
        }
        let model = json!({ "name": "p", "services": { "web": web, "other": other } });
        let found = obstacle(Model::new(&model), "web", None, sharing);
        found.map(|why| why.to_string()).unwrap_or_default()
    }

    #[test]
    fn each_obstacle_is_named() {
        let mount = |kind, source| json!({ "volumes": [{ "type": kind, "source": source, "target": "/d/" }] });
        for (web, word) in [
            (json!({ "ports": [{ "target": 80, "published": "8080" }] }), "port 8080"),
            (json!({ "ports": [{ "published": "90-99", "protocol": "sctp" }] }), "port 90-99"),
            (json!({ "networks": { "default": { "ipv4_address": "10.0.0.2" } } }), "10.0.0.2"),
            (json!({ "network_mode": "host" }), "(network_mode)"),
            (json!({ "pid": "host" }), "(pid)"),
            (json!({ "ipc": "container:x" }), "shares"),
            (json!({ "volumes_from": ["other:ro"] }), "shares"),
            (json!({ "devices": [{ "source": "/dev/ttyUSB0" }] }), "device"),
            (
                json!({ "deploy": { "resources": { "reservations": { "devices": [{}] } } } }),
                "device",
            ),
            (json!({ "privileged": true }), "device"),
            (mount("bind", "/dev/dri"), "device"),
            (mount("volume", ""), "anonymous volume at /d"),
            (json!({ "healthcheck": { "test": ["NONE"] } }), "health"),
            (json!({ "healthcheck": { "test": ["CMD", "true"], "disable": true } }), "health"),
            (json!({ "healthcheck": { "interval": "1s" } }), "health"),
        ] {
            let why = found(web.clone(), &json!({}), DataSharing::Shared);
            assert!(why.contains(word), "{web}: {why}");
        }
        for web in [mount("volume", "data"), mount("bind", "/srv/data")] {
            assert!(
                found(web.clone(), &json!({}), DataSharing::Exclusive).contains("mount at /d,")
            );
            assert_eq!(found(web, &json!({}), DataSharing::Shared), "");
        }
        for mode in ["service:web", "container:p-web-1"] {
            let why = found(json!({}), &json!({ "network_mode": mode }), DataSharing::Shared);
            assert!(why.contains("shares"), "{mode}");
        }
    }

    #[test]
    fn what_each_container_has_for_itself_is_no_obstacle() {
        let web = json!({
            "container_name": "web",
            "ports": [{ "target": 80 }, { "target": 81, "published": "0" }],
            "depends_on": { "other": { "restart": true } },
            "volumes": [
                { "type": "tmpfs", "target": "/tmp" },
                { "type": "volume", "source": "data", "target": "/a", "read_only": true },
                { "type": "bind", "source": "/dev/null", "target": "/b", "read_only": true },
            ],
        });
        let other = json!({ "depends_on": { "web": { "restart": true } }, "pid": "host" });
        assert_eq!(found(web, &other, DataSharing::Exclusive), "");
    }

    #[test]
    fn only_the_labels_of_traefik_count() {
        let old = [("traefik.a", "$1"), ("version", "1")];
        let old: BTreeMap<String, String> = old.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        for (labels, is_changed) in [
            (json!({ "traefik.a": "$$1", "version": "2" }), false),
            (json!({ "traefik.a": "2" }), true),
            (json!({ "traefik.a": "$$1", "Traefik.b": "" }), true),
            (json!({}), true),
        ] {
            let changed = changed_route(ServiceView::new(&json!({ "labels": labels })), None, &old);
            assert_eq!(changed.is_some(), is_changed, "{labels}");
        }
    }

    #[test]
    fn the_runtime_of_a_gpu_is_a_device() {
        assert!(super::has_device(ServiceView::new(&serde_json::json!({ "runtime": "nvidia" }))));
        assert!(!super::has_device(ServiceView::new(&serde_json::json!({ "runtime": "runsc" }))));
    }
}
