//! Lets renew build the images of a repository that has `build:` sections.

use super::discover::tree::Tree;
use super::draft::Draft;

/// Writes `build` into the defaults if a stack, or a file that it names, has a `build:` section.
pub fn configure(tree: &Tree, draft: &mut Draft) {
    let mut names = Vec::new();
    for service in &draft.services {
        let files = tree.with_named_yaml(service.compose_files.concat());
        if files.iter().any(|file| has_section(&tree.text(file))) {
            names.push(service.name.as_str());
        }
    }
    if !names.is_empty() {
        let note = format!(
            "`build:` in {}: \"build\": true lets renew build these images from each commit. It \
             cannot limit the memory of a build",
            names.join(", ")
        );
        draft.notes.push(note);
        draft.defaults.insert("build", true.into());
    }
}

/// Returns true if a compose file has the key `build` below its top level, in a block, an anchor or
/// a mapping on one line.
fn has_section(text: &str) -> bool {
    text.lines().filter_map(|line| line.split('#').next()).any(|line| {
        let mut keys =
            line.split(['{', ',']).map(|part| part.trim_start().replace(['"', '\''], ""));
        !line.starts_with("build") && keys.any(|key| key == "build:" || key.starts_with("build: "))
    })
}

#[cfg(test)]
mod tests {
    use super::has_section;

    #[test]
    fn a_build_section_is_found_in_every_style() {
        for (text, expected) in [
            ("services:\n  web:\n    build:\r\n      context: .", true),
            ("x-app: &app\n  build: ./app", true),
            ("services:\n  web: {image: a, 'build': .}", true),
            ("services:\n  web:\n    # build: .\n    image: build:1", false),
            ("services:\n  web:\n    command: npm run build:prod", false),
        ] {
            assert_eq!(has_section(text), expected, "{text}");
        }
    }
}
