//! Drafts the compose file that runs renew itself, with the mounts that this host's stacks need.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;

use super::command;
use super::discover::tree::default_files;
use super::draft::Draft;
use super::output::Output;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::container::{
    self, Access, ComposeOrigin, Grant, Namespace, OF_INIT, OwnContainer, OwnMount,
};
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::trust;
use renew_base::sys::env;
use renew_base::sys::exec::Job;
use renew_base::sys::sha256::sha256;
use renew_base::text::sanitize::shell_word;
use renew_clients::connections::Clients;
use renew_clients::docker::own_container::{folder_for, is_mountable, require_same, volume_line};
use renew_clients::docker::registry::CERTS_DIR;
use renew_core::config::Config;
use renew_core::config::load::FILE_NAME;
use renew_stacks::stack::working_tree::host_paths;

/// The name of the compose service, and the first choice for the project and the container.
const NAME: &str = "renew";

/// The files of the host that are mounted if it has them: its identity, its zone, and the authorities of
/// its registries.
const OF_HOST: [&str; 3] = ["/etc/machine-id", "/etc/localtime", CERTS_DIR];

/// So many folders with one parent are mounted through that.
const SIBLINGS_MIN: usize = 3;

const PROBE_DEADLINE: Duration = Duration::from_secs(60);

/// The compose file that `init` writes beside renew.json.
pub struct OwnStack {
    own: &'static OwnContainer,
    /// The name of the project and of the container.
    name: String,
    folder: PathBuf,
    pub path: PathBuf,
    /// The command for the host.
    script: Output,
}

impl OwnStack {
    /// Chooses its place; `None` on a host.
    ///
    /// # Errors
    /// Fails if the engine does not answer, or the files would not end up at the same path of the host.
    pub fn beside(clients: &Clients<'_>, draft: &Draft) -> Result<Option<OwnStack>, Problem> {
        if !container::is_inside() {
            return Ok(None);
        }
        let config = &draft.path;
        let folder = config.parent().unwrap_or(config).to_path_buf();
        let mut others = clients.engine()?.lasting_containers()?;
        // The daemon of an earlier `init` in this folder keeps its name.
        others.retain(|it| {
            !it.is_renew()
                || it.working_dir.as_ref().map(|it| real(it.as_ref())) != Some(real(&folder))
        });
        // A number could be that of another installation which has not started yet.
        let name = match others.iter().any(|it| it.name == NAME || it.project == NAME) {
            true => format!("{NAME}-{:.8}", sha256(folder.to_string_lossy().as_bytes())),
            false => NAME.to_owned(),
        };
        let message = format!("in a container, init writes {FILE_NAME} into a folder of the host");
        if !config.ends_with(FILE_NAME) {
            return Err(Problem::setup(Cause::Config, message, "leave out --config"));
        }
        if folder == Path::new("/") {
            return Err(Problem::setup(
                Cause::PathDiffers,
                message,
                r#"repeat the `docker run` with `-v "$PWD:$PWD" -w "$PWD"`"#,
            ));
        }
        require_same("the working directory", &folder)?;
        let is_taken =
            default_files(&folder, &Path::is_file).iter().any(|it| !container::is_of_init(it));
        let path = folder.join(if is_taken { "renew.compose.yaml" } else { "compose.yaml" });
        let files = vec![path.to_string_lossy().into_owned()];
        let origin = ComposeOrigin { project: name.clone(), service: NAME.to_owned(), files };
        let script = command::script(&folder, &name, &origin);
        [&path, &script.path].into_iter().try_for_each(|it| draft.earlier.check(it))?;
        Ok(container::own().map(|own| OwnStack { own, name, folder, path, script }))
    }

    /// The path of the command for the host.
    pub fn command(&self) -> &Path {
        &self.script.path
    }

    /// The commands that start renew and check it.
    pub fn next(&self) -> String {
        let file = if self.path == env::current_dir().join("compose.yaml") {
            String::new()
        } else {
            format!(" -f {}", shell_word(&self.path))
        };
        format!("`docker compose{file} up -d`, then `{} doctor`", shell_word(self.command()))
    }

    /// Writes the file for the stacks of a draft, and the command for the host.
    ///
    /// # Errors
    /// Fails if compose is missing, or the file cannot be written.
    pub fn write(&self, clients: &Clients<'_>, draft: &Draft) -> Result<(), Problem> {
        let config = draft.load()?.config;
        let scalar = |path: &Path| json!(path.to_string_lossy().replace('$', "$$"));
        let mut lines =
            vec![format!("image: {}", self.own.image), format!("container_name: {}", self.name)];
        lines.extend(
            ["restart: unless-stopped", "stop_grace_period: 2m", "init: true"].map(str::to_owned),
        );
        lines.extend(Namespace::ALL.map(|it| it.line().to_owned()));
        lines.extend(Grant::ALL.map(|it| it.line().to_owned()));
        lines.extend([
            format!("working_dir: {}", scalar(&self.folder)),
            "environment:".to_owned(),
            format!("  DOCKER_CONFIG: {}", scalar(&config.state_dir.join("docker"))),
        ]);
        lines.extend(
            config
                .docker
                .host
                .iter()
                .map(|host| format!("  DOCKER_HOST: {}", scalar(host.as_ref()))),
        );
        let kept = container::kept_variables();
        lines.extend(
            kept.iter().map(|(name, value)| format!("  {name}: {}", scalar(value.as_ref()))),
        );
        lines.push("volumes:".to_owned());
        lines.extend(
            self.volumes(clients, &config)?.iter().map(|it| format!("  {}", volume_line(it))),
        );
        let text = format!(
            "{OF_INIT}\nname: {}\nservices:\n  {NAME}:\n    {}\n",
            self.name,
            lines.join("\n    ")
        );
        // The address of a proxy may have a password.
        let has_secret = kept.iter().any(|(_, value)| value.contains('@'));
        let mode = if has_secret { 0o600 } else { 0o644 };
        Output { path: self.path.clone(), text, mode }.write(draft.earlier)?;
        self.script.write(draft.earlier)
    }

