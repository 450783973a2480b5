//! Completes records (the state files of services) that an earlier version of renew wrote, so that
//! upgrading renew recreates no container.
//!
//! Those versions did not record executable bits, the targets of links, indirect mounts, or the
//! variables behind configs and secrets. A run would take each gap for a change, so it first fills
//! the gaps with the present values. An entry without gaps is marked `whole`.
//!
//! All knowledge of older records that needs git's definition is here, and a run calls only
//! [`upgrade_record`]. `respell` asks `definitions` too, since an entry may be both of an earlier
//! renew and of another compose.

pub(super) mod definitions;
mod spared;

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use super::{Stack, Stacks};
use crate::resolve::export::PROGRAM;
use crate::resolve::spec::inputs;
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::Stamp;
use renew_base::sys::sha256::sha256;
use renew_clients::git::Git;
use renew_core::config::Service;
use renew_core::decide::plan::Desired;
use renew_core::state::{Record, ServiceRecord};

/// A compose service as this version of renew describes it.
#[derive(Debug, Clone, Copy)]
struct PresentService<'k> {
    /// The definition.
    definition: &'k Value,
    /// Content ids of the mounted files, by path.
    files: &'k BTreeMap<String, String>,
    /// The root of the repository.
    top: &'k Path,
}

/// Completes the old entries of a record from the target. Does nothing if the target does not
/// resolve, because the last resolved model may come from an earlier version too.
///
/// # Errors
/// Fails if git cannot list the commit of the release.
pub fn upgrade_record(
    git: &Git<'_>,
    service: &Service,
    stacks: &Stacks,
    desired: &Desired,
    record: &mut Record,
) -> Result<(), Problem> {
    if stacks.resolve_error.is_none() {
        spared::enter(git, service, stacks, desired, record)?;
        complete_entries(record, stacks, desired, git.top());
    }
    Ok(())
}

/// Fills the gaps in the entry of a kept release from the `present` entry of the same compose
/// service, so that the two can be compared. Does nothing if that has gaps itself.
pub fn upgrade_release_entry(entry: &mut ServiceRecord, present: &ServiceRecord, top: &Path) {
    if present.whole {
        let ServiceRecord { definition, files, .. } = present;
        complete(entry, PresentService { definition, files, top });
    }
}

fn complete_entries(record: &mut Record, stacks: &Stacks, desired: &Desired, top: &Path) {
    for (stack, declared) in stacks.list.iter().zip(&desired.stacks) {
        for (name, value) in stack.model().services() {
            let Some(declared) = declared.services.get(name) else { continue };
            let mut all =
                entries(record, stack.project(), name).filter(|entry| !entry.whole).peekable();
            if all.peek().is_none() {
                continue;
            }
            let definition = &stack.model().definition(value);
            let known = PresentService { definition, files: &declared.files, top };
            let former = former_inputs(stack, top);
            for entry in all {
                // `inputs` is a hash of what compose read. If it matches when computed the old way,
                // nothing has changed, so store it as it is computed now.
                if entry.inputs == former {
                    entry.inputs.clone_from(&stack.initial_inputs_sha256);
                }
                complete(entry, known);
            }
        }
    }
}

/// Returns all entries that a record has for a compose service: that of the deployed version, that
/// of a change which has begun, and those of versions that have failed (are *quarantined*).
pub(super) fn entries<'r>(
    record: &'r mut Record,
    project: &str,
    name: &str,
) -> impl Iterator<Item = &'r mut ServiceRecord> {
    let current = record.projects.get_mut(project).and_then(|past| past.services.get_mut(name));
    let begun = record.attempts.get_mut(project).and_then(|all| all.get_mut(name));
    let failed = record.quarantine.get_mut(project).and_then(|all| all.get_mut(name));
    let all = current.into_iter().chain(begun.map(|attempt| &mut attempt.goal));
    all.chain(failed.into_iter().flatten().map(|failed| &mut failed.target))
}

