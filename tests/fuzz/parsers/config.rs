//! Fuzz targets for renew.json, which may lie in a repository where anyone who can push writes it.

use std::path::{Component, Path};
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::{Map, Value as Json};
use ureq::http::Uri;

use crate::{Parser, seen, text};
use renew_base::text::dotenv;
use renew_core::config::json::{self, Node, Value};
use renew_core::config::last_good::likely_state_dirs;
use renew_core::config::value::choice::FilesAction;
use renew_core::config::value::folder_pattern::FolderPattern;
use renew_core::config::value::glob::HostGlob;
use renew_core::config::value::url::HttpUrl;
use renew_core::config::value::{duration, git, name, path, size, window};
use renew_core::config::{Diagnostic, Loaded, parse};
use renew_core::decide::timing::schedule::Schedule;

pub(crate) const PARSERS: &[Parser] = &[
    Parser {
        name: "renew-json",
        sources: &[
            "core/config/comments.rs",
            "core/config/folders.rs",
            "core/config/last_good.rs",
            "core/config/mod.rs",
            "core/config/read.rs",
            "core/config/sections/schedule.rs",
            "core/config/sections/service.rs",
            "core/config/json.rs",
        ],
        words: &[
            "\"defaults\"",
            "\"services\"",
            "\"per_service\"",
            "\"x-a\"",
            "\"requires\"",
            "// a",
            "/*",
            "*/",
            ",]",
            "null",
        ],
        pace_us: 30,
        read: renew_json,
    },
    Parser {
        name: "setting",
        sources: &[
            "core/config/checks/disk.rs",
            "core/config/checks/risks.rs",
            "core/config/value/choice.rs",
            "core/config/value/duration.rs",
            "core/config/value/folder_pattern.rs",
            "core/config/value/glob.rs",
            "core/config/value/name.rs",
            "core/config/value/number.rs",
            "core/config/value/size.rs",
            "core/config/value/url.rs",
            "core/config/value/window.rs",
            "core/decide/duration.rs",
            "core/decide/timing/window.rs",
        ],
        words: &[
            "https://", "1h30m", "µs", "GiB", "Mon-Fri", "24:00", ".lock", "@{", "ext::", "${A-",
        ],
        pace_us: 5,
        read: setting,
    },
    Parser {
        name: "schedule",
        sources: &[
            "core/decide/timing/schedule/every.rs",
            "core/decide/timing/schedule/field.rs",
            "core/decide/timing/schedule/mod.rs",
            "core/decide/timing/schedule/vixie.rs",
        ],
        words: &["*/", "@every ", "@daily", "L", "sun", "dec", "29 2", "1-7/2"],
        pace_us: 5,
        read: schedule,
    },
];

/// Where a configuration is said to be.
const FILE: &str = "/srv/shop/renew.json";

/// Whether a path stays in the folder that it is taken from.
fn is_below(path: &Path) -> bool {
    path.components().all(|part| matches!(part, Component::Normal(_)))
}

/// Every value is where it is said to be, every complaint names a place of the text, and nothing
/// that is deployed lies outside of the repository.
fn renew_json(input: &[u8]) -> Option<u64> {
    let source = text(input.strip_prefix(b"\xef\xbb\xbf").unwrap_or(input));
    if let Ok(root) = json::parse(&source) {
        check_places(&root, &source);
        if let Ok(whole) = serde_json::from_str::<Json>(&source) {
            assert_eq!(as_json(&root), whole, "it is the same with and without places");
        }
    }
    for dir in likely_state_dirs(input, Path::new(FILE)) {
        assert!(dir.is_absolute(), "{dir:?}");
    }
    let widths: Vec<usize> = source.split('\n').map(|line| line.chars().count()).collect();
    let is_placed = |line: usize, column: usize| {
        let width = line.checked_sub(1).and_then(|line| widths.get(line));
        width.is_some_and(|width| (1..=width + 1).contains(&column))
    };
    let all_placed = |all: &[Diagnostic]| all.iter().all(|one| is_placed(one.line, one.column));
    let loaded = match parse(input, Path::new(FILE)) {
        Ok(loaded) => loaded,
        Err(errors) => {
            assert!(!errors.is_empty() && all_placed(&errors), "{errors:?}");
            return None;
        }
    };
    let Loaded { config, text, warnings, places } = &loaded;
    assert!(all_placed(warnings) && places.iter().all(|one| is_placed(one.line, one.column)));
    for service in &config.services {
        let scripts = service.pre_script.iter().chain(&service.clean_script);
        let in_tree = service.stacks_in(&|path| path.ends_with("compose.yml"));
        for file in service.stacks.iter().chain(&in_tree).flatten().chain(scripts) {
            assert!(is_below(file), "{file:?} leaves the repository");
        }
        assert!(is_below(Path::new(service.name.as_str())), "{} is a file name", service.name);
    }
    let again = parse(text.as_bytes(), Path::new(FILE)).expect("what is kept of it loads");
    let kept = seen(config);
    assert_eq!(seen(&again.config), kept, "and is the same");
    kept
}

