//! Lists the sites of a service, either as git has them or as they are deployed.
//!
//! The sites of a stack are those under `sites` in its `x-renew`. Without that list they are those
//! that its compose services name for a proxy, as in the labels of Traefik.

use std::collections::{BTreeMap, BTreeSet};

use renew_core::config::stack_settings::{Block, listed_sites};
use renew_core::decide::plan::{Lifetime, ServiceKey, StopTool};
use renew_core::decide::sites::Site;
use renew_core::state::Record;
use renew_stacks::model::network::sites::named_by;
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::Stack;

/// A site with the stack that names it.
#[derive(Debug, Clone)]
pub struct StackSite {
    pub site: Site,
    pub project: String,
    pub source: Source,
    /// The compose services that may serve it: those with the label, or all if it is listed.
    pub servers: BTreeSet<ServiceKey>,
}

/// The place that names a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// A label or a variable, from which the proxy learns each new address of the container.
    Label,
    /// The list in `x-renew`.
    List,
}

/// A compose service that has replicas.
struct Member<'a> {
    name: &'a String,
    definition: ServiceView<'a>,
    /// True if it may be a job that ends. An app without a restart policy looks the same.
    may_end: bool,
}

/// The sites of resolved `stacks`, whose `x-renew` is among the `blocks`.
pub fn of_stacks(stacks: &[Stack], blocks: &[Block]) -> Vec<StackSite> {
    let mut sites = Vec::new();
    for model in stacks.iter().map(Stack::model) {
        let members = model.services().filter(|(_, it)| it.replicas() > 0);
        let members = members.map(|(name, definition)| Member {
            name,
            definition,
            may_end: model.lifetime(name, definition) == Lifetime::OneShot,
        });
        sites.extend(of_project(model.project(), members.collect(), blocks));
    }
    sites
}

/// The sites of the release in a `record`, under the `x-renew` of its last run.
pub fn of_release(record: &Record) -> Vec<StackSite> {
    let mut sites = Vec::new();
    for (project, recorded) in &record.projects {
        let members = recorded.services.iter().filter(|(_, it)| it.replicas > 0);
        let members = members.map(|(name, it)| Member {
            name,
            definition: ServiceView::recorded(it),
            may_end: it.completed,
        });
        sites.extend(of_project(project, members.collect(), &record.settings.latest));
    }
    sites
}

/// The same by the names under which messages show them.
pub fn by_name(record: &Record) -> BTreeMap<String, StackSite> {
    of_release(record).into_iter().map(|named| (named.site.to_string(), named)).collect()
}

/// Returns true if a request could wake the stack of a site, or keep it awake.
pub fn is_under_sablier(record: &Record, named: &StackSite) -> bool {
    let mut members = record.services().filter(|(key, _)| key.project == named.project);
    members
        .any(|(_, it)| StopTool::of(&ServiceView::recorded(it).labels()) == Some(StopTool::Sablier))
}

/// Returns true if a person has stopped a part of the stack of a site.
pub fn is_stopped(record: &Record, named: &StackSite) -> bool {
    record.stops().iter().any(|stop| stop.key.project == named.project)
}

fn of_project(project: &str, mut members: Vec<Member<'_>>, blocks: &[Block]) -> Vec<StackSite> {
    // If a service has several stacks, a block tells its stack by the names of the compose services.
    let is_own = |block: &&Block| {
        block.only_for.as_ref().is_none_or(|own| members.iter().all(|it| own.contains(it.name)))
    };
    let listed = blocks.iter().filter(is_own).find_map(listed_sites);
    // A job that has ended is no stopped server, which would keep a listed site from being asked.
    if listed.is_some() && members.iter().any(|it| !it.may_end) {
        members.retain(|it| !it.may_end);
    }
    let source = if listed.is_some() { Source::List } else { Source::Label };
    let mut servers: BTreeMap<Site, BTreeSet<ServiceKey>> = BTreeMap::new();
    for Member { name, definition, .. } in members {
        let key = ServiceKey::new(project, name);
        for site in listed.clone().unwrap_or_else(|| named_by(&key, definition)) {
            servers.entry(site).or_default().insert(key.clone());
        }
    }
    let with_stack = |(site, servers)| StackSite { site, project: project.into(), source, servers };
    servers.into_iter().map(with_stack).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_list_takes_the_place_of_the_labels_of_its_own_stack() {
        let (web, declared) = ("web".to_owned(), json!({ "environment": { "VIRTUAL_HOST": "a" } }));
        let found = |settings: Value, only_for: Option<&str>| {
            let block = Block { settings, only_for: only_for.map(|it| [it.to_owned()].into()) };
            let sites = of_project(
                "shop",
                vec![Member { name: &web, definition: ServiceView::new(&declared), may_end: true }],
                &[block],
            );
            Vec::from_iter(sites.iter().map(|it| it.site.to_string())).join(" ")
        };
        assert_eq!(found(json!({}), None), "a");
        assert_eq!(found(json!({ "sites": ["b", "c/up"] }), None), "b c/up");
        assert_eq!(found(json!({ "sites": "b" }), Some("web")), "b");
        assert_eq!(found(json!({ "sites": [] }), None), "");
        assert_eq!(found(json!({ "sites": ["b"] }), Some("wiki")), "a");
    }
}
