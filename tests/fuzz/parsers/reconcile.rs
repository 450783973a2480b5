//! Fuzz targets for compose files, models and links, all of which anybody with push access
//! controls. Used by `tests/fuzz`. Never runs compose.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::{Parser, seen, text};
use renew_base::problem::foreign::compose as foreign;
use renew_base::sys::disk::path::PATH_BYTES_MAX;
use renew_base::text::dotenv::assignments;
use renew_clients::git::objects::names::is_plain;
use renew_core::decide::plan::{Policy, ServiceKey};
use renew_core::decide::sites::Site;
use renew_core::decide::snapshots::databases;
use renew_core::decide::waves::waves;
use renew_core::state::StateDir;
use renew_reconcile::snapshots::places::targets_of;
use renew_stacks::model::network::addresses::fixes_an_address;
use renew_stacks::model::network::ports::published;
use renew_stacks::model::network::restrictions::{self, Texts};
use renew_stacks::model::network::sites::named_by;
use renew_stacks::model::storage::mounts;
use renew_stacks::model::storage::private_paths::refuse_private;
use renew_stacks::model::variables::{for_compose, hidden};
use renew_stacks::model::views::ServiceView;
use renew_stacks::model::{Model, difference, parse};
use renew_stacks::resolve::export::links::Links;
use renew_stacks::resolve::export::needed;
use renew_stacks::resolve::export::selection::Selection;
use renew_stacks::resolve::inputs::referenced_files::{Variables, mounted, named_files};
use renew_stacks::resolve::profiles;
use renew_stacks::resolve::unset_variables::unset_variables;

pub(crate) const PARSERS: &[Parser] = &[
    Parser {
        name: "compose-model",
        sources: &["stacks/model.rs", "stacks/model/parse.rs", "stacks/model/variables.rs"],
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
        name: "site",
        sources: &[
            "core/decide/sites.rs",
            "stacks/model/network/traefik.rs",
            "stacks/model/network/sites.rs",
        ],
        words: &[
            "Host(`",
            "PathPrefix(`",
            "`)",
            " && ",
            " || ",
            "!(",
            "https://",
            ":443",
            "\r\n",
            "@",
        ],
        pace_us: 60,
        read: site,
    },
    Parser {
        name: "proxy-file",
        sources: &["reconcile/run/sites/proxy_files.rs", "stacks/model/network/restrictions.rs"],
        words: &[
            "middlewares:",
            "chain:",
            "ipAllowList:",
            "import ",
            "@office ",
            "\n  ",
            "- ",
            " #",
        ],
        pace_us: 600,
        read: proxy_file,
    },
    Parser {
        name: "database-variable",
        sources: &["core/decide/snapshots/databases.rs"],
        words: &["postgres://", "host=", "@tcp(", ":5432", "[::1]", "%2F"],
        pace_us: 60,
        read: database_variable,
    },
    Parser {
        name: "compose-file",
        sources: &[
            "stacks/resolve/inputs/referenced_files.rs",
            "stacks/resolve/profiles.rs",
            "stacks/resolve/unset_variables.rs",
            "stacks/resolve/export/selection.rs",
            "stacks/resolve/export/needed.rs",
            "reconcile/snapshots/places.rs",
        ],
        words: &[
            "env_file: ",
            "include: [",
            "- path: ",
            "${A:-",
            "${A:+",
            "A=",
            "$A,",
            "$A/:/data:ro",
            "The \"A\" variable",
        ],
        pace_us: 15,
        read: compose_file,
    },
    Parser {
        name: "links",
        sources: &["stacks/resolve/export/links.rs"],
        words: &[" -> ", " -> ../", " -> /srv/shop/", ".git", "a/b"],
        pace_us: 20,
        read: links,
    },
];

/// Reads a model and each of its services. Checks that no path for git leaves the tree, and that
/// the waves cover all services.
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
    let mut services = Vec::new();
    for (name, service) in model.services() {
        let desired = model.desired(name, service, Policy::default(), &BTreeMap::new(), top);
        let ports: Vec<u16> = published(service).collect();
        let networks = (model.networks_of(name), model.external_networks(service));
        let has_fixed_address = fixes_an_address(model, name);
        services.push((desired, ports, networks, has_fixed_address, model.longest_stop(&[name])));
    }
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

