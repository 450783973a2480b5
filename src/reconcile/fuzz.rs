//! The readers of compose files, of compose's models and of links, for `tests/fuzz`: whoever can push wrote
//! them. Runs no compose.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::decide::plan::Policy;
use crate::decide::waves::waves;
use crate::docker::dotenv::assignments;
use crate::fuzz::{Parser, seen, text};
use crate::git::is_plain;
use crate::reconcile::model::addresses::fixes_an_address;
use crate::reconcile::model::ports::published;
use crate::reconcile::model::private_paths::refuse_private;
use crate::reconcile::model::variables::{for_compose, hidden};
use crate::reconcile::model::{Model, difference, mounts, parse};
use crate::reconcile::resolve::export::links::Links;
use crate::reconcile::resolve::export::selection::Wanted;
use crate::reconcile::resolve::profiles;
use crate::reconcile::resolve::referenced_files::{Variables, mounted, named_files};
use crate::reconcile::resolve::unset_variables::unset_variables;
use crate::state::StateDir;
use crate::sys::fs::PATH_BYTES_MAX;

pub(crate) const PARSERS: &[Parser] = &[
    Parser {
        name: "compose-model",
        sources: &[
            "reconcile/model.rs",
            "reconcile/model/parse.rs",
            "reconcile/model/variables.rs",
        ],
        words: &[
            "\"depends_on\"",
            "\"network_mode\"",
            "\"/srv/shop/\"",
            "/srv/shop/../",
            "container:",
        ],
        pace_us: 60,
        read: model,
    },
    Parser {
        name: "compose-file",
        sources: &[
            "reconcile/resolve/referenced_files.rs",
            "reconcile/resolve/profiles.rs",
            "reconcile/resolve/unset_variables.rs",
            "reconcile/resolve/export/selection.rs",
        ],
        words: &[
            "env_file: ",
            "include: [",
            "- path: ",
            "${A:-",
            "${A:+",
            "A=",
            "$A,",
            "The \"A\" variable",
        ],
        pace_us: 15,
        read: compose_file,
    },
    Parser {
        name: "links",
        sources: &["reconcile/resolve/export/links.rs"],
        words: &[" -> ", " -> ../", " -> /srv/shop/", ".git", "a/b"],
        pace_us: 20,
        read: links,
    },
];

/// What is read of a model as a whole and of each service. No path that git is asked for leaves the tree, and
/// who depends on whom comes in some order.
fn model(input: &[u8]) -> Option<u64> {
    let value = parse::read(input, str::to_owned).ok()?;
    let (model, top) = (Model::new(&value), Path::new("/srv/shop"));
    let all = model.all_mounted(top);
    for path in &all {
        assert!(!path.is_empty() && is_plain(Path::new(path)), "{path:?} leaves the tree");
    }
    let names: BTreeSet<String> = model.services().map(|(name, _)| name.clone()).collect();
    let order = waves(&names, &model.depends_on());
    assert_eq!(order.iter().map(BTreeSet::len).sum::<usize>(), names.len(), "each has its turn");
    let of_service = |(name, service): (&String, &Value)| {
        let desired = model.desired(name, service, Policy::default(), &BTreeMap::new(), top);
        let ports: Vec<u16> = published(service).collect();
        let networks = (model.networks_of(name), model.external("networks", service));
        (desired, ports, networks, fixes_an_address(model, name), model.longest_stop(&[name]))
    };
    let services: Vec<_> = model.services().map(of_service).collect();
    let (given, variables) = for_compose(&value);
    assert_eq!(variables.len(), hidden(&value).count(), "each value goes to compose by itself");
    let first: Vec<&str> = names.iter().take(2).map(String::as_str).collect();
    let whole = (
        (model.topology(), model.real_names(), model.profiles()),
        (model.narrowed_to(&first), model.below(&first), difference(&value, &given)),
        refuse_private(model, first.iter().copied(), &StateDir::at(Path::new("/srv/.renew"))),
        (mounted(&value), mounts::writable(model)),
    );
    seen(&(all, order, services, variables, whole))
}

/// A compose file that is its own env file, and what compose says of its variables.
fn compose_file(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let variables: Variables = assignments(&text).into_iter().map(|a| (a.key, a.value)).collect();
    let here = Path::new("/srv/shop");
    let files = named_files(&text, &[here], &variables);
    assert!(files.iter().all(|path| path.is_absolute()), "{files:?}");
    let mut wanted = Wanted::default();
    wanted.learn(&text);
    let meant: Vec<bool> = text.lines().map(|line| wanted.may_mean(line)).collect();
    let env_files = [(PathBuf::from("/srv/shop/.env"), text.to_string())];
    let unset = unset_variables(&text, &env_files);
    let shows_all = profiles::shows_all(input);
    if files.is_empty() { None } else { seen(&(files, meant, unset, shows_all)) }
}

/// Lines of `PATH -> TEXT`: a path that is said to stay in the tree does, and has no link on its way.
fn links(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let [top, copy, space] = ["/srv/shop", "/copy", "/space"].map(Path::new);
    let mut links = Links::between(top, copy, space);
    let lines = text.lines().filter_map(|line| line.split_once(" -> "));
    let is_path = |path: &str| !path.is_empty() && is_plain(Path::new(path));
    let lines: Vec<_> = lines.filter(|(path, _)| is_path(path)).collect();
    let there_may_be = |(path, said): &&(&str, &str)| path.len().max(said.len()) < PATH_BYTES_MAX;
    for (path, said) in lines.iter().filter(there_may_be) {
        links.add(path, Path::new(said));
    }
    let known: BTreeSet<PathBuf> = links.all().map(Path::to_path_buf).collect();
    let follow = |(path, _): &(&str, &str)| {
        let real = links.inside(Path::new(path));
        if let Ok(real) = &real {
            assert!(is_plain(real) && !real.starts_with(".git"), "{path} leads to {real:?}");
            let is_short = |above: &&Path| above.as_os_str().len() < PATH_BYTES_MAX;
            let mut above = real.ancestors().filter(is_short);
            let link = above.find(|above| known.contains(*above));
            assert_eq!(link, None, "a link on the way of {path}");
        }
        (real, links.behind(Path::new(path)))
    };
    let found: Vec<_> = lines.iter().map(follow).collect();
    if found.iter().any(|(real, _)| real.is_ok()) { seen(&found) } else { None }
}
