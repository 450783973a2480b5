//! What the engine must have to start a container at all: its runtime, and who hands out its devices. Where
//! the engine does not tell, it is left to say so itself.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{Candidate, Preflight};
use crate::docker::engine::Info;
use crate::problem::{Cause, Problem};
use crate::reconcile::model::variables::plain;
use crate::sys;

/// By which the engine knows at its start that it can hand out GPUs of this kind (moby
/// `daemon/nvidia_linux.go`).
const NVIDIA_HOOK: &str = "nvidia-container-runtime-hook";

impl Preflight<'_> {
    /// The first of these that the engine does not have.
    pub(super) fn driver(&self, candidate: &Candidate<'_>) -> Option<Problem> {
        let (name, declared) = (candidate.name(), candidate.declared);
        let wants = |key: &str| !declared[key].is_null();
        if !["runtime", "devices", "deploy", "gpus"].into_iter().any(wants) {
            return None;
        }
        let info = self.host.info()?;
        if let Some(runtime) = declared["runtime"].as_str().filter(|name| lacks(info, name)) {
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
        let lost = cdi_devices(declared).into_iter().find(|device| !has_device(info, device));
        if let Some(device) = lost {
            let why = match info.has_cdi {
                true => "which the engine does not know",
                false => "and the engine hands out no such devices",
            };
            return Some(Problem::engine(
                Cause::DeviceMissing,
                format!("{name} needs the device {device}, {why}"),
                "see `docker info` for the devices there are (CDI), or take it out of the compose file",
            ));
        }
        // Only of an engine of this host it can be seen what it found when it began.
        // Newer ones may take CDI devices for it.
        let is_here = info.name == sys::env::hostname() && !info.has_cdi;
        let lacks =
            is_here && wants_gpu(declared) && sys::env::engine_finds(NVIDIA_HOOK) == Some(false);
        lacks.then(|| {
            Problem::engine(
                Cause::DeviceMissing,
                format!("{name} needs a GPU, and the engine has no driver for one"),
                "install the NVIDIA Container Toolkit and restart the engine, or leave the device out",
            )
        })
    }
}

/// Whether the engine cannot mean anything by the name of a runtime. Besides those it was told of, it takes
/// names of containerd's, such as `io.containerd.runsc.v1`.
fn lacks(info: &Info, runtime: &str) -> bool {
    let is_known = runtime.is_empty() || info.runtimes.contains(runtime);
    !is_known && !info.runtimes.is_empty() && runtime.matches('.').count() < 2
}

/// Devices of the container device interface, as in `nvidia.com/gpu=all`.
fn cdi_devices(declared: &Value) -> BTreeSet<String> {
    let source = |device: &Value| {
        let source = device["source"].as_str().or(device.as_str())?;
        let name = plain(source.split(':').next().unwrap_or_default());
        (!name.starts_with('/') && name.contains('=')).then_some(name)
    };
    let devices = declared["devices"].as_array().into_iter().flatten().filter_map(source);
    let asked = reserved(declared).filter(|one| one["driver"] == "cdi");
    let by_id = asked.flat_map(|one| one["device_ids"].as_array().into_iter().flatten());
    devices.chain(by_id.filter_map(|id| id.as_str().map(plain))).collect()
}

fn has_device(info: &Info, device: &str) -> bool {
    info.has_cdi && info.cdi_devices.as_ref().is_none_or(|all| all.contains(device))
}

/// Whether it asks for a GPU of the kind for which the engine has one driver. Other drivers have other
/// names.
fn wants_gpu(declared: &Value) -> bool {
    let is_gpu = |one: &Value| {
        let named = one["driver"].as_str().unwrap_or_default();
        let capabilities = one["capabilities"].as_array().into_iter().flatten();
        matches!(named, "" | "nvidia") && capabilities.into_iter().any(|word| word == "gpu")
    };
    reserved(declared).any(is_gpu)
}

/// What is reserved of devices.
fn reserved(declared: &Value) -> impl Iterator<Item = &Value> {
    let reserved = &declared["deploy"]["resources"]["reservations"]["devices"];
    let all = [reserved, &declared["gpus"]].into_iter();
    all.filter_map(Value::as_array).flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{cdi_devices, wants_gpu};

    #[test]
    fn what_is_asked_of_drivers() {
        let reserved = |one| json!({"deploy": {"resources": {"reservations": {"devices": [one]}}}});
        for (declared, gpu, devices) in [
            (json!({}), false, ""),
            (reserved(json!({"capabilities": ["gpu"], "count": -1})), true, ""),
            (reserved(json!({"capabilities": ["gpu", "utility"], "driver": "nvidia"})), true, ""),
            (reserved(json!({"capabilities": ["tpu"]})), false, ""),
            (reserved(json!({"capabilities": ["gpu"], "driver": "amd"})), false, ""),
            (json!({"gpus": [{"capabilities": ["gpu"], "count": -1}]}), true, ""),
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
            assert_eq!(wants_gpu(&declared), gpu, "{declared}");
            let found: Vec<String> = cdi_devices(&declared).into_iter().collect();
            assert_eq!(found.join(" "), devices, "{declared}");
        }
    }
}
