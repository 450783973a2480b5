//! Reads the base images of a Dockerfile (<https://docs.docker.com/reference/dockerfile/>). Runs
//! nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The length at which a value counts as unknown. Arguments that repeat each other double it.
const VALUE_BYTES_MAX: usize = 4096;

/// The values of build arguments. `None` if only the builder knows one.
type Arguments = BTreeMap<String, Option<String>>;

/// The stages of a Dockerfile.
pub struct Dockerfile<'t> {
    text: &'t str,
    stages: Vec<Stage>,
    /// The names of the stages, in lower case.
    names: BTreeSet<String>,
}

/// A `FROM` instruction, with the sources that the instructions after it take files from.
struct Stage {
    from: Instruction,
    /// The position of the image among the words of `from`.
    image_at: usize,
    /// The image or stage with its variables replaced; `None` if that is not possible.
    parent: Option<String>,
    is_parent_a_stage: bool,
    name: Option<String>,
    sources: Vec<FileSource>,
}

/// The value of `--from`, or of `from` in a `--mount`: a stage or an image.
struct FileSource {
    written: String,
    /// With its variables replaced; `None` if that is not possible.
    name: Option<String>,
    /// Its place in the text, unless a line ends within it.
    place: Option<Range<usize>>,
}

/// One instruction, which may span several lines.
struct Instruction {
    words: Vec<String>,
    place: Range<usize>,
}

