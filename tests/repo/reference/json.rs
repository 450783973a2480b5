//! The page of JSON keys, from the structs that are written out. Those are private, so their source is read.

use std::collections::{BTreeMap, VecDeque};

use super::source::{Item, items_of, table};
use crate::docs::{markdown, read, root};
use crate::tidy::sources;

/// The documents, each with the file and the name of its struct. One with a key is an entry of that list.
const DOCUMENTS: &[(&str, &str, &str)] = &[
    ("sync and plan", "cli/printing/render.rs", "Document"),
    ("status", "status/host.rs", "Document"),
    ("wait", "cli/wait.rs", "Document"),
    ("history", "cli/history.rs", "Document"),
    ("why", "cli/why.rs", "Document"),
    ("outdated", "cli/outdated.rs", "Document"),
    ("test-notice", "cli/test_notice.rs", "Document"),
    ("doctor", "cli/doctor.rs", "Document"),
    ("validate", "cli/validate.rs", "ComposeReport"),
    ("access list", "cli/access.rs", "Document"),
    ("accept: services", "cli/accept.rs", "AcceptedPart"),
    ("approve: services", "cli/approve.rs", "ApprovedPart"),
    ("GET /summary", "status/summary.rs", "Summary"),
    ("discard: services", "cli/discard.rs", "Discarded"),
    ("pause: services", "cli/pause.rs", "Paused"),
    ("resume: services", "cli/resume.rs", "Resumed"),
    ("unlock: services", "cli/unlock.rs", "Unlocked"),
    ("push: hosts", "cli/push/results.rs", "Row"),
    ("fleet status: hosts", "cli/fleet/status.rs", "HostPart"),
    ("events", "core/events/line.rs", "EventLine"),
];

const INTRODUCTION: &str = "# Keys of the JSON output

Each table is one object in the output of a command with `--json`, or in the stream of events. A key that is
*optional* is left out if it would be empty. A command that cannot begin may print only `errors`.
[The reference](../reference.md#the-json-document) has examples.
";

/// The file and the name of a struct.
type Struct = (String, String);

/// The structs that can be written out, each with true if other files can name it.
struct Structs(BTreeMap<Struct, bool>);

impl Structs {
    fn read() -> Structs {
        let mut all = BTreeMap::new();
        for (path, text) in sources("src") {
            let file = path.strip_prefix(root().join("src")).expect("in src").display().to_string();
            for head in
                text.split("\n#[derive(").skip(1).filter_map(|it| it.split(['{', ';']).next())
            {
                if let Some((before, name)) = head.split_once("struct ")
                    && before.contains("Serialize")
                    && !name.contains('(')
                {
                    let name = name.split(['<', ' ']).next().unwrap_or(name);
                    all.insert((file.clone(), name.to_owned()), before.contains("\npub"));
                }
            }
        }
        Structs(all)
    }

    /// The struct that the type of a field in `file` names, if it names one.
    fn named(&self, file: &str, rust: &str) -> Option<Struct> {
        let is_named =
            |name: &str| rust.split(|it: char| !it.is_alphanumeric()).any(|it| it == name);
        let named = self.0.iter().filter(|((_, name), _)| is_named(name));
        let own = named.clone().find(|((other, _), _)| other == file);
        let public = Vec::from_iter(named.filter(|(_, is_public)| **is_public));
        assert!(own.is_some() || public.len() < 2, "{rust} in {file} may be any of {public:?}");
        own.or(public.first().copied()).map(|(found, _)| found.clone())
    }
}

/// The tables so far, and the objects that still need one.
struct Page {
    structs: Structs,
    headings: BTreeMap<Struct, String>,
    open: VecDeque<Struct>,
}

pub fn page() -> String {
    let mut page =
        Page { structs: Structs::read(), headings: BTreeMap::new(), open: VecDeque::new() };
    let mut text = INTRODUCTION.to_owned();
    for &(title, file, name) in DOCUMENTS {
        page.link((file.to_owned(), name.to_owned()), title.to_owned());
        while let Some(object) = page.open.pop_front() {
            let heading = page.headings[&object].clone();
            let rows = table(&["key", "type", "meaning"], page.rows(&object, &heading));
            text +=
                &format!("\n{} {heading}\n\n{rows}", if heading == title { "##" } else { "###" });
        }
    }
    text
}

impl Page {
    /// Links to the table of an object, which gets this heading if it has none yet.
    fn link(&mut self, object: Struct, heading: String) -> String {
        let heading = self.headings.entry(object.clone()).or_insert_with(|| {
            self.open.push_back(object);
            heading
        });
        format!("[object](#{})", markdown::anchor(&format!("# {heading}")))
    }

    fn rows(&mut self, (file, name): &Struct, heading: &str) -> Vec<Vec<String>> {
        let mut rows = Vec::new();
        let fields = items_of(file, &format!("struct {name}")).expect(name);
        for field in fields.iter().filter(|it| !it.attributes.contains("skip)")) {
            let (key, rust) = key_and_type(field);
            let kind = match self.structs.named(file, rust) {
                Some(inner) if field.attributes.contains("flatten") => {
                    rows.extend(self.rows(&inner, heading));
                    continue;
                }
                Some(inner) if heading.contains(':') => {
                    self.link(inner, format!("{heading}.{key}"))
                }
                Some(inner) => self.link(inner, format!("{heading}: {key}")),
                None => plain_type(rust).to_owned(),
            };
            let list = "list of ".repeat(rust.matches("Vec<").count() + rust.matches('[').count());
            let absence = match field.attributes.contains("skip_serializing_if") {
                true => ", optional",
                false if rust.starts_with("Option<") || rust.contains("Value") => " or null",
                false => "",
            };
            rows.push(vec![format!("`{key}`"), format!("{list}{kind}{absence}"), field.meaning()]);
        }
        rows
    }
}

fn key_and_type(field: &Item) -> (&str, &str) {
    let (name, rust) = field.code.split_once(": ").expect("a field on one line");
    let renamed =
        field.attributes.split_once("rename = \"").and_then(|(_, it)| it.split('"').next());
    (renamed.or(name.rsplit(' ').next()).unwrap_or(name), rust)
}

fn plain_type(rust: &str) -> &'static str {
    let kind = rust.split(|it: char| !it.is_alphanumeric()).find_map(|word| match word {
        "bool" => Some("boolean"),
        "u8" | "u16" | "u32" | "u64" | "usize" | "i32" | "i64" | "f64" => Some("number"),
        "DateTime" => Some("time"),
        "Value" | "BTreeMap" => Some("object"),
        _ => None,
    });
    kind.unwrap_or("text")
}

#[test]
fn the_examples_have_only_keys_that_exist() {
    let page = page();
    let examples = read("docs/reference.md") + &read("docs/reference/examples.md");
    let blocks = markdown::blocks(&examples).into_iter().filter(|it| it.language == "json");
    let code = String::from_iter(blocks.map(|block| block.code));
    let keys = Vec::from_iter(code.split("\": ").filter_map(|before| before.rsplit('"').next()));
    assert!(keys.len() > 200, "only {keys:?} were found");
    for key in &keys[..keys.len() - 1] {
        assert!(page.contains(&format!("\n| `{key}` |")), "no document has the key {key}");
    }
}