/// Fills the gaps in an old entry from the present description of the same compose service.
fn complete(entry: &mut ServiceRecord, known: PresentService<'_>) {
    if entry.whole {
        return;
    }
    let declared = sha256(&known.definition.to_string());
    // First the definition, which lacks the values of the variables behind configs and secrets.
    if entry.definition.is_null() {
        // The entry of a failed version keeps only the hash of its definition. Update the hash if
        // it is that of the present definition in one of its earlier forms.
        let mut former = definitions::without_variables(known.definition).into_iter();
        if former.any(|former| sha256(&former.to_string()) == entry.definition_sha256) {
            entry.definition_sha256.clone_from(&declared);
        }
    } else if definitions::add_variables(&mut entry.definition, known.definition) {
        entry.definition_sha256 = sha256(&entry.definition.to_string());
    }
    // An extra slash after the repository's root, as in `/srv/app//conf`, is no change either.
    if entry.definition != *known.definition
        && differs_by_the_root(&entry.definition, known.definition, &escaped(known.top))
    {
        entry.definition.clone_from(known.definition);
        entry.definition_sha256.clone_from(&declared);
    }
    // Then the mounted files. Add a missing file only if the definition is unchanged, since a new
    // mount is a real change. Update a recorded file if its id only lacks `PROGRAM`, the suffix
    // that marks an executable.
    let same = entry.definition_sha256 == declared;
    for (path, content) in known.files {
        let recorded = entry.files.get(path);
        if recorded.map_or(same, |old| content.strip_suffix(PROGRAM) == Some(old)) {
            entry.files.insert(path.clone(), content.clone());
        }
    }
    // An entry that still differs may have gaps left, so a later run looks at it again.
    entry.whole = same && entry.files == *known.files;
}

/// A path as compose prints it.
fn escaped(path: &Path) -> String {
    path.to_string_lossy().replace('$', "$$")
}

/// Returns true if the values are equal apart from the trailing slash that an earlier version put
/// in `PWD` at the root of the repository.
fn differs_by_the_root(former: &Value, now: &Value, top: &str) -> bool {
    match (former, now) {
        (Value::Object(former), Value::Object(now)) => {
            former.len() == now.len()
                && former.iter().all(|(key, value)| {
                    now.get(key).is_some_and(|now| differs_by_the_root(value, now, top))
                })
        }
        (Value::Array(former), Value::Array(now)) => {
            let mut pairs = former.iter().zip(now);
            former.len() == now.len()
                && pairs.all(|(entry, now)| differs_by_the_root(entry, now, top))
        }
        (Value::String(former), Value::String(now)) => {
            former == now || without_extra_slash(former, top) == *now
        }
        _ => former == now,
    }
}

/// Removes the slash after each occurrence of `top`, unless a file name follows it.
fn without_extra_slash(former: &str, top: &str) -> String {
    let in_a_name = |c: char| c.is_alphanumeric() || "._-$".contains(c);
    let mut value = String::new();
    let mut rest = former;
    while let Some(at) = rest.find(top) {
        let (before, behind) = (&rest[..at], &rest[at + top.len()..]);
        value.push_str(before);
        // `top` counts only at the start of a path, and not within `https://x/srv/app/`.
        let begins = !value.ends_with(in_a_name);
        value.push_str(top);
        let without = behind.strip_prefix('/').filter(|rest| !rest.starts_with(in_a_name));
        rest = without.filter(|_| begins).unwrap_or(behind);
    }
    value + rest
}

