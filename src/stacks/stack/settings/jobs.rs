//! Checks that an entry of `x-renew.jobs` names a compose service which can be a job. Pure.

use std::collections::BTreeSet;

use crate::model::Model;
use renew_core::config::value::ValueError;

/// What is wrong with the job `name`, in a stack whose profiles together have these `names`.
pub(super) fn mistake(
    model: Model<'_>,
    names: &BTreeSet<String>,
    name: &str,
) -> Option<ValueError> {
    if !names.contains(name) {
        let hint = super::hint_for_name(name, names);
        return Some(ValueError::new("is not a compose service of this stack", hint));
    }
    let service = model.service(name)?;
    if service.is_job() {
        let is_off = |other: &str| model.service(other).is_none_or(|it| it.is_job());
        let required = |other: &str| service.0["depends_on"][other]["required"] != false;
        let other = service.dependencies().find(|it| is_off(it) && required(it))?;
        return Some(ValueError::new(
            format!(
                "depends on {other}, whose profile is off, and a job starts no other container"
            ),
            format!("take {other} out of its `depends_on`, or out of its profile"),
        ));
    }
    Some(match service.0["profiles"].is_null() {
        true => ValueError::new(
            "has no profile, so every `docker compose up` would start it",
            format!("add the line `profiles: [jobs]` to the compose service {name}"),
        ),
        false => ValueError::new(
            "has a profile that is on, so every `docker compose up` would start it",
            format!(
                "give {name} only a profile that is off, with a line like `profiles: [scheduled]`"
            ),
        ),
    })
}
