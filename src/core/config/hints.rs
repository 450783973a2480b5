//! Completes the commands that messages suggest, so that they work as they are shown.

use std::path::Path;
use std::sync::OnceLock;

use super::load::{ConfigFile, SYSTEM_FILE};
use renew_base::sys::disk::path::normal;
use renew_base::sys::process::identity::Identity;
use renew_base::sys::{container, env};
use renew_base::text::sanitize::shell_word;

/// The `--config` of this process, as a shell takes it.
static CONFIG_OPTION: OnceLock<String> = OnceLock::new();

/// Remembers the value of `--config`, if a command in this directory would need it.
pub fn remember_config(path: Option<&Path>) {
    if let Some(path) = path.filter(|path| !is_found(path)) {
        CONFIG_OPTION.get_or_init(|| option(&path.to_string_lossy()));
    }
}

/// Adds the `--config` of this process to each command of renew in backquotes.
pub fn with_config(text: &str) -> String {
    for_host(&with_option(text, CONFIG_OPTION.get().map_or("", String::as_str)))
}

/// Adds `--config path` to each command of renew in backquotes, for a reader in any directory.
pub fn with_path(text: &str, path: &Path) -> String {
    // `docker exec` begins in the directory of this process.
    if path == Path::new(SYSTEM_FILE) || container::is_inside() && is_found(path) {
        return for_host(text);
    }
    for_host(&with_option(text, &option(&path.to_string_lossy())))
}

/// In a container, gives each command the form in which it reaches that container from the host.
pub fn for_host(text: &str) -> String {
    let Some(own) = container::own() else { return text.to_owned() };
    let command = |(index, part): (usize, &str)| match part.split_once(' ').filter(|_| index > 0) {
        Some(("renew", rest)) => format!("{} {rest}", own.renew()),
        Some(("docker", rest)) if rest.starts_with("login") => {
            format!("{} {rest}", own.command(&["-it"], "docker"))
        }
        Some(("git", rest)) if rest.starts_with("-C ") => {
            let user = owner_of_tree(&rest["-C ".len()..]);
            format!("{} {rest}", own.command(&Vec::from_iter(user.as_deref()), "git"))
        }
        _ => part.to_owned(),
    };
    text.split('`').enumerate().map(command).collect::<Vec<_>>().join("`")
}

/// The option of docker for the user who owns the folder at the start of some `words`, unless that is root.
fn owner_of_tree(words: &str) -> Option<String> {
    let meta = Path::new(words.split(' ').next()?).metadata().ok()?;
    let Identity { uid, gid } = Identity::of_owner(&meta);
    (uid != 0).then(|| format!("-u {uid}:{gid}"))
}

fn is_found(path: &Path) -> bool {
    let here = env::current_dir();
    ConfigFile::find(&here)
        .is_some_and(|found| found.path == normal(&here.join(path)) && found.check_place().is_ok())
}

fn option(path: &str) -> String {
    format!(" --config {}", shell_word(path))
}

fn with_option(text: &str, option: &str) -> String {
    let mut parts: Vec<String> = text.split('`').map(str::to_owned).collect();
    let last = parts.len() - 1;
    for part in parts.iter_mut().take(last).skip(1) {
        if part.starts_with("renew ") && !part.contains("--config") {
            // The words after `--` are for another program.
            part.insert_str(part.find(" -- ").unwrap_or(part.len()), option);
        }
    }
    parts.join("`")
}

#[cfg(test)]
mod tests {
    use super::{option, with_option};

    #[test]
    fn only_commands_of_renew_get_the_option() {
        for (text, path, expected) in [
            ("renew says `renew why a`; `ls`", "x", "renew says `renew why a --config x`; `ls`"),
            ("`renew compose a -- ps`", "x y", "`renew compose a --config 'x y' -- ps`"),
            ("`renew --config z run`, `renew cut", "x", "`renew --config z run`, `renew cut"),
        ] {
            assert_eq!(with_option(text, &option(path)), expected);
        }
    }
}
