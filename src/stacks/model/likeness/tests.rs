//! Checks the lists of compared keys, and the cases that the real engine of the parity tests may not show.

use serde_json::{Value, json};

use super::{NOT_COMPARED, RULES, differences};
use renew_clients::docker::engine::Shown;

#[test]
fn each_key_is_tested_by_difference_or_named_in_the_manual() {
    let rows = include_str!("../../../../tests/engine/parity/compared_keys.rs");
    for (key, _) in RULES {
        let mut own = rows.lines().filter(|row| row.starts_with(&format!("{key}: ")));
        assert!(own.any(|row| row.contains('|')), "{key} has no row with another value");
    }
    let manual = include_str!("../../../../docs/rules/drift.md");
    let (_, list) = manual.split_once("These are not compared").unwrap();
    for key in NOT_COMPARED {
        assert!(list.contains(&format!("`{key}`")), "the manual does not name {key}");
    }
}

/// The differences of a container with this `HostConfig`, whose image is gone.
fn differences_with(service: &Value, host: &Value, engine: &Value) -> Vec<String> {
    let config =
        json!({"Hostname": "0123456789ab", "Env": ["PATH=/bin"], "Cmd": ["sh"], "User": "7"});
    let container = json!({"Config": config, "HostConfig": host});
    let shown = Shown { container, image: Value::Null, engine: engine.clone(), api: (1, 51) };
    Vec::from_iter(differences(&json!({"service": service}), &shown))
}

#[test]
fn a_limit_is_missed_only_where_the_kernel_has_it() {
    for (key, value, engine) in [
        ("mem_limit", json!("64"), json!({"MemoryLimit": false})),
        ("mem_reservation", json!("64"), json!({"MemoryLimit": false})),
        ("memswap_limit", json!("64"), json!({"SwapLimit": false})),
        ("mem_swappiness", json!("10"), json!({"CgroupVersion": "2"})),
        ("oom_kill_disable", json!(true), json!({"OomKillDisable": false})),
        ("pids_limit", json!(9), json!({"PidsLimit": false})),
        ("cpuset", json!("0"), json!({"CPUSet": false})),
    ] {
        let service = json!({key: value});
        assert_eq!(differences_with(&service, &json!({}), &json!({})), [key]);
        assert!(differences_with(&service, &json!({}), &engine).is_empty(), "{key}");
    }
}

#[test]
fn keys_that_need_a_special_host_are_compared() {
    for (key, value, field, other) in [
        ("privileged", json!(true), "Privileged", json!(false)),
        ("storage_opt", json!({"size": "1G"}), "StorageOpt", json!({"size": "2G"})),
        ("cpu_rt_period", json!(9000), "CpuRealtimePeriod", json!(8000)),
        ("cpu_rt_runtime", json!(900), "CpuRealtimeRuntime", json!(800)),
    ] {
        let service = json!({key: value});
        assert!(differences_with(&service, &json!({field: value}), &json!({})).is_empty(), "{key}");
        assert_eq!(differences_with(&service, &json!({field: other}), &json!({})), [key]);
    }
}
