//! What the definitions that an earlier renew has recorded lack, and the forms that they had.

use serde_json::{Value, json};

use crate::model::spelling::copy;
use crate::model::variables::{SECTIONS, VALUE, definitions_mut};
use crate::model::views::ServiceView;
use crate::model::{Model, hooks, referred};
use renew_core::state::ServiceRecord;

/// Fills in the values of variables that a recorded definition lacks, as one of an earlier renew
/// does. An entry keeps the `content` that compose printed for it, and otherwise gets the value
/// from `current_definition`, if that names the same variable. Returns true if any value was added.
pub(super) fn add_variables(definition: &mut Value, current_definition: &Value) -> bool {
    let mut found = false;
    for section in SECTIONS {
        for (name, entry) in current_definition[*section].as_object().into_iter().flatten() {
            let Some(value) = entry.get(VALUE) else { continue };
            let old = definition.get_mut(*section).and_then(|all| all.get_mut(name));
            let Some(old) = old.and_then(Value::as_object_mut) else { continue };
            if old.get("environment") == entry.get("environment") && !old.contains_key(VALUE) {
                let printed = old.remove("content");
                old.insert(VALUE.to_owned(), printed.unwrap_or_else(|| value.clone()));
                found = true;
            }
        }
    }
    found
}

/// Returns the two forms in which an earlier renew may have recorded a definition: without values,
/// and with the `content` of configs that some versions of compose print.
pub(super) fn without_variables(definition: &Value) -> [Value; 2] {
    let mut without_values = definition.clone();
    for entry in definitions_mut(&mut without_values) {
        entry.remove(VALUE);
    }
    let mut printed = without_values.clone();
    for (name, entry) in definition["configs"].as_object().into_iter().flatten() {
        if let Some(value) = entry.get(VALUE) {
            printed["configs"][name]["content"] = value.clone();
        }
    }
    [without_values, printed]
}

/// Copies from the `declared` definition what an earlier renew did not record: the entries of the
/// top-level `models` that the compose service uses, and the ids of the images that it mounts.
pub(in crate::stack) fn assume_present(definition: &mut Value, declared: &Value) {
    let (service, present) = (definition["service"].clone(), &declared["service"]);
    for name in referred(&service["models"]) {
        if let (None, Some(model)) = (
            definition["models"].as_object().and_then(|all| all.get(&name)),
            declared["models"].get(&name),
        ) {
            definition["models"][&name] = model.clone();
        }
    }
    let key = ServiceRecord::MOUNTED_IMAGES;
    for source in Model::new(&Value::Null).mounted_images(ServiceView(&service)).into_keys() {
        if let (None, Some(id)) = (service[key].get(source), present[key].get(source)) {
            definition["service"][key][source] = id.clone();
        }
    }
}

/// The `declared` definition as an earlier renew would have recorded it: without what
/// [`assume_present`] adds, and with the `image` that its hooks inherit.
pub(in crate::stack) fn as_earlier_renew(declared: &Value, image: &str) -> Value {
    let mut former = declared.clone();
    // Copying from `Null` removes the key.
    copy("models", &Value::Null, &mut former);
    copy(ServiceRecord::MOUNTED_IMAGES, &Value::Null, &mut former["service"]);
    for hook in hooks::pre_start_mut(&mut former["service"]) {
        hook.entry("image").or_insert(json!(image));
    }
    former
}