/// Hashes compose's inputs as earlier versions did: a tracked `.env` also counted as untracked.
/// Reads the untracked files.
fn former_inputs(stack: &Stack, top: &Path) -> String {
    let own = stack.folder(top).join(".env");
    let mut read = stack.resolved.clone();
    if !read.untracked.iter().any(|(path, _)| *path == own) {
        // The stamp is only a placeholder: the hash is made from the content of the file.
        read.untracked.push((own, Stamp::Absent));
        read.untracked.sort_by(|(left, _), (right, _)| left.cmp(right));
    }
    inputs(&read, &stack.spec)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;

    use serde_json::{Value, json};

    use super::{PresentService, complete, sha256};
    use renew_core::decide::plan::ServiceKey;
    use renew_core::state::{Record, ServiceRecord};

    fn files(list: &[(&str, &str)]) -> BTreeMap<String, String> {
        list.iter().map(|(path, oid)| ((*path).to_owned(), (*oid).to_owned())).collect()
    }

    fn top() -> &'static Path {
        Path::new("/srv/app")
    }

    fn former(definition: &Value, list: &[(&str, &str)]) -> ServiceRecord {
        ServiceRecord {
            definition: definition.clone(),
            definition_sha256: sha256(&definition.to_string()),
            files: files(list),
            ..ServiceRecord::default()
        }
    }

    /// As the version before wrote it of a stack that was taken over.
    const GOLDEN: &str = include_str!("../../../tests/golden/service-record-v1-former.json");

    #[test]
    fn a_record_of_the_previous_version_is_upgraded_without_a_change() {
        let record = Record::parse(GOLDEN.as_bytes(), Path::new("golden")).unwrap();
        assert_eq!(String::from_utf8(record.render()).unwrap(), GOLDEN, "and not written anew");
        let [db, web] =
            ["db", "web"].map(|name| record.service(&ServiceKey::new("shop", name)).unwrap());
        let mut with_values = db.definition.clone();
        with_values["secrets"]["password"]["x-value"] = json!("s3c$$r");
        with_values["configs"]["level"]["x-value"] = json!("1");
        let mut mounted = web.files.clone();
        let program = format!("{}+x", mounted["run.sh"]);
        mounted.insert("run.sh".to_owned(), program);
        mounted.insert("releases/one".to_owned(), "3".repeat(40));
        for (entry, definition, files) in
            [(db, &with_values, &BTreeMap::new()), (web, &web.definition, &mounted)]
        {
            let mut entry = entry.clone();
            complete(&mut entry, PresentService { definition, files, top: top() });
            assert!(entry.whole && entry.files == *files && entry.definition == *definition);
            assert_eq!(entry.definition_sha256, sha256(&definition.to_string()));
        }
    }

    #[test]
    fn missing_fields_take_their_present_values() {
        let of_now = files(&[("run.sh", "1+x"), ("conf", "2"), ("behind/conf", "3")]);
        let definition = json!({ "service": { "command": ["a"] } });
        let known = PresentService { definition: &definition, files: &of_now, top: top() };
        for (was, becomes, whole) in [
            (&[("run.sh", "1"), ("conf", "2")][..], &of_now, true),
            (
                &[("run.sh", "0"), ("conf", "2")],
                &files(&[("run.sh", "0"), ("conf", "2"), ("behind/conf", "3")]),
                false,
            ),
            (
                &[("gone", "0")],
                &files(&[("gone", "0"), ("run.sh", "1+x"), ("conf", "2"), ("behind/conf", "3")]),
                false,
            ),
        ] {
            let mut entry = former(&definition, was);
            complete(&mut entry, known);
            assert_eq!((&entry.files, entry.whole), (becomes, whole), "{was:?}");
        }
        // Another definition may mount something else.
        let mut other = former(&json!({ "service": { "command": ["b"] } }), &[("run.sh", "1")]);
        complete(&mut other, known);
        assert_eq!((&other.files, other.whole), (&files(&[("run.sh", "1+x")]), false));
        // What this version wrote is as it says.
        let mut own = ServiceRecord { whole: true, ..former(&definition, &[("run.sh", "1")]) };
        complete(&mut own, known);
        assert_eq!(own.files, files(&[("run.sh", "1")]));
    }

    #[test]
    fn a_slash_is_a_change_but_for_the_one_behind_the_root() {
        for (was, is, same) in [
            ("/srv/app/", "/srv/app", true),
            ("/srv/app//conf", "/srv/app/conf", true),
            ("--dir=/srv/app//conf", "--dir=/srv/app/conf", true),
            ("/srv/app/:/srv/app//bin", "/srv/app:/srv/app/bin", true),
            ("/srv/app", "/srv/app/", false),
            ("/srv/app/conf", "/srv/app//conf", false),
            ("/srv/app/conf/", "/srv/app/conf", false),
            ("/srv/app/2", "/srv/app2", false),
            ("/srv/app//a/b", "/srv/app/ab", false),
            ("/srv//app", "/srv/app", false),
            ("/other/", "/other", false),
            ("https://x/api", "https://x/api/", false),
            ("https://x/api/", "https://x/api", false),
            ("https://x/srv/app/", "https://x/srv/app", false),
        ] {
            let of =
                |value: &str| json!({ "service": { "environment": { "A": value }, "b": ["/"] } });
            let (was_of, is_of) = (of(was), of(is));
            let mut entry = former(&was_of, &[]);
            let known = PresentService { definition: &is_of, files: &BTreeMap::new(), top: top() };
            complete(&mut entry, known);
            assert_eq!((entry.definition == is_of, entry.whole), (same, same), "{was} {is}");
        }
    }

    #[test]
    fn values_of_variables_are_no_change() {
        let with = |more: &Value| {
            let mut secret = json!({ "environment": "KEY" });
            let fields = secret.as_object_mut().expect("an object");
            fields.extend(more.as_object().cloned().unwrap_or_default());
            json!({ "service": {}, "configs": { "key": secret }, "secrets": { "f": { "file": "/f" } } })
        };
        let (now, none) = (with(&json!({ "x-value": "new" })), BTreeMap::new());
        let known = PresentService { definition: &now, files: &none, top: top() };
        for (was, whole) in [
            (json!({}), true),
            // Later versions of compose printed what was in it.
            (json!({ "content": "new" }), true),
            (json!({ "content": "old" }), false),
        ] {
            let mut current = former(&with(&was), &[]);
            let mut failed = ServiceRecord { definition: Value::Null, ..current.clone() };
            complete(&mut current, known);
            complete(&mut failed, known);
            assert_eq!((current.whole, failed.whole), (whole, whole), "{was}");
            assert!(current.definition["configs"]["key"]["x-value"].is_string());
        }
    }
}
