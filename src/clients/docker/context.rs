//! Finds the engine of docker's current context. Reads docker's own files and changes nothing.

use std::io;
use std::path::Path;

use serde::Deserialize;

use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::Owners;
use renew_base::sys::sha256::sha256;

/// No docker configuration comes near this.
const BYTES_MAX: u64 = 1024 * 1024;
/// The name of docker's built-in context.
const DEFAULT: &str = "default";

/// A docker context: an engine with a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DockerContext {
    /// Its name.
    pub name: String,
    /// The address of its engine, such as `unix:///run/user/1000/docker.sock`.
    pub host: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ConfigFile {
    #[serde(rename = "currentContext")]
    current_context: String,
}

#[derive(Deserialize)]
struct Meta {
    #[serde(rename = "Endpoints", default)]
    endpoints: Endpoints,
}

#[derive(Default, Deserialize)]
struct Endpoints {
    docker: Option<Endpoint>,
}

#[derive(Deserialize)]
struct Endpoint {
    #[serde(rename = "Host", default)]
    host: String,
}

/// Returns the current context: that of `DOCKER_CONTEXT`, or else the one that `docker context use`
/// wrote to `config.json`. Returns `None` for docker's default. The caller handles `DOCKER_HOST`,
/// which overrides both.
///
/// # Errors
/// Fails if there is no such context, or it names no engine: the docker command would fail as well.
pub fn current(
    config_dir: &Path,
    context_variable: Option<String>,
) -> Result<Option<DockerContext>, Problem> {
    let (name, by) = match context_variable.filter(|name| !name.is_empty()) {
        Some(name) => (name, "DOCKER_CONTEXT"),
        None => {
            // As in docker, an unreadable file counts as empty.
            let text = trust::read(&config_dir.join("config.json"), Owners::Root, BYTES_MAX)
                .unwrap_or_default();
            let file: ConfigFile = serde_json::from_slice(&text).unwrap_or_default();
            (file.current_context, "config.json")
        }
    };
    if name.is_empty() || name == DEFAULT {
        return Ok(None);
    }
    let folder = sha256(&name);
    let path = config_dir.join("contexts/meta").join(folder).join("meta.json");
    let bad = |why: String| {
        Problem::engine(
            Cause::DockerContext,
            format!("the docker context {name}, which {by} names, cannot be used: {why}"),
            "choose one of `docker context ls`, or name the engine's socket in docker.host",
        )
    };
    let text = trust::read(&path, Owners::Root, BYTES_MAX).map_err(io::Error::from);
    let text = text.map_err(|cause| match cause.kind() {
        io::ErrorKind::NotFound => bad(format!("{} has none of this name", config_dir.display())),
        _ => bad(format!("{}: {cause}", path.display())),
    })?;
    let meta: Meta = serde_json::from_slice(&text)
        .map_err(|cause| bad(format!("{}: {cause}", path.display())))?;
    match meta.endpoints.docker {
        Some(endpoint) if !endpoint.host.is_empty() => {
            Ok(Some(DockerContext { name, host: endpoint.host }))
        }
        _ => Err(bad("it names no docker engine".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{DockerContext, current};
    use renew_base::sys::sha256::sha256;

    #[test]
    fn the_context_that_docker_would_take() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str, content: &str| {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        };
        let meta = |host: &str| {
            format!(
                "{{\"Name\":\"x\",\"Metadata\":{{}},\"Endpoints\":{{\"docker\":{{\"Host\":\"{host}\",\
                 \"SkipTLSVerify\":false}}}}}}"
            )
        };
        let folder = |name: &str| {
            let hash = sha256(name);
            format!("contexts/meta/{hash}/meta.json")
        };
        let made_by_docker = "12b961af5feb3e9d39f93b2cefb9a1a944f18d02cca0cac2f04f5a982240605f";
        assert!(folder("rootless").contains(made_by_docker));
        at(&folder("rootless"), &meta("unix:///run/user/1000/docker.sock"));
        at(&folder("far"), &meta("ssh://ann@far"));
        at(&folder("empty"), "{\"Name\":\"empty\",\"Endpoints\":{}}");
        at(&folder("torn"), "{\"Name\":");
        let context = |name: &str, host: &str| {
            Ok(Some(DockerContext { name: name.to_owned(), host: host.to_owned() }))
        };
        for (config, from_env, expected) in [
            ("", "", Ok(None)),
            ("{", "", Ok(None)),
            ("{\"auths\":{}}", "", Ok(None)),
            ("{\"currentContext\":\"default\"}", "", Ok(None)),
            (
                "{\"currentContext\":\"rootless\"}",
                "",
                context("rootless", "unix:///run/user/1000/docker.sock"),
            ),
            ("{\"currentContext\":\"rootless\"}", "default", Ok(None)),
            ("{\"currentContext\":\"rootless\"}", "far", context("far", "ssh://ann@far")),
            ("", "gone", Err("has none of this name")),
            ("{\"currentContext\":\"empty\"}", "", Err("names no docker engine")),
            ("", "torn", Err("meta.json")),
        ] {
            at("config.json", config);
            let from_env = Some(from_env.to_owned()).filter(|from_env| !from_env.is_empty());
            match (current(dir.path(), from_env.clone()), expected) {
                (Ok(found), Ok(expected)) => assert_eq!(found, expected, "{config} {from_env:?}"),
                (Err(problem), Err(words)) => {
                    assert_eq!(problem.cause.key(), "docker_context");
                    assert!(problem.message.contains(words), "{problem}");
                }
                (found, _) => panic!("{config} {from_env:?}: {found:?}"),
            }
        }
    }
}