/// Whether all begins where the tree says.
fn check_places(node: &Node, source: &str) {
    let first = source[node.offset..].chars().next();
    let fits = match &node.value {
        Value::Null => first == Some('n'),
        Value::Bool(true) => first == Some('t'),
        Value::Bool(false) => first == Some('f'),
        Value::Number(number) => source[node.offset..].starts_with(number),
        Value::Text(_) => first == Some('"'),
        Value::List(_) => first == Some('['),
        Value::Object(_) => first == Some('{'),
    };
    assert!(fits, "{node:?} does not begin at {}", node.offset);
    for member in node.members() {
        assert!(source[member.offset..].starts_with('"'), "a key begins at {}", member.offset);
        check_places(&member.node, source);
    }
    node.items().iter().for_each(|item| check_places(item, source));
}

fn as_json(node: &Node) -> Json {
    match &node.value {
        Value::Null => Json::Null,
        Value::Bool(flag) => Json::Bool(*flag),
        Value::Number(number) => serde_json::from_str(number).expect("a number"),
        Value::Text(text) => Json::String(text.to_string()),
        Value::List(items) => Json::Array(items.iter().map(as_json).collect()),
        Value::Object(members) => {
            let each = members.iter().map(|one| (one.key.to_string(), as_json(&one.node)));
            Json::Object(each.collect::<Map<_, _>>())
        }
    }
}

/// One text, read as each kind of value that a configuration has.
fn setting(input: &[u8]) -> Option<u64> {
    assert!(
        renew_core::config::checks::outline::Outline::of(&text(input))
            .mounts
            .iter()
            .all(|path| path.starts_with(['.', '/']))
    );
    let text = text(input);
    let duration = duration::parse(&text).ok();
    if let Some(read) = duration {
        let millis = Duration::from_millis(u64::try_from(read.as_millis()).unwrap());
        assert_eq!(duration::parse(&duration::show(read)), Ok(millis), "as it is shown");
    }
    let size = size::parse(&text).ok();
    assert!(size.is_none_or(|size| size::parse(&size.to_string()) == Ok(size)));
    let url = HttpUrl::parse(&text).ok();
    if let Some(url) = &url {
        assert!(!format!("{url:?}").contains('@'), "{url:?} tells who we are");
        let uri: Option<Uri> = text.parse().ok();
        let host = uri.as_ref().and_then(Uri::host).map(str::to_ascii_lowercase);
        let host = host.as_deref().map(|host| host.trim_start_matches('[').trim_end_matches(']'));
        assert!(host.is_none_or(|host| host == url.host()), "{text} is read in two ways");
    }
    let file = path::in_repository(&text).ok();
    assert!(file.as_deref().is_none_or(is_below), "{file:?} leaves the repository");
    let on_host = path::on_host(Path::new("/srv/shop"), &text).ok();
    let is_normal = |path: &Path| path.has_root() && is_below(path.strip_prefix("/").unwrap());
    assert!(on_host.as_deref().is_none_or(is_normal), "{on_host:?} is not normal");
    let glob = HostGlob::parse(&text).ok();
    assert!(glob.as_ref().is_none_or(|glob| glob.matches(&text)), "a pattern matches itself");
    let folders = FolderPattern::parse(&text).ok();
    assert!(folders.is_none_or(|it| !it.selects("a/b", std::slice::from_ref(&it), "host")));
    let names = [
        name::ServiceName::parse(&text).map(|name| name.to_string()),
        name::compose_service(&text),
        name::compose_project(&text),
        name::profile(&text),
        git::repository_url(&text),
        git::branch(&text),
        git::remote(&text),
    ];
    let names = names.map(Result::ok);
    for name in names.iter().skip(4).flatten() {
        assert!(!name.starts_with('-'), "git takes {name} for an option");
    }
    let endpoint = HttpUrl::parse_endpoint(&text).ok();
    assert!(url.is_none() || endpoint == url, "{text} is another address as an endpoint");
    let others = (window::parse(&text).ok(), FilesAction::parse(&text).ok());
    let whole = dotenv::expanded(&text, &|name| dotenv::value_of(&text, name));
    assert!(whole.len() <= 2 * text.len() + 2_000, "a name stays bearable");
    let items = dotenv::compose_files(&format!("COMPOSE_FILE={text}"));
    assert!(!items.contains(&String::new()), "an empty name would be the folder itself");
    let found = (duration, size, url, file, on_host, glob, names, others);
    match &found {
        (None, None, None, None, None, None, names, (None, None))
            if names.iter().all(Option::is_none) =>
        {
            None
        }
        found => seen(&(found, whole)),
    }
}

/// A schedule that is accepted has a next time, and one that is not says where it is wrong.
fn schedule(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let read = match Schedule::parse(&text) {
        Ok(read) => read,
        Err(error) => {
            assert!(text.is_char_boundary(error.offset), "{error:?} names a place of {text:?}");
            return None;
        }
    };
    assert_eq!(Schedule::parse(read.as_str()).as_ref(), Ok(&read));
    let start: DateTime<Utc> = "2027-02-28T23:59:30Z".parse().unwrap();
    let first = read.next_after(start, &Utc, start).expect("it has a next time");
    assert!(first > start, "{read}: {first}");
    let second = read.next_after(first, &Utc, start);
    assert!(second.is_none_or(|second| second > first), "{read}: {second:?}");
    seen(&(read, first, second))
}