/// Reads the input as a compose file, as its env file, and as the warnings of compose.
fn compose_file(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let variables: Variables = assignments(&text).into_iter().map(|a| (a.key, a.value)).collect();
    let here = Path::new("/srv/shop");
    let files = named_files(&text, &[here], &variables);
    assert!(files.iter().all(|path| path.is_absolute()), "{files:?}");
    let mut selection = Selection::default();
    selection.add_names(&text);
    let included_lines: Vec<bool> = text.lines().map(|line| selection.includes(line)).collect();
    let env_files = [(PathBuf::from("/srv/shop/.env"), text.to_string())];
    let unset = unset_variables(&text, &env_files);
    let end = foreign::last_word(&text);
    assert!(!foreign::mentions(&text, end) || text.contains(end), "{end:?}");
    assert!(foreign::line_number(&text).is_none_or(|it| text.contains(&it.to_string())));
    let redirected = needed::replace_path(&text, "/etc/", "/copy/etc/");
    assert_eq!(needed::replace_path(&redirected, "/etc/", "/copy/etc/"), redirected);
    let shows_all = profiles::shows_all(input);
    let targets: Vec<&Path> = targets_of("$A", &text).collect();
    if files.is_empty() { None } else { seen(&(files, included_lines, unset, shows_all, targets)) }
}

/// Reads lines of `PATH -> TARGET`. Checks that a path reported as inside the tree is inside and
/// passes through no link.
fn links(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let [top, copy, space] = ["/srv/shop", "/copy", "/space"].map(Path::new);
    let mut links = Links::new(top, copy, space);
    let mut paths = Vec::new();
    for (path, target) in text.lines().filter_map(|line| line.split_once(" -> ")) {
        if path.is_empty() || !is_plain(Path::new(path)) {
            continue;
        }
        paths.push(path);
        if path.len().max(target.len()) < PATH_BYTES_MAX {
            links.add(path, Path::new(target));
        }
    }
    let known: BTreeSet<PathBuf> = links.all().map(Path::to_path_buf).collect();
    let mut found = Vec::new();
    for path in paths {
        let real = links.inside(Path::new(path));
        if let Ok(real) = &real {
            assert!(is_plain(real) && !real.starts_with(".git"), "{path} leads to {real:?}");
            let mut above =
                real.ancestors().filter(|above| above.as_os_str().len() < PATH_BYTES_MAX);
            let link = above.find(|above| known.contains(*above));
            assert_eq!(link, None, "a link on the way of {path}");
        }
        found.push((real, links.trace(Path::new(path))));
    }
    if found.iter().any(|(real, _)| real.is_ok()) { seen(&found) } else { None }
}

fn database_variable(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let (name, value) = text.split_once('=')?;
    seen(&databases::hosts(name, value, |host| host == "db"))
}

/// The first half of the input is the old file of a proxy, and all of it the new one.
fn proxy_file(input: &[u8]) -> Option<u64> {
    let file = |bytes: &[u8]| Texts::from([("routes.yml".to_owned(), text(bytes).to_string())]);
    let (old, new) = (file(&input[..input.len() / 2]), file(input));
    assert!(!restrictions::are_added(&new, &new, &[]), "an unchanged file adds nothing");
    seen(&restrictions::are_added(&old, &new, &[]).then_some("restricted")?)
}

/// Whatever a label or a list says, the request for a site has one line and no login.
fn site(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let labels = serde_json::json!({ "traefik.http.routers.a.rule": text, "caddy": text, "caddy.route": text });
    let declared = serde_json::json!({ "labels": labels, "environment": { "VIRTUAL_HOST": text } });
    let mut sites = named_by(&ServiceKey::new("shop", "web"), ServiceView::new(&declared));
    sites.extend(Site::parse(&text));
    for url in sites.iter().flat_map(|site| site.origins().into_iter().map(|it| site.url(it))) {
        assert!(url.bytes().all(|byte| byte.is_ascii_graphic()), "{url:?}");
        assert!(!url.split('/').nth(2).unwrap_or_default().contains('@'), "{url:?}");
    }
    seen(&Some(Vec::from_iter(sites.iter().map(Site::to_string))).filter(|all| !all.is_empty())?)
}
