//! What a service knows and nobody may say: the values of env files, environments, secrets and configs, and what is
//! in addresses. `secrets` hides them in all that the run says. Reads files, and says nothing itself.

use std::path::Path;

use super::Stack;
use crate::config::Service;
use crate::reconcile::model::variables;
use crate::reconcile::resolve::secrets::of_env_file;
use crate::secrets::Secrets;
use crate::sys::fs::read_bounded;

/// Nothing that people write into an env file or a secret comes near.
const BYTES_MAX: u64 = 1 << 20;
/// Where names stand that are no variables: compose interpolates values alone.
const NAMING: &[&str] = &["services", "networks", "volumes", "secrets", "configs"];

/// What the configuration has in the addresses of a service.
#[must_use]
pub fn of_service(service: &Service) -> Secrets {
    let mut secrets = Secrets::default();
    let lease = service.lease.iter().map(|lease| &lease.url);
    let urls = service.health.local_url.iter().chain(&service.health.peer_urls).chain(lease);
    urls.for_each(|url| secrets.add_address(url.as_str()));
    secrets
}

/// Everything in a stack that may be a secret: the environment of its services, its secrets, its configs that are
/// not in git, and the `.env` of its folder, since that may have come into a command or a label. What belongs to
/// the tree at `top` is read at `place`, where that is laid out.
#[must_use]
pub fn of_stack(stack: &Stack, top: &Path, place: &Path) -> Secrets {
    let laid_out = |file: &Path| match file.strip_prefix(top) {
        Ok(inside) => place.join(inside),
        Err(_) => file.to_path_buf(),
    };
    let (model, mut secrets) = (&stack.resolved.model, Secrets::default());
    for (_, service) in stack.model().services() {
        for (name, value) in service["environment"].as_object().into_iter().flatten() {
            secrets.add_variable(name, value.as_str().unwrap_or_default());
        }
    }
    variables::hidden(model).for_each(|value| secrets.add(&value));
    secrets.join(of_env_file(&read(&stack.folder(place).join(".env"))));
    for (section, is_secret) in [("secrets", true), ("configs", false)] {
        for one in model[section].as_object().into_iter().flat_map(|all| all.values()) {
            let file = one["file"].as_str().map(variables::plain);
            let file = file.filter(|file| is_secret || !Path::new(file).starts_with(top));
            let text = file.map(|file| read(&laid_out(file.as_ref()))).unwrap_or_default();
            for text in [text.as_str(), one["content"].as_str().unwrap_or_default()] {
                match is_secret {
                    true => text.lines().chain([text]).for_each(|line| secrets.add(line)),
                    false => secrets.join(of_env_file(text)),
                }
            }
        }
    }
    stack.resolved.secrets.iter().for_each(|value| secrets.add(value));
    spare_names(stack, top, &mut secrets);
    secrets
}

/// Many a password is the name of what it opens. What stands in git as a name is said all the same: of compose
/// services and what is declared beside them, of their folder, and of images.
fn spare_names(stack: &Stack, top: &Path, secrets: &mut Secrets) {
    for section in NAMING {
        let named =
            stack.resolved.model[*section].as_object().into_iter().flat_map(|all| all.keys());
        named.for_each(|name| secrets.spare(name));
    }
    // It may have come out of a variable, and docker shows it to everybody.
    secrets.spare(stack.project());
    if let Some(folder) = stack.folder(top).file_name() {
        secrets.spare(&folder.to_string_lossy());
    }
    let model = stack.model();
    let mut images = model.services().filter_map(|(_, service)| service["image"].as_str());
    if !images.any(|image| words(image).any(|word| secrets.has(word))) {
        return;
    }
    // It may have come into the image out of a variable: what counts is how it is written.
    for text in stack.files(top).iter().map(|file| read(file)) {
        for image in text.lines().filter_map(|line| line.split_once("image:")) {
            words(&without_variables(image.1)).for_each(|word| secrets.spare(word));
        }
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty())
}

/// What is left of `a/${B:-c}:$D` is `a/ :`.
fn without_variables(text: &str) -> String {
    let mut parts = text.split('$');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |left, part| {
        let rest = match part.strip_prefix('{') {
            Some(variable) => variable.split_once('}').map_or("", |(_, rest)| rest),
            None => part.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_'),
        };
        left + " " + rest
    })
}

fn read(path: &Path) -> String {
    let content = read_bounded(path, BYTES_MAX).unwrap_or_default();
    String::from_utf8_lossy(&content).into_owned()
}

#[cfg(test)]
mod tests {
    use super::{without_variables, words};

    #[test]
    fn only_what_is_written_is_a_name() {
        let left =
            |text: &str| words(&without_variables(text)).map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(left(" \"a/${B:-c}:$D-e\" # $f"), ["a", "e"]);
        assert_eq!(left("${open"), Vec::<String>::new());
    }
}
