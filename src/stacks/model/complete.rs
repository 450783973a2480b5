//! Completes the JSON that `docker compose config` prints, right after a stack is resolved.
//!
//! That JSON lacks the top-level `models` and the values of the variables behind configs and
//! secrets. renew needs both to notice a change and to create containers from the JSON alone, so it
//! runs compose again for them if the stack uses any.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;

use super::{Model, hooks, variables};
use renew_base::problem::Problem;
use renew_clients::docker::compose::{Compose, Scope};

/// Adds the top-level `models` and the values of variables to the `model` of `scope`, and lets hooks
/// inherit from their service. Returns compose's warnings about unset variables.
///
/// # Errors
/// Fails if a file cannot be written below `temp`, or compose fails.
pub fn complete(
    compose: &Compose<'_>,
    scope: &Scope,
    model: &mut Value,
    temp: &Path,
    deadline: Duration,
) -> Result<String, Problem> {
    let services = model.get_mut("services").and_then(Value::as_object_mut);
    for service in services.into_iter().flat_map(|all| all.values_mut()) {
        let image = service["image"].as_str().unwrap_or_default().to_owned();
        hooks::inherit(service, &image);
    }
    if model["models"].is_null()
        && Model::new(model).services().any(|(_, it)| !it.0["models"].is_null())
    {
        model["models"] = compose.section(scope, "models", deadline)?;
    }
    variables::learn(compose, scope, model, temp, deadline)
}
