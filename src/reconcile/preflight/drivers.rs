//! Checks that the engine has the runtime and the device drivers that a new container asks for,
//! such as `runtime: runsc` or a GPU. Otherwise the old container would be removed for one that
//! cannot start. A check passes if the engine does not report what it has.

use std::collections::BTreeSet;

use super::lookup::{Candidate, Preflight};
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Info, Shown};
use renew_stacks::model::variables::plain;
use renew_stacks::model::views::{DeviceRequest, ServiceView};
use renew_stacks::stack::ignored_keys::{CDI_DEVICES, GPUS};

/// The program that the engine looks for at startup to enable NVIDIA GPUs (moby
/// `daemon/nvidia_linux.go`).
const NVIDIA_HOOK: &str = "nvidia-container-runtime-hook";

/// Reports the first runtime, CDI device or GPU driver that the engine lacks.
pub(super) fn check(clients: &Clients<'_>, candidate: &Candidate<'_>) -> Option<Problem> {
    let (name, declared) = (candidate.name(), candidate.declared);
    if !declared.may_need_drivers() {
        return None;
    }
    let info = clients.info()?;
    if let Some(runtime) = declared.runtime().filter(|name| lacks(info, name)) {
        let all: Vec<&str> = info.runtimes.iter().map(String::as_str).collect();
        return Some(Problem::engine(
            Cause::RuntimeMissing,
            format!(
                "{name} needs the runtime {runtime}, which the engine does not have (it has {})",
                all.join(", ")
            ),
            "install it and enter it in the engine's `daemon.json`, or leave `runtime:` out",
        ));
    }
    // An old compose ignores the key `gpus`. That case is left to `check_dropped`.
    let gpus = if GPUS.is_ignored(candidate.stack, declared) {
        Vec::new()
    } else {
        declared.gpus().collect()
    };
    let missing = cdi_devices(declared, &gpus).into_iter().find(|device| !has_device(info, device));
    if let Some(device) = missing {
        let why = match info.has_cdi {
            true => "which the engine does not know",
            false => "and the engine has no support for CDI devices",
        };
        return Some(Problem::engine(
            Cause::DeviceMissing,
            format!("{name} needs the device {device}, {why}"),
            "see `docker info` for the devices there are (CDI), or take it out of the compose file",
        ));
    }
    // The hook can only be looked up for a local engine. Newer engines may use CDI instead.
    let is_here = info.name == sys::env::hostname() && !info.has_cdi;
    let lacks =
        is_here && wants_gpu(declared, &gpus) && sys::env::engine_finds(NVIDIA_HOOK) == Some(false);
    lacks.then(|| {
        Problem::engine(
            Cause::DeviceMissing,
            format!("{name} needs a GPU, and the engine has no driver for one"),
            "install the NVIDIA Container Toolkit and restart the engine, or leave the device out",
        )
    })
}

/// Refuses a new container if the installed compose is too old to pass one of its devices on.
///
/// Such a compose takes a CDI name for a path, so that the container cannot start. It also ignores
/// `gpus`. The container then starts without a GPU, which is refused only if the present container
/// has one.
///
/// # Errors
/// When the engine does not answer.
pub(super) fn check_dropped(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Option<Problem>, Problem> {
    let Candidate { stack, declared, ref key, .. } = *candidate;
    let mut dropped = Some(CDI_DEVICES).filter(|it| it.is_ignored(stack, declared));
    if GPUS.is_ignored(stack, declared) {
        for container in preflight.observation.containers_of(key) {
            // If the container has more device requests than `deploy.resources` reserves, the rest
            // can only be kept through `gpus`.
            let shown = Shown::read(preflight.clients.engine()?, container)?;
            if shown.is_some_and(|it| it.device_requests() > declared.reserved_devices().count()) {
                dropped = Some(GPUS);
            }
        }
    }
    Ok(dropped.map(|ignored_key| {
        let message = format!(
            "{} would lose a device, since compose {} ignores {}",
            candidate.name(),
            stack.resolved.compose_version,
            ignored_key.name
        );
        let resolution = format!(
            "{}, or ask for the device under `deploy.resources.reservations.devices` instead",
            ignored_key.remedy()
        );
        Problem::new(Trouble::Refused, Cause::DeviceDropped, message, resolution)
    }))
}

/// Returns true if the engine cannot know a runtime. Besides the configured ones it accepts
/// containerd's names, such as `io.containerd.runsc.v1`.
fn lacks(info: &Info, runtime: &str) -> bool {
    let is_known = runtime.is_empty() || info.runtimes.contains(runtime);
    !is_known && !info.runtimes.is_empty() && runtime.matches('.').count() < 2
}

/// Devices of the container device interface, as in `nvidia.com/gpu=all`.
fn cdi_devices<'m>(declared: ServiceView<'m>, gpus: &[DeviceRequest<'m>]) -> BTreeSet<String> {
    let mut devices: BTreeSet<String> = declared.named_devices().collect();
    let requests = declared.reserved_devices().chain(gpus.iter().copied());
    for request in requests.filter(|request| request.driver() == Some("cdi")) {
        devices.extend(request.device_ids().map(plain));
    }
    devices
}

fn has_device(info: &Info, device: &str) -> bool {
    info.has_cdi && info.cdi_devices.as_ref().is_none_or(|all| all.contains(device))
}

/// Returns true if a definition asks for a GPU of the engine's default driver, which is NVIDIA's.
fn wants_gpu<'m>(declared: ServiceView<'m>, gpus: &[DeviceRequest<'m>]) -> bool {
    let of_gpus =
        declared.reserved_devices().filter(|request| request.capabilities().any(|it| it == "gpu"));
    // Compose adds that capability to each request under the key `gpus`.
    let mut requests = of_gpus.chain(gpus.iter().copied());
    requests.any(|request| matches!(request.driver(), None | Some("" | "nvidia")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{cdi_devices, wants_gpu};

    #[test]
    fn required_drivers_are_found() {
        let reserved = |one| json!({"deploy": {"resources": {"reservations": {"devices": [one]}}}});
        for (declared, gpu, devices) in [
            (json!({}), false, ""),
            (reserved(json!({"capabilities": ["gpu"], "count": -1})), true, ""),
            (reserved(json!({"capabilities": ["gpu", "utility"], "driver": "nvidia"})), true, ""),
            (reserved(json!({"capabilities": ["tpu"]})), false, ""),
            (reserved(json!({"capabilities": ["gpu"], "driver": "amd"})), false, ""),
            (json!({"gpus": [{"count": -1}]}), true, ""),
            (json!({"gpus": [{"driver": "cdi", "device_ids": ["a.com/b=0"]}]}), false, "a.com/b=0"),
            (reserved(json!({"driver": "cdi", "device_ids": ["a.com/b=0"]})), false, "a.com/b=0"),
            (
                json!({"devices": [
                    {"source": "nvidia.com/gpu=all", "target": "nvidia.com/gpu=all"},
                    {"source": "/dev/a=b", "target": "/dev/x"}, "v.com/c=1:v.com/c=1:rwm",
                ]}),
                false,
                "nvidia.com/gpu=all v.com/c=1",
            ),
        ] {
            let service = super::ServiceView::new(&declared);
            let gpus = Vec::from_iter(service.gpus());
            assert_eq!(wants_gpu(service, &gpus), gpu, "{declared}");
            let found: Vec<String> = cdi_devices(service, &gpus).into_iter().collect();
            assert_eq!(found.join(" "), devices, "{declared}");
        }
    }
}
