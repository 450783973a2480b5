//! Parses the output of `docker compose config` into a model, the JSON value that describes a
//! stack. The number of compose services is limited here, because other code compares them
//! pairwise.

use serde_json::Value;

use renew_base::problem::{Cause, Problem};

/// The number of ports of a Linux bridge (`BR_MAX_PORTS` in net/bridge/br_private.h), and so of
/// containers in a docker network. It bounds the code that compares services pairwise.
const SERVICES_MAX: usize = 1024;

/// Parses the output of `compose config --format json`, with its paths rewritten.
///
/// # Errors
/// `compose_answer` if the output is not a model; `compose_config` if it has too many services.
pub fn read(text: &[u8], rewrite_paths: impl Fn(&str) -> String) -> Result<Value, Problem> {
    let text = std::str::from_utf8(text).map_err(|_| malformed("UTF-8"))?;
    let model: Value =
        serde_json::from_str(&rewrite_paths(text)).map_err(|cause| unreadable(&cause))?;
    if !model.is_object() {
        return Err(malformed("an object"));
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

fn unreadable(cause: &serde_json::Error) -> Problem {
    if !cause.to_string().starts_with("recursion limit") {
        return malformed(&format!("JSON: {cause}"));
    }
    let message =
        "the compose files have lists or mappings that are nested more than 127 levels deep";
    Problem::setup(Cause::InputTooLarge, message, "flatten them")
}

fn malformed(expected: &str) -> Problem {
    let message = format!("compose printed a model that is not {expected}");
    Problem::engine(Cause::ComposeAnswer, message, "check the compose plugin of this host")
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
