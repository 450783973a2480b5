//! What compose prints, as a model that can be worked with: JSON, and no more services than a host connects.

use serde_json::Value;

use crate::problem::{Cause, Problem};

/// So many ports has a bridge of Linux (`BR_MAX_PORTS` in its net/bridge/br_private.h), and so many containers
/// a network of docker. Whoever compares the services of a stack with each other can count on it.
const SERVICES_MAX: usize = 1024;

/// Reads what `compose config --format json` printed, once `real` has put other paths into it.
///
/// # Errors
/// `compose_answer` when it is no such model; `compose_config` when it has too many services.
pub fn read(text: &[u8], real: impl Fn(&str) -> String) -> Result<Value, Problem> {
    let odd = |what: String| {
        let message = format!("compose printed a model that is not {what}");
        Problem::engine(Cause::ComposeAnswer, message, "check the compose plugin of this host")
    };
    let text = std::str::from_utf8(text).map_err(|_| odd("UTF-8".to_owned()))?;
    let model: Value =
        serde_json::from_str(&real(text)).map_err(|cause| odd(format!("JSON: {cause}")))?;
    if !model.is_object() {
        return Err(odd("an object".to_owned()));
    }
    let n_services = model["services"].as_object().map_or(0, serde_json::Map::len);
    if n_services > SERVICES_MAX {
        return Err(Problem::setup(
            Cause::ComposeConfig,
            format!("the compose files declare {n_services} services; {SERVICES_MAX} is the limit"),
            "make several stacks of them",
        ));
    }
    Ok(model)
}

#[cfg(test)]
mod tests {
    use serde_json::{Map, json};

    use super::read;

    #[test]
    fn a_model_has_a_shape_and_a_size() {
        let of = |count: usize| {
            let services = (0..count).map(|number| (format!("s{number}"), json!({})));
            json!({ "services": services.collect::<Map<_, _>>() }).to_string()
        };
        for (text, expected) in [
            (b"{}".to_vec(), ""),
            (of(1024).into(), ""),
            (of(1025).into(), "compose_config: the compose files declare 1025 services"),
            (b"\xff".to_vec(), "compose_answer: compose printed a model that is not UTF-8"),
            (b"{".to_vec(), "compose_answer: compose printed a model that is not JSON: EOF"),
            (b"[]".to_vec(), "compose_answer: compose printed a model that is not an object"),
        ] {
            let problem = read(&text, str::to_owned).err();
            let said = problem.map(|one| format!("{}: {}", one.cause, one.message));
            assert!(said.as_deref().unwrap_or_default().starts_with(expected), "{said:?}");
            assert_eq!(said.is_none(), expected.is_empty(), "{said:?}");
        }
    }
}
