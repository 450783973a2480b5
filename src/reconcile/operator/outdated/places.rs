//! Finds the place at which the tag of an image is written: a compose file, or a variable of an env file.

use std::path::Path;

use crate::context::Context;
use renew_base::sys::disk::fs::{text_of, text_or_empty};
use renew_base::sys::disk::path::is_yaml;
use renew_base::text::dotenv::assignments;
use renew_base::text::yaml::{Incomplete, Yaml};
use renew_core::decide::version::name_and_tag;
use renew_stacks::resolve::env_file::{BYTES_MAX, Env};
use renew_stacks::stack::Stack;

/// The longest chain of templates or variables that is followed, as in `IMAGE=app:${TAG}`.
const CHAIN_MAX: usize = 4;

/// The files that compose reads for a stack, each with its path. In both lists the later one wins.
pub struct Texts {
    documents: Vec<(String, Yaml)>,
    /// They may hold secrets.
    env_files: Vec<(String, String)>,
}

impl Texts {
    pub fn of(cx: &Context<'_>, stack: &Stack, env: &Env) -> Texts {
        let (top, tracked) = (cx.git.top(), &stack.resolved.tracked);
        let name = |path: &Path| path.strip_prefix(top).unwrap_or(path).display().to_string();
        let own = Vec::from_iter(stack.spec.files.iter().map(|it| name(it)));
        let mut variables =
            Vec::from_iter(stack.spec.variable_files.iter().map(|it| name(&it.path)));
        variables.push(name(&stack.spec.folder().join(".env")));
        let further = tracked.keys().filter(|it| !own.contains(it) && !variables.contains(it));
        let (included, others): (Vec<_>, Vec<_>) = further.partition(|it| is_yaml(it));
        let read = |path: &String| match tracked.contains_key(path) {
            true => cx
                .git
                .content_at(&cx.target.id, path)
                .ok()
                .flatten()
                .map(|it| text_of(path.as_ref(), &it)),
            false => Some(text_or_empty(&top.join(path), BYTES_MAX)),
        };
        let with_text = |path: &String| (path.clone(), read(path).unwrap_or_default());
        let mut env_files = Vec::from_iter(others.into_iter().chain(&variables).map(with_text));
        if let Some(path) = env.path() {
            let place = if path.is_absolute() { name(path) } else { "env_command".to_owned() };
            env_files.push((place, env.text().into_owned()));
        }
        env_files.retain(|(_, text)| !text.is_empty());
        // A single file has the tag, and reading it would take a process.
        if let ([only], true) = (&own[..], included.is_empty() && env_files.is_empty()) {
            return Texts::parse([(only.clone(), String::new())].into_iter(), env_files);
        }
        Texts::parse(included.into_iter().chain(&own).map(with_text), env_files)
    }

    fn parse(
        documents: impl Iterator<Item = (String, String)>,
        env_files: Vec<(String, String)>,
    ) -> Texts {
        let parse = |text: &str| Yaml::read(text).unwrap_or_else(Incomplete::known_part);
        Texts { documents: documents.map(|(path, text)| (path, parse(&text))).collect(), env_files }
    }

    /// The file that gives a compose service the tag of its `image`, and the variable there if it is one.
    pub fn place_of(&self, compose_service: &str, image: &str) -> (&str, Option<String>) {
        let Some((mut file, written)) = self.written(compose_service, image) else {
            return (self.documents.last().map_or("", |(path, _)| path), None);
        };
        let (mut written, mut variable) = (written.to_owned(), None);
        for _ in 0..CHAIN_MAX {
            let mut set =
                variables_in_tag(&written).filter_map(|it| Some((it, self.value_of(it)?)));
            let has_number =
                |value: &str| value.contains(|it: char| it.is_ascii_digit() || it == '$');
            let Some((name, (path, value))) = set.find(|(_, (_, value))| has_number(value)) else {
                break;
            };
            (file, variable) = (path, Some(name.to_owned()));
            drop(set);
            written = value;
        }
        (file, variable)
    }