    /// The mounts that `init` itself was given, then those of the stacks, then the files of the host.
    fn volumes(&self, clients: &Clients<'_>, config: &Config) -> Result<Vec<String>, Problem> {
        let mut mounts = self.own.mounts.clone();
        mounts.sort_by(|one, other| one.inside.cmp(&other.inside));
        let is_new = |path: &Path| self.own.mounts.iter().all(|it| !path.starts_with(&it.inside));
        let folders = folded(self.needed(clients, config)?);
        mounts.extend(
            folders
                .iter()
                .filter(|(it, _)| is_new(it))
                .map(|(it, access)| OwnMount::same(it, *access)),
        );
        let mut volumes = Vec::new();
        for mount in &mounts {
            // With `rslave` a disk shows that is mounted later. Not every host allows it.
            let follows = mount.access == Access::Write
                && is_mountable(&mount.inside)
                && self.can_mount(clients, &mount.on_host, ",bind-propagation=rslave");
            volumes.push(mount.text() + if follows { ":rslave" } else { "" });
        }
        let files = OF_HOST.into_iter().map(Path::new);
        let files = files.filter(|it| is_new(it) && self.can_mount(clients, it, ""));
        volumes.extend(files.map(|it| OwnMount::same(it, Access::Read).text()));
        Ok(volumes)
    }

    /// The folders that show what the stacks use. Data is writable, since a commit may ask for its snapshot.
    fn needed(
        &self,
        clients: &Clients<'_>,
        config: &Config,
    ) -> Result<BTreeMap<PathBuf, Access>, Problem> {
        let mut folders = BTreeMap::new();
        let unseen = |path: &PathBuf| {
            (path.is_absolute() && !container::sees(path)).then(|| container::end_of(path))
        };
        for service in config.here() {
            let paths = host_paths(clients, config, service)?;
            for file in paths.inputs.iter().filter_map(unseen).filter(|it| !it.exists()) {
                // In place of a missing file that is mounted by itself, the engine would make a folder.
                if folder_for(&file) != file || self.can_mount(clients, &file, "") {
                    folders.entry(folder_for(&file).to_owned()).or_insert(Access::Read);
                }
            }
            let sources = paths.sources.iter().filter_map(unseen).filter(|it| is_mountable(it));
            folders.extend(sources.map(|it| (folder_for(&it).to_owned(), Access::Write)));
            if !service.decrypt_command.is_empty() {
                folders.insert(trust::home().join(".config/sops"), Access::Read);
            }
        }
        folders.extend(
            clients.info().map(|info| (Path::new(&info.root_dir).join("volumes"), Access::Write)),
        );
        Ok(folders)
    }

    /// Tries a mount in a container that ends at once. Unlike `-v`, `--mount` creates no missing source.
    fn can_mount(&self, clients: &Clients<'_>, source: &Path, options: &str) -> bool {
        let source = source.to_string_lossy().replace('"', "\"\"");
        let job = Job::new("docker", PROBE_DEADLINE)
            .env("PATH", env::search_path())
            .env("DOCKER_HOST", clients.docker_host())
            .args(["run", "--rm", "--network=none", "--entrypoint=true", "--mount"])
            .args([
                &format!("type=bind,\"source={source}\",target=/trial,readonly{options}"),
                &self.own.image,
            ]);
        clients.exec.run(&job).is_ok_and(|done| done.ok())
    }
}

/// Replaces many siblings by their parent, and drops each folder that another one brings.
fn folded(mut folders: BTreeMap<PathBuf, Access>) -> BTreeMap<PathBuf, Access> {
    let all = folders.clone();
    for parent in all.keys().filter_map(|it| it.parent()).filter(|it| is_mountable(it)) {
        let siblings =
            all.iter().filter(|(it, _)| it.parent() == Some(parent)).map(|(_, access)| *access);
        if siblings.clone().count() >= SIBLINGS_MIN {
            folders.extend(
                siblings
                    .chain(all.get(parent).copied())
                    .max()
                    .map(|access| (parent.to_owned(), access)),
            );
        }
    }
    let all = folders.clone();
    folders.retain(|folder, access| {
        !folder.ancestors().skip(1).any(|above| all.get(above) >= Some(access))
    });
    folders
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_folders_become_few_mounts_and_none_loses_its_access() {
        let of = |written: &[&str], read: &[&str]| -> BTreeMap<PathBuf, Access> {
            let read = read.iter().map(|it| (it.into(), Access::Read));
            written.iter().map(|it| (it.into(), Access::Write)).chain(read).collect()
        };
        let all = of(
            &["/tank/a", "/tank/b", "/tank/b/db", "/one", "/two", "/keys/data"],
            &["/tank/c", "/keys"],
        );
        assert_eq!(folded(all), of(&["/tank", "/one", "/two", "/keys/data"], &["/keys"]));
    }
}
