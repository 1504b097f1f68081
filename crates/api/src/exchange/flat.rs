//! Flat: flattens the OpenAPI schemas, so that each schema lists all of its fields
//! itself.
//!
//! Some types of the API contain the fields of another type. The schema of the outer type then
//! refers to the schema of the inner type (`allOf`). Client generators handle `allOf` in different
//! ways, or not at all. So this module copies all fields into the outer schema.

use std::collections::{BTreeMap, BTreeSet};

use utoipa::openapi::{Object, RefOr, Schema, Type};

/// Schemas by name.
type Schemas = BTreeMap<String, RefOr<Schema>>;

/// Replaces each `allOf` schema with one schema that lists all fields directly.
pub(crate) fn flatten(schemas: &mut Schemas) {
    let parts = schemas.clone();
    let mut forms = BTreeSet::new();
    for schema in schemas.values_mut() {
        if let RefOr::T(Schema::AllOf(all)) = schema {
            let mut whole = Object::with_type(Type::Object);
            whole.description = all.description.take();
            for part in &all.items {
                add(&mut whole, part, &parts, &mut forms);
            }
            *schema = whole.into();
        }
    }
    // The fields of these `oneOf` schemas were copied, and nothing refers to the schemas any more.
    // So remove them.
    schemas.retain(|name, _| !forms.contains(name));
}

/// Adds the fields of `part` to `whole`. If `part` refers to a schema with several
/// variants (`oneOf`), the name of that schema is added to `forms`.
fn add(whole: &mut Object, part: &RefOr<Schema>, parts: &Schemas, forms: &mut BTreeSet<String>) {
    match part {
        RefOr::Ref(to) => {
            let name = to.ref_location.rsplit('/').next().unwrap_or_default();
            let part = parts.get(name);
            if let Some(RefOr::T(Schema::OneOf(_))) = part {
                forms.insert(name.to_owned());
            }
            if let Some(part) = part {
                add(whole, part, parts, forms);
            }
        }
        RefOr::T(Schema::Object(object)) => {
            whole.required.extend(object.required.iter().cloned());
            whole.properties.extend(object.properties.clone());
        }
        RefOr::T(Schema::AllOf(all)) => {
            for part in &all.items {
                add(whole, part, parts, forms);
            }
        }
        // A value has the fields of only one variant. So the fields of the variants must not be
        // marked as required.
        RefOr::T(Schema::OneOf(one)) => {
            let required = whole.required.len();
            for form in &one.items {
                add(whole, &explained(form), parts, forms);
            }
            whole.required.truncate(required);
        }
        RefOr::T(_) => {}
    }
}

/// Copies one variant of a schema. A field without a description gets the description
/// of the variant.
fn explained(form: &RefOr<Schema>) -> RefOr<Schema> {
    let mut form = form.clone();
    if let RefOr::T(Schema::Object(object)) = &mut form
        && let Some(description) = object.description.take()
    {
        for field in object.properties.values_mut() {
            match field {
                RefOr::Ref(to) if to.description.is_empty() => {
                    to.description = description.clone();
                }
                RefOr::T(Schema::Object(field)) => {
                    field.description.get_or_insert(description.clone());
                }
                _ => {}
            }
        }
    }
    form
}
