//! Names the compose profiles of the stacks, and enables those that the operator has chosen.

use std::collections::{BTreeMap, BTreeSet};

use super::discover::tree::Tree;
use super::draft::Draft;
use renew_base::problem::{Cause, Problem};

/// Writes the profiles of `--profile`, and notes the others.
///
/// # Errors
/// Fails if no stack has a chosen profile.
pub fn configure(tree: &Tree, draft: &mut Draft) -> Result<(), Problem> {
    let (chosen, mut seen, mut off) = (
        draft.selection.profiles.clone(),
        BTreeSet::new(),
        BTreeMap::<String, BTreeSet<String>>::new(),
    );
    for service in &mut draft.services {
        for yaml in tree
            .with_named_yaml(service.compose_files.concat())
            .iter()
            .map(|file| tree.known_yaml(file))
        {
            for name in yaml.keys(&["services"]) {
                let own: Vec<String> = yaml
                    .values(&["services", name, "profiles"])
                    .into_iter()
                    .map(str::to_owned)
                    .collect();
                let of_env =
                    tree.variable(service.folder(), "COMPOSE_PROFILES").unwrap_or_default();
                if !own.iter().any(|it| {
                    chosen.contains(it)
                        || service.profiles.contains(it)
                        || of_env.split(',').any(|on| on == it)
                }) {
                    for profile in &own {
                        off.entry(profile.clone())
                            .or_default()
                            .insert(format!("{}/{name}", service.name));
                    }
                }
                seen.extend(own);
            }
        }
        // Its own list replaces that of the defaults.
        if !service.profiles.is_empty() {
            service.profiles.extend(chosen.clone());
        }
    }
    if let Some(unknown) = chosen.iter().find(|it| !seen.contains(*it)) {
        return Err(Problem::setup(
            Cause::NoStacks,
            format!("--profile: no stack has the profile {unknown}"),
            "leave the option out to see the profiles",
        ));
    }
    draft.defaults.extend(
        (!chosen.is_empty())
            .then(|| ("profiles", BTreeSet::from_iter(chosen).into_iter().collect())),
    );
    if !off.is_empty() {
        let commands =
            draft.selection.offer("--profile", &Vec::from_iter(off.keys().map(String::as_str)));
        let described: Vec<String> = off
            .into_iter()
            .map(|(name, users)| format!("{name} ({})", Vec::from_iter(users).join(", ")))
            .collect();
        draft.notes.push(format!("these profiles are off, so their compose services do not start: {}. Add one to \"profiles\", or start \
             over with {commands}", described.join(", ")));
    }
    Ok(())
}
