//! Rewrites the definition of a compose service as compose 2 would print it. Reads no disk.
//!
//! Compose 2 and compose 5 print the same file differently, as with `create_host_path`. renew
//! stores hashes of definitions, so after an upgrade of compose an unchanged definition could look
//! changed, and an approval would lapse. Callers therefore also accept the hashes of these older
//! spellings.

use serde_json::{Value, json};

/// The option of a bind that compose 2 omits if it is false, and compose 5 if it is true.
pub const CREATE_HOST_PATH: &str = "create_host_path";

/// Returns a definition as later versions of compose 2 print it, and as earlier ones do.
pub fn of_compose_2(definition: &Value) -> [Value; 2] {
    let mut later = definition.clone();
    for options in binds(&mut later["service"]).filter_map(|mount| mount["bind"].as_object_mut()) {
        if options.remove(CREATE_HOST_PATH) != Some(json!(false)) {
            options.insert(CREATE_HOST_PATH.to_owned(), json!(true));
        }
    }
    // Earlier versions print the `mode` of a config or secret as a number, not as octal text.
    let mut earlier = later.clone();
    for section in ["configs", "secrets"] {
        let uses = earlier["service"].get_mut(section).and_then(Value::as_array_mut);
        for mode in uses.into_iter().flatten().filter_map(|usage| usage.get_mut("mode")) {
            if let Some(bits) = mode.as_str().and_then(|it| u32::from_str_radix(it, 8).ok()) {
                *mode = bits.into();
            }
        }
    }
    let networks = earlier["service"].get_mut("networks").and_then(Value::as_object_mut);
    for joined in networks.into_iter().flat_map(|all| all.values_mut()) {
        // Debian's 2.26 accepts this key, and leaves it out.
        joined.as_object_mut().map(|keys| keys.remove("gw_priority"));
    }
    [later, earlier]
}

/// The mounts of a service that have options of a bind.
pub fn binds(service: &mut Value) -> impl Iterator<Item = &mut Value> {
    let mounts = service.get_mut("volumes").and_then(Value::as_array_mut);
    mounts.into_iter().flatten().filter(|mount| mount["bind"].is_object())
}

/// Gives the object `destination` the value that `source` has for a key, or takes the key away.
pub fn copy(key: &str, source: &Value, destination: &mut Value) {
    if let Some(destination) = destination.as_object_mut() {
        destination.remove(key);
        destination.extend(source.get(key).map(|value| (key.to_owned(), value.clone())));
    }
}
