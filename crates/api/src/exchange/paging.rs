//! Paging: pages for the lists that are whole unless the client sets `limit`.
//!
//! A cursor has the sort key of the last item, so it works at any node and after any change.

use dui_client::Code;
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;
use utoipa::openapi::{Components, Object, RefOr, Schema, Type};

use super::answer::Json;
use super::listing;
use super::refusal::Refusal;

/// The schemas that get the field `cursor`. Their released types cannot have it.
const PAGED: [&str; 5] = [
    "ElectionList",
    "InstanceList",
    "LeaseList",
    "LockList",
    "MemberList",
];

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct PageQuery {
    /// The most items on a page, 1 to 1,000. Without it, the answer has all items.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 1000)]
    pub(crate) limit: Option<String>,
    /// The `cursor` of the previous page.
    pub(crate) cursor: Option<String>,
}

/// The place of an item in its list.
pub(crate) type SortKey = Vec<String>;

pub(crate) struct Paging {
    limit: Option<usize>,
    after: Option<SortKey>,
}

/// A list, with the way to its next page.
#[derive(Serialize)]
pub(crate) struct Page<T> {
    #[serde(flatten)]
    list: T,
    #[serde(skip_serializing_if = "Option::is_none")]
    cursor: Option<String>,
}

impl<T> Page<T> {
    pub(crate) fn json(list: T, cursor: Option<String>) -> Json<Self> {
        Json(Self { list, cursor })
    }
}

impl Paging {
    pub(crate) fn new(PageQuery { limit, cursor }: PageQuery) -> Result<Self, Refusal> {
        let bad = || {
            Refusal::new(
                Code::BadCursor,
                "the cursor is not valid: start again without one",
            )
        };
        Ok(Self {
            limit: limit.map(|it| listing::limit(Some(&it))).transpose()?,
            after: cursor
                .map(|it| listing::decode(&it).ok_or_else(bad))
                .transpose()?,
        })
    }

    /// Leaves the items of this page, and returns the cursor of the next one.
    pub(crate) fn cut<T>(&self, items: &mut Vec<T>, key: impl Fn(&T) -> SortKey) -> Option<String> {
        if let Some(after) = &self.after {
            items.retain(|it| key(it) > *after);
        }
        let limit = self.limit?;
        items.sort_by_cached_key(&key);
        let has_more = items.len() > limit;
        items.truncate(limit);
        items
            .last()
            .filter(|_| has_more)
            .map(|last| listing::encode(&key(last)))
    }
}

/// Adds the field `cursor` to the OpenAPI document.
pub(crate) fn describe(components: &mut Components) {
    let mut cursor = Object::with_type(Type::String);
    cursor.description =
        Some("Only with `limit`, if there is a next page: pass it as `cursor`.".into());
    for name in PAGED {
        if let Some(RefOr::T(Schema::Object(list))) = components.schemas.get_mut(name) {
            list.properties
                .insert("cursor".into(), cursor.clone().into());
        }
    }
}
