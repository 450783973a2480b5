//! Recognises the containers of a stack by the folder that they were started in, whatever the name of
//! their project. Changes nothing.
//!
//! Komodo runs `stacks/flows` from a clone of its own, and calls the project `team-flows`. The labels of its
//! containers then name a folder that ends in `stacks/flows`. That alone proves little for a folder such as
//! `web`, and nothing for the top of a repository. So the folder has to lie in a clone of the same
//! repository, or else the container must have the image that the stack declares.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use renew_base::sys::disk::fs::{real, text_or_empty};
use renew_base::sys::disk::path::is_yaml;
use renew_clients::docker::engine::{Container, State};
use renew_clients::docker::reference::repository_of;
use renew_core::config::default_files;

/// Far above the size of any clone's settings.
const GIT_CONFIG_BYTES_MAX: u64 = 1 << 20;

/// The place of a stack in the repository, and what it runs.
pub struct StackFolder<'a> {
    /// The top of renew's working tree.
    pub top: &'a Path,
    /// The first compose file, as a path from there.
    pub main_file: &'a Path,
    /// The image of each compose service; `None` if it is built, or not known.
    pub images: BTreeMap<String, Option<String>>,
}

impl StackFolder<'_> {
    /// Returns true if a container runs, and was started from this stack in any clone. It has to come from
    /// `Engine::with_image_name`.
    pub fn runs(&self, container: &Container) -> bool {
        let Some(image) = self.images.get(&container.compose_service) else { return false };
        let Some(directory) = container.working_dir.as_deref().map(Path::new) else { return false };
        let is_alive =
            matches!(container.state, State::Running | State::Paused | State::Restarting);
        if !is_alive || !container.is_of_a_service() || !self.is_among(&container.compose_files()) {
            return false;
        }
        let folder = self.main_file.parent().unwrap_or(Path::new(""));
        let real_directory = real(directory);
        let clone = real_directory.ancestors().find(|folder| folder.join(".git").exists());
        if let Some(clone) = clone.filter(|clone| is_same_repository(self.top, clone)) {
            return real_directory.strip_prefix(clone) == Ok(folder);
        }
        let has_image = match image {
            Some(image) => repository_of(image) == repository_of(&container.image_ref),
            // Nothing speaks for it then, and a clone of another repository speaks against it.
            None => clone.is_none_or(|clone| remotes_of(clone).is_empty()),
        };
        folder != Path::new("") && directory.ends_with(folder) && has_image
    }

    /// Returns false if the compose `files` of a container are those of another stack in the same folder.
    fn is_among(&self, files: &[PathBuf]) -> bool {
        let is_default = |file: &Path| default_files::names().any(|name| file.ends_with(name));
        // A tool may have given compose a file of its own making, or none.
        let mut written = files.iter().filter(|file| is_yaml(file)).peekable();
        written.peek().is_none()
            || written.any(|file| {
                file.file_name() == self.main_file.file_name()
                    || is_default(file) && is_default(self.main_file)
            })
    }
}

/// Returns true if a `clone` is the tree at `top`, or another clone of the same repository.
fn is_same_repository(top: &Path, clone: &Path) -> bool {
    clone == real(top) || !remotes_of(clone).is_disjoint(&remotes_of(top))
}

/// The repositories that a clone fetches from. Git does not run there, since it may be anybody's.
fn remotes_of(clone: &Path) -> BTreeSet<String> {
    let (mut names, mut is_remote) = (BTreeSet::new(), false);
    for line in text_or_empty(&clone.join(".git/config"), GIT_CONFIG_BYTES_MAX).lines() {
        let line = line.trim();
        if line.starts_with('[') {
            is_remote = line.starts_with("[remote ");
        } else if let Some((key, url)) = line.split_once('=')
            && is_remote
            && key.trim() == "url"
        {
            names.insert(repository_name(url.trim()));
        }
    }
    names
}

/// The last two parts of an address, such as `ops/stacks`. They are the same by ssh and by https.
fn repository_name(url: &str) -> String {
    let url = url.trim_matches('"').trim_end_matches('/');
    let url = url.trim_end_matches(".git").trim_end_matches('/');
    let mut parts = url.rsplit(['/', ':']);
    let (name, owner) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    format!("{owner}/{name}").to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repository_has_one_name_under_all_its_addresses() {
        for url in [
            "git@git.example.org:ops/stacks.git",
            "ssh://git@git.example.org:2222/ops/stacks",
            "https://token:secret@git.example.org/Ops/stacks.git/",
            "/srv/forge/ops/stacks/.git",
        ] {
            assert_eq!(repository_name(url), "ops/stacks", "{url}");
        }
    }

    #[test]
    fn stacks_that_share_a_folder_are_told_apart_by_their_files() {
        for (main_file, label, expected) in [
            ("apps/wiki.yaml", "/tool/apps/wiki.yaml", true),
            ("apps/wiki.yaml", "/tool/apps/shop.yaml", false),
            ("apps/wiki.yaml", "/tool/apps/compose.yaml", false),
            ("wiki/compose.yaml", "/tool/wiki/docker-compose.yml", true),
            ("wiki/compose.yaml", "-", true),
        ] {
            let (top, images) = (Path::new("/srv"), BTreeMap::new());
            let stack = StackFolder { top, main_file: Path::new(main_file), images };
            assert_eq!(stack.is_among(&[label.into()]), expected, "{main_file} {label}");
        }
    }
}