impl<'t> Dockerfile<'t> {
    /// Reads a Dockerfile that is built with the arguments `given`.
    pub fn read(text: &'t str, given: &BTreeMap<String, String>) -> Dockerfile<'t> {
        let (mut stages, mut arguments) = (Vec::<Stage>::new(), Arguments::new());
        let mut names = BTreeSet::new();
        for instruction in instructions(text) {
            let keyword = instruction.words.first().map(|word| word.to_ascii_uppercase());
            match (keyword.as_deref(), stages.last_mut()) {
                (Some("FROM"), _) => {
                    let Some(stage) = Stage::new(instruction, &arguments, &names) else { continue };
                    names.extend(stage.name.clone());
                    stages.push(stage);
                }
                (Some("ARG"), None) => declare(&instruction.words[1..], given, &mut arguments),
                (Some("COPY" | "RUN"), Some(stage)) => {
                    stage.sources.extend(FileSource::all(text, &instruction, &arguments));
                }
                _ => {}
            }
        }
        Dockerfile { text, stages, names }
    }

    /// The base images that the stage `target`, or else the last one, needs. An error is an image
    /// as it is written, whose variables only the builder knows.
    pub fn bases(&self, target: Option<&str>) -> Vec<Result<&str, &str>> {
        let mut needed: BTreeSet<String> = target.map(str::to_lowercase).into_iter().collect();
        let mut bases = Vec::new();
        for (number, stage) in self.stages.iter().enumerate().rev() {
            let is_needed = target.is_none() && number + 1 == self.stages.len()
                || needed.contains(&number.to_string())
                || stage.name.as_ref().is_some_and(|name| needed.contains(name));
            if !is_needed {
                continue;
            }
            for source in &stage.sources {
                match source.name.as_deref() {
                    Some(name) if self.is_image(name) => bases.push(Ok(name)),
                    Some(name) => drop(needed.insert(name.to_lowercase())),
                    None => bases.push(Err(source.written.as_str())),
                }
            }
            match stage.parent.as_deref() {
                Some(parent) if stage.is_parent_a_stage => {
                    needed.insert(parent.to_lowercase());
                }
                Some("scratch") => {}
                Some(image) => bases.push(Ok(image)),
                None => bases.push(Err(stage.from.words[stage.image_at].as_str())),
            }
        }
        bases
    }

    /// The text with some base images replaced by `others`.
    pub fn with_bases(&self, others: &BTreeMap<String, String>) -> String {
        let mut text = self.text.to_owned();
        for stage in self.stages.iter().rev() {
            for FileSource { name, place, .. } in stage.sources.iter().rev() {
                let other = name
                    .as_ref()
                    .filter(|name| self.is_image(name))
                    .and_then(|name| others.get(name));
                if let (Some(place), Some(other)) = (place, other) {
                    text.replace_range(place.clone(), other);
                }
            }
            let Some(other) = stage
                .parent
                .as_ref()
                .filter(|_| !stage.is_parent_a_stage)
                .and_then(|image| others.get(image))
            else {
                continue;
            };
            let mut words = stage.from.words.clone();
            words[stage.image_at].clone_from(other);
            text.replace_range(stage.from.place.clone(), &(words.join(" ") + "\n"));
        }
        text
    }

    fn is_image(&self, source: &str) -> bool {
        source != "scratch"
            && source.parse::<usize>().is_err()
            && !self.names.contains(&source.to_lowercase())
    }
}

impl FileSource {
    /// Reads the flags of a `COPY` or `RUN` in a `text`.
    fn all(text: &str, instruction: &Instruction, arguments: &Arguments) -> Vec<FileSource> {
        let (mut all, mut rest) = (Vec::new(), instruction.place.clone());
        let flags = instruction.words[1..].iter().take_while(|it| it.starts_with("--"));
        for (_, value) in
            flags.flat_map(|flag| flag.split(',')).filter_map(|it| it.split_once("from="))
        {
            let end = text[rest.clone()]
                .find(&format!("from={value}"))
                .map(|at| rest.start + at + "from=".len() + value.len());
            rest.start = end.unwrap_or(rest.end);
            let written = value.trim_matches(['"', '\'']).to_owned();
            let start = end.map(|end| end - value.trim_start_matches(['"', '\'']).len());
            let name = expand(value, arguments).filter(|name| !name.is_empty());
            all.push(FileSource {
                name,
                place: start.map(|start| start..start + written.len()),
                written,
            });
        }
        all
    }
}

impl Stage {
    /// Reads `FROM [--flag]… IMAGE [AS NAME]`.
    fn new(
        from: Instruction,
        arguments: &Arguments,
        earlier_stages: &BTreeSet<String>,
    ) -> Option<Stage> {
        let image_at = (1..from.words.len()).find(|at| !from.words[*at].starts_with("--"))?;
        let parent = expand(&from.words[image_at], arguments).filter(|image| !image.is_empty());
        let is_parent_a_stage =
            parent.as_ref().is_some_and(|it| earlier_stages.contains(&it.to_lowercase()));
        let name = from.words.get(image_at + 2).map(|name| name.to_lowercase());
        Some(Stage { from, image_at, parent, is_parent_a_stage, name, sources: Vec::new() })
    }
}

/// Splits a Dockerfile into instructions, without comments and here-documents.
fn instructions(text: &str) -> Vec<Instruction> {
    let escape = escape_character(text);
    let (mut all, mut joined, mut open_documents) = (Vec::new(), String::new(), Vec::new());
    let (mut start, mut end) = (0, 0);
    let lines: BTreeSet<&str> = text.lines().map(str::trim).collect();
    for whole in text.split_inclusive('\n') {
        start = if joined.is_empty() { end } else { start };
        end += whole.len();
        let line = whole.trim_end();
        if let Some(mark) = open_documents.last() {
            if line.trim_start() == mark {
                open_documents.pop();
            }
            continue;
        }
        if line.is_empty() || line.trim_start().starts_with('#') {
            continue;
        }
        joined += line.strip_suffix(escape).unwrap_or(line);
        if !line.ends_with(escape) {
            let words: Vec<String> = joined.split_whitespace().map(str::to_owned).collect();
            open_documents =
                (0..words.len()).rev().filter_map(|at| document_mark(&words[at..])).collect();
            // Without its end it is none, as in `$((1 << bits))`.
            open_documents.retain(|mark| lines.contains(mark.as_str()));
            all.push(Instruction { words, place: start..end });
            joined.clear();
        }
    }
    all
}

/// The character that continues a line. A directive at the top can change it.
fn escape_character(text: &str) -> char {
    let lines = text.lines();
    let mut directives = lines.map_while(|line| line.strip_prefix('#')?.split_once('='));
    let is_changed = directives
        .any(|(name, value)| name.trim().eq_ignore_ascii_case("escape") && value.trim() == "`");
    if is_changed { '`' } else { '\\' }
}

/// The line that ends the here-document with which some words begin, as in `<<-"END"` and `<< END`.
fn document_mark(words: &[String]) -> Option<String> {
    let rest = words
        .first()?
        .trim_start_matches(|c: char| c.is_ascii_digit())
        .strip_prefix("<<")?
        .trim_start_matches('-');
    let mark = if rest.is_empty() { words.get(1)? } else { rest };
    Some(mark.replace(['"', '\'', '\\'], "")).filter(|mark| !mark.is_empty() && !mark.contains('<'))
}

/// Adds the arguments of an `ARG` before the first stage.
fn declare(words: &[String], given: &BTreeMap<String, String>, arguments: &mut Arguments) {
    for word in words {
        let (name, default) = word.split_once('=').unwrap_or((word, ""));
        let value = match given.get(name) {
            Some(value) => Some(value.clone()),
            None if word.contains('=') => expand(default, arguments),
            None => continue,
        };
        arguments.insert(name.to_owned(), value);
    }
}

/// Removes quotes, and replaces `$NAME`, `${NAME}`, `${NAME:-WORD}` and `${NAME:+WORD}`. Returns
/// `None` for any other form, and for a variable without a known value.
fn expand(word: &str, arguments: &Arguments) -> Option<String> {
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let word = word.replace(['"', '\''], "");
    let (mut done, mut rest) = (String::new(), word.as_str());
    while let Some((before, after)) = rest.split_once('$') {
        let inner;
        (inner, rest) = match after.strip_prefix('{') {
            Some(braced) => braced.split_once('}')?,
            None => after.split_at(after.find(|c| !is_in_name(c)).unwrap_or(after.len())),
        };
        let (name, form) = inner.split_at(inner.find(|c| !is_in_name(c)).unwrap_or(inner.len()));
        // The builder sets TARGETARCH, BUILDPLATFORM and their like.
        let is_predefined = name.starts_with("TARGET") || name.starts_with("BUILD");
        let value = match arguments.get(name) {
            Some(value) => value.as_deref()?,
            None if is_predefined => return None,
            None => "",
        };
        done += before;
        done += match (form.strip_prefix(":-"), form.strip_prefix(":+")) {
            _ if form.contains('$') => return None,
            (Some(default), _) if value.is_empty() => default,
            (_, Some(other)) if !value.is_empty() => other,
            (None, None) if !form.is_empty() => return None,
            _ => value,
        };
        if done.len() > VALUE_BYTES_MAX {
            return None;
        }
    }
    Some(done + rest)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::Dockerfile;

    #[test]
    fn the_base_images_of_a_target_are_found() {
        let given = BTreeMap::from([("V".to_owned(), "9".to_owned())]);
        let stages = "FROM go AS Build\nFROM node as dev\nFROM tools\nFROM build AS test\n\
                      FROM alpine\nCOPY --from=BUILD /a /a\nRUN --mount=type=bind,from=2,target=/t x";
        for (text, target, expected) in [
            ("FROM alpine:3", "", "alpine:3"),
            ("from alpine\r\nRUN x\r\n", "", "alpine"),
            (
                "# FROM old\n\n  FROM --platform=$BUILDPLATFORM \\\n# why\n  alpine AS a",
                "",
                "alpine",
            ),
            (
                "# escape=`\nFROM `\n alpine\nRUN dir c:\\\nFROM b\nCOPY --from=0 a a",
                "",
                "b alpine",
            ),
            ("FROM scratch", "", ""),
            (
                "ARG V=1 R\nARG I=\"py:${V}-slim\"\nFROM ${R:-docker.io}/$I",
                "",
                "docker.io/py:9-slim",
            ),
            ("ARG R=r\nFROM ${R:+mirror/}a${NONE:+x}:1$NONE", "", "mirror/a:1"),
            ("FROM a:$V", "", "a:"),
            ("FROM a\nARG V\nFROM b:1$V", "", "b:1"),
            ("ARG TARGETARCH\nFROM base-$TARGETARCH", "", "?base-$TARGETARCH"),
            ("ARG V\nFROM a:${V%.*}", "", "?a:${V%.*}"),
            ("FROM $UNSET", "", "?$UNSET"),
            ("FROM py\nRUN python <<-'END'\n\tfrom os import path\n\tEND\nRUN x", "", "py"),
            ("FROM a\nRUN echo $((1 <<2))\nFROM b", "", "b"),
            ("FROM alpine AS alpine\nFROM alpine", "", "alpine"),
            (stages, "", "alpine tools go"),
            (stages, "dev", "node"),
            (stages, "TEST", "go"),
            ("FROM\nRUN x", "", ""),
        ] {
            let file = Dockerfile::read(text, &given);
            let found = file.bases(Some(target).filter(|name| !name.is_empty())).into_iter();
            let found = found.map(|base| base.map_or_else(|it| format!("?{it}"), str::to_owned));
            assert_eq!(found.collect::<Vec<_>>().join(" "), expected, "{text}");
        }
    }

    #[test]
    fn a_base_image_is_replaced_and_a_stage_of_its_name_is_not() {
        let text = "ARG B=base\nFROM \\\n $B AS base\nRUN a\nFROM base\nFROM other";
        let others = BTreeMap::from([("base".to_owned(), "private".to_owned())]);
        assert_eq!(
            Dockerfile::read(text, &BTreeMap::new()).with_bases(&others),
            "ARG B=base\nFROM private AS base\nRUN a\nFROM base\nFROM other"
        );
    }

    #[test]
    fn sources_of_files_are_bases_unless_they_are_stages() {
        let text = "FROM a AS One\nFROM b\nCOPY --from=one x y\nCOPY --from=0 x y\nCOPY --from=\"assets:V1\" x y\n\
             RUN --mount=type=bind,from=tools,dst=/t \\\n --mount=\"dst=/a,from=assets:V1\" make\n";
        let file = Dockerfile::read(text, &BTreeMap::new());
        assert_eq!(file.bases(None), ["assets:V1", "tools", "assets:V1", "b", "a"].map(Ok));
        let others =
            [("assets:V1", "own"), ("one", "wrong")].map(|(a, b)| (a.to_owned(), b.to_owned()));
        assert_eq!(file.with_bases(&others.into()), text.replace("assets:V1", "own"));
    }

    #[test]
    fn a_here_document_may_have_a_blank_and_needs_an_end() {
        for opening in ["<< EOF", "<<- 'EOF'", "3<<EOF", "<<\\EOF"] {
            let text = format!(
                "FROM a\nRUN python {opening}\nfrom os import path\nEOF\nRUN echo $((1 << n ))\nCOPY --from=b x y\n"
            );
            assert_eq!(
                Dockerfile::read(&text, &BTreeMap::new()).bases(None),
                ["b", "a"].map(Ok),
                "{opening}"
            );
        }
    }
}
