//! Finds the values that unset variables are a part of. Compose only warns of their names, so it
//! resolves the stack again with stand-ins for them, and the models are compared. That covers
//! includes, templates, overrides and env files alike.

pub mod forms;
mod places;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::spec::DEADLINE;
use crate::docker::compose::{Compose, Scope, TempFile};
use crate::problem::{Problem, Trouble};
use crate::stacks::model::{Model, parse, values};
use crate::state::UnsetVariable;
use crate::sys::sha256::sha256;
use places::{BlankPlace, StandIns};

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

    /// Tries all variables at once. If compose rejects that, it tries those that it is sure to take.
    fn trace<'n>(&self, mut untraced: Vec<&'n str>) -> Result<Uses<'n>, Problem> {
        let mut uses = Uses::new();
        for group in forms::guesses(&untraced, self.texts) {
            match self.resolve_with(&group) {
                Ok(other) => {
                    untraced.retain(|name| group.iter().all(|(traced, _)| traced != name));
                    self.compare(Model::new(&other), &group, &mut uses);
                    break;
                }
                Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
                Err(_) => {}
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
        let env_files = [vec![file.path.clone()], self.scope.effective_env_files()].concat();
        (self.resolve)(&Scope { env_files, ..self.scope.clone() })
    }

    /// Drops the uses that are written `${NAME:-}`. A stand-in fills them like any other, so only
    /// the model without interpolation tells them apart.
    fn drop_blank_defaults(&self, uses: &mut Uses<'_>) {
        let mut forms = uses
            .values()
            .flat_map(BTreeMap::keys)
            .flat_map(|name| [format!("{{{name}:-}}"), format!("{{{name}-}}")]);
        if uses.len() < 2
            || !forms.any(|form| self.texts.iter().any(|(_, text)| text.contains(&form)))
        {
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

/// Returns true if a text has a value that only a set variable brings out.
pub(super) fn has_alternative(text: &str) -> bool {
    text.split("${").skip(1).filter_map(|it| it.split('}').next()).any(|it| it.contains('+'))
}
