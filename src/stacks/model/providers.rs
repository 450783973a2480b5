//! Refuses a stack in which a compose service has a `provider`. A program on the host creates such
//! a compose service, and there is no container for renew to verify. The check runs when a stack is
//! resolved.

use super::Model;
use renew_base::problem::{Cause, Problem};

/// Refuses a model with such a service, since renew could neither verify it nor roll it back.
///
/// # Errors
/// Fails with `unsupported_provider`, naming the first one.
pub fn refuse_providers(model: Model<'_>) -> Result<(), Problem> {
    let Some((name, _)) = model.services().find(|(_, service)| service.0["provider"].is_object())
    else {
        return Ok(());
    };
    let message = format!("{name} has a provider and no container, so renew cannot verify it");
    let resolution = "move it to a compose file that renew does not deploy";
    Err(Problem::setup(Cause::UnsupportedProvider, message, resolution))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Cause, Model, refuse_providers};

    #[test]
    fn a_service_without_a_container_is_named() {
        let mut model = json!({ "services": { "app": { "image": "a" } } });
        assert_eq!(refuse_providers(Model::new(&model)), Ok(()));
        model["services"]["db"] = json!({ "provider": { "type": "cloud" } });
        let problem = refuse_providers(Model::new(&model)).unwrap_err();
        assert_eq!(problem.cause, Cause::UnsupportedProvider);
        assert!(problem.message.starts_with("db "), "{problem}");
    }
}