    /// The last `image` for a compose service, with its file. Failing that it is the one of its `extends`
    /// template, or one with the same text.
    fn written(&self, compose_service: &str, image: &str) -> Option<(&str, &str)> {
        let last_first = || self.documents.iter().rev().map(|(path, yaml)| (path.as_str(), yaml));
        let (name, tag) = name_and_tag(image);
        let inherited = |part: String| {
            last_first().find_map(|(path, yaml)| {
                let mut all = yaml.scalars().iter().map(|it| it.value.as_str());
                Some((path, all.find(|value| value.contains(&part))?))
            })
        };
        let (mut service, mut file, mut own) = (compose_service, "", None);
        for _ in 0..CHAIN_MAX {
            let value = |keys: &[&str]| {
                let mut files = last_first().filter(|(path, _)| path.ends_with(file));
                files.find_map(|(path, yaml)| {
                    Some((path, yaml.value(&[&["services", service], keys].concat())?))
                })
            };
            own = value(&["image"]);
            let template = value(&["extends", "service"]).or_else(|| value(&["extends"]));
            let Some((path, template)) = template.filter(|_| own.is_none()) else { break };
            let named = value(&["extends", "file"]).and_then(|(_, it)| it.rsplit('/').next());
            (service, file) = (template, named.unwrap_or(path));
        }
        own.or_else(|| inherited(format!("{name}:{tag}")))
            .or_else(|| inherited(format!("{name}:$")))
    }

    /// The value that a variable has for compose, with its file.
    fn value_of(&self, variable: &str) -> Option<(&str, String)> {
        self.env_files.iter().rev().find_map(|(path, text)| {
            Some((
                path.as_str(),
                assignments(text).into_iter().rfind(|it| it.key == variable)?.value,
            ))
        })
    }
}

/// The variables after the last slash or colon of a `written` reference, and before its digest.
fn variables_in_tag(written: &str) -> impl Iterator<Item = &str> {
    let (mut depth, mut tag) = (0_usize, 0..written.len());
    for (at, letter) in written.char_indices() {
        match letter {
            '{' => depth += 1,
            '}' => depth = depth.saturating_sub(1),
            '/' | ':' if depth == 0 => tag.start = at + 1,
            '@' if depth == 0 => {
                tag.end = at;
                break;
            }
            _ => {}
        }
    }
    written[tag].split('$').skip(1).filter_map(|rest| {
        rest.trim_start_matches('{').split(|it: char| !it.is_alphanumeric() && it != '_').next()
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_place_to_edit_has_the_tag() {
        let stack = "services:\n  web:\n    image: ${HUB}/web:${WEB}-alpine\n  a:\n    image: a:2\n  \
                     b:\n    image: ${HUB}/a:2\n  q:\n    image: ${HUB}/q:${Q:-4}-x\n  \
                     c:\n    image: ${C}\n  d:\n    image: d:${D:-1}@${SUM}\n";
        let base = "services:\n  base:\n    image: x/db:17\n  other:\n    image: e:${WEB}\n";
        let owned = |(path, text): (&str, &str)| (path.to_owned(), text.to_owned());
        let documents = [
            ("base.yaml", base),
            ("compose.yaml", stack),
            ("override.yaml", "services:\n  a:\n    image: a:2\n  other:\n    image: x/db:17\n"),
            ("last.yaml", "services:\n  db:\n    extends: {file: ./base.yaml, service: base}\n"),
        ];
        let env_files = [
            (".env", "# Q=3\nWEB=2.1\nHUB=hub:5000\nD=2\nC=c:${WEB}\nSUM=sha256:1"),
            ("/etc/secret.env", "D=3\n"),
        ];
        let texts =
            super::Texts::parse(documents.map(owned).into_iter(), env_files.map(owned).into());
        for (name, image, file, variable) in [
            ("web", "hub:5000/web:2.1-alpine", ".env", Some("WEB")),
            ("db", "x/db:17", "base.yaml", None),
            ("a", "a:2", "override.yaml", None),
            ("b", "hub:5000/a:2", "compose.yaml", None),
            ("q", "hub:5000/q:4-x", "compose.yaml", None),
            ("c", "c:2.1", ".env", Some("WEB")),
            ("d", "d:3@sha256:1", "/etc/secret.env", Some("D")),
            ("e", "e:2.1", ".env", Some("WEB")),
        ] {
            assert_eq!(texts.place_of(name, image), (file, variable.map(str::to_owned)), "{name}");
        }
    }
}
