//! Checks that an entry of `x-renew.jobs` names a compose service which can be a job. Pure.

use crate::model::Model;
use renew_core::config::value::ValueError;

/// What keeps the compose service `name` from being a job.
pub(super) fn mistake(model: Model<'_>, name: &str) -> Option<ValueError> {
    let service = model.service(name)?;
    if service.is_job() {
        let is_off = |other: &str| model.service(other).is_none_or(|it| it.is_job());
        let required = |other: &str| service.0["depends_on"][other]["required"] != false;
        let other = service.dependencies().find(|it| is_off(it) && required(it))?;
        return Some(ValueError::new(
            format!(
                "depends on {other}, whose profile is off, and a job starts no other container"
            ),
            match model.service(other) {
                Some(_) => "let one job do both steps, or give each its own time".to_owned(),
                None => format!("take {other} out of its `depends_on`, or out of its profile"),
            },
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
