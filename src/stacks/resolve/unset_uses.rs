//! Finds out which values of which compose services an unset variable is a part of.
//!
//! Compose turns an unset `${DB_PASSWORD}` into an empty string, and only warns of the name. renew
//! has to know that it is `db` which would get an empty password, so that it can stop that change
//! and let the others go ahead. So compose resolves the stack again with a stand-in, a recognisable
//! made-up value, for each unset variable, and the two models are compared. That covers includes,
//! templates, overrides and env files alike.

pub mod forms;
mod places;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::spec::DEADLINE;
use crate::model::{Model, parse, values};
use places::{BlankPlace, StandIns};
use renew_base::problem::{Problem, Trouble};
use renew_base::sys::sha256::sha256;
use renew_clients::docker::compose::{Compose, Scope, TempFile};
use renew_core::state::UnsetVariable;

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
    /// Lists the unset variables of each compose service. A variable that cannot be traced counts
    /// as a part of every compose service.
    ///
    /// # Errors
    /// Fails if renew is asked to stop.
    pub fn uses(
        &self,
        labels_by_variable: &BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, Vec<UnsetVariable>>, Problem> {
        let mut uses = self.trace(labels_by_variable.keys().map(String::as_str).collect())?;
        self.drop_blank_defaults(&mut uses);
        // A variable is vital if its name suggests a secret, or if it is part of a mount path, a
        // password or a secret.
        let mut found: BTreeMap<String, Vec<UnsetVariable>> = BTreeMap::new();
        for (service, variables) in uses {
            for (name, places) in variables {
                found.entry(service.clone()).or_default().push(UnsetVariable {
                    id: sha256(name),
                    label: labels_by_variable[name].clone(),
                    is_vital: renew_base::secrets::names_secret(name)
                        || places.iter().any(|place| place.is_vital),
                    places: places.into_iter().map(|place| place.pointer).collect(),
                });
            }
        }
        Ok(found)
    }

    /// Tries stand-ins for all variables at once. If compose rejects them, tries a smaller set that
    /// compose is more likely to accept. The remaining variables count for every compose service.
    fn trace<'n>(&self, mut untraced: Vec<&'n str>) -> Result<Uses<'n>, Problem> {
        let mut uses = Uses::new();
        for stand_ins in forms::guesses(&untraced, self.texts) {
            match self.resolve_with(&stand_ins) {
                Ok(filled) => {
                    untraced.retain(|name| stand_ins.iter().all(|(traced, _)| traced != name));
                    self.compare(Model::new(&filled), &stand_ins, &mut uses);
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

    /// Adds to `uses` the places at which `filled_model` has one of the stand-ins.
    fn compare<'n>(&self, filled_model: Model<'_>, stand_ins: &StandIns<'n>, uses: &mut Uses<'n>) {
        for (service, _) in self.model.services() {
            let [blank, filled] =
                [self.model, filled_model].map(|it| values::of_service(it, service));
            for (name, place) in places::find(&blank, &filled, stand_ins) {
                uses.entry(service.clone()).or_default().entry(name).or_default().push(place);
            }
        }
    }

    /// Resolves the stack with the stand-ins. They are passed in an env file and not in compose's
    /// environment, because the commit chooses the names of the variables. That file comes first,
    /// so that the other env files can use its values.
    fn resolve_with(&self, stand_ins: &StandIns<'_>) -> Result<Value, Problem> {
        let lines: Vec<String> =
            stand_ins.iter().map(|(name, it)| format!("{name}={it}")).collect();
        let file = TempFile::write(self.temp, "unset.env", lines.join("\n").as_bytes())?;
        let env_files = [vec![file.path.clone()], self.scope.effective_env_files()].concat();
        (self.resolve)(&Scope { env_files, ..self.scope.clone() })
    }

    /// Drops the uses that are written `${NAME:-}`, where a blank is intended. A stand-in fills
    /// them like any other, so only the model without interpolation tells them apart.
    fn drop_blank_defaults(&self, uses: &mut Uses<'_>) {
        let mut forms = uses
            .values()
            .flat_map(BTreeMap::keys)
            .flat_map(|name| [format!("{{{name}:-}}"), format!("{{{name}-}}")]);
        // That model costs a run of compose. It is made only if several compose services use unset
        // variables, and a file has this form.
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

/// Returns true if a text has a form such as `${NAME:+VALUE}`, whose value appears only when the
/// variable is set.
pub(super) fn has_alternative(text: &str) -> bool {
    text.split("${").skip(1).filter_map(|it| it.split('}').next()).any(|it| it.contains('+'))
}
