//! Finds the values that unset variables are a part of. Compose only warns of their names, so it
//! resolves the stack again with stand-ins for them, and the models are compared. That covers
//! includes, templates, overrides and env files alike.

mod places;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::spec::DEADLINE;
use crate::docker::compose::{Compose, Scope, TempFile};
use crate::problem::{Problem, Trouble};
use crate::reconcile::model::{Model, parse, values};
use crate::state::UnsetVariable;
use crate::sys::sha256::sha256;
use places::{BlankPlace, StandIns};

/// Stand-ins for a variable in a place that takes no path: a name, a port, an address.
const OTHER_FORMS: [&str; 3] = ["renewunsetx", "61", "127.61.61.61"];
/// The most models that are made for one stack.
const PROBES_MAX: usize = 64;

/// The places of each variable, by compose service.
type Uses<'n> = BTreeMap<String, BTreeMap<&'n str, Vec<BlankPlace>>>;

/// A resolved stack whose unset variables are looked for.
pub(super) struct UnsetSearch<'a> {
    pub compose: &'a Compose<'a>,
    pub scope: &'a Scope,
    /// The folder for temporary files.
    pub temp: &'a Path,
    /// Makes the model for other arguments.
    pub resolve: &'a dyn Fn(&Scope) -> Result<Value, Problem>,
    /// The model with the variables left blank.
    pub model: Model<'a>,
    /// The files that compose may have read.
    pub texts: &'a [(PathBuf, String)],
}

impl UnsetSearch<'_> {
    /// Lists the variables of each compose service. `labels` has all their names. One that cannot
    /// be traced counts as a part of every definition.
    ///
    /// # Errors
    /// Fails if renew is asked to stop.
    pub fn uses(
        &self,
        labels: &BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, Vec<UnsetVariable>>, Problem> {
        let mut uses = self.trace(labels.keys().map(String::as_str).collect())?;
        self.drop_blank_defaults(&mut uses);
        let mut found: BTreeMap<String, Vec<UnsetVariable>> = BTreeMap::new();
        for (service, variables) in uses {
            for (name, places) in variables {
                found.entry(service.clone()).or_default().push(UnsetVariable {
                    id: sha256(name),
                    label: labels[name].clone(),
                    is_vital: crate::secrets::names_secret(name)
                        || places.iter().any(|place| place.is_vital),
                    places: places.into_iter().map(|place| place.pointer).collect(),
                });
            }
        }
        Ok(found)
    }

    /// Tries all variables at once, and halves a group that compose rejects.
    fn trace<'n>(&self, names: Vec<&'n str>) -> Result<Uses<'n>, Problem> {
        let mut uses = Uses::new();
        let mut untraced: BTreeSet<&str> = names.iter().copied().collect();
        let paths = (0..).map(|number| format!("/renewunset{number}x"));
        let mut open: Vec<StandIns<'n>> = vec![names.into_iter().zip(paths).collect()];
        for _ in 0..PROBES_MAX {
            let Some(mut group) = open.pop() else { break };
            group.retain(|(name, _)| untraced.contains(name));
            if group.is_empty() {
                continue;
            }
            match (self.resolve_with(&group), group.as_slice()) {
                (Ok(other), _) => {
                    untraced.retain(|name| group.iter().all(|(traced, _)| traced != name));
                    self.compare(Model::new(&other), &group, &mut uses);
                }
                (Err(problem), _) if problem.trouble == Trouble::Interrupted => {
                    return Err(problem);
                }
                (Err(_), [(name, form)]) if form.starts_with('/') => {
                    open.extend(OTHER_FORMS.map(|form| vec![(*name, form.to_owned())]));
                }
                (Err(_), [_]) => {}
                (Err(_), _) => open.extend([group.split_off(group.len() / 2), group]),
            }
        }
        for (service, _) in self.model.services() {
            for name in &untraced {
                uses.entry(service.clone()).or_default().insert(name, vec![BlankPlace::default()]);
            }
        }
        Ok(uses)
    }

    fn compare<'n>(&self, other: Model<'_>, stand_ins: &StandIns<'n>, uses: &mut Uses<'n>) {
        for (service, _) in self.model.services() {
            let [blank, filled] = [self.model, other].map(|it| values::of_service(it, service));
            for (name, place) in places::find(&blank, &filled, stand_ins) {
                uses.entry(service.clone()).or_default().entry(name).or_default().push(place);
            }
        }
    }

    /// The model with the stand-ins. They come first, so that other env files can use them, and in
    /// a file, because the commit chooses their names.
    fn resolve_with(&self, stand_ins: &StandIns<'_>) -> Result<Value, Problem> {
        let lines: Vec<String> =
            stand_ins.iter().map(|(name, it)| format!("{name}={it}")).collect();
        let file = TempFile::write(self.temp, "unset.env", lines.join("\n").as_bytes())?;
        let mut env_files = vec![file.path.clone()];
        if self.scope.env_files.is_empty() {
            // Passing any env file stops compose from reading `.env` by itself.
            env_files.extend(Some(self.scope.directory.join(".env")).filter(|it| it.is_file()));
        }
        env_files.extend_from_slice(&self.scope.env_files);
        (self.resolve)(&Scope { env_files, ..self.scope.clone() })
    }

    /// Drops the uses that are written `${NAME:-}`. A stand-in fills them like any other, so only
    /// the model without interpolation tells them apart.
    fn drop_blank_defaults(&self, uses: &mut Uses<'_>) {
        if uses.len() < 2 || !self.texts.iter().any(|(_, text)| text.contains("-}")) {
            return;
        }
        let written = self.compose.as_written(self.scope, DEADLINE);
        let Ok(written) = written.and_then(|text| parse::read(&text, str::to_owned)) else {
            return;
        };
        for (service, variables) in uses {
            let text = written["services"][service].to_string();
            variables.retain(|name, _| !places::has_only_blank_defaults(&text, name));
        }
    }
}
